// What a node does about a disk that is full or cannot be read: it refuses appends, spends the log's
// reserve on entries that the cluster waits for, and gives up leadership (disk-handover.ts). Unless
// other programs fill the disk, disk-budget.ts stops records before it comes to that.

import type { Fault } from "../../base/faults.ts";
import { type Instant, NO_INDEX } from "../../base/ids.ts";
import type { LogOutput } from "../../log/protocol.ts";
import type { OutputDraft } from "../output.ts";
import { hasOtherVoters } from "../repair/repairable.ts";
import type { Replica } from "../replica.ts";
import type { DiskBudget } from "./disk-budget.ts";
import { DiskHandover } from "./disk-handover.ts";
import type { Duty } from "./duties.ts";

export class DiskGuard implements Duty {
  readonly #replica: Replica;
  readonly #output: OutputDraft;
  readonly #handover: DiskHandover;
  readonly #budget: DiskBudget;
  /** The last entry for which the log may use its reserve. */
  #prioritized = NO_INDEX;

  constructor(replica: Replica, output: OutputDraft, budget: DiskBudget) {
    this.#budget = budget;
    this.#replica = replica;
    this.#output = output;
    this.#handover = new DiskHandover(replica);
  }

  get deadline(): Instant {
    return this.#handover.deadline;
  }

  get awaitsEntries(): boolean {
    const { room } = this.#replica.log;
    return room === "full" || room === "scarce";
  }

  advance(now: Instant): void {
    this.#maybePrioritize(now);
    if (this.#handover.maybeHandOver(now)) this.#output.notice("warn", "hands-over", {});
  }

  onLogOutput(_now: Instant, { room, bases }: LogOutput): void {
    for (const base of bases) this.#handover.baseRead(base);
    if (room === null) return;
    this.#handover.room(room);
    this.#output.notice(room === "plenty" ? "info" : "warn", "disk-room", { room });
  }

  /** A peer needs an entry that this node has lost for good. */
  entryLost(): void {
    this.#handover.entryLacks();
  }

  /** Why appends are refused while the disk is full; null while there is room. */
  refusal(now: Instant): Fault | null {
    const { raft } = this.#replica;
    const { room } = this.#replica.log;
    // No leader could commit the entry, which would wait until an operator makes room.
    if (raft?.isQuorumFull === true) {
      if (room === "full" || raft.status().peers.some(({ isFull }) => isFull))
        return { code: "disk-full" };
      // No disk is full, but the majority needs a member that does not count yet.
      return { code: "overloaded", what: "members that recover lost entries", retryAfterMs: 100 };
    }
    const isLate = room === "congested" || (room === "full" && this.#handover.isPending(now));
    if (isLate) return { code: "overloaded", what: "the disk", retryAfterMs: 50 };
    return room === "full" ? { code: "disk-full" } : null;
  }

  /** Counts a new batch of records; or says why it is refused although other entries pass. */
  admitRecords(now: Instant, bytes: number): Fault | null {
    return this.#budget.admit(now, bytes);
  }

  /**
   * A trim makes room, so it is accepted on a full disk when it can be written: with the log's
   * reserve, or because other members have room. A second trim is refused when it could only wait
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
