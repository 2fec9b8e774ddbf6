// A real node that writes packs, and a look at the packs in its files.

import { readdirSync, readFileSync } from "node:fs";
import path from "node:path";
import { expect } from "vitest";
import { REAL_PACKING } from "../../src/adapters/packing.ts";
import { concat, readU32 } from "../../src/core/base/encoding/bytes.ts";
import { isFault } from "../../src/core/base/faults.ts";
import type { Position } from "../../src/core/base/ids.ts";
import { type Entry, type PartitionSpan, spanOf } from "../../src/core/entries/entry.ts";
import { kafkaDraft } from "../../src/core/entries/entry-records.ts";
import { type FetchedBatch, onlyEntries } from "../../src/core/entries/joining/joined-batch.ts";
import {
  checkKafkaBatch,
  encodeKafkaBody,
  kafkaPrefix,
} from "../../src/core/entries/kafka-batch.ts";
import type { TopicSettings } from "../../src/core/entries/topics.ts";
import { framesOfPack } from "../../src/core/log/archive/runs.ts";
import { idOfArchived } from "../../src/core/log/format/file-names.ts";
import { FRAME_ALIGNMENT } from "../../src/core/log/format/frame.ts";
import { packLengthAt } from "../../src/core/log/packs/pack.ts";
import type { FetchPart } from "../../src/core/ports/client-requests.ts";
import type { FoundPartition } from "../../src/core/state/topic-state.ts";
import type { LoneNode } from "../core/node/lone-node.ts";
import { ArchivedNode } from "./archived-node.ts";

export const SEGMENT_BYTES = 32 * 1024;
/** A round takes 100 ms. */
const COLD_ROUNDS = 300;

export class PackedNode extends ArchivedNode {
  constructor(address: string, more: LoneNode = {}) {
    const logSizes = { coldRounds: COLD_ROUNDS, readBytesMax: 1e6, ...more.options?.logSizes };
    const usual = { segmentBytesMax: SEGMENT_BYTES };
    const options = { ...usual, ...more.options, logSizes };
    super(address, undefined, { ...more, packing: REAL_PACKING, options });
    // Its large frames fill segments, and keep their files from being merged before they are cold.
    this.create("ballast");
  }

  get packs(): FoundPack[] {
    return packsIn(this.image);
  }

  /** Appends what a Kafka producer has sent. */
  produce(topic: string, body: Uint8Array): void {
    const batch = checkKafkaBatch(concat([kafkaPrefix(body, 0, 0), body]), REAL_PACKING, 1e6);
    if (isFault(batch)) throw new Error(batch.what);
    this.putDraft(topic, (now) => kafkaDraft(batch, now));
  }

  /** Appends each `key=value` as a batch of Kafka. */
  produceEach(topic: string, ...records: readonly string[]): void {
    for (const record of records) {
      const [key = null, value = null] = record.split("=").map((text) => Buffer.from(text));
      const only = { offsetDelta: 0, timestampDelta: 0, key, value, headers: [] };
      this.produce(topic, encodeKafkaBody([only], this.node.wall.now));
    }
  }

  configure(name: string, settings: Partial<TopicSettings>): void {
    this.control({
      kind: "topic",
      change: { kind: "configure", name, partitions: null, settings },
    });
  }

  /** One read of the topic. */
  batchesOf(name: string, from: number, more: Partial<FetchPart> = {}): readonly FetchedBatch[] {
    const part = { topic: { name, partition: 0 }, from, bytesMax: 1e6, wait: false, ...more };
    const answer = this.node.ask({ kind: "fetch-partitions", parts: [part], bytesMax: Infinity });
    const result = answer.kind === "fetched-partitions" ? answer.parts[0]?.result : undefined;
    if (result === undefined || isFault(result)) throw new Error(JSON.stringify(answer));
    return result.entries;
  }

  /** All entries of the topic. */
  entriesOf(name: string): Entry[] {
    const found = this.node.host.partition({ name, partition: 0 }) as FoundPartition;
    const all: Entry[] = [];
    for (let from: number = found.startOffset; from < found.endOffset;) {
      all.push(...onlyEntries(this.batchesOf(name, from, { isolation: "uncommitted" })));
      const { offset, count } = spanOf(all.at(-1) as Entry) as PartitionSpan;
      from = offset + count;
    }
    return all;
  }

  /** The same as text. */
  framesOf(name: string): string[] {
    return this.entriesOf(name).map(({ frame }) => Buffer.from(frame).toString("base64"));
  }

  /** Moves all records so far into the archive. */
  archive(): void {
    const bytes = SEGMENT_BYTES / 2;
    this.put("ballast", ...Array<string>(3).fill(`k=${"b".repeat(bytes)}`));
    this.node.wait(2000);
  }

  /** Waits until the archive is cold, and expects that to add packs. */
  pack(): void {
    const before = this.packs.length;
    this.node.wait(100 * COLD_ROUNDS + 2000);
    expect(this.packs.length).toBeGreaterThan(before);
  }
}

export interface FoundPack {
  readonly file: string;
  readonly position: number;
  readonly length: number;
  readonly isReady: boolean;
  readonly span: PartitionSpan;
  /** The frames, one after the other. */
  readonly bytes: Buffer;
}

/** The intact packs of a directory, or of the image of one. */
export function packsIn(directory: string | ReadonlyMap<string, Uint8Array>): FoundPack[] {
  const packs: FoundPack[] = [];
  for (const [file, stored] of typeof directory === "string" ? imageOf(directory) : directory) {
    if (!file.endsWith(".archive")) continue;
    const key = { fileId: idOfArchived(file) ?? 0, codecs: REAL_PACKING };
    for (let position = 0; position < stored.length; position += FRAME_ALIGNMENT) {
      const frames = framesOfPack(stored, position, position as Position, key) ?? [];
      const spans = frames.flatMap(({ head }) => spanOf(head) ?? []);
      const [first, last] = [spans[0], spans.at(-1)];
      if (first === undefined || last === undefined) continue;
      packs.push({
        file,
        position,
        length: packLengthAt(stored, position),
        isReady: (readU32(stored, position + 16) & 0xff) === 1,
        span: { ...first, count: last.offset + last.count - first.offset },
        bytes: Buffer.from(frames[0]?.bytes ?? []),
      });
    }
  }
  return packs;
}

export function imageOf(directory: string): Map<string, Uint8Array> {
  const files = readdirSync(directory, { withFileTypes: true }).filter((each) => each.isFile());
  return new Map(files.map(({ name }) => [name, readFileSync(path.join(directory, name))]));
}
