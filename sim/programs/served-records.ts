// What nodes have answered to the services behind the client library. sim/checks compares those
// answers with the committed log; here they are the truth for what the library gives to programs.

import type { ReadRecord } from "../../src/client/client.ts";
import type { RequestId } from "../../src/core/base/ids.ts";
import { recordCount } from "../../src/core/entries/entry.ts";
import { DEFAULT_TOPIC } from "../../src/core/entries/topics.ts";
import { byPartition } from "../checks/answers/fetch-parts.ts";
import type { CheckFinding } from "../checks/violation.ts";
import type { RecordId } from "../clients/history.ts";
import { recordsIn } from "../clients/sim-packing.ts";
import { type RecordValues, recordIdOf } from "../clients/sim-record.ts";
import type { ShortAnswer, ShortRequest } from "../cluster/requests.ts";
import { REQUEST_IDS } from "../cluster/requests.ts";
import type { Computer, Observer } from "../observe/observer.ts";

type Appended = Extract<ShortAnswer, { kind: "appended" }>;

interface Partition {
  startOffset: number;
  readonly records: Map<number, RecordId | null>;
  /** Offsets that a node has left out, as it may after compaction. */
  readonly removed: Set<number>;
}

export class ServedRecords implements Observer {
  /** The last acknowledgement of each record. */
  readonly acks = new Map<RecordId | null, Appended>();
  readonly #values: RecordValues;
  readonly #requests = new Map<RequestId, ShortRequest>();
  readonly #partitions = new Map<string, Partition>();

  constructor(values: RecordValues) {
    this.#values = values;
  }

  offered(_node: Computer, request: ShortRequest): void {
    if (request.requestId >= REQUEST_IDS && request.kind !== "cancel")
      this.#requests.set(request.requestId, request);
  }

  answered(node: Computer, answer: ShortAnswer): void {
    const request = this.#requests.get(answer.requestId);
    this.#requests.delete(answer.requestId);
    for (const [one, part] of request === undefined ? [] : byPartition(request, answer))
      if (one.kind === "fetch") this.#fetched(node, one, part);
    if (request?.kind !== "append" || answer.kind !== "appended") return;
    const { control, bytes, codec } = request.draft;
    if (control !== undefined) return;
    for (const view of recordsIn(bytes, codec))
      this.acks.set(recordIdOf(this.#values, view), answer);
  }

  #fetched(
    node: Computer,
    { topic, from }: Extract<ShortRequest, { kind: "fetch" }>,
    answer: ShortAnswer,
  ): void {
    const partition = this.#partition(topic?.name ?? DEFAULT_TOPIC, topic?.partition ?? 0);
    const bounds = answer.kind === "fault" ? answer.fault : answer;
    const told = "startOffset" in bounds ? bounds.startOffset : 0;
    // A full node drops records before their trim is committed, so it may tell a later start.
    const committed = topic === undefined ? node.host?.status().startOffset : 0;
    partition.startOffset = Math.max(partition.startOffset, told ?? 0, committed ?? 0);
    if (answer.kind !== "fetched") return;
    let next: number = from;
    const skipTo = (end: number) => {
      for (; next < end; next++) partition.removed.add(next);
    };
    for (const entry of answer.entries) {
      if (recordCount(entry) === 0) continue;
      const first = entry.partition?.offset ?? entry.offset;
      for (const view of recordsIn(entry.frame, entry.codec)) {
        const offset = first + view.offsetDelta;
        skipTo(offset);
        next = offset + 1;
        partition.records.set(offset, recordIdOf(this.#values, view));
      }
      skipTo(first + recordCount(entry));
    }
  }

  /** A violation if a program that goes from offset `from` to `to` misses a record. */
  findSkipped(topic: string, partition: number, from: number, to: number): CheckFinding | null {
    const { startOffset, removed } = this.#partition(topic, partition);
    for (let offset = Math.max(from, startOffset); offset < to; offset++) {
      if (removed.has(offset)) continue;
      const first = `the library went from offset ${from} of ${topic}/${partition} to ${to}`;
      const second = `offset ${offset} was neither trimmed nor compacted`;
      return { property: "poll-skip", facts: [first, second], node: null };
    }
    return null;
  }

  /** A violation if `record` is not the first one from offset `next` on. */
  findMisread(
    topic: string,
    partition: number,
    next: number,
    record: ReadRecord,
  ): CheckFinding | null {
    const { offset, value, key = null, headers = [] } = record;
    const id = recordIdOf(this.#values, { value, key, headers } as Parameters<
      typeof recordIdOf
    >[1]);
    const served = this.#partition(topic, partition).records.get(offset);
    if (offset >= next && id === served) return this.findSkipped(topic, partition, next, offset);
    const first = `the library returned record ${id} at offset ${offset} of ${topic}/${partition}`;
    const second = `the program was at offset ${next}, and nodes sent record ${served}`;
    const property = offset < next ? "nonmonotonic-poll" : "inconsistent-offsets";
    return { property, facts: [first, second], node: null };
  }

  #partition(topic: string, ordinal: number): Partition {
    const key = `${topic}/${ordinal}`;
    const known = this.#partitions.get(key) ?? {
      startOffset: 0,
      records: new Map(),
      removed: new Set(),
    };
    this.#partitions.set(key, known);
    return known;
  }
}
