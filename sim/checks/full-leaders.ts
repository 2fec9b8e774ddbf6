// Checks that a leader whose disk fills up offers its leadership to a voter with room. The first
// time in a life it does so at once. It waits for seconds before it tries again.

import type { DiskOperation, DiskResult } from "../../src/base/disk.ts";
import type { Instant } from "../../src/base/ids.ts";
import type { Notice } from "../../src/base/notice.ts";
import type { RaftStatus } from "../../src/raft/protocol.ts";
import type { Computer, Observer, Stage } from "../observe/observer.ts";

/** A leader offers it in the turn in which its log reports the full disk. */
const TURNS_MAX = 3;
/** The pause between two offers, on a slow clock. */
const AGAIN_MICROS = 5_800_000;

interface Life {
  /** The last state before the disk was first full. Null once the leader may rightly stay. */
  leading: RaftStatus | null;
  hasFilled: boolean;
  fullTurns: number;
  /** Since when it could have offered it in each turn; null if it could not in the last one. */
  dueSince: number | null;
}

export class FullLeaders implements Observer {
  #stage: Stage | null = null;
  /** By place. */
  readonly #lives: Life[] = [];

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  nodeStarted({ place }: Computer): void {
    this.#lives[place] = { leading: null, hasFilled: false, fullTurns: 0, dueSince: null };
  }

  operationCompleted({ place, raft }: Computer, _: DiskOperation, result: DiskResult): void {
    const life = this.#lives[place];
    if (result.kind !== "failed" || result.code !== "ENOSPC" || life?.hasFilled !== false) return;
    life.hasFilled = true;
    life.leading = raft !== null && mayHandOver(raft) ? raft : null;
  }

  /** Raft may refuse the transfer. */
  noticed({ place }: Computer, { what }: Notice): void {
    if (what === "hands-over")
      this.#lives[place] = { leading: null, hasFilled: true, fullTurns: 0, dueSince: null };
  }

  nodeResumed({ place }: Computer): void {
    (this.#lives[place] as Life).dueSince = null;
  }

  afterTurn(node: Computer): void {
    const { name, place, raft, host, disk } = node;
    const life = this.#lives[place];
    if (life?.hasFilled === true) this.#checkAgain(node, life);
    if (life === undefined || life.leading === null) return;
    // A leader also offers it if it cannot read what a peer needs.
    const isIntact = !disk.isDamaged && !disk.hasMisread;
    if (raft?.term !== life.leading.term || !mayHandOver(raft) || !isIntact) life.leading = null;
    else if (host?.status().disk.room === "full" && ++life.fullTurns > TURNS_MAX) {
      const facts = [`${name} has a full disk, and another voter has room`, "it goes on leading"];
      this.#stage?.report({ property: "full-hands-over", facts, at: this.#stage.now, node: name });
    }
  }

  #checkAgain({ name, raft, host }: Computer, life: Life): void {
    const now = this.#stage?.now ?? (0 as Instant);
    const isDue = raft !== null && mayHandOver(raft) && host?.log().room === "full";
    life.dueSince = isDue ? (life.dueSince ?? now) : null;
    if (now - (life.dueSince ?? now) <= AGAIN_MICROS) return;
    const first = `${name} has had a full disk for seconds, and another voter has had room`;
    const facts = [first, "it has not offered its leadership in that time"];
    this.#stage?.report({ property: "full-hands-over", facts, at: now, node: name });
  }
}

export function mayHandOver(raft: RaftStatus): boolean {
  const { role, transferTo, peers, membership, committedMembership } = raft;
  if (role !== "leader" || transferTo !== null || !raft.isVoter) return false;
  if (membership !== committedMembership || membership.outgoing.length > 0) return false;
  return peers.some(({ peer, mode, isFull, isMending }) => {
    return mode === "replicate" && !isFull && !isMending && membership.voters.includes(peer);
  });
}
