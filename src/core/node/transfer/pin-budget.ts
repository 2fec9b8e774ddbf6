// Pins this node's files while peers copy them. Nothing is merged or deleted meanwhile, so a peer
// that is slow or never finishes could fill the disk. Pins are therefore revoked from time to time.
// The peer keeps what it has, and continues after the pause.

import { assert, assertAtMost } from "../../base/assert.ts";
import { after, type Instant, type LogIndex, type Micros, millis, NEVER } from "../../base/ids.ts";
import { freesSpace } from "../../entries/control.ts";
import type { EntryHead } from "../../entries/entry.ts";
import type { LogOutput } from "../../log/protocol.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duty.ts";
import type { Live } from "../live.ts";

/** A pause lasts for one round of merging, and comes after this many. */
const ROUNDS_MAX = 15;
/** A disk that takes no more records gets a pause of this part of a round, once in a round. */
const SHORT_PAUSE_DIVISOR = 4;
const ROUND: Micros = millis(60_000);

export interface PinLease {
  release(): void;
}

export class PinBudget implements Duty {
  readonly #context: NodeContext;
  readonly #round: Micros;
  /** Each with the function that tells its holder of a revocation. */
  readonly #leases = new Map<PinLease, (now: Instant) => void>();
  #isPinned = false;
  /** When the budget is used up. */
  #pauseAt = NEVER;
  #resumeAt = 0 as Instant;
  #releasedAt = Number.NEGATIVE_INFINITY;
  #isDisturbed = false;

  constructor(context: NodeContext) {
    this.#context = context;
    this.#round = context.options.cleanAfter ?? ROUND;
  }

  get deadline(): Instant {
    if (this.#leases.size > 0) return this.#pauseAt;
    // The pin lingers until the receiver of a snapshot has asked for the entries after it.
    const { electionTimeoutMin } = this.#context.options;
    return this.#isPinned ? after(this.#releasedAt as Instant, electionTimeoutMin) : NEVER;
  }

  /** Null during a pause. */
  lease(now: Instant, revoked: (now: Instant) => void): PinLease | null {
    if (now < this.#resumeAt) return null;
    // Attempts that follow each other closely share a budget.
    if (this.#leases.size === 0 && now - this.#releasedAt >= this.#round) {
      this.#pauseAt = after(now, (ROUNDS_MAX * this.#round) as Micros);
    }
    const lease: PinLease = {
      release: () => {
        if (this.#leases.delete(lease)) this.#releasedAt = this.#context.now();
      },
    };
    this.#leases.set(lease, revoked);
    this.#pin(true);
    return lease;
  }

  /** Whether the files are still pinned for this lease. */
  holds(lease: PinLease): boolean {
    return this.#isPinned && this.#leases.has(lease);
  }

  advance(now: Instant): void {
    if (this.#isDisturbed && this.#isPinned) this.interrupt(now);
    this.#isDisturbed = false;
    if (now < this.deadline) return;
    if (this.#leases.size > 0) this.#pause(now, this.#round);
    else this.#pin(false);
  }

  /** Revokes all leases for a moment. */
  interrupt(now: Instant): void {
    this.#pause(now, this.#context.options.electionTimeoutMax);
  }

  /** A full disk gets to delete what it can. It still sends, because a quorum may depend on that. */
  onLogOutput(_now: Instant, { room }: LogOutput): void {
    if (room === "full") this.#isDisturbed = true;
  }

  onControlEntry(head: EntryHead): void {
    if (freesSpace(head) && this.#context.replica.log.room === "full") this.#isDisturbed = true;
  }

  onPinsInTheWay(now: Instant, why: string): void {
    if (why !== "disk-full") return;
    if (now - this.#resumeAt < this.#round && this.#resumeAt > 0) return;
    this.#pause(now, Math.ceil(this.#round / SHORT_PAUSE_DIVISOR) as Micros);
  }

  onSnapshot(): void {
    this.interrupt(this.#context.now());
  }

  #pause(now: Instant, time: Micros): void {
    if (!this.#isPinned) return;
    this.#resumeAt = after(now, time);
    for (const [lease, revoked] of this.#leases) {
      lease.release();
      revoked(now);
    }
    this.#pin(false);
  }

  #pin(isPinned: boolean): void {
    assert(isPinned || this.#leases.size === 0, "the pin outlasts every lease");
    if (isPinned === this.#isPinned) return;
    this.#isPinned = isPinned;
    this.#context.replica.pin(isPinned ? (1 as LogIndex) : null, "transfer");
  }

  checkBounds(live: Live): void {
    // A peer may get a snapshot and an upload.
    assertAtMost("leases", this.#leases, this.#isPinned ? 2 * live.nodeCount : 0);
  }
}
