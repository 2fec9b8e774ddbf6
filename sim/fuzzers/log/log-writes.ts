// The writes of the log's solo run that are not durable yet. They decide what the log may call
// durable, and what it may contain after a crash.

import type { Term, WriteId } from "../../../src/core/base/ids.ts";
import type { LogWrite } from "../../../src/core/entries/entry.ts";
import type { LogOpened } from "../../../src/core/log/protocol.ts";
import { demand, demandSame } from "../expectations.ts";
import { bytesOf, decodeState, type Entries, hardStateOf, pointAt } from "./log-model.ts";

interface Waiting {
  readonly write: LogWrite;
  /** The log after this write. */
  readonly entries: Entries;
}

export class LogWrites {
  #waiting: readonly Waiting[] = [];
  /** The log after the last durable write. */
  #persisted: Entries;
  #durableTerm: Term;
  #lastId = 0 as WriteId;
  /** Entries up to here must survive a crash, because the log has called them durable. */
  #promised = 0;

  constructor(entries: Entries, term: Term) {
    this.#persisted = entries;
    this.#durableTerm = term;
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0;
  }

  get isInstalling(): boolean {
    return this.#waiting.some(({ write }) => write.install !== undefined);
  }

  /** The last entry that all waiting truncations and installations keep; Infinity without any. */
  get keptIndex(): number {
    let kept = Number.POSITIVE_INFINITY;
    for (const { write } of this.#waiting)
      kept = Math.min(kept, write.install?.at.index ?? (write.truncateFrom ?? kept + 1) - 1);
    return kept;
  }

  add(parts: Omit<LogWrite, "writeId">, entries: Entries): LogWrite {
    const write = { ...parts, writeId: ++this.#lastId as WriteId };
    this.#waiting = [...this.#waiting, { write, entries }];
    return write;
  }

  hardStateSaved(writeId: WriteId): void {
    for (const { write } of this.#waiting)
      if (write.writeId <= writeId && (write.hardState?.term ?? 0) > this.#durableTerm)
        this.#durableTerm = write.hardState?.term ?? this.#durableTerm;
  }

  persisted(writeId: WriteId): void {
    const done = this.#waiting.find(({ write }) => write.writeId === writeId);
    demand(done !== undefined, "only a write that waits becomes durable", { writeId });
    this.hardStateSaved(writeId);
    this.#persisted = done.entries;
    this.#waiting = this.#waiting.filter(({ write }) => write.writeId > writeId);
  }

  /** Call it after each event. */
  checkProgress(durableIndex: number, backlogBytes: number): void {
    const { keptIndex } = this;
    const least = Math.min(this.#persisted.length, keptIndex);
    const most = Math.min((this.#waiting.at(-1)?.entries ?? this.#persisted).length, keptIndex);
    demand(durableIndex >= least, "acknowledged entries count as durable", { durableIndex, least });
    demand(durableIndex <= most, "no entry is durable before its truncation", {
      durableIndex,
      most,
    });
    this.#promised = durableIndex;
    let waitingBytes = 0;
    for (const { write } of this.#waiting) waitingBytes += bytesOf(write.entries);
    const isInRange = backlogBytes >= 0 && backlogBytes <= waitingBytes;
    demand(isInRange, "only entries that wait count as backlog", { backlogBytes, waitingBytes });
  }

  /** The entries of a log that was opened again: the first ones of the log after some write. */
  recovered(opened: LogOpened): Entries {
    const { end, base, checkpoint, hardState } = opened;
    const lists = [this.#persisted, ...this.#waiting.map(({ entries }) => entries)];
    const found = lists.find(
      (list) => list.length >= end.index && pointAt(list, end.index).term === end.term,
    );
    demand(found !== undefined, "a log ends with an entry that is not truncated", { end });
    const isKept = end.index >= this.#promised || hardState.loss !== undefined;
    demand(isKept, "durable entries survive", { end, promised: this.#promised });
    demand(hardState.term >= this.#durableTerm, "a durable term survives", { hardState });
    const entries = found.slice(0, end.index);
    const at = checkpoint?.at.index ?? base.index;
    const runs = entries
      .slice(base.index)
      .filter(({ term, prevTerm }, nth) => nth === 0 || term !== prevTerm);
    demandSame("the opened log", opened, {
      end: pointAt(entries),
      base: pointAt(entries, base.index),
      tail: entries.slice(at).map(({ index, term, bodyCrc }) => ({ index, term, bodyCrc })),
      termRuns: runs.map(({ term, index }) => ({ term, firstIndex: index })),
      hardState: hardStateOf(hardState.term),
    });
    if (checkpoint === null) return entries;
    const stored = { at: checkpoint.at, index: decodeState(checkpoint.state).index };
    demandSame("its checkpoint", stored, { at: pointAt(entries, at), index: at });
    return entries;
  }
}
