// Strikes a node while a request of a chosen kind waits there. Most requests wait for milliseconds,
// so faults at fixed times hardly ever meet the rare kinds. The same holds for a node that handles
// an earlier failure.

import type { RequestId } from "../../src/core/base/ids.ts";
import type { Notice } from "../../src/core/base/notice.ts";
import type { Computer, Observer, Stage } from "../observe/observer.ts";
import type { PlannedFault } from "../plan/plan.ts";
import type { ShortAnswer, ShortRequest } from "./requests.ts";

export type PlannedInterruption = Extract<PlannedFault, { kind: "interrupt" }>;

/** The kinds of requests, as plans name them. */
export type Interrupted = PlannedInterruption["request"];

/** After each of these events a node has work to do, which can fail in turn. */
const FAILURES: ReadonlySet<string> = new Set([
  "archive-damaged",
  "archive-lacks-room",
  "compaction-failed",
  "hands-over",
  "log-has-holes",
  "log-lacks-start",
  "log-lost-entries",
  "merge-failed",
  "object-unreadable",
  "snapshot-broken",
  "snapshot-given-up",
  "transaction-timed-out",
  "trim-repeated",
]);

export class Interruptions implements Observer {
  readonly #begin: (fault: PlannedFault) => void;
  #stage: Stage | null = null;
  #armed: PlannedInterruption[] = [];
  /** Requests of the awaited kinds without an answer. */
  readonly #offered = new Map<RequestId, { readonly node: Computer; readonly kind: Interrupted }>();

  /** `begin` starts a fault after the current event. */
  constructor(begin: (fault: PlannedFault) => void) {
    this.#begin = begin;
  }

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  noticed(node: Computer, { what }: Notice): void {
    if (this.#stage === null || !FAILURES.has(what)) return;
    // An ending begins with a healthy cluster.
    const { plan, now } = this.#stage;
    if (now < (plan.calmAtMs ?? plan.healAtMs) * 1000) this.#strike(node, "repair");
  }

  mishapBegan(fault: PlannedFault): void {
    if (fault.kind === "interrupt") this.#armed.push(fault);
  }

  healed(): void {
    this.#armed = [];
    this.#offered.clear();
  }

  offered(node: Computer, request: ShortRequest): void {
    if (this.#armed.length === 0) return;
    const kind = kindOf(request);
    if (kind !== null && this.#armed.some((armed) => armed.request === kind))
      this.#offered.set(request.requestId, { node, kind });
  }

  answered(_node: Computer, { requestId }: ShortAnswer): void {
    this.#offered.delete(requestId);
  }

  afterTurn(computer: Computer): void {
    if (this.#offered.size === 0) return;
    for (const [requestId, { node, kind }] of this.#offered) {
      if (node !== computer || (kind === "change-membership" && !isChanging(node))) continue;
      this.#offered.delete(requestId);
      this.#strike(node, kind);
    }
  }

  #strike({ place }: Computer, kind: Interrupted): void {
    const struck = this.#armed.find(({ request }) => request === kind);
    if (struck === undefined) return;
    this.#armed = this.#armed.filter((armed) => armed !== struck);
    for (const fault of faultsOf(struck, place)) this.#begin(fault);
  }
}

/** Before a step is proposed, a change of members only waits for links, often for long. */
function isChanging({ raft }: Computer): boolean {
  return raft?.role === "leader" && raft.membership !== raft.committedMembership;
}

function kindOf(request: ShortRequest): Interrupted | null {
  switch (request.kind) {
    case "append":
      if (request.draft.kind === "records") return "append";
      return request.draft.kind === "trim" && request.topic !== undefined
        ? "topic-trim"
        : "control";
    case "fetch":
      return request.wait ? null : "read";
    case "fetch-partitions":
      return request.parts.every(({ wait }) => !wait) ? "read" : null;
    case "begin-backup":
    case "read-backup":
      return "backup";
    case "check-tail":
    case "group-member":
    case "change-membership":
    case "transfer-leadership":
      return request.kind;
    default:
      return null;
  }
}

function faultsOf({ how, atMs, forMs }: PlannedInterruption, node: number): PlannedFault[] {
  if (how === "stop") return [{ kind: "stop", node, atMs, downMs: forMs }];
  if (how === "pause") return [{ kind: "pause", node, atMs, forMs }];
  // Otherwise the other nodes would complete the request first.
  const cut: PlannedFault = { kind: "partition", side: [node], atMs, forMs };
  if (how === "cut") return [cut];
  const failing = { error: "sync", failPerMille: 1000, restartMs: forMs } as const;
  return [cut, { kind: "disk-error", node, ...failing, atMs, forMs }];
}
