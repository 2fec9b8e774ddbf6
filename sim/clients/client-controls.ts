// Moves and reads cursors and fences the log as a simulated client. Each commit has a unique time
// to live and each fence a unique token, so that checkers can identify them in the log.

import type { AppendConditions } from "../../src/api/service/node-requests.ts";
import type { Fault } from "../../src/core/base/faults.ts";
import type { Offset } from "../../src/core/base/ids.ts";
import { controlDraft } from "../../src/core/entries/control.ts";
import type { Control } from "../../src/core/entries/entry.ts";
import type { SimComputer } from "../cluster/computer.ts";
import type { PlannedOperation } from "../plan/plan.ts";
import type { NodeReply, RequestMaker } from "./client-path.ts";
import { freshnessOf } from "./client-reads.ts";
import type { CallOutcome, ClientQuestion, Freshness, HistoryCall } from "./history.ts";
import { ATTEMPT_MICROS, RETRY_FAULTS, type SimCaller } from "./sim-caller.ts";

/** The most requests for one call. */
const ATTEMPTS_MAX = 12;
/** Longer than any run. A number is added to make each value unique. */
export const FOR_EVER_MS = 1_000_000_000_000;

type PlannedCommit = Extract<PlannedOperation, { kind: "commit-cursor" }>;
type PlannedFetch = Extract<PlannedOperation, { kind: "fetch-cursor" }>;
type PlannedFence = Extract<PlannedOperation, { kind: "fence" }>;
type FetchQuestion = Extract<ClientQuestion, { kind: "fetch-cursors" }>;

interface ControlUnderWay {
  readonly call: HistoryCall;
  readonly control: Control;
  readonly conditions: AppendConditions;
  /** An earlier request may have had an effect. */
  isUncertain: boolean;
  readonly ended: (outcome: CallOutcome, fault: Fault | null) => void;
}

export class ClientControls {
  readonly #caller: SimCaller;
  /** Where the client expects each cursor; null: it does not exist. */
  readonly #cursors = new Map<string, Offset | null>();
  /** The last fencing token that this client set or tried to set. */
  #token = "";

  constructor(caller: SimCaller) {
    this.#caller = caller;
  }

  /** The fencing token that this client sends with its appends. */
  get token(): string {
    return this.#token;
  }

  // ---- cursors ----

  commit(planned: PlannedCommit, then: () => void): void {
    const { context } = this.#caller;
    const name = nameOf(planned.cursor);
    const believed = this.#cursors.get(name) ?? null;
    const offset = planned.drop ? null : this.#nextOffset(believed);
    const ttlMs = (planned.ttlMs === 0 ? FOR_EVER_MS : planned.ttlMs) + context.nextControl++;
    const guard = planned.guarded ? { expected: believed } : {};
    const question: ClientQuestion = { kind: "commit-cursor", name, offset, ttlMs, ...guard };
    this.#begin(question, {
      control: { kind: "cursor", name, offset, ttlMs },
      conditions: planned.guarded ? { expectedCursor: believed } : {},
      ended: (outcome, fault) => {
        if (outcome === "ok") this.#cursors.set(name, offset);
        else if (fault?.code === "cursor-mismatch") this.#cursors.set(name, fault.offset);
        else if (fault?.code === "cursor-not-found") this.#cursors.set(name, null);
        then();
      },
    });
  }

  /** An offset a little further, up to the known end of the log. */
  #nextOffset(believed: Offset | null): Offset {
    const { context, prng } = this.#caller;
    const from = believed ?? 0;
    const left = Math.max(context.knownEnd - from, 0);
    return (from + prng.below(Math.min(left, 40) + 1)) as Offset;
  }

  fetch(planned: PlannedFetch, then: () => void): void {
    const { context } = this.#caller;
    this.#fetch(context.target(planned.node), [nameOf(planned.cursor)], planned.consistency, then);
  }

  /** Reads all cursors of an up-to-date node. `then` learns whether the node answered. */
  audit(computer: SimComputer, then: (isAnswered: boolean) => void): void {
    this.#fetch(computer, null, "linearizable", then);
  }

  #fetch(
    computer: SimComputer,
    names: readonly string[] | null,
    consistency: Freshness,
    then: (isAnswered: boolean) => void,
  ): void {
    const { context, id } = this.#caller;
    const { name: node } = computer;
    const question: FetchQuestion = { kind: "fetch-cursors", node, names, consistency };
    const call = context.history.begin(id, question, context.timeline.now);
    call.attempts = 1;
    const make: RequestMaker = (requestId, _wall, status) => {
      const now = status();
      const isRefused = consistency === "leader" && now.leader !== now.name;
      const fault = { code: "not-leader", leader: now.leader, address: null } as const;
      return isRefused ? { kind: "refused", fault } : { kind: "read-cursors", requestId, names };
    };
    const done = (reply: NodeReply) => then(this.#fetched(call, computer, reply));
    this.#caller.ask(computer, make, ATTEMPT_MICROS, done, freshnessOf(consistency));
  }

  #fetched(call: HistoryCall, { name: node }: SimComputer, reply: NodeReply): boolean {
    const answer = reply?.answer ?? null;
    if (reply === null || answer === null) this.#caller.finish(call, "unknown", null);
    else if (answer.kind === "cursors") {
      const { cursors } = answer;
      for (const name of this.#cursors.keys()) {
        const isAsked = (call.question as FetchQuestion).names?.includes(name) === true;
        const found = cursors.find((cursor) => cursor.name === name);
        if (isAsked) this.#cursors.set(name, found?.offset ?? null);
      }
      this.#caller.finish(call, "ok", { kind: "cursors", node, life: reply.life, cursors });
      return true;
    } else if (answer.kind === "fault")
      this.#caller.finish(call, "fail", { kind: "fault", code: answer.fault.code });
    return false;
  }

  // ---- fences ----

  fence({ guarded }: PlannedFence, then: () => void): void {
    const token = `token-${this.#caller.context.nextControl++}`;
    const expected = this.#token;
    this.#begin(
      { kind: "fence", token, ...(guarded ? { expected } : {}) },
      {
        control: { kind: "fence", token },
        conditions: guarded ? { fencingToken: expected } : {},
        ended: (outcome) => {
          // If the outcome is unknown, the writer must assume that the fence was set.
          if (outcome !== "fail") this.#token = token;
          then();
        },
      },
    );
  }

  // ---- both ----

  #begin(
    question: ClientQuestion,
    { control, conditions, ended }: Pick<ControlUnderWay, "control" | "conditions" | "ended">,
  ): void {
    const { context, id } = this.#caller;
    const call = context.history.begin(id, question, context.timeline.now);
    this.#try({ call, control, conditions, isUncertain: false, ended });
  }

  #try(underWay: ControlUnderWay): void {
    const { call, control, conditions } = underWay;
    const make: RequestMaker = (requestId, wall) => ({
      kind: "append",
      requestId,
      draft: controlDraft(control, wall),
      expectedEndOffset: null,
      ...conditions,
    });
    call.attempts++;
    this.#caller.ask(this.#caller.believedLeader(), make, ATTEMPT_MICROS, (reply) => {
      const answer = reply?.answer ?? null;
      if (answer?.kind === "appended") {
        const { offset, index, term, duplicate } = answer;
        this.#caller.finish(call, "ok", { kind: "appended", offset, index, term, duplicate });
        underWay.ended("ok", null);
      } else this.#notDone(underWay, answer?.kind === "fault" ? answer.fault : null);
    });
  }

  /**
   * `fault` is null if no answer came: the request may have had an effect, or may still have one.
   */
  #notDone(underWay: ControlUnderWay, fault: Fault | null): void {
    const { call, conditions } = underWay;
    const code = fault?.code ?? null;
    if (fault !== null) this.#caller.learnFrom(fault);
    else this.#caller.tryAnotherNode();
    const isOutcomeUnknown = code === null || code === "outcome-unknown";
    if (isOutcomeUnknown) underWay.isUncertain = true;
    // Without a condition, a retry could undo what others did after the first request.
    const isConditional = Object.keys(conditions).length > 0;
    const mayRetry = isOutcomeUnknown ? isConditional : RETRY_FAULTS.has(code);
    if (mayRetry && call.attempts < ATTEMPTS_MAX) {
      this.#caller.after(this.#caller.drawBackoff(), () => this.#try(underWay));
      return;
    }
    const outcome: CallOutcome = underWay.isUncertain ? "unknown" : "fail";
    this.#caller.finish(call, outcome, code === null ? null : { kind: "fault", code });
    underWay.ended(outcome, fault);
  }
}

function nameOf(cursor: number): string {
  return `cursor-${cursor}`;
}
