// Reads as a simulated client: one fetch from one node, starting at an offset, a time, or a number
// of records before the end, with a consistency level. It follows src/api/service/reads/batch-reads.ts.

import { notLeaderOf } from "../../src/api/service/node-requests.ts";
import { offsetOf } from "../../src/api/service/reads/batch-reads.ts";
import type { Fault } from "../../src/core/base/faults.ts";
import type { Micros, Offset, RequestId, WallMs } from "../../src/core/base/ids.ts";
import type { Entry } from "../../src/core/entries/entry.ts";
import type { SimComputer } from "../cluster/computer.ts";
import type { PlannedOperation } from "../plan/plan.ts";
import type { NodeReply, RequestMaker } from "./client-path.ts";
import type { ClientQuestion, Freshness, HistoryCall, SeenRecord } from "./history.ts";
import { ATTEMPT_MICROS, type SimCaller } from "./sim-caller.ts";
import { recordsIn } from "./sim-packing.ts";
import { recordIdOf } from "./sim-record.ts";

const STREAM_TIMEOUT_MICROS = 2_500_000;
/** One entry at a time, a few, or many. */
const READ_BYTES_MAX: readonly number[] = [1, 1500, 16_384, 16_384];

type PlannedRead = Extract<PlannedOperation, { kind: "read" }>;
type PlannedSeek = Extract<PlannedOperation, { kind: "seek" }>;
type ReadQuestion = Extract<ClientQuestion, { kind: "read" }>;
type SeekQuestion = Extract<ClientQuestion, { kind: "seek" }>;

export class ClientReads {
  readonly #caller: SimCaller;
  /** How many reads began at a shared time. */
  #sharedAsked = 0;

  constructor(caller: SimCaller) {
    this.#caller = caller;
  }

  readOnce(planned: PlannedRead, then: () => void): void {
    const { context } = this.#caller;
    const from = Math.floor((context.knownEnd * planned.fromPerMille) / 1000) as Offset;
    this.read(context.target(planned.node), from, null, then);
  }

  /**
   * One fetch. `then` gets the offset to continue from. Fetches of a stream wait at the end of the
   * log.
   */
  read(
    computer: SimComputer,
    from: Offset,
    stream: number | null,
    then: (next: Offset) => void,
  ): void {
    const { context, prng, id } = this.#caller;
    const wait = stream !== null;
    const bytesMax = prng.pick(READ_BYTES_MAX);
    const question: ReadQuestion = { kind: "read", node: computer.name, from, wait, stream };
    const call = context.history.begin(id, question, context.timeline.now);
    call.attempts = 1;
    const make: RequestMaker = (requestId) => ({ kind: "fetch", requestId, from, bytesMax, wait });
    const timeout = wait ? STREAM_TIMEOUT_MICROS : ATTEMPT_MICROS;
    const requestId = this.#caller.ask(computer, make, timeout, (reply) => {
      if (reply === null && wait) this.#cancel(computer, requestId);
      then(this.#returned(call, from, computer, reply));
    });
  }

  /** One fetch whose start the node determines. */
  seek(planned: PlannedSeek, then: () => void): void {
    const { context, prng, id } = this.#caller;
    const computer = context.target(planned.node);
    const { consistency } = planned;
    const from = this.#placeFor(planned);
    const question: SeekQuestion = { kind: "seek", node: computer.name, from, consistency };
    const call = context.history.begin(id, question, context.timeline.now);
    call.attempts = 1;
    const bytesMax = prng.pick(READ_BYTES_MAX);
    const time = from.kind === "timestamp" ? { notBefore: from.timestampMs as WallMs } : {};
    const make: RequestMaker = (requestId, _wall, status) => {
      const now = status();
      if (consistency === "leader" && now.leader !== now.name)
        return { kind: "refused", fault: notLeaderOf(now) };
      const offset = offsetOf(from, now) as Offset;
      return { kind: "fetch", requestId, from: offset, ...time, bytesMax, wait: false };
    };
    const done = (reply: NodeReply) => {
      this.#sought(call, computer, reply);
      then();
    };
    this.#caller.ask(computer, make, ATTEMPT_MICROS, done, freshnessOf(consistency));
  }

  #placeFor({ by, perMille, count }: PlannedSeek): SeekQuestion["from"] {
    if (by === "last") return { kind: "last", count };
    const { knownTimes, knownEnd, sharedTimes } = this.#caller.context;
    if (by === "offset")
      return { kind: "offset", offset: Math.floor((knownEnd * perMille) / 1000) };
    const shared = [...sharedTimes][this.#sharedAsked % sharedTimes.size];
    if (by === "shared-time" && shared !== undefined) {
      this.#sharedAsked++;
      return { kind: "timestamp", timestampMs: shared };
    }
    // 1000 is later than every log time that a client knows.
    const { first, last } = knownTimes ?? { first: 0, last: 0 };
    const timestampMs = first + Math.floor(((last + 1 - first) * perMille) / 1000);
    return { kind: "timestamp", timestampMs };
  }

  #sought(call: HistoryCall, computer: SimComputer, reply: NodeReply): void {
    const { from } = call.question as SeekQuestion;
    const fault = reply?.answer.kind === "fault" ? reply.answer.fault : null;
    if (reply !== null && fault !== null && isAtEnd(from, fault)) {
      const { name: node } = computer;
      const { life } = reply;
      const { endOffset } = fault;
      this.#caller.finish(call, "ok", { kind: "read", node, life, records: [], endOffset });
    } else this.#returned(call, 0 as Offset, computer, reply);
  }

  /** Returns the offset to continue from. */
  #returned(call: HistoryCall, from: Offset, computer: SimComputer, reply: NodeReply): Offset {
    const caller = this.#caller;
    if (reply?.answer.kind !== "fetched") {
      const fault = reply?.answer.kind === "fault" ? reply.answer.fault : null;
      if (fault === null) caller.finish(call, "unknown", null);
      else caller.finish(call, "fail", { kind: "fault", code: fault.code });
      return from;
    }
    const { entries, endOffset } = reply.answer;
    const records: SeenRecord[] = [];
    let next = from;
    for (const entry of entries) {
      if (!this.#see(entry, from, records)) caller.context.altered(entry, computer);
      next = (entry.offset + entry.count) as Offset;
    }
    caller.learnEnd(endOffset);
    caller.learnTimes(entries);
    const { name: node } = computer;
    caller.finish(call, "ok", { kind: "read", node, life: reply.life, records, endOffset });
    return next;
  }

  /** Adds the records of an entry from `from` on. False if they are not what was written. */
  #see(entry: Entry, from: Offset, seen: SeenRecord[]): boolean {
    const batch = recordsIn(entry.frame, entry.codec);
    if (batch.length !== entry.count) return false;
    for (const view of batch) {
      const record = recordIdOf(this.#caller.context.values, view);
      if (record === null) return false;
      const offset = (entry.offset + view.offsetDelta) as Offset;
      if (offset >= from) seen.push({ offset, record });
    }
    return true;
  }

  #cancel(computer: SimComputer, target: RequestId): void {
    const make: RequestMaker = () => ({ kind: "cancel", requestId: target });
    this.#caller.context.path.ask(computer, make, () => undefined);
  }
}

/** What a node has to answer before a read with this consistency. */
export function freshnessOf(consistency: Freshness): RequestMaker | null {
  if (consistency !== "linearizable") return null;
  const within = ATTEMPT_MICROS as Micros;
  return (requestId) => ({ kind: "check-tail", requestId, within });
}

/** Whether there are no records yet, rather than no records any more. */
function isAtEnd(
  from: SeekQuestion["from"],
  fault: Fault,
): fault is Extract<Fault, { code: "offset-out-of-range" }> {
  if (fault.code !== "offset-out-of-range") return false;
  return from.kind === "timestamp" || fault.offset >= fault.endOffset;
}
