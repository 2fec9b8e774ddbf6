// The only way into the log for the parts of a node. A part enters the gate, gets the leadership of
// this term, builds its entry from the state, and proposes it:
//
//   const leadership = gate.enter();
//   if (leadership?.propose(now, draft, committed) !== true) retryLater();
//
// A proposal is refused at once, or it is in the log. Then it is committed, or the term ends.

import { assert } from "../base/assert.ts";
import { ACCESS_LEVEL, AGEING_LEVEL, KAFKA_LEVEL } from "../base/features.ts";
import type { Instant, Term } from "../base/ids.ts";
import { makesRoom } from "../entries/control.ts";
import type { Draft, EntryKind } from "../entries/entry.ts";
import type { LogView } from "../log/view.ts";
import type { MembershipTarget, Verdict } from "../raft/protocol.ts";
import type { Raft } from "../raft/raft.ts";
import type { State } from "../state/state.ts";
import type { Then } from "./replica/pending.ts";
import type { Replica } from "./replica.ts";

/** The feature levels that kinds of entries need. A draft of records names its own. */
const LEVELS: Partial<Record<EntryKind, number>> = {
  transaction: KAFKA_LEVEL,
  settings: AGEING_LEVEL,
  expiry: AGEING_LEVEL,
  offload: AGEING_LEVEL,
  access: ACCESS_LEVEL,
};

/** What the gate needs of this node's replica. */
export interface GatedLog extends Pick<Replica, "settleEvents" | "propose" | "proposeMembership"> {
  readonly raft: Pick<Raft, "role" | "term" | "isQuorumFull"> | null;
  readonly state: Pick<State, "committed" | "latestFeatureLevel">;
  readonly log: Pick<LogView, "room">;
}

export class Gate {
  readonly #replica: GatedLog;
  #leadership: Leadership | null = null;

  constructor(replica: GatedLog) {
    this.#replica = replica;
  }

  /** PERF: entering ends a batch of Raft's events, so ask this first, and enter only if work is due. */
  get isLeading(): boolean {
    return this.#replica.raft?.role === "leader";
  }

  /** Whether this node leads and has committed an entry in its term. Only then does it know all commits. */
  get hasCommitted(): boolean {
    return this.isLeading && this.#replica.state.committed.term === this.#replica.raft?.term;
  }

  /** Null unless this node leads. Brings the state up to date, so build the entry afterwards. */
  enter(): Leadership | null {
    this.#replica.settleEvents();
    const { raft } = this.#replica;
    if (raft?.role !== "leader") return null;
    if (this.#leadership?.isCurrent !== true)
      this.#leadership = new Leadership(this.#replica, raft.term);
    return this.#leadership;
  }

  /** Like `enter`, for an entry that follows from the committed state. */
  enterCommitted(): Leadership | null {
    const leadership = this.enter();
    return this.hasCommitted ? leadership : null;
  }
}

/** The right to propose in one term. */
export class Leadership {
  readonly term: Term;
  readonly #replica: GatedLog;

  constructor(replica: GatedLog, term: Term) {
    this.#replica = replica;
    this.term = term;
  }

  /** False once the term has ended. A part may keep a leadership to know that its proposal is open. */
  get isCurrent(): boolean {
    const { raft } = this.#replica;
    return raft?.role === "leader" && raft.term === this.term;
  }

  /** False while the disk is full or behind. A part that proposes many entries pauses then. */
  get takesMany(): boolean {
    return !this.#isFull && this.#replica.log.room !== "congested";
  }

  /**
   * False if the disk is full or Raft refuses the entry; the part tries again later. `committed` is
   * called only in this term.
   */
  propose(now: Instant, draft: Draft, committed?: (now: Instant) => void): boolean {
    if (this.#isFull && !passesFullDisk(draft)) return false;
    return this.proposeForClient(now, draft, ({ kind }, then) => {
      if (kind === "committed" && this.isCurrent) committed?.(then);
    });
  }

  /** A client needs a reason, so its part checks the disk first. `then` gets every verdict. */
  proposeForClient(now: Instant, draft: Draft, then: Then<Verdict>): boolean {
    const level = draft.featureLevel ?? LEVELS[draft.kind] ?? 0;
    assert(this.isCurrent, "a leadership proposes only in its term", this.term);
    assert(!this.#isFull || passesFullDisk(draft), "a full disk takes no other entry", draft.kind);
    assert(
      level === 0 || level <= this.#replica.state.latestFeatureLevel,
      "every member can read the entry",
      draft.kind,
    );
    return this.#replica.propose(now, draft, then);
  }

  /** Raft makes this entry, and decides whether the disks allow it. `then` gets every verdict. */
  proposeMembership(now: Instant, target: MembershipTarget, then: Then<Verdict>): void {
    assert(this.isCurrent, "a leadership proposes only in its term", this.term);
    this.#replica.proposeMembership(now, target, then);
  }

  /** Whether an entry would wait for room, here or at the majority. */
  get #isFull(): boolean {
    return this.#replica.raft?.isQuorumFull === true || this.#replica.log.room === "full";
  }
}

/**
 * The one exception: an entry that makes room. Settings count, because they may lower a retention, and
 * retention waits for a changed one. Any other entry would stand before the next trim, and delay it.
 */
function passesFullDisk(draft: Draft): boolean {
  return makesRoom(draft) || draft.kind === "settings";
}
