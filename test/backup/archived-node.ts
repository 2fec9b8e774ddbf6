// A real node with an archive, on the simulator's clock and disk, and a client for the directories
// that are made from it.

import { mkdirSync, writeFileSync } from "node:fs";
import path from "node:path";
import { expect, onTestFinished } from "vitest";
import { SimWall } from "../../sim/world/sim-clock.ts";
import type { SimDisk } from "../../sim/world/sim-disk.ts";
import { findFreePorts } from "../../src/adapters/sockets/free-ports.ts";
import { messagesOf } from "../../src/agent/agent-backups.ts";
import { loadAgentConfig } from "../../src/agent/config/config.ts";
import type { EarlierBackup } from "../../src/api/backup-format/files.ts";
import { BackupRequests } from "../../src/api/service/requests/backups.ts";
import { BackupBucket } from "../../src/backup/bucket/bucket.ts";
import { takeBackup } from "../../src/backup/bucket/upload.ts";
import { type CairnClient, connect } from "../../src/client/client.ts";
import { encodeUtf8 } from "../../src/core/base/encoding/utf8.ts";
import {
  millis,
  type NodeId,
  type Offset,
  type RequestId,
  type WallMs,
} from "../../src/core/base/ids.ts";
import { controlDraft } from "../../src/core/entries/control.ts";
import type { Control, Draft } from "../../src/core/entries/entry.ts";
import { draftOf } from "../../src/core/entries/record-batch.ts";
import {
  TOPIC_SETTINGS,
  type TopicPlace,
  type TopicSettings,
} from "../../src/core/entries/topics.ts";
import type { ProducerEpoch } from "../../src/core/entries/transactions.ts";
import type { Answer } from "../../src/core/ports/client-requests.ts";
import { killNode, startNode } from "../../src/testing/test-node.ts";
import { type LoneNode, runAlone } from "../core/node/lone-node.ts";
import { MemoryStore } from "./memory-store.ts";
import { askWith } from "./service-answers.ts";

const isOverloaded = (answer: Answer) =>
  answer.kind === "fault" && answer.fault.code === "overloaded";

export class ArchivedNode {
  readonly store: MemoryStore;
  readonly bucket: BackupBucket;
  readonly node: ReturnType<typeof runAlone>;
  /** The bytes that the node sent for the last backup, one number for each stream. */
  sent: number[] = [];
  /** The size of a full file of its backups. */
  fileBytes = 3000;
  #disk!: SimDisk;

  constructor(address: string, store = new MemoryStore(), more: LoneNode = {}) {
    this.store = store;
    this.bucket = new BackupBucket(store, null);
    const logSizes = { compactRecordsMin: 1, readBytesMax: 1024, ...more.options?.logSizes };
    const sizes = { segmentBytesMax: more.options?.segmentBytesMax ?? 4096, logSizes };
    this.node = runAlone({
      ...more,
      options: {
        ...more.options,
        ...sizes,
        address,
        members: [{ id: "a" as NodeId, address }],
        cleanAfter: millis(100),
      },
      wrap: (disk) => {
        this.#disk = disk as SimDisk;
        return more.wrap?.(disk) ?? disk;
      },
    });
  }

  get #now(): number {
    return new SimWall(this.node.timeline, 0).now;
  }

  control(control: Control, topic?: string): void {
    this.#append(controlDraft(control, this.#now as WallMs), topic);
  }

  create(name: string, given: Partial<TopicSettings> = {}): void {
    const settings = { ...TOPIC_SETTINGS, tombstoneMs: 100, ...given };
    this.control({ kind: "topic", change: { kind: "create", name, partitions: 1, settings } });
  }

  delete(name: string): void {
    this.control({ kind: "topic", change: { kind: "delete", name } });
  }

  trim(topic: string, before: number): void {
    this.control({ kind: "trim", startOffset: before as Offset }, topic);
  }

  /** Appends each `key=value` as an entry. */
  put(topic: string | TopicPlace, ...records: readonly string[]): void {
    for (const record of records) {
      const [key, value] = record.split("=").map((text) => encodeUtf8(text)) as [
        Uint8Array,
        Uint8Array,
      ];
      this.#append(draftOf([{ key, value }], this.#now as WallMs), topic);
    }
  }

  putDraft(topic: string, draftAt: (now: WallMs) => Draft): void {
    this.#append(draftAt(this.#now as WallMs), topic);
  }

  /** Appends a record in the transaction of `id`, and returns its offset. */
  putIn(
    id: string,
    { producerId, epoch }: ProducerEpoch,
    sequence: number,
    topic: string,
    value: string,
  ): number {
    const draft = draftOf(
      [{ key: encodeUtf8(value), value: encodeUtf8("1") }],
      this.#now as WallMs,
    );
    return this.#append({ ...draft, producerId, epoch, sequence, transaction: "records" }, topic, {
      transaction: { id, isImplicit: true },
    });
  }

  /** Writes and deletes a topic, and waits until everything before it is archived and merged. */
  churn(entries = 12): void {
    this.create("busy");
    this.put("busy", ...Array<string>(entries).fill(`k=${"x".repeat(900)}`));
    this.delete("busy");
    this.node.wait(10_000);
  }

  /** A time after all entries so far, and before all later ones. */
  time(): string {
    this.node.wait(4000);
    return new Date(this.#now - 2000).toISOString();
  }

  stream(known: EarlierBackup) {
    const { host, ask } = this.node;
    const release = (requestId: RequestId) => void host.offer({ kind: "cancel", requestId });
    const node = {
      status: () => host.status(),
      release,
      ask: askWith(ask),
    };
    return messagesOf(
      new BackupRequests(node, { refusal: () => null }, millis(1000), this.fileBytes),
      known,
    );
  }

  /** `atFile` is called after each file that the node sends. If it throws, the backup continues. */
  backUp(atFile: (name: string) => void = () => undefined, waitMs = 2000) {
    this.node.wait(waitMs);
    this.store.nowMs = this.#now;
    this.sent = [];
    return takeBackup({
      bucket: this.bucket,
      version: "0.1.0",
      open: (known) => this.#counted(known, atFile),
      mayContinue: () => true,
      now: () => this.store.nowMs,
      random: () => "00000000",
      segmentBytes: this.fileBytes,
    });
  }

  async *#counted(known: EarlierBackup, atFile: (name: string) => void) {
    this.sent.push(0);
    for await (const message of this.stream(known)) {
      yield message;
      if (message.kind !== "file") continue;
      this.sent.push((this.sent.pop() ?? 0) + message.file.length);
      atFile(message.file.name);
    }
  }

  /** The durable files. */
  get image(): ReadonlyMap<string, Uint8Array> {
    return this.#disk.durableImage();
  }

  copyTo(directory: string): string {
    mkdirSync(directory);
    for (const [name, bytes] of this.image) writeFileSync(path.join(directory, name), bytes);
    return directory;
  }

  #append(draft: Draft, to: string | TopicPlace = "default", conditions = {}): number {
    const topic = typeof to === "string" ? { name: to, partition: 0 } : to;
    const place = to === "default" ? {} : { topic };
    const send = () => {
      this.node.wait(5);
      return this.node.ask({
        kind: "append",
        draft,
        expectedEndOffset: null,
        ...place,
        ...conditions,
      });
    };
    // With such small segments, the node refuses an append while a digest or marker waits.
    let answer = send();
    for (let left = 100; left > 0 && isOverloaded(answer); left--) answer = send();
    expect(answer.kind === "fault" ? answer.fault : null).toBeNull();
    return answer.kind === "appended" ? answer.offset : 0;
  }
}

export const addressOf = async () => `127.0.0.1:${await findFreePorts(1)}`;

/** Runs a node on the directory until the test ends. */
export async function clientOf(directory: string, address: string): Promise<CairnClient> {
  const settings = {
    "node-name": "a",
    "data-dir": directory,
    "election-timeout-ms": 100,
    peers: { a: address },
  };
  const config = loadAgentConfig(settings, {}, { originOf: () => "test", securesLinks: true });
  const node = await startNode(config, { notice: () => undefined }, () => false);
  const client = connect({ addresses: [address] });
  onTestFinished(async () => {
    client.close();
    await killNode(node);
  });
  return client;
}

/** The records of each topic that has any, as `key=value`. */
export async function recordsOf(client: CairnClient): Promise<Record<string, string[]>> {
  const all: Record<string, string[]> = {};
  for (const { name } of await client.listTopics()) {
    for await (const record of client.topic(name).read()) {
      all[name] = [...(all[name] ?? []), `${Buffer.from(record.key ?? [])}=${record.text()}`];
    }
  }
  return all;
}
