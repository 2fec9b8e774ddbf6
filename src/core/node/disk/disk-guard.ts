// What a node does about a disk that is full or cannot be read: it refuses appends, spends the log's
// reserve on entries that the cluster waits for, and knows the disk's reasons to hand over. Unless
// other programs fill the disk, disk-budget.ts stops records before it comes to that.

import type { Fault } from "../../base/faults.ts";
import { after, type Instant, type MemberId, millis, NO_INDEX } from "../../base/ids.ts";
import type { LogOutput } from "../../log/protocol.ts";
import type { NodeContext } from "../context.ts";
import type { Duties, Duty } from "../duty.ts";
import type { OutputDraft } from "../output.ts";
import { hasOtherVoters } from "../replica/repairable.ts";
import type { Replica } from "../replica.ts";
import type { DiskBudget } from "./disk-budget.ts";

/** A disk may return a wrong byte once. After this many failed reads in a row the base is corrupt. */
const FAILED_READS_MAX = 2;
/** An idle log does not notice that space has returned, so its warning counts only for this long. */
const SCARCE_TIME = millis(500);
const RETRY_SOON: Fault = { code: "overloaded", what: "the disk", retryAfterMs: 50 };

/** While a transfer of leadership is pending, a client should retry instead of giving up. */
export interface PendingHandover {
  readonly isPending: boolean;
}

export class DiskGuard implements Duty {
  readonly #replica: Replica;
  readonly #duties: Duties;
  readonly #output: OutputDraft;
  readonly #budget: DiskBudget;
  /** The last entry for which the log may use its reserve. */
  #prioritized = NO_INDEX;
  /** Failed reads of the base checkpoint in a row, in this leadership. */
  #failedReads = 0;
  #scarceUntil = 0 as Instant;

  constructor({ replica, output, duties }: NodeContext, budget: DiskBudget) {
    this.#duties = duties;
    this.#budget = budget;
    this.#replica = replica;
    this.#output = output;
  }

  /** Whether a peer needs something that this leader cannot read. Another member may still have it. */
  get hasLostBase(): boolean {
    return this.#failedReads >= FAILED_READS_MAX && this.#replica.raft?.role === "leader";
  }

  /** Whether this disk is about to fill up, and those of the others may not be. */
  fillsFirst(now: Instant): boolean {
    return this.#budget.isLeftOut || now < this.#scarceUntil;
  }

  roomOf(peer: MemberId): number {
    return this.#budget.roomOf(peer);
  }

  get awaitsEntries(): boolean {
    const { room } = this.#replica.log;
    return room === "full" || room === "scarce";
  }

  advance(now: Instant): void {
    this.#maybePrioritize(now);
  }

  onLeadershipLost(): void {
    this.#failedReads = 0;
  }

  onLogOutput(now: Instant, { room, bases }: LogOutput): void {
    for (const base of bases) {
      if (base.kind !== "failed") this.#failedReads = 0;
      else if (base.fault.code === "damaged") this.#failedReads++;
    }
    if (room === null) return;
    if (room === "scarce") this.#scarceUntil = after(now, SCARCE_TIME);
    this.#output.notice(room === "plenty" ? "info" : "warn", "disk-room", { room });
  }

  /** A peer needs an entry that this node has lost for good. */
  entryLost(): void {
    this.#failedReads = FAILED_READS_MAX;
    this.#duties.wake();
  }

  /** Why appends are refused while the disk is full; null while there is free space. */
  refusal(handover: PendingHandover): Fault | null {
    const { raft } = this.#replica;
    const { room } = this.#replica.log;
    // No leader could commit the entry, which would wait until an operator frees space.
    if (raft?.isQuorumFull === true) {
      if (room === "full" || raft.status().peers.some(({ isFull }) => isFull))
        return { code: "disk-full" };
      // No disk is full, but the majority needs a member that does not count yet.
      return { code: "overloaded", what: "members that recover lost entries", retryAfterMs: 100 };
    }
    if (room === "congested" || (room === "full" && handover.isPending)) return RETRY_SOON;
    return room === "full" ? { code: "disk-full" } : null;
  }

  /** Counts a new batch of records; or says why it is refused although other entries pass. */
  admitRecords(now: Instant, bytes: number, handover: PendingHandover): Fault | null {
    const refusal = this.#budget.admit(now, bytes);
    return refusal !== null && handover.isPending ? RETRY_SOON : refusal;
  }

  /** Takes back an admitted batch that Raft has refused, so that its retries do not use up the space. */
  releaseRecords(bytes: number): void {
    this.#budget.release(bytes);
  }

  /**
   * A trim frees space, so it is accepted on a full disk when it can be written: with the log's
   * reserve, or because other members have free space. A second trim is refused when it could only wait
   * behind the first. Other entries are no reason: without a reserve they wait for a trim.
   */
  trimRefusal(): Fault | null {
    const { state, self } = this.#replica;
    const { room } = this.#replica.log;
    if (room !== "full" || hasOtherVoters(state.membership, self)) return null;
    const mayWait = !this.#replica.trims.isFreeing || this.#replica.log.status().isReserved;
    return mayWait ? null : { code: "disk-full" };
  }

  /** Uses the log's reserve to write the entry that the cluster waits for. */
  #maybePrioritize(now: Instant): void {
    const upTo = this.#replica.trims.blockedUrgentIndex;
    if (upTo === null || upTo === this.#prioritized) return;
    this.#prioritized = upTo;
    this.#replica.stepLog(now, { kind: "prioritize", upTo });
  }
}
