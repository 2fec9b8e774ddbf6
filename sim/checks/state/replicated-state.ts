// Computes the replicated state from the committed entries alone, for any index: producers,
// cursors, the fence, the members and the start of the log. Every checkpoint, and every node at the
// end, must have the same state at its index, whether it got there by entries or by a snapshot.

import { InvariantViolation } from "../../../src/core/base/assert.ts";
import {
  EMPTY_BYTES,
  equalBytes,
  type FrozenBytes,
} from "../../../src/core/base/encoding/bytes.ts";
import type { LogIndex, NodeId, Offset } from "../../../src/core/base/ids.ts";
import type { EntryHead, LogPoint } from "../../../src/core/entries/entry.ts";
import type { Checkpoint } from "../../../src/core/log/format/checkpoint.ts";
import { decodeCheckpoint, encodeCheckpoint } from "../../../src/core/state/checkpoint.ts";
import { encodeStateAt, State } from "../../../src/core/state/state.ts";
import type { CommittedLog } from "../raft/committed-log.ts";
import { type ReportViolation, violated } from "../violation.ts";

/** A start of the log, and the entry that sets it. */
interface Start {
  readonly index: LogIndex;
  readonly startOffset: Offset;
}

export class ReplicatedState {
  readonly #committed: CommittedLog;
  readonly #report: ReportViolation;
  /** Keeps its whole history, because it is asked for any index. */
  readonly #state: State;
  readonly #starts: Start[] = [];
  #announcedStart = 0 as Offset;
  #isDefined = true;

  constructor(committed: CommittedLog, producersMax: number, report: ReportViolation) {
    this.#committed = committed;
    this.#report = report;
    this.#state = State.empty(producersMax);
  }

  /** The start of a log after the committed entry `index`. */
  startOffsetAt(index: LogIndex): Offset {
    this.#follow();
    for (let at = this.#starts.length - 1; at >= 0; at--) {
      const start = this.#starts[at] as Start;
      if (start.index <= index) return start.startOffset;
    }
    return 0 as Offset;
  }

  /** The start of the log after all committed entries. */
  get startOffset(): Offset {
    return this.startOffsetAt(this.#committed.lastIndex);
  }

  /**
   * The furthest start that a log may have. A full node learns of a trim before it is committed,
   * and other nodes may get their logs from it.
   */
  get furthestStart(): Offset {
    return Math.max(this.startOffset, this.#announcedStart) as Offset;
  }

  /** A leader has requested a full node to remove the records before `startOffset`. */
  reported(startOffset: Offset): void {
    if (startOffset > this.#announcedStart) this.#announcedStart = startOffset;
  }

  /** The first entry that topics need after all committed ones; null if there never was a topic. */
  get keptFrom(): LogIndex | null {
    this.#follow();
    return this.#state.topics.keptFrom;
  }

  /** The state after all committed entries. */
  get latest(): State {
    this.#follow();
    return this.#state;
  }

  /** A checkpoint was written. */
  checkpointed(node: NodeId, { at, state }: Checkpoint): void {
    if (!this.isDefined) return;
    const says = `${node} has a checkpoint of the log up to ${describe(at)}`;
    if (at.index > this.#committed.lastIndex) {
      const facts = [says, this.#committed.describe(at.index)] as const;
      this.#report({ property: "checkpoint-committed", facts, node });
      return;
    }
    const expected = this.#state.stateAt(at.index);
    if (describe(expected.at) !== describe(at)) {
      const second = `the committed log is at ${describe(expected.at)} there`;
      this.#report({ property: "checkpoint-committed", facts: [says, second], node });
      return;
    }
    this.#compare(encodeStateAt(expected, EMPTY_BYTES), node, state, says);
  }

  /** The state of a node after entry `index`. */
  applied(node: NodeId, index: LogIndex, state: FrozenBytes): void {
    if (!this.isDefined || index > this.#committed.lastIndex) return;
    const expected = encodeStateAt(this.#state.stateAt(index), EMPTY_BYTES);
    this.#compare(expected, node, state, `${node} has applied the log up to index ${index}`);
  }

  #compare(expected: FrozenBytes, node: NodeId, bytes: FrozenBytes, says: string): void {
    // PERF: usually they are equal.
    if (equalBytes(bytes, expected)) return;
    const decoded = decodeCheckpoint(bytes);
    // The state of the user's state machine is not compared.
    const own = decoded === null ? null : encodeCheckpoint({ ...decoded, machine: EMPTY_BYTES });
    if (own !== null && equalBytes(own, expected)) return;
    const facts = [says, `it has another state: ${difference(own, expected)}`] as const;
    this.#report({ property: "state-agrees", facts, node });
  }

  /** False if the entries contradict each other, as they do if lost data has forked the log. */
  get isDefined(): boolean {
    this.#follow();
    return this.#isDefined;
  }

  #apply(head: EntryHead): void {
    try {
      this.#state.append(head);
      this.#state.commit(head.index, () => undefined);
    } catch (thrown) {
      if (!(thrown instanceof InvariantViolation)) throw thrown;
      this.#isDefined = false;
      const second = `it does not fit the entries before it: ${thrown.message}`;
      this.#report(violated("state-agrees", this.#committed.describe(head.index), second));
    }
  }

  #follow(): void {
    while (this.#isDefined && this.#state.committed.index < this.#committed.lastIndex) {
      const index = (this.#state.committed.index + 1) as LogIndex;
      const head = this.#committed.at(index);
      if (head === null) return;
      this.#apply(head);
      const { startOffset } = this.#state;
      const before = this.#starts.at(-1)?.startOffset ?? 0;
      if (startOffset > before) this.#starts.push({ index, startOffset });
      if (startOffset >= before) continue;
      const first = `records before offset ${before} were trimmed`;
      const second = `after entry ${index} the log begins at offset ${startOffset}`;
      this.#report({ property: "trim-agreed", facts: [first, second], node: null });
    }
  }
}

function describe({ index, term, endOffset, timestamp }: LogPoint): string {
  return `${index}@${term}, offset ${endOffset}, time ${timestamp}`;
}

/** The first difference between two states, with both values. */
function difference(own: FrozenBytes | null, expected: FrozenBytes): string {
  const [is, should] = [own, expected].map((bytes) => bytes && decodeCheckpoint(bytes));
  if (!is || !should) return "it cannot be read";
  for (const part of ["startOffset", "fence", "membership", "producers", "cursors"] as const) {
    const [one, other] = [is[part], should[part]].map((value) => JSON.stringify(value));
    if (one !== other) return `${part} ${one}, and by the entries ${other}`;
  }
  return "in bytes without a meaning";
}
