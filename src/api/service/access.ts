// Decides whether a client may make a request, before any work is done for it. One table says which
// action each gRPC method and REST route needs; the policy file or a rule in the log may allow it,
// and a denial in the log beats both. Denials and administrative calls are written to the audit log.
//
// Every action implies describe, because such a client must be
// able to find the servers. A subject without any right learns nothing, not even the members'
// addresses.

import type { Fault } from "../../core/base/faults.ts";
import {
  type AccessRule,
  CLUSTER_NAME,
  describeRule,
  type Operation,
  type ResourceType,
} from "../../core/entries/access.ts";
import { DEFAULT_TOPIC, validateTopicName } from "../../core/entries/topics.ts";
import type { Authorizer } from "../../core/ports/authorizer.ts";
import type { Telemetry } from "../../core/ports/telemetry.ts";
import type { AccessView } from "../../core/state/access.ts";
import { GET_SERVER_PATH, RPC } from "../proto/rpcs.ts";
import type { Caller } from "./caller.ts";
import {
  hintForBackup,
  hintForDenial,
  hintForMissingRule,
  hintForNoRules,
} from "./rights/commands.ts";
import type { RightsLease } from "./rights/lease.ts";
import {
  anyRuleFor,
  canonicalHost,
  findReadDenial,
  type Requester,
  ruleFor,
  type Use,
} from "./rights/matching.ts";
import { validateChoice } from "./rights/validation.ts";
import type { Slices } from "./slices.ts";

const CERTIFIED_MAX = 10_000;

export const ACTIONS = ["produce", "consume", "describe", "admin", "grant"] as const;
export type Action = (typeof ACTIONS)[number];

/** The right that a request needs: an action of the policy, or a use that a rule in the log allows. */
export interface Need {
  readonly object: string;
  readonly action: Action;
  /** The actions of which any one is enough, if not those that imply `action`. */
  readonly anyOf?: readonly Action[];
  /** "anything": any rule that allows is enough. Absent: the log has no say. */
  readonly use?: Use | "anything";
  /** The log can deny the use, but not allow it. */
  readonly needsPolicy?: true;
  /** Set if the request reads every topic. A rule that denies reading any topic then denies the request. */
  readonly readsAll?: true;
  /** For a denial: a smaller right that may be enough. */
  readonly hint?: string;
}

/**
 * The object of rules for the whole log. Other objects are parts of it, such as `cursor/NAME`. In a
 * policy `*` matches all of them, and `cursor/*` those that begin with `cursor/`.
 */
export const WHOLE_LOG = "*";

/** The operations that requests need, each with the action of the policy that includes it. */
const ACTION_FOR = {
  topic: {
    read: "consume",
    write: "produce",
    create: "admin",
    delete: "admin",
    alter: "admin",
    describe: "describe",
    "describe-configs": "describe",
    "alter-configs": "admin",
  },
  group: { read: "consume", delete: "consume", describe: "consume" },
  transaction: { write: "produce", describe: "produce" },
  cluster: {
    create: "admin",
    alter: "admin",
    describe: "describe",
    "cluster-action": "admin",
    "describe-configs": "describe",
    "alter-configs": "admin",
    "idempotent-write": "describe",
  },
  token: {},
  user: {},
} as const satisfies Record<ResourceType, Partial<Record<Operation, Action>>>;

export type OperationOn<Type extends ResourceType> = keyof (typeof ACTION_FOR)[Type] & Operation;

export function operationsOn<Type extends ResourceType>(type: Type): OperationOn<Type>[] {
  return Object.keys(ACTION_FOR[type]) as OperationOn<Type>[];
}

const USES_OF_TOPIC: readonly Action[] = ["consume", "produce", "admin"];
const ANY_IS_ENOUGH = "to see the topic, produce or admin is enough, too";

export const PRODUCE: Need = topicNeed(DEFAULT_TOPIC, "write");
export const CONSUME: Need = topicNeed(DEFAULT_TOPIC, "read");
/** The right to find the members. */
export const DESCRIBE: Need = { object: WHOLE_LOG, action: "describe", use: "anything" };
/** Backups and members. No ACL of Kafka gives that much. */
export const ADMIN: Need = { ...clusterNeed("alter"), needsPolicy: true };
export const BACKUP: Need = { ...ADMIN, readsAll: true };
/** The right to change users and rules, and so to get any other. */
export const GRANT: Need = { object: WHOLE_LOG, action: "grant" };
/** Most clients have the policy's `describe`, and need not learn the names of the others. */
export const LIST_RIGHTS: Need = {
  ...clusterNeed("describe"),
  action: "admin",
  anyOf: ["admin", "grant"],
};

/** In the policy, the default topic is the whole log, and any right to another topic describes it. */
export function topicNeed(name: string, operation: OperationOn<"topic">): Need {
  const action = ACTION_FOR.topic[operation];
  const use: Use = { type: "topic", name, operation };
  if (name === DEFAULT_TOPIC) return { object: WHOLE_LOG, action, use };
  const object = `${TOPICS}${name}`;
  if (action !== "describe") return { object, action, use };
  return { object, action: "consume", use, anyOf: USES_OF_TOPIC, hint: ANY_IS_ENOUGH };
}

export function clusterNeed(operation: OperationOn<"cluster">): Need {
  const use: Use = { type: "cluster", name: CLUSTER_NAME, operation };
  return { object: WHOLE_LOG, action: ACTION_FOR.cluster[operation], use };
}

/** For health checks: every authenticated client, whatever its rights. */
export const AUTHENTICATED = "authenticated";

/** By gRPC path, or REST method and route. What is not in the table is refused. */
export type MethodRights = Readonly<Record<string, Need | typeof AUTHENTICATED>>;

/** The .proto files say which action each of them needs. */
const RPCS = Object.values(RPC);
const OF_WHOLE_LOG: Readonly<Record<Action, Need>> = {
  produce: PRODUCE,
  consume: CONSUME,
  describe: DESCRIBE,
  admin: ADMIN,
  grant: GRANT,
};

export const ACCESS: MethodRights = {
  ...Object.fromEntries(RPCS.map(({ path, action }) => [path, OF_WHOLE_LOG[action]])),
  [RPC.Trim.path]: topicNeed(DEFAULT_TOPIC, "delete"),
  [RPC.ChangeSettings.path]: clusterNeed("alter-configs"),
  [RPC.AbortTransaction.path]: clusterNeed("alter"),
  [RPC.AbortListedTransaction.path]: clusterNeed("alter"),
  [GET_SERVER_PATH]: DESCRIBE,
  "/grpc.health.v1.Health/Check": AUTHENTICATED,
  "/grpc.health.v1.Health/Watch": AUTHENTICATED,
  "/grpc.health.v1.Health/List": AUTHENTICATED,
  "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo": DESCRIBE,
  "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": DESCRIBE,
  "POST /": PRODUCE,
  "GET /": CONSUME,
  "GET /records": CONSUME,
  "GET /records/{offset}": CONSUME,
  "GET /topics": DESCRIBE,
  "GET /openapi.json": DESCRIBE,
  "POST /topics/{topic}/records": PRODUCE,
  "POST /topics/{topic}/values": PRODUCE,
  "GET /topics/{topic}/records": CONSUME,
  "GET /topics/{topic}/records/{offset}": CONSUME,
};

/**
 * Methods whose requests can name a topic, for which the right to `topic/NAME` is enough. Any
 * client that may describe the cluster can call them, and the service then checks each request.
 */
const OF_TOPICS: ReadonlySet<string> = new Set([
  ...RPCS.filter(({ isOfTopic }) => isOfTopic).map(({ path }) => path),
  "POST /topics/{topic}/records",
  "POST /topics/{topic}/values",
  "GET /topics/{topic}/records",
  "GET /topics/{topic}/records/{offset}",
]);

/** The right for an action on the topic of a request, or on the log if it names none. */
export function needFor(
  topic: { readonly name: string } | undefined,
  operation: OperationOn<"topic">,
): Need {
  return topicNeed(topic?.name ?? DEFAULT_TOPIC, operation);
}

const IMPLIED_BY: Readonly<Record<Action, readonly Action[]>> = {
  produce: ["produce"],
  consume: ["consume"],
  describe: ["describe", "produce", "consume", "admin", "grant"],
  admin: ["admin"],
  grant: ["grant"],
};

/** The actions of which any one is enough for `action`. */
export function sufficientFor(action: string): readonly string[] {
  return ACTIONS.some((known) => known === action) ? IMPLIED_BY[action as Action] : [action];
}

/** The manual's roles begin with this. Such a name is a role even before a rule assigns it. */
export const ROLE_PREFIX = "role:";

/** Prefix of the objects that are cursors: `cursor/NAME`. */
const CURSORS = "cursor/";
/** Prefix of the objects that are topics: `topic/NAME`. */
export const TOPICS = "topic/";
/** Prefix of the objects that are consumer groups: `group/NAME`. */
const GROUPS = "group/";
/** Prefix of the objects that are transactional ids: `transaction/ID`. */
const TRANSACTIONS = "transaction/";

/** The right to use a transactional id, and so to fence its other producers. */
export function transactionNeed(id: string, operation: OperationOn<"transaction"> = "write"): Need {
  return {
    object: `${TRANSACTIONS}${id}`,
    action: "produce",
    use: { type: "transaction", name: id, operation },
  };
}

export function cursorNeed(name: string): Need {
  return { object: `${CURSORS}${name}`, action: "consume" };
}

/** The right to be a member of a consumer group, and to change its offsets. */
export function groupNeed(name: string, operation: OperationOn<"group"> = "read"): Need {
  return { object: `${GROUPS}${name}`, action: "consume", use: { type: "group", name, operation } };
}

/** The right for an operation on an object such as `topic/NAME`, or what is wrong with them. */
export function needOf(operation: string, object: string): Need | string {
  const [, type = object, name] = /^(topic|group|transaction|cursor)\/(.+)$/.exec(object) ?? [];
  if (name === undefined && type !== "cluster")
    return "an object is topic/NAME, group/NAME, transaction/ID, cursor/NAME or cluster";
  const known = type === "cursor" ? ["read"] : operationsOn(type as ResourceType);
  const fault = validateChoice(
    "operation",
    operation,
    name === undefined ? [...known, "admin", "grant"] : known,
  );
  if (fault !== null) return fault;
  if (operation === "admin" || operation === "grant") return OF_WHOLE_LOG[operation];
  if (name === undefined) return clusterNeed(operation as never);
  const need =
    { topic: topicNeed, group: groupNeed, transaction: transactionNeed }[type] ?? cursorNeed;
  return need(name, operation as never);
}

/**
 * Why a rule with this object and action can never allow a request; null if it can. A null `object`
 * is not checked.
 */
export function validateRule(object: string | null, action: string): string | null {
  if (!ACTIONS.some((known) => known === action)) {
    const small = ACTIONS.find((known) => known === action.toLowerCase());
    if (small !== undefined) return `write the action ${small} in small letters`;
    return `the action "${action}" does not exist; the actions are ${ACTIONS.join(", ")}`;
  }
  if (object === null) return null;
  if (action === "grant" && object !== WHOLE_LOG) return `grant applies only to ${WHOLE_LOG}`;
  const [begin = ""] = object.split("*", 1);
  if (begin === "") return null;
  const isPartOf = (kind: string) => {
    return begin.startsWith(kind) || (begin !== object && kind.startsWith(begin));
  };
  if (isPartOf(TOPICS)) return null;
  if (isPartOf(TRANSACTIONS))
    return action === "produce" ? null : `transactions only need the action produce, not ${action}`;
  if (!isPartOf(CURSORS) && !isPartOf(GROUPS)) {
    const known = `${WHOLE_LOG} is the log, ${[TOPICS, GROUPS, CURSORS, TRANSACTIONS].join("NAME, ")}NAME its parts`;
    return `the object "${object}" does not exist; ${known}`;
  }
  const kind = isPartOf(CURSORS) ? "cursors" : "consumer groups";
  return action === "consume" ? null : `${kind} only need the action consume, not ${action}`;
}

/** Finds mistakes in rules that earlier builds accepted. These cause a warning, so that agents still start. */
export function warningOfRule(object: string | null, action: string): string | null {
  if (object === null) return null;
  const why = validateRule(object, action) ?? whyUnused(object, action);
  return why === null ? null : `this rule has no effect: ${why}`;
}

function whyUnused(object: string, action: string): string | null {
  if ([TOPICS, GROUPS, CURSORS, TRANSACTIONS].includes(object)) return `${object} lacks a name`;
  if (action === "describe" && /[^*]/.test(object))
    return `describe applies only to ${WHOLE_LOG}; a client sees the topics that it may use`;
  if (!object.startsWith(TOPICS)) return null;
  const name = object.slice(TOPICS.length);
  if (name === DEFAULT_TOPIC)
    return `the topic ${name} has no rules of its own; use a named topic to give a right to one topic`;
  return validateTopicName(name.replaceAll("*", "x"));
}

const DESCRIBE_IS_ENOUGH = "with rules for named topics and groups, describe on * is enough";
const UNCONFIRMED: Fault = { code: "not-serving", state: "rights-unconfirmed" };
const SUSPENDED: Fault = { code: "not-serving", state: "rights-suspended" };
/** Clients retry this. Only a new login can tell whether their password is still right. */
const LOGIN_ENDED: Fault = { code: "not-serving", state: "login-ended" };
const CREATE_ANY: Use = { type: "cluster", name: CLUSTER_NAME, operation: "create" };

/** A fault means "unknown": this member cannot tell now, and the client must ask again. */
export type Decision = "allowed" | "denied" | Fault;

/** What decides a request: an action of the policy, or a rule of the log. Null: nothing allows it. */
type Ground = Action | AccessRule | null;

function isAllowing(ground: Ground): boolean {
  return typeof ground === "string" || ground?.permission === "allow";
}

/** What the audit log records of a request. */
type Asked = { readonly object: string; readonly action: string; readonly hint?: string };

export class Access {
  /** The subjects that have called without a password, for `cairn doctor`. */
  readonly certified = new Set<string>();
  readonly #authorizer: Authorizer;
  readonly #telemetry: Telemetry;
  readonly #anonymous: string | null;
  readonly #table: MethodRights;
  readonly #lease: RightsLease | null;
  /** The users in this member's file. They hide those of the log. */
  fileUsers: ReadonlyMap<string, unknown> = new Map();

  /** `anonymous` is the subject of connections without TLS; null refuses them. */
  constructor(
    authorizer: Authorizer,
    telemetry: Telemetry,
    anonymous: string | null,
    table: MethodRights = ACCESS,
    lease: RightsLease | null = null,
  ) {
    this.#lease = lease;
    this.#authorizer = authorizer;
    this.#telemetry = telemetry;
    this.#anonymous = anonymous;
    this.#table = table;
  }

  /** Null if the client may call this method; else the fault to answer. */
  refusalOfMethod(caller: Caller, method: string): Fault | null {
    // `table[method]` alone would find "constructor".
    const need = Object.hasOwn(this.#table, method) ? this.#table[method] : undefined;
    if (need === AUTHENTICATED) {
      return this.#unauthenticated(caller, { object: method, action: "call" });
    }
    if (need !== undefined) {
      if (OF_TOPICS.has(method) && this.decide(caller, DESCRIBE) !== "denied")
        return this.refusal(caller, DESCRIBE);
      const refused = this.refusal(
        caller,
        OF_TOPICS.has(method) ? this.#ofAnyTopic(caller, need) : need,
      );
      if (refused === null && need.action === "admin") this.#notice(caller, "admin-act", need);
      return refused;
    }
    const unknown = { object: method, action: "call" };
    return this.#unauthenticated(caller, unknown) ?? this.#denied(caller, unknown);
  }

  /** For the denial of a client that may not even describe. The topic of its request is not known yet. */
  #ofAnyTopic(caller: Caller, { object, action }: Need): Need {
    const need: Need = { object, action, use: "anything" };
    // A client with rules for its topics lacks only the right to describe, not that to everything.
    const hasRules = this.#authorizer.hasRules?.(this.#subjectOf(caller) ?? "");
    return hasRules ? { ...need, hint: DESCRIBE_IS_ENOUGH } : need;
  }

  /** Null if the client has the right; else the fault to answer. */
  refusal(caller: Caller, need: Need): Fault | null {
    const fault = this.#unauthenticated(caller, need);
    if (fault !== null) return fault;
    const decision = this.decide(caller, need);
    if (decision === "allowed") return null;
    if (decision !== "denied") return decision;
    // Clients take a denial as final, so it must not come from a member that may be behind.
    if (this.#lease?.isSure === false) return UNCONFIRMED;
    return this.#denied(caller, this.#withHint(caller, need));
  }

  /** Null if the client has shown no password, or one that still counts. */
  refusalOfLogin({ login }: Caller): Fault | null {
    if (login?.isRevoked()) return LOGIN_ENDED;
    return login?.isFromLog ? this.#refusalOfLog() : null;
  }

  /** Checks the right for an administrative act on a part of the log, which the audit log records. */
  refusalOfAct(caller: Caller, need: Need): Fault | null {
    const refused = this.refusal(caller, need);
    if (refused === null) this.#notice(caller, "admin-act", need);
    return refused;
  }

  /**
   * For the creation of a topic that exists. Applications ask for that at each start, so the audit log
   * records no denial of a client that may use the topic.
   */
  refusalOfCreatingAgain(caller: Caller, topic: string): Fault | null {
    const need = topicNeed(topic, "create");
    if (this.decide(caller, need) !== "denied" || !this.mayName(caller, topic))
      return this.refusalOfAct(caller, need);
    return { code: "permission-denied", subject: this.#subjectOf(caller) ?? "", ...shown(need) };
  }

  /**
   * Null if the client may learn of a topic: if it may do anything with it. The right to describe
   * the cluster is not enough.
   */
  refusalOfTopic(caller: Caller, topic: string): Fault | null {
    return this.refusal(caller, topicNeed(topic, "describe"));
  }

  /**
   * Null if the client may consume a topic that its request concerns but does not name. The fault
   * names the topic only if the client may see it; the audit log always does.
   */
  refusalOfUnnamed(caller: Caller, topic: string): Fault | null {
    const fault = this.refusal(caller, topicNeed(topic, "read"));
    if (fault?.code !== "permission-denied" || this.mayName(caller, topic)) return fault;
    const { code, subject, action } = fault;
    return { code, subject, action, object: `${TOPICS}(hidden)` };
  }

  /** Whether an error message may name the topic: only if the client is known to have the right to see it. */
  mayName(caller: Caller, topic: string): boolean {
    return this.decide(caller, topicNeed(topic, "describe")) === "allowed";
  }

  /**
   * Filters and maps the items with `show`, which returns null to hide one. Returns a fault if any
   * right cannot be decided, because the client would take a partial list for the whole.
   */
  async keepAllowed<Item, Shown>(
    caller: Caller,
    slices: Slices,
    items: Iterable<Item>,
    show: (item: Item, allows: (need: Need) => boolean) => Shown | null,
  ): Promise<Shown[] | Fault> {
    let unknown: Fault | undefined;
    const allows = (need: Need): boolean => {
      const decision = this.decide(caller, need);
      if (typeof decision !== "string") unknown = decision;
      return decision === "allowed";
    };
    const kept: Shown[] = [];
    await slices.each(items, (item) => {
      const shown = show(item, allows);
      if (shown !== null) kept.push(shown);
    });
    return unknown ?? kept;
  }

  /** Whether the client has the right. The audit log does not record the question. */
  decide(caller: Caller, need: Need): Decision {
    const fault = this.refusalOfLogin(caller);
    if (fault !== null) return fault;
    const views = this.#lease?.views ?? null;
    const ground = this.#groundOf(caller, need, views?.committed);
    const isAllowed = isAllowing(ground);
    // Later entries may be committed without this member's knowledge, as after each restart.
    const hasChanges = views !== null && views.latest.summary() !== views.committed.summary();
    if (hasChanges && isAllowing(this.#groundOf(caller, need, views.latest)) !== isAllowed)
      return UNCONFIRMED;
    if (!isAllowed) return "denied";
    const isByPolicy = typeof ground === "string";
    return isByPolicy ? "allowed" : (this.#refusalOfLog() ?? "allowed");
  }

  #refusalOfLog(): Fault | null {
    if (this.#lease?.isValid) return null;
    return this.#lease?.views?.latest.summary().mode === "suspended" ? SUSPENDED : UNCONFIRMED;
  }

  #groundOf(caller: Caller, need: Need, view: AccessView | undefined): Ground {
    const subject = this.#subjectOf(caller);
    if (subject === null) return null;
    const action = this.#actionFor(caller, subject, need);
    const { use } = need;
    if (caller.login === null && this.certified.size < CERTIFIED_MAX) this.certified.add(subject);
    if (view === undefined || use === undefined) return action;
    const who: Requester = {
      subject,
      host: () => canonicalHost(caller.origin.peer?.replace(/:\d+$/, "") ?? ""),
    };
    if (use === "anything") return action ?? anyRuleFor(view, who);
    const rule =
      (need.readsAll && findReadDenial(view, who)) ??
      ruleFor(view, who, use) ??
      (use.operation === "create" ? ruleFor(view, who, CREATE_ANY) : null);
    // No rule can lock out those who could remove it.
    if (rule?.permission === "deny")
      return this.#actionFor(caller, subject, GRANT) === null
        ? rule
        : (action ?? this.#despiteDenials(view, caller, need));
    return action ?? (need.needsPolicy ? null : rule);
  }

  #despiteDenials(view: AccessView, caller: Caller, need: Need): Ground {
    const rulesOf = (subject: string): AccessRule[] =>
      view.rulesOf(subject).filter(({ permission }) => permission === "allow");
    return this.#groundOf(caller, need, { ...view, rulesOf });
  }

  /** The action by which the policy allows the request. */
  #actionFor(caller: Caller, subject: string, need: Need): Action | null {
    for (const action of need.anyOf ?? IMPLIED_BY[need.action]) {
      if (action === "grant" && this.#obstacleToGrant(caller) !== null) continue;
      if (this.#authorizer.allows(subject, need.object, action)) return action;
    }
    return null;
  }

  #obstacleToGrant({ origin, login }: Caller): string | null {
    if (!this.#authorizer.isPolicy) return "a member that allows everyone never gives grant";
    if (!origin.isSecure) return "grant needs TLS";
    return login?.isFromLog ? "grant needs a certificate, or a password from the users file" : null;
  }

  /** The decision by what this member has committed, for operators; a fault if it cannot tell now. */
  explain(caller: Caller, need: Need): { isAllowed: boolean; reason: string } | Fault {
    const decision = this.decide(caller, need);
    const ground = this.#groundOf(caller, need, this.#lease?.views?.committed);
    const reason = this.#describeGround(caller, need, ground);
    if (typeof decision === "string") return { isAllowed: decision === "allowed", reason };
    if (decision !== SUSPENDED) return decision;
    const later = isAllowing(ground) ? "allowed" : "denied";
    return {
      isAllowed: false,
      reason: `suspended since a restore; ${later} after \`cairn access resume\`: ${reason}`,
    };
  }

  #describeGround(caller: Caller, need: Need, ground: Ground): string {
    if (ground === null) {
      const obstacle = need === GRANT ? this.#obstacleToGrant(caller) : null;
      const log =
        need.use === undefined || need.needsPolicy
          ? "the log cannot allow it"
          : "no rule in the log allows it";
      return obstacle ?? `${log}, and the policy gives no ${need.action} on ${need.object}`;
    }
    if (typeof ground !== "string") return `the log has the rule: ${describeRule(ground)}`;
    if (!this.#authorizer.isPolicy) return "this member allows everyone";
    return (
      this.#authorizer.ruleFor?.(caller.subject ?? "", need.object, ground) ??
      `the policy gives ${ground}`
    );
  }

  /** Adds what an operator can do to allow the request. */
  #withHint(caller: Caller, need: Need): Need {
    const { use, needsPolicy, object, action } = need;
    const subject = this.#subjectOf(caller) ?? "";
    const addLine = `add this line to the policy of every member: p, ${subject}, ${object}, ${action}`;
    if (action === "grant") {
      const hint =
        this.#obstacleToGrant(caller) ?? `once the cluster is at feature level 4, ${addLine}`;
      return { ...need, hint };
    }
    const view = this.#lease?.views?.committed;
    if (view === undefined) return need;
    if (use === "anything") return { ...need, hint: need.hint ?? hintForNoRules(subject) };
    const ground = this.#groundOf(caller, need, view);
    if (use !== undefined && ground !== null && typeof ground !== "string")
      return { ...need, hint: need.readsAll ? hintForBackup(ground) : hintForDenial(ground, use) };
    if (use === undefined || needsPolicy) return { ...need, hint: `to allow it, ${addLine}` };
    return { ...need, hint: hintForMissingRule(subject, use) };
  }

  /** Whether the log has a password for this name, as far as this member knows. */
  hasUser(name: string): boolean {
    return (this.#lease?.views?.committed.credentialsOf(name).length ?? 0) > 0;
  }

  /** A client with the name of a role would have its rights, although no rule gives them to it. */
  isRole(name: string): boolean {
    return name.startsWith(ROLE_PREFIX) || this.#authorizer.isRole?.(name) === true;
  }

  #unauthenticated(caller: Caller, need: Asked): Fault | null {
    if (this.#subjectOf(caller) !== null) return null;
    this.#notice(caller, "denied", need);
    const what = caller.origin.isSecure
      ? "the certificate names no subject: it needs one common name, or one URI as its only name"
      : "no transport security being used";
    return { code: "unauthenticated", what };
  }

  #denied(caller: Caller, need: Asked): Fault {
    this.#notice(caller, "denied", need);
    return { code: "permission-denied", subject: this.#subjectOf(caller) ?? "", ...shown(need) };
  }

  /**
   * Without TLS all clients are the anonymous subject. Null for a certificate without a subject.
   */
  #subjectOf({ subject, origin }: Caller): string | null {
    return subject ?? (origin.isSecure ? null : this.#anonymous);
  }

  #notice(caller: Caller, what: "denied" | "admin-act", need: Asked): void {
    this.audit(caller, what, shown(need));
  }

  audit(
    caller: Caller,
    what: "denied" | "admin-act" | "access-changed",
    about: Readonly<Record<string, string>>,
  ): void {
    const { method, peer, requestId } = caller.origin;
    const facts = { subject: this.#subjectOf(caller), method, ...about, peer, requestId };
    this.#telemetry.notice({ level: what === "denied" ? "warn" : "info", what, facts });
  }
}

function shown({ object, action, hint }: Asked): Asked {
  return hint === undefined ? { object, action } : { object, action, hint };
}
