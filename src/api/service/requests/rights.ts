// Requests that list, change and explain the users and rules in the log. Changes from every API pass
// through here, and so reach the audit log.

import { type Fault, isFault, malformed } from "../../../core/base/faults.ts";
import {
  type AccessChange,
  describeAccessChange,
  NO_CHANGE,
  subjectOfRule,
} from "../../../core/entries/access.ts";
import type { AccessCheckpoint, AccessView } from "../../../core/state/access.ts";
import type {
  ExplainAccessRequest,
  ExplainAccessResponse,
  ListAccessRequest,
  ListAccessResponse,
} from "../../proto/generated/messages.ts";
import { type Access, GRANT, LIST_RIGHTS, needOf } from "../access.ts";
import { Caller } from "../caller.ts";
import type { AppendConditions, Done, NodeRequests } from "../node-requests.ts";
import type { RightsLease } from "../rights/lease.ts";
import { canonicalHost } from "../rights/matching.ts";
import { validateAccessChange } from "../rights/validation.ts";
import { takePage } from "./pages.ts";

export class RightRequests {
  readonly lease: RightsLease;
  readonly #node: NodeRequests;
  readonly #access: Access;

  constructor(node: NodeRequests, access: Access, lease: RightsLease) {
    this.#node = node;
    this.#access = access;
    this.lease = lease;
  }

  /** As far as this member knows. Checks no rights. */
  get status(): {
    accessEnabled: boolean;
    accessSuspended: boolean;
    accessUsers: number;
    accessRules: number;
  } {
    const { mode = "off", users = 0, rules = 0 } = this.lease.views?.committed.summary() ?? {};
    return {
      accessEnabled: mode !== "off",
      accessSuspended: mode === "suspended",
      accessUsers: users,
      accessRules: rules,
    };
  }

  /** Makes the whole change or none of it. */
  async change(
    caller: Caller,
    parts: Partial<AccessChange>,
    conditions: AppendConditions = {},
  ): Promise<Done | Fault> {
    const fault = this.#access.refusalOfAct(caller, GRANT);
    if (fault !== null) return fault;
    const change = { ...NO_CHANGE, ...parts, by: caller.subject ?? "" };
    const what = validateAccessChange(change, this.#access);
    if (what !== null) return malformed(what);
    // Without the client, which could hang up to hide the outcome.
    const result = await this.#node.change(
      new Caller(null),
      { kind: "access", change },
      conditions,
    );
    const outcome = isFault(result) ? result.code : "done";
    if (outcome !== "not-leader")
      for (const line of describeAccessChange(change))
        this.#access.audit(caller, "access-changed", { change: line, outcome });
    if (isFault(result)) return result;
    await this.lease.catchUp();
    if (!conditions.mayForward || this.#node.raft()?.role === "leader") await this.lease.spread();
    return result;
  }

  async list(
    caller: Caller,
    { from, subjects }: ListAccessRequest = { subjects: [] },
  ): Promise<ListAccessResponse | Fault> {
    const fault =
      this.#access.refusal(caller, LIST_RIGHTS) ??
      (await this.#node.freshen(caller, "linearizable"));
    if (fault !== null) return fault;
    const view = this.lease.views?.committed;
    const {
      mode = "off",
      credentials = [],
      rules = [],
    } = (view && selectSubjects(view, subjects)) ?? {};
    const users = new Set(credentials.map(({ user }) => user));
    const bySubject = Map.groupBy(rules, subjectOfRule);
    const page = await takePage<string, string>([...users.union(bySubject)], from, {
      getName: (subject) => subject,
      weigh: (subject) => 1 + (bySubject.get(subject)?.length ?? 0),
      keepVisible: (subjects) => subjects,
    });
    if (isFault(page)) return page;
    return {
      mode,
      users: page.items.filter((subject) => users.has(subject)),
      fileUsers: [...this.#access.fileUsers.keys()],
      rules: page.items.flatMap((subject) => bySubject.get(subject) ?? []),
      next: page.next,
    };
  }

  async explain(
    caller: Caller,
    request: ExplainAccessRequest,
  ): Promise<ExplainAccessResponse | Fault> {
    const fault =
      this.#access.refusal(caller, LIST_RIGHTS) ??
      (await this.#node.freshen(caller, "linearizable"));
    if (fault !== null) return fault;
    const { subject, operation, object, host } = request;
    const need = needOf(operation, object);
    if (typeof need === "string") return malformed(need);
    if (host !== "" && canonicalHost(host) === null) return malformed("a host is one IP address");
    // No client has this address, so no rule for one host applies.
    const peer = `${host || "0.0.0.0"}:0`;
    const other = new Caller(subject, {
      method: "",
      peer,
      requestId: null,
      isSecure: true,
      span: null,
    });
    if (this.#access.hasUser(subject) && !this.#access.fileUsers.has(subject))
      other.login = { user: subject, isFromLog: true, isRevoked: () => false };
    const answer = this.#access.explain(other, need);
    return answer;
  }
}

/** Returns the users and rules of these subjects, or all if the list is empty. */
function selectSubjects(view: AccessView, subjects: readonly string[]): AccessCheckpoint {
  if (subjects.length === 0) return view.all();
  const names = [...new Set(subjects)];
  return {
    mode: view.summary().mode,
    credentials: names.flatMap((name) => view.credentialsOf(name)),
    rules: names.flatMap((name) => view.rulesOf(name)),
  };
}
