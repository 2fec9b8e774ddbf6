// Decides whether a client may make a request, before any work is done for it. One table says which
// action each gRPC method and REST route needs; whether a client has the right to it is up to the
// authorizer. Denials and administrative calls are written to the audit log.
//
// Each of the actions produce, consume and admin implies describe, because such a client must be
// able to find the servers. A subject without any right learns nothing, not even the members'
// addresses.

import type { Fault } from "../base/faults.ts";
import { DEFAULT_TOPIC, faultOfTopicName } from "../entries/topics.ts";
import type { Authorizer } from "../ports/authorizer.ts";
import type { Telemetry } from "../ports/telemetry.ts";
import { GET_SERVER_PATH, RPC } from "../proto/rpcs.ts";
import type { Caller } from "./caller.ts";

export const ACTIONS = ["produce", "consume", "describe", "admin"] as const;
export type Action = (typeof ACTIONS)[number];

/** The right that a request needs. */
export interface Need {
  readonly object: string;
  readonly action: Action;
  /** For a denial: a smaller right that may be enough. */
  readonly hint?: string;
}

/**
 * The object of rules for the whole log. Other objects are parts of it, such as `cursor/NAME`. In a
 * policy `*` matches all of them, and `cursor/*` those that begin with `cursor/`.
 */
export const WHOLE_LOG = "*";

export const PRODUCE: Need = { object: WHOLE_LOG, action: "produce" };
export const CONSUME: Need = { object: WHOLE_LOG, action: "consume" };
export const DESCRIBE: Need = { object: WHOLE_LOG, action: "describe" };

export const ADMIN: Need = { object: WHOLE_LOG, action: "admin" };

/** The right for an action on a topic. For the default topic it is the right for the whole log. */
export function topicNeed(name: string, action: Action): Need {
  return { object: name === DEFAULT_TOPIC ? WHOLE_LOG : `${TOPICS}${name}`, action };
}

/** For health checks: every authenticated client, whatever its rights. */
export const AUTHENTICATED = "authenticated";

/** By gRPC path, or REST method and route. What is not in the table is refused. */
export type AccessTable = Readonly<Record<string, Need | typeof AUTHENTICATED>>;

/** The .proto files say which action each of them needs. */
const RPCS = Object.values(RPC);

export const ACCESS: AccessTable = {
  ...Object.fromEntries(RPCS.map(({ path, action }) => [path, { object: WHOLE_LOG, action }])),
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
  "POST /topics/{topic}/records": PRODUCE,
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
  "GET /topics/{topic}/records",
  "GET /topics/{topic}/records/{offset}",
]);

/** The right for an action on the topic of a request, or on the log if it names none. */
export function needFor(topic: { readonly name: string } | undefined, action: Action): Need {
  return topic === undefined ? { object: WHOLE_LOG, action } : topicNeed(topic.name, action);
}

const IMPLIED_BY: Readonly<Record<Action, readonly Action[]>> = {
  produce: ["produce"],
  consume: ["consume"],
  describe: ["describe", "produce", "consume", "admin"],
  admin: ["admin"],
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
const TOPICS = "topic/";
/** Prefix of the objects that are consumer groups: `group/NAME`. */
const GROUPS = "group/";
/** Prefix of the objects that are transactional ids: `transaction/ID`. */
const TRANSACTIONS = "transaction/";

/** The right to use a transactional id, and so to fence its other producers. */
export function transactionNeed(id: string): Need {
  return { object: `${TRANSACTIONS}${id}`, action: "produce" };
}

export function cursorNeed(name: string): Need {
  return { object: `${CURSORS}${name}`, action: "consume" };
}

/** The right to be a member of a consumer group, and to change its offsets. */
export function groupNeed(name: string): Need {
  return { object: `${GROUPS}${name}`, action: "consume" };
}

/**
 * Why a rule with this object and action can never allow a request; null if it can. A null `object`
 * is not checked.
 */
export function faultOfRule(object: string | null, action: string): string | null {
  if (!ACTIONS.some((known) => known === action)) {
    const small = ACTIONS.find((known) => known === action.toLowerCase());
    if (small !== undefined) return `write the action ${small} in small letters`;
    return `the action "${action}" does not exist; the actions are ${ACTIONS.join(", ")}`;
  }
  if (object === null) return null;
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

/** The same for rules that earlier builds accepted. These cause a warning, so that agents still start. */
export function doubtOfRule(object: string | null, action: string): string | null {
  if (object === null) return null;
  const why = faultOfRule(object, action) ?? whyUnused(object, action);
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
  return faultOfTopicName(name.replaceAll("*", "x"));
}

const DESCRIBE_IS_ENOUGH = "with rules for named topics and groups, describe on * is enough";
const ANY_IS_ENOUGH = "to see the topic, produce or admin is enough, too";

/** What the audit log records of a request. */
type Asked = Omit<Need, "action"> & { readonly action: string };

export class Access {
  readonly #authorizer: Authorizer;
  readonly #telemetry: Telemetry;
  readonly #anonymous: string | null;
  readonly #table: AccessTable;

  /** `anonymous` is the subject of connections without TLS; null refuses them. */
  constructor(
    authorizer: Authorizer,
    telemetry: Telemetry,
    anonymous: string | null,
    table: AccessTable = ACCESS,
  ) {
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
      if (OF_TOPICS.has(method) && this.allows(caller, DESCRIBE)) return null;
      // A client with rules for its topics lacks only the right to describe, not that to everything.
      const hasHint =
        OF_TOPICS.has(method) && this.#authorizer.hasRules?.(this.#subjectOf(caller) ?? "");
      const refused = this.refusal(caller, hasHint ? { ...need, hint: DESCRIBE_IS_ENOUGH } : need);
      if (refused === null && need.action === "admin") this.#notice(caller, "admin-act", need);
      return refused;
    }
    const unknown = { object: method, action: "call" };
    return this.#unauthenticated(caller, unknown) ?? this.#denied(caller, unknown);
  }

  /** Null if the client has the right; else the fault to answer. */
  refusal(caller: Caller, need: Need): Fault | null {
    const fault = this.#unauthenticated(caller, need);
    if (fault !== null) return fault;
    return this.allows(caller, need) ? null : this.#denied(caller, need);
  }

  /** The same for an administrative act on a part of the log, which the audit log records. */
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
    const need = topicNeed(topic, "admin");
    if (this.allows(caller, need) || !this.maySee(caller, topic))
      return this.refusalOfAct(caller, need);
    return { code: "permission-denied", subject: this.#subjectOf(caller) ?? "", ...need };
  }

  /**
   * Null if the client may learn of a topic: if it may do anything with it. The right to describe
   * the cluster is not enough.
   */
  refusalOfTopic(caller: Caller, topic: string): Fault | null {
    if (topic === DEFAULT_TOPIC) return this.refusal(caller, DESCRIBE);
    return this.maySee(caller, topic)
      ? null
      : this.refusal(caller, { ...topicNeed(topic, "consume"), hint: ANY_IS_ENOUGH });
  }

  /**
   * Null if the client may consume a topic that its request concerns but does not name. The fault
   * names the topic only if the client may see it; the audit log always does.
   */
  refusalOfUnnamed(caller: Caller, topic: string): Fault | null {
    const fault = this.refusal(caller, topicNeed(topic, "consume"));
    if (fault?.code !== "permission-denied" || this.maySee(caller, topic)) return fault;
    return { ...fault, object: `${TOPICS}(hidden)` };
  }

  /** The same without a fault, and without a record in the audit log. */
  maySee(caller: Caller, topic: string): boolean {
    if (topic === DEFAULT_TOPIC) return this.allows(caller, DESCRIBE);
    const uses = ["consume", "produce", "admin"] as const;
    return uses.some((action) => this.allows(caller, topicNeed(topic, action)));
  }

  /** Whether the client has the right. The audit log does not record the question. */
  allows(caller: Caller, { object, action }: Need): boolean {
    const subject = this.#subjectOf(caller);
    if (subject === null) return false;
    for (const sufficient of IMPLIED_BY[action])
      if (this.#authorizer.allows(subject, object, sufficient)) return true;
    return false;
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
    return { code: "permission-denied", subject: this.#subjectOf(caller) ?? "", ...need };
  }

  /**
   * Without TLS all clients are the anonymous subject. Null for a certificate without a subject.
   */
  #subjectOf({ subject, origin }: Caller): string | null {
    return subject ?? (origin.isSecure ? null : this.#anonymous);
  }

  #notice(caller: Caller, what: "denied" | "admin-act", need: Asked) {
    const { method, peer, requestId } = caller.origin;
    const subject = this.#subjectOf(caller);
    const facts = { subject, method, ...need, peer, requestId };
    this.#telemetry.notice({ level: what === "denied" ? "warn" : "info", what, facts });
  }
}
