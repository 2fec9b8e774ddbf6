// Decides when a leader gives up leadership because of its disk. It does so when the disk is nearly
// full, before writes have to wait, and again while it is full. It also does so when a peer needs
// the base checkpoint or an entry that cannot be read here and that the others have trimmed:
// another member may still have it. Raft chooses the next leader.

import { after, type Instant, millis, NEVER, type Term } from "../../base/ids.ts";
import type { LogBase, LogRoom } from "../../log/protocol.ts";
import type { Raft } from "../../raft/raft.ts";
import type { State } from "../../state/state.ts";
import type { Replica } from "../replica.ts";

/** Time between two attempts. */
const TRY_AGAIN = millis(5_000);
/**
 * A disk may return a wrong byte once. After this many failed reads in a row the base counts as
 * corrupt.
 */
const FAILED_READS_MAX = 2;
/** The time limit of one transfer. Another member takes over within it, or not at all. */
const PATIENCE = millis(1_000);

/** What is needed of this node's replica. */
type Here = Pick<Replica, "transferLeadership"> & {
  readonly raft: Pick<Raft, "role" | "term" | "status"> | null;
  readonly state: Pick<State, "membership">;
};

export class DiskHandover {
  readonly #replica: Here;
  #room: LogRoom = "plenty";
  /** The disk is full, or nearly. */
  #isFilling = false;
  /** One attempt is enough while the disk is only nearly full. */
  #hasTried = false;
  #notBefore = 0 as Instant;
  /** Failed reads of the base in a row, in the term below. */
  #failedReads = 0;
  #failedReadTerm: Term | null = null;
  #offeredAt = 0 as Instant;

  constructor(replica: Here) {
    this.#replica = replica;
  }

  get deadline(): Instant {
    return this.#isDue ? this.#notBefore : NEVER;
  }

  room(room: LogRoom): void {
    this.#room = room;
    this.#isFilling = room === "full" || room === "scarce";
    if (room === "plenty" || room === "congested") this.#hasTried = false;
  }

  /** The result of a read of the base for a peer. */
  baseRead(read: LogBase): void {
    const term = this.#replica.raft?.term ?? null;
    if (read.kind === "failed" && read.fault.code === "damaged") {
      this.#failedReads = this.#failedReadTerm === term ? this.#failedReads + 1 : 1;
      this.#failedReadTerm = term;
    } else if (read.kind !== "failed") this.#failedReads = 0;
  }

  /** A peer needs an entry that this node has lost for good. */
  entryLacks(): void {
    this.#failedReads = FAILED_READS_MAX;
    this.#failedReadTerm = this.#replica.raft?.term ?? null;
  }

  /** True when leadership was offered to another member. */
  maybeHandOver(now: Instant): boolean {
    if (!this.#isDue) return false;
    if (now < this.#notBefore) {
      // After a failed attempt, the leader does not try again only because the disk is still nearly
      // full. If the disk fills up further, the log reports that again.
      this.#hasTried ||= this.#isFilling;
      return false;
    }
    if (this.#isFilling ? !this.#hasPeerWithRoom() : !this.#hasPeerAbreast()) {
      this.#notBefore = after(now, TRY_AGAIN);
      return false;
    }
    this.#hasTried = true;
    this.#offeredAt = now;
    this.#notBefore = after(now, TRY_AGAIN);
    // The result is not needed: the next leader announces itself.
    this.#replica.transferLeadership(now, null, () => undefined);
    return true;
  }

  /** Whether leadership is being transferred, or soon will be. Then clients should retry soon. */
  isPending(now: Instant): boolean {
    if (!this.#wantsHandover()) return false;
    return now >= this.#notBefore || now < after(this.#offeredAt, PATIENCE);
  }

  get #isDue(): boolean {
    if (!this.#wantsHandover()) return false;
    return this.#room === "full" || this.#hasLostBase() || !this.#hasTried;
  }

  #wantsHandover(): boolean {
    if (!this.#isFilling && !this.#hasLostBase()) return false;
    if (this.#replica.raft?.role !== "leader") return false;
    return this.#replica.state.membership.voters.length > 1;
  }

  #hasLostBase(): boolean {
    return (
      this.#failedReads >= FAILED_READS_MAX && this.#replica.raft?.term === this.#failedReadTerm
    );
  }

  /** Whether a voter has room on its disk. If there is none, another leader would not help. */
  #hasPeerWithRoom(): boolean {
    const peers = this.#replica.raft?.status().peers ?? [];
    const { voters } = this.#replica.state.membership;
    return peers.some(({ peer, isFull }) => !isFull && voters.includes(peer));
  }

  /**
   * Whether a voter gets entries from this log. One that needs the base checkpoint itself could not
   * replace this leader.
   */
  #hasPeerAbreast(): boolean {
    const peers = this.#replica.raft?.status().peers ?? [];
    const { voters } = this.#replica.state.membership;
    return peers.some(({ peer, mode }) => mode === "replicate" && voters.includes(peer));
  }
}
