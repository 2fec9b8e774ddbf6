// Readers of committed records, in both protocols. Each read enters the history with the offsets
// that it has passed, so the checker knows which records it hid.

import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import type { CairnClient, ReadRecord } from "../../../src/client/client.ts";
import { EMPTY_BYTES } from "../../../src/core/base/encoding/bytes.ts";
import type { RecordView } from "../../../src/core/entries/record-batch.ts";
import { UNREADABLE } from "../../checks/history/client-log.ts";
import type { RecordId } from "../../clients/history.ts";
import { recordIdOf } from "../../clients/sim-record.ts";
import type { KafkaClient } from "../kafka/kafka-client.ts";
import { batchesIn, EARLIEST, offsetAt } from "../kafka/kafka-reader.ts";
import type { ProgramEnvironment } from "../program-host.ts";
import { report } from "../schedule.ts";

const READ_COMMITTED = 1;
const BY_NAME = [0, 12] as const;

/** Where a reader continues in one partition. */
export interface ReaderPosition {
  readonly topic: string;
  readonly partition: number;
  next: number;
  /** The stable offset in the last Fetch response; -1 after an error. */
  stable?: number;
}

/** Moves `position` to `end`, and returns the ids of the records. */
export function noteRead(
  environment: ProgramEnvironment,
  reader: string,
  position: ReaderPosition,
  read: readonly ReadRecord[],
  end: number = (read.at(-1)?.offset ?? -1) + 1,
): RecordId[] {
  const { context, stage } = environment;
  const { topic, partition, next: from } = position;
  const records = new Map<number, RecordId>();
  for (const { offset, value, key = null, headers = [] } of read) {
    const first = `${reader} read offset ${offset} of ${topic}/${partition}`;
    if (offset < position.next)
      report(environment, "nonmonotonic-poll", first, `offset ${position.next} was next`);
    position.next = offset + 1;
    const view = { value, key, headers } as RecordView;
    records.set(offset, recordIdOf(context.values, view) ?? UNREADABLE);
  }
  position.next = Math.max(from, end);
  const at = stage.now;
  environment.note?.(
    `${reader} gets offsets ${[...records.keys()].join(", ") || "none"} of ${topic}/${partition}, and moves from ${from} to ${end}`,
  );
  context.history.committedReads.push({ reader, topic, partition, from, end, records, at });
  return [...records.values()];
}

/** Reads the partitions of one topic with Cairn's client: until `signal`, or else to their ends. */
export async function readCommitted(
  environment: ProgramEnvironment,
  client: CairnClient,
  positions: readonly ReaderPosition[],
  signal?: AbortSignal,
): Promise<void> {
  const records = client.topic(positions[0]?.topic ?? "").read({
    from: positions.map(({ next }) => next),
    ifTrimmed: "earliest",
    ...(signal && { signal }),
    follow: signal !== undefined,
  });
  for await (const record of records)
    noteRead(environment, "a Cairn reader", positions[record.partition ?? 0] as ReaderPosition, [
      record,
    ]);
}

/** One Fetch with read_committed. It drops only markers, because no aborted batch may arrive. */
export async function fetchCommitted(
  environment: ProgramEnvironment,
  client: KafkaClient,
  position: ReaderPosition,
): Promise<RecordId[]> {
  const { topic, partition, next: fetchOffset } = position;
  const maxBytes = environment.prng.pick([1, 600, 100_000]);
  const socket = await client.leader();
  const request = {
    isolationLevel: READ_COMMITTED,
    maxWaitMs: 30,
    minBytes: 1,
    maxBytes,
    topics: [{ topic, partitions: [{ partition, fetchOffset, partitionMaxBytes: maxBytes }] }],
  };
  const response = socket && (await client.fetch(socket, request, BY_NAME));
  const result = response?.responses[0]?.partitions[0];
  if (socket !== null && result?.errorCode === ERROR.offsetOutOfRange)
    position.next = (await offsetAt(socket, topic, partition, EARLIEST)) ?? fetchOffset;
  else if (result?.errorCode !== ERROR.none) client.disconnect();
  position.stable = result?.lastStableOffset ?? -1;

  const read: ReadRecord[] = [];
  let end = fetchOffset;
  for (const { head, records, endOffset } of batchesIn(result?.records ?? EMPTY_BYTES)) {
    end = endOffset;
    if (head.isControl) continue;
    read.push(...records.filter(({ offset }) => offset >= fetchOffset));
  }
  return end > fetchOffset ? noteRead(environment, "a Kafka reader", position, read, end) : [];
}
