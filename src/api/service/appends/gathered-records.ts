// Single records (Produce, ProduceStream) that arrive before the same turn of the node become one
// entry. Consensus, the log and the followers then do their work once for all of them. No record
// waits for others: the node would not have seen it before its turn anyway.

import { type Fault, isFault } from "../../../core/base/faults.ts";
import type { Offset } from "../../../core/base/ids.ts";
import { draftOf } from "../../../core/entries/record-batch.ts";
import type { Clock } from "../../../core/ports/clock.ts";
import type { Caller } from "../caller.ts";
import type { Appended, Respond } from "../in-flight.ts";
import { type NodeRequests, traceAppend } from "../node-requests.ts";

/** Runs `run` before the node's next turn, and makes that turn come soon. */
export type BeforeTurn = (run: () => void) => void;

/** Consume reads a whole entry for one record, so the entries stay small. */
const BODY_BYTES_MAX = 16_000;
/** What a record adds to a body besides its value, at most. */
const ROW_BYTES_MAX = 12;

interface Gathered {
  /** Null for a record of a stream. */
  readonly caller: Caller | null;
  readonly value: Uint8Array;
  readonly respond: Respond;
}

export class GatheredRecords {
  readonly #node: NodeRequests;
  readonly #clock: Pick<Clock, "now" | "wall">;
  readonly #beforeTurn: BeforeTurn;
  readonly #bytesMax: number;
  #records: Gathered[] = [];
  #bytes = 0;

  constructor(
    node: NodeRequests,
    clock: Pick<Clock, "now" | "wall">,
    beforeTurn: BeforeTurn,
    batchBytesMax: number,
  ) {
    this.#node = node;
    this.#clock = clock;
    this.#beforeTurn = beforeTurn;
    this.#bytesMax = Math.min(BODY_BYTES_MAX, batchBytesMax);
  }

  /** `value` must not change before the node's next turn. `respond` is called exactly once. */
  add(caller: Caller | null, value: Uint8Array, respond: Respond): void {
    const bytes = value.length + ROW_BYTES_MAX;
    const isFull = this.#records.length >= this.#node.inFlight.room;
    if (isFull || this.#bytes + bytes > this.#bytesMax) this.append();
    this.#records.push({ caller, value, respond });
    this.#bytes += bytes;
    this.#beforeTurn(this.append);
  }

  /** Gives the node what has been gathered. */
  readonly append = (): void => {
    const gathered = this.#records;
    if (gathered.length === 0) return;
    this.#records = [];
    this.#bytes = 0;
    const records = gathered.length === 1 ? gathered : this.#withoutCancelled(gathered);
    const [first] = records;
    if (first === undefined) return;
    const draft = draftOf(records, this.#clock.wall());
    if (records.length === 1) this.#node.append(first.caller, draft, {}, first.respond);
    else this.#node.appendForMany(draft, respondToEach(records, this.#clock));
  };

  /** A call that is cancelled later cannot take its record out of the entry. */
  #withoutCancelled(records: readonly Gathered[]): Gathered[] {
    return records.filter(({ caller, respond }) => {
      if (caller?.isGone !== true) return true;
      respond({ code: "cancelled" });
      return false;
    });
  }
}

function respondToEach(records: readonly Gathered[], clock: Pick<Clock, "now">): Respond {
  // PERF: the values are views of received chunks, which must not stay in memory until the answer.
  const responds = records.map(({ respond }) => respond);
  const callers = records.map(({ caller }) => caller);
  return (answer) => {
    for (let at = 0; at < responds.length; at++) {
      traceAppend(callers[at]?.origin.span ?? null, answer, clock);
      (responds[at] as Respond)(answerAt(answer, at));
    }
  };
}

/** The answer for the record at this place in the entry. */
function answerAt(answer: Appended | Fault, at: number): Appended | Fault {
  if (isFault(answer)) return answer;
  // PERF: a spread costs several times as much.
  const { kind, requestId, index, term, durableAt, duplicate } = answer;
  const offset = (answer.offset + at) as Offset;
  return { kind, requestId, offset, index, term, durableAt, duplicate };
}
