// Admits a client's entry without records: a trim, a fence, a cursor, or a change of topics, groups,
// transactions, settings or users.

import { DEFAULT_PARTITION, type Instant, type LogIndex, type Offset } from "../../../base/ids.ts";
import { draftIn } from "../../../entries/control.ts";
import type { FoundPartition } from "../../../state/topic-state.ts";
import type { Leadership } from "../../gate.ts";
import type { Then } from "../../replica/pending.ts";
import type { AppendAdmission, AppendParts, ClientAppend } from "./admission.ts";
import { type AppendAnswers, OVERLOADED } from "./answers.ts";

export class ChangeAdmission {
  readonly #parts: AppendParts;
  readonly #admission: AppendAdmission;
  readonly #answers: AppendAnswers;

  constructor(parts: AppendParts, admission: AppendAdmission, answers: AppendAnswers) {
    this.#parts = parts;
    this.#admission = admission;
    this.#answers = answers;
  }

  request(now: Instant, leadership: Leadership, request: ClientAppend): void {
    const found = this.#admission.findPartition(now, request);
    if (found === null) return;
    // The format of a trim of partition 0 has no first kept entry.
    if (request.draft.kind !== "trim" || found.id === DEFAULT_PARTITION) {
      this.#admit(now, leadership, request, found);
      return;
    }
    this.#findKept(now, leadership, request, found, (keptFrom, then) => {
      // The partition may have changed during the read.
      const present = this.#admission.findPartition(then, request);
      if (present !== null) this.#admit(then, leadership, request, { ...present, keptFrom });
    });
  }

  #admit(now: Instant, leadership: Leadership, request: ClientAppend, found: FoundPartition): void {
    const { id, localStart, endOffset, keptFrom } = found;
    const stamped = this.#admission.stamped(now, request.draft);
    const discards = stamped.kind === "trim" && this.#parts.replica.state.topics.offload.isIn(id);
    const placed = draftIn(stamped, id, endOffset, keptFrom, discards);
    const isRepeated = placed.control?.kind === "trim" && placed.control.startOffset <= localStart;
    const draft = isRepeated ? { ...placed, isRepeated } : placed;
    if (!this.#admission.isNew(now, request, draft, found)) return;
    if (this.#parts.removals.maybeMark(now, leadership, draft))
      this.#answers.propose(now, leadership, request.requestId, draft, found);
    else this.#answers.refuse(request.requestId, OVERLOADED);
  }

  /**
   * Finds the first entry that must be kept after a trim of a topic. The state does not know which
   * entry contains an offset, so the log is read. The trim's entry then tells this to every member.
   */
  #findKept(
    now: Instant,
    leadership: Leadership,
    request: ClientAppend,
    { id: partition, localStart: startOffset, endOffset, keptFrom: since }: FoundPartition,
    then: Then<LogIndex>,
  ): void {
    const { control } = request.draft;
    const { index: lastIndex } = this.#parts.replica.state.end;
    const before = control?.kind === "trim" ? control.startOffset : startOffset;
    if (before >= endOffset) {
      then((lastIndex + 1) as LogIndex, now);
      return;
    }
    const offset = Math.max(before, startOffset) as Offset;
    const from = { kind: "partition", partition, offset, since } as const;
    this.#admission.read(now, leadership, request, { from, lastIndex, bytesMax: 1 }, (read, at) => {
      const entry = read.kind === "entries" ? read.entries[0] : undefined;
      then(entry?.index ?? since, at);
    });
  }
}
