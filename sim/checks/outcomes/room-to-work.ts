// A disk that the cluster's own records fill is only an inconvenience: nothing but records is
// refused, and a member that takes no more records frees the space of those that were removed.
// For plans whose disks are small from the start.

import type { DiskOperation, DiskResult } from "../../../src/core/base/disk.ts";
import type { LogIndex, NodeId, RequestId } from "../../../src/core/base/ids.ts";
import { FRAME_HEADER_BYTES, spanOf } from "../../../src/core/entries/entry.ts";
import type { RaftMessage } from "../../../src/core/raft/protocol.ts";
import type { ShortAnswer, ShortRequest } from "../../cluster/requests.ts";
import type { Computer } from "../../observe/observer.ts";
import type { Plan, PlannedFault } from "../../plan/plan.ts";
import { type CheckFinding, firstOf, violated } from "../violation.ts";
import { OutcomeChecker } from "./outcome.ts";

/** Stands for the manual's minute. A simulated disk is slow for the length of its rounds. */
export const FREED_WITHIN_MS = 2400;
const LOOK_EVERY_MICROS = 100_000;

export function hasSmallDisks({ disk, options }: Plan): boolean {
  return disk.capacityBytes > 0 && options.workBytes !== null;
}

/** Whether a disk with so many free bytes may have no room for a batch beside its headroom. */
export function isNearlyFull({ options }: Plan, freeBytes: number, batchBytes = 0): boolean {
  const { workBytes, segmentBytesMax, preallocateBytes, indexEntriesMax } = options;
  if (workBytes === null) return false;
  const filesBytes = 3 * segmentBytesMax + preallocateBytes + 16 * indexEntriesMax;
  return freeBytes < filesBytes + 2 * (workBytes + batchBytes) + options.reserveEntriesBytes;
}

function isFilling(fault: PlannedFault): boolean {
  return fault.kind === "disk-filled" || (fault.kind === "disk-error" && fault.error === "full");
}

/** A member has taken no records since `at`, when the entries in `dead` were already removed. */
interface Stop {
  at: number;
  /** The last committed entry when `dead` was taken. */
  readonly index: LogIndex;
  readonly dead: ReadonlySet<number>;
  isChecked: boolean;
}

export class RoomToWork extends OutcomeChecker {
  /** Nodes whose disks have refused a write, as when a snapshot needs room for a second copy. */
  readonly #overrun = new Set<Computer>();
  /** Those of them whose disks have been nearly full ever since. */
  readonly #full = new Set<Computer>();
  /** By node: the kinds of requests to append something other than records. */
  readonly #controls = new Map<Computer, Map<RequestId, string>>();
  readonly #stops = new Map<Computer, Stop>();
  /** A backup keeps files until its disk is full. */
  readonly #backedUp = new Set<Computer>();
  readonly #nextLookAt = new Map<Computer, number>();
  /** The highest commit index that each node has sent or received since its start. */
  readonly #commits = new Map<Computer, number>();
  #isHealed = false;

  healed(): void {
    this.#isHealed = true;
  }

  nodeStarted(node: Computer): void {
    this.#controls.set(node, new Map());
    this.#stops.delete(node);
    this.#commits.delete(node);
  }

  frameTaken(node: Computer, _from: NodeId, message: RaftMessage | null): void {
    if (message?.kind !== "append-request") return;
    // A follower may commit only as far as the request shows that its log matches (paper, Figure 2).
    this.#learn(node, Math.min(message.commitIndex, message.prevIndex + message.entries.length));
  }

  frameSent(
    node: Computer,
    _to: NodeId,
    _lane: unknown,
    _frame: unknown,
    message: RaftMessage | null,
  ): void {
    if (message?.kind === "append-request") this.#learn(node, message.commitIndex);
  }

  #learn(node: Computer, commitIndex: number): void {
    this.#commits.set(node, Math.max(commitIndex, this.#commits.get(node) ?? 0));
  }

  /** Whether the node has the entry on its disk, and a message has shown that it is committed. */
  #knows(node: Computer, index: LogIndex): boolean {
    const { committed, members } = this.truth;
    if (members.length > 1 && (this.#commits.get(node) ?? 0) < index) return false;
    return this.truth.termAt(node.name, index) === committed.at(index)?.term;
  }

  /** The leader may let the disks of a minority fill, and later those of another minority. */
  operationCompleted(node: Computer, _operation: DiskOperation, result: DiskResult): void {
    const { plan, nodes } = this.stage;
    if (result.kind === "space" && !isNearlyFull(plan, result.freeBytes)) this.#full.delete(node);
    if (result.kind !== "failed" || result.code !== "ENOSPC") return;
    this.#overrun.add(node);
    this.#full.add(node);
    if (2 * this.#full.size <= nodes.length || plan.mishaps.some(isFilling)) return;
    if (this.#haveChangesUsedHeadroom()) return;
    const names = [...this.#full].map(({ name }) => name).join(", ");
    this.fail("room-to-work", node, "only the cluster uses its disks", `it has filled ${names}`);
  }

  /**
   * Changes of topics and fences are never refused, and the archive keeps them, so enough of them fill
   * any disk. Their share is half of `workBytes`, because the last batches may take the other half.
   */
  #haveChangesUsedHeadroom(): boolean {
    let bytes = 0;
    for (const { kind, bodyLength } of this.truth.committed.heads) {
      if (kind === "records" || kind === "topic-records") bytes = 0;
      else if (kind === "topic" || kind === "fence") bytes += FRAME_HEADER_BYTES + bodyLength;
    }
    return bytes > (this.stage.plan.options.workBytes ?? Infinity) / 2;
  }

  offered(node: Computer, request: ShortRequest): void {
    if (request.kind === "begin-backup") this.#backedUp.add(node);
    if (request.kind === "append" && request.draft.control !== undefined)
      this.#controls.get(node)?.set(request.requestId, request.draft.kind);
  }

  answered(node: Computer, answer: ShortAnswer): void {
    const kind = this.#controls.get(node)?.get(answer.requestId);
    this.#controls.get(node)?.delete(answer.requestId);
    if (kind === undefined || answer.kind !== "fault" || answer.fault.code !== "disk-full") return;
    if (this.#overrun.size > 0) return;
    const first = `${node.name} refuses an entry of the kind ${kind} with disk-full`;
    this.fail("room-to-work", node, first, "no disk has refused a write");
  }

  afterTurn(node: Computer): void {
    if (!this.#isHealed || this.#overrun.has(node) || node.isOutside) return;
    const { now } = this.stage;
    // PERF: a status for each turn took 3 % of a run. A stop is still followed turn by turn once it is seen.
    if (!this.#stops.has(node) && now < (this.#nextLookAt.get(node) ?? 0)) return;
    this.#nextLookAt.set(node, now + LOOK_EVERY_MICROS);
    if (node.host?.status().disk.room !== "full" || !this.truth.members.includes(node)) {
      this.#stops.delete(node);
      return;
    }
    const stop = this.#stops.get(node) ?? {
      at: now,
      index: this.truth.committed.lastIndex,
      dead: this.#deadEntries(),
      isChecked: false,
    };
    this.#stops.set(node, stop);
    // The time counts from when the member can know of the removals.
    if (!this.#knows(node, stop.index)) stop.at = now;
    if (stop.isChecked || now - stop.at < FREED_WITHIN_MS * 1000) return;
    stop.isChecked = true;
    const { stores, archive } = this.truth.diskOf(node.name);
    const files = [...stores.map(({ watch }) => watch), ...archive.map(([, watch]) => watch)];
    const kept = files.flatMap(({ archived }) =>
      archived.filter(({ head }) => stop.dead.has(head.index)),
    );
    if (kept.length === 0) return;
    const first = `${node.name} has had no room for records for ${FREED_WITHIN_MS} ms`;
    this.fail("room-made", node, first, `it keeps ${kept.length} batches that were removed before`);
  }

  /** A member that is nearly full has no removed records in its archive. */
  outstanding(): CheckFinding | null {
    const dead = this.#deadEntries();
    return firstOf(this.truth.members, (node) => {
      if (node.host?.status().disk.room !== "scarce" || this.#backedUp.has(node)) return null;
      const frames = this.truth.diskOf(node.name).archive.flatMap(([, { archived }]) => archived);
      const { length } = frames.filter(({ head }) => dead.has(head.index));
      const second = `its archive keeps ${length} removed batches`;
      return length === 0
        ? null
        : violated("room-made", `${node.name} is nearly full`, second, node.name);
    });
  }

  #deadEntries(): ReadonlySet<number> {
    const { committed, topics } = this.truth;
    const dead = committed.heads.filter((head) => {
      const span = head.kind === "records" || head.kind === "topic-records" ? spanOf(head) : null;
      return span !== null && span.offset + span.count <= topics.localStartOf(span.id);
    });
    return new Set(dead.map(({ index }) => index));
  }
}
