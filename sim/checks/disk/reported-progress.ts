// Compares what a node tells its peers about its files with its disk: how much of a snapshot it has
// written, and how far it has compacted a partition. Peers rely on both, but harm follows only
// after more coincidences than a run has.

import type { DiskOperation, DiskResult } from "../../../src/base/disk.ts";
import { type FrozenBytes, freeze } from "../../../src/base/encoding/bytes.ts";
import { type Entry, isEmptied } from "../../../src/base/entry.ts";
import type { LogIndex, NodeId, PartitionId } from "../../../src/base/ids.ts";
import { CHECKPOINT_HEADER_BYTES } from "../../../src/log/format/checkpoint.ts";
import { baseOfStore, incomingFile, indexOfIncoming } from "../../../src/log/format/file-names.ts";
import { COMPACTED, type CompactionMessage } from "../../../src/node/peers/wire/compaction-wire.ts";
import {
  isSnapshotType,
  type SnapshotMessage,
} from "../../../src/node/peers/wire/snapshot-wire.ts";
import { decodeMessage } from "../../../src/node/peers/wire/wire.ts";
import type { Lane } from "../../../src/ports/network.ts";
import type { RaftMessage } from "../../../src/raft/protocol.ts";
import { recordsIn } from "../../clients/sim-packing.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";
import type { Property } from "../violation.ts";
import { scanStore } from "./scanned-store.ts";

/** PERF: a check reads all stores. Without a failed copy, one report in so many is checked. */
const REPORTS_A_CHECK = 4;

/** One life of a node. */
interface Life {
  /** The greatest length that each file of a received snapshot has had. */
  readonly incoming: Map<string, number>;
  /** How far it has last reported each partition as compacted. */
  readonly compacted: Map<PartitionId, LogIndex>;
  /** The copy of a store has been given up since the last check. */
  hasGivenUp: boolean;
}

/** No read returns a record before the offset, or one in an entry before the index. */
export interface Start {
  readonly offset: number;
  /** It passes records that the leader's compaction has removed, and other nodes may still have. */
  readonly index: number;
}

const UNTRIMMED: Start = { offset: 0, index: 0 };

export class ReportedProgress extends Checker {
  readonly #lives = new Map<Computer, Life>();
  /** The lengths of snapshots, by checksum. */
  readonly #lengths = new Map<number, number>();
  #reports = 0;

  /** Where a partition begins at the latest, by the trims that leaders have sent. */
  readonly #starts = new Map<PartitionId, Start>();

  nodeStarted(node: Computer): void {
    this.#lives.set(node, { incoming: new Map(), compacted: new Map(), hasGivenUp: false });
  }

  operationCompleted(node: Computer, operation: DiskOperation, result: DiskResult): void {
    if (!("file" in operation)) return;
    const { file } = operation;
    const life = this.#lives.get(node);
    if (life === undefined) return;
    if (operation.kind === "unlink") {
      life.hasGivenUp ||= result.kind === "done" && file.endsWith(".store.tmp");
    } else if (indexOfIncoming(file) !== null) {
      const length = life.incoming.get(file) ?? 0;
      life.incoming.set(file, Math.max(lengthShownBy(operation, result), length));
      // The node would report the gap as written.
      if (operation.kind !== "write-at" || operation.position <= length) return;
      const first = `${node.name} writes to ${file} at position ${operation.position}`;
      this.#report("snapshot-written", node, first, `that file has ${length} bytes`);
    }
  }

  frameSent(
    from: Computer,
    _to: NodeId,
    _lane: Lane,
    frame: FrozenBytes,
    message: RaftMessage | null,
  ): void {
    if (message !== null) {
      if (message.kind === "append-request") this.#noteTrims(message.entries);
      return;
    }
    const life = this.#lives.get(from);
    if (life === undefined) return;
    if (!isSnapshotType(frame[1] ?? 0) && frame[1] !== COMPACTED) return;
    const decoded = decodeMessage(frame, this.stage.plan.options.batchBytesMax);
    if (decoded.kind === "snapshot") this.#snapshotSent(from, life, decoded.message);
    else if (decoded.kind === "compacted") this.#compactionSent(from, life, decoded.message);
  }

  #noteTrims(entries: readonly Entry[]): void {
    for (const { control } of entries) {
      if (control?.kind !== "trim" || control.partition === undefined) continue;
      const { id, keptFrom } = control.partition;
      const known = this.#starts.get(id) ?? UNTRIMMED;
      const offset = Math.max(control.startOffset, known.offset);
      this.#starts.set(id, { offset, index: Math.max(keptFrom, known.index) });
    }
  }

  #snapshotSent(node: Computer, { incoming }: Life, message: SnapshotMessage): void {
    if (message.kind === "snapshot-part") {
      this.#lengths.set(message.name.crc, message.name.length);
      return;
    }
    const { index, crc, position } = message;
    // A node that does not need the snapshot says that it has all of it.
    if (position === this.#lengths.get(crc)) return;
    const written = Math.max(0, (incoming.get(incomingFile(index)) ?? 0) - CHECKPOINT_HEADER_BYTES);
    if (position <= written) return;
    const first = `${node.name} reports ${position} bytes of the snapshot up to index ${index}`;
    this.#report("snapshot-written", node, first, `its disk has ${written} bytes of it`);
  }

  #compactionSent(node: Computer, life: Life, { partitions }: CompactionMessage): void {
    const advanced = partitions.filter(([id, through]) => through > (life.compacted.get(id) ?? 0));
    for (const [id, through] of partitions) life.compacted.set(id, through);
    if (advanced.length === 0 || node.disk.hasLied) return;
    if (!life.hasGivenUp && this.#reports++ % REPORTS_A_CHECK !== 0) return;
    life.hasGivenUp = false;
    const entries = entriesOn(node);
    for (const [id, through] of advanced) {
      const own = entries.filter(({ partition, index }) => partition?.id === id && index < through);
      const replaced = findReplaced(own, this.#startOf(id, entries));
      if (replaced === null) continue;
      const first = `${node.name} reports partition number ${id} as compacted before entry ${through}`;
      this.#report("compaction-done", node, first, `it keeps ${replaced}`);
    }
  }

  /** A leader without followers sends its trims to nobody. */
  #startOf(id: PartitionId, entries: readonly Entry[]): Start {
    this.#noteTrims(entries);
    return this.#starts.get(id) ?? UNTRIMMED;
  }

  #report(property: Property, { name }: Computer, first: string, second: string): void {
    this.stage.report({ property, facts: [first, second], node: name, at: this.stage.now });
  }
}

/** The least length of the file after this operation. */
function lengthShownBy(operation: DiskOperation, result: DiskResult): number {
  if (result.kind === "sized") return result.bytes;
  if (operation.kind !== "write-at") return 0;
  return operation.parts.reduce((end: number, { length }) => end + length, operation.position);
}

/** The entries of the node's log that its stores have, in order. */
function entriesOn({ disk, host }: Computer): Entry[] {
  const startIndex = host?.log().startIndex ?? 0;
  return [...disk.writtenImage()]
    .filter(([file]) => baseOfStore(file) !== null)
    .flatMap(([, bytes]) => scanStore(freeze(bytes))?.entries ?? [])
    .map(({ entry }) => entry)
    .filter(({ index }) => index >= startIndex)
    .sort((a, b) => a.index - b.index);
}

/** Describes a record from `start` on that a later one replaces; null if there is none. */
export function findReplaced(entries: readonly Entry[], start: Start): string | null {
  const offsets = new Map<string, number>();
  for (const entry of entries) {
    if (isEmptied(entry) || entry.index < start.index) continue;
    for (const { key, offsetDelta } of recordsIn(entry.frame, entry.codec)) {
      const offset = (entry.partition?.offset ?? 0) + offsetDelta;
      if (key === null || offset < start.offset) continue;
      const older = offsets.get(key.join());
      if (older !== undefined) return `offset ${older}, which offset ${offset} replaces`;
      offsets.set(key.join(), offset);
    }
  }
  return null;
}
