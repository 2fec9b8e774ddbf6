// The stream of a backup from a node in memory: its order, its back-pressure, and that the node
// releases what it keeps for the backup, however the stream ends.

import { beforeEach, expect, test } from "vitest";
import { REAL_PACKING } from "../../../src/adapters/packing.ts";
import { BackupReader } from "../../../src/api/backup-format/files.ts";
import type { BackupHead } from "../../../src/api/proto/generated/messages.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import { LogService } from "../../../src/api/service/log-service.ts";
import {
  BACKUP_PART_BYTES,
  type BackupMessage,
  sliced,
} from "../../../src/api/service/requests/backups.ts";
import { concat, freeze } from "../../../src/core/base/encoding/bytes.ts";
import type { Fault } from "../../../src/core/base/faults.ts";
import type { Instant, NodeId, WallMs } from "../../../src/core/base/ids.ts";
import { MemoryCluster, MemoryNode } from "./memory-node.ts";
import { SERVICE_OPTIONS } from "./service-options.ts";

const settle = async () => {
  for (let round = 0; round < 50; round++) await Promise.resolve();
};

let cluster: MemoryCluster;
let service: LogService;
let node: MemoryNode;
let isAdmin = true;

beforeEach(() => startService());

async function startService(more: { readonly backupFileBytes?: number } = {}): Promise<void> {
  isAdmin = true;
  cluster = new MemoryCluster();
  service = new LogService(
    { ...SERVICE_OPTIONS, ...more },
    {
      authorizer: {
        allows: (subject, _, action) => subject === "root" && (isAdmin || action !== "admin"),
      },
      clock: { now: () => 0 as Instant, wall: () => 5 as WallMs },
      packing: REAL_PACKING,
      telemetry: { notice: () => {} },
    },
  );
  node = new MemoryNode(cluster, "n1", service);
  cluster.members.push({ id: "n1" as NodeId, address: "h:1" });
  cluster.leader = "n1" as NodeId;
  service.attach(node);
  for (let n = 0; n < 5; n++) await service.logV1.produce(new Caller("root"), new Uint8Array([n]));
}

/** A receiver that takes as many messages as it is told to. */
class Slow {
  readonly taken: BackupMessage[] = [];
  room: number;
  #wake: (() => void) | null = null;

  constructor(room: number) {
    this.room = room;
  }

  write(message: BackupMessage): Promise<void> | null {
    this.taken.push(message);
    if (this.taken.length < this.room) return null;
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  go(room: number): void {
    this.room = room;
    this.#wake?.();
  }
}

const reads = () => node.offered.filter(({ kind }) => kind === "read-backup").length;
const cancels = () => node.offered.filter(({ kind }) => kind === "cancel").length;

test("a node with little memory sends small files, which a command beside it can hold", async () => {
  await startService({ backupFileBytes: 1 });
  const sink = new Slow(Number.POSITIVE_INFINITY);
  expect(await service.backups.stream(new Caller("root"), sink)).toBeNull();
  expect(sink.taken.filter(({ kind }) => kind === "file").length).toBeGreaterThanOrEqual(5);
});

test("a backup is a head, files that read back as the log, and an end", async () => {
  const sink = new Slow(1000);
  expect(await service.backups.stream(new Caller("root"), sink)).toBeNull();
  const [first] = sink.taken;
  const head = (first?.kind === "head" ? first.head : null) as BackupHead;
  expect(head).toMatchObject({ node: "n1", address: "h:1", lastIndex: 5, endOffset: 5 });
  expect(sink.taken.at(-1)).toEqual({ kind: "end", end: { files: 1 } });
  const reader = new BackupReader(head);
  let bytes: Uint8Array[] = [];
  let count = 0;
  for (const message of sink.taken) {
    if (message.kind === "bytes") bytes.push(message.bytes);
    if (message.kind !== "file") continue;
    const content = reader.read(message.file.name, freeze(concat(bytes)));
    if (content.kind === "entries") count += content.entries.length;
    bytes = [];
  }
  expect([count, reader.point.index]).toEqual([5, 5]);
  expect(cancels()).toBe(1);
});

test("nothing is read for a client that has stopped reading", async () => {
  const sink = new Slow(3);
  const ended = service.backups.stream(new Caller("root"), sink);
  await settle();
  const waiting = reads();
  expect(waiting).toBeLessThan(5);
  await settle();
  expect(reads()).toBe(waiting);
  sink.go(1000);
  expect(await ended).toBeNull();
});

test("the backup is released when the client goes away", async () => {
  const caller = new Caller("root");
  const sink = new Slow(3);
  const ended = service.backups.stream(caller, sink);
  await settle();
  caller.leave();
  sink.go(1000);
  expect(await ended).toEqual({ code: "cancelled" });
  expect(cancels()).toBeGreaterThan(0);
});

test("an error of the node ends the stream and releases the backup", async () => {
  const fault: Fault = { code: "backup-ended", what: "the disk is full" };
  node.mishaps.push(null, null, { instead: fault });
  const sink = new Slow(1000);
  expect(await service.backups.stream(new Caller("root"), sink)).toEqual(fault);
  expect(sink.taken.some(({ kind }) => kind === "end")).toBe(false);
  expect(cancels()).toBe(1);
});

test("a client without the right gets nothing, also if it loses the right meanwhile", async () => {
  const denied = { code: "permission-denied" };
  isAdmin = false;
  expect(await service.backups.stream(new Caller("root"), new Slow(9))).toMatchObject(denied);
  expect(node.offered.some(({ kind }) => kind === "begin-backup")).toBe(false);
  isAdmin = true;
  const sink = new Slow(3);
  const ended = service.backups.stream(new Caller("root"), sink);
  await settle();
  isAdmin = false;
  sink.go(1000);
  expect(await ended).toMatchObject(denied);
});

test("large pieces are sliced", () => {
  const bytes = (length: number) => ({ kind: "bytes" as const, bytes: new Uint8Array(length) });
  const file = { kind: "file" as const, file: { name: "a", length: 0, crc: 0 } };
  const pieces = [bytes(30), file, bytes(BACKUP_PART_BYTES * 2 + 5), bytes(1)];
  const lengths = [...sliced(pieces)].map((piece) =>
    piece.kind === "bytes" ? piece.bytes.length : piece.kind,
  );
  expect(lengths).toEqual([30, "file", BACKUP_PART_BYTES, BACKUP_PART_BYTES, 5, 1]);
});
