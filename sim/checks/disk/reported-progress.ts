// Compares what a node tells its peers with what it has: how much of a snapshot is on its disk, and
// how far readers find a partition compacted. Peers rely on both, but harm follows only after more
// coincidences than a run has.

import type { DiskOperation, DiskResult } from "../../../src/core/base/disk.ts";
import type { FrozenBytes } from "../../../src/core/base/encoding/bytes.ts";
import type { LogIndex, NodeId, PartitionId, RequestId } from "../../../src/core/base/ids.ts";
import { type Entry, isEmptied, isMarker } from "../../../src/core/entries/entry.ts";
import { BATCH_BYTES_MAX } from "../../../src/core/entries/topics.ts";
import type { AbortedRange } from "../../../src/core/entries/transactions.ts";
import { CHECKPOINT_HEADER_BYTES } from "../../../src/core/log/format/checkpoint.ts";
import { incomingFile, indexOfIncoming } from "../../../src/core/log/format/file-names.ts";
import { COMPACTED } from "../../../src/core/node/wire/compaction-wire.ts";
import { isSnapshotType, type SnapshotMessage } from "../../../src/core/node/wire/snapshot-wire.ts";
import { decodeMessage } from "../../../src/core/node/wire/wire.ts";
import type { Lane } from "../../../src/core/ports/network.ts";
import type { RaftMessage } from "../../../src/core/raft/protocol.ts";
import { recordsIn } from "../../clients/sim-packing.ts";
import type { ShortAnswer, ShortRequest } from "../../cluster/requests.ts";
import type { Computer } from "../../observe/observer.ts";
import { byPartition } from "../answers/fetch-parts.ts";
import { Checker } from "../checker.ts";
import type { Property } from "../violation.ts";

/** One life of a node. */
interface Life {
  /** The greatest length that each file of a received snapshot has had. */
  readonly incoming: Map<string, number>;
  /** How far it has last reported each partition as compacted. */
  compacted: ReadonlyMap<PartitionId, LogIndex>;
  /** The node's open fetches, with what it had reported when they came. */
  readonly fetches: Map<RequestId, Pick<Life, "compacted"> & { readonly request: ShortRequest }>;
}

export class ReportedProgress extends Checker {
  readonly #lives = new Map<Computer, Life>();
  /** The lengths of snapshots, by checksum. */
  readonly #lengths = new Map<number, number>();

  nodeStarted(node: Computer): void {
    this.#lives.set(node, { incoming: new Map(), compacted: new Map(), fetches: new Map() });
  }

  operationCompleted(node: Computer, operation: DiskOperation, result: DiskResult): void {
    if (!("file" in operation)) return;
    const { file } = operation;
    const life = this.#lives.get(node);
    if (life === undefined) return;
    if (indexOfIncoming(file) !== null) {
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
    if (message !== null) return;
    const life = this.#lives.get(from);
    if (life === undefined) return;
    if (!isSnapshotType(frame[1] ?? 0) && frame[1] !== COMPACTED) return;
    const decoded = decodeMessage(frame, BATCH_BYTES_MAX);
    if (decoded.kind === "snapshot") this.#snapshotSent(from, life, decoded.message);
    else if (decoded.kind === "compacted")
      life.compacted = new Map([...life.compacted, ...decoded.message.partitions]);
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

  offered(node: Computer, request: ShortRequest): void {
    const life = this.#lives.get(node);
    if (life?.compacted.size && request.kind.startsWith("fetch"))
      life.fetches.set(request.requestId, { request, compacted: life.compacted });
  }

  answered(node: Computer, answer: ShortAnswer): void {
    const fetch = this.#lives.get(node)?.fetches.get(answer.requestId);
    if (fetch === undefined) return;
    this.#lives.get(node)?.fetches.delete(answer.requestId);
    for (const [request, part] of byPartition(fetch.request, answer)) {
      const id = part.kind === "fetched" ? part.entries[0]?.partition?.id : undefined;
      if (part.kind !== "fetched" || id === undefined) continue;
      const through = fetch.compacted.get(id) ?? 0;
      // An uncommitted read does not say which transactions are aborted.
      const isUncommitted = request.kind === "fetch" && request.isolation === "uncommitted";
      const mayBeAborted = (entry: Entry): boolean =>
        isUncommitted ? entry.transaction !== undefined : isIn(part.aborted, entry);
      const replaced = findReplaced(
        part.entries.filter((entry) => entry.index < through && !mayBeAborted(entry)),
        part.startOffset ?? 0,
      );
      if (replaced === null) continue;
      const first = `${node.name} reports partition number ${id} as compacted before entry ${through}`;
      this.#report("compaction-done", node, first, `it returns ${replaced}`);
    }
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

/** An aborted record replaces nothing, and stays while it is the last that a pass has read. */
function isIn(ranges: readonly AbortedRange[] | undefined, entry: Entry): boolean {
  const offset = entry.partition?.offset ?? 0;
  return (ranges ?? []).some(
    ({ producerId, firstOffset, endOffset }) =>
      producerId === entry.producerId && firstOffset <= offset && offset < endOffset,
  );
}

/** Describes a record from `start` on that a later one replaces; null if there is none. */
function findReplaced(entries: readonly Entry[], start: number): string | null {
  const offsets = new Map<string, number>();
  for (const entry of entries) {
    if (isEmptied(entry) || isMarker(entry)) continue;
    for (const { key, offsetDelta } of recordsIn(entry.frame, entry.codec)) {
      const offset = (entry.partition?.offset ?? 0) + offsetDelta;
      if (key === null || offset < start) continue;
      const older = offsets.get(key.join());
      if (older !== undefined) return `offset ${older}, which offset ${offset} replaces`;
      offsets.set(key.join(), offset);
    }
  }
  return null;
}
