// Takes frequent checkpoints on a sole voter. No peer has its state, so a checkpoint is the second copy
// from which `cairn recover` starts after damage. It also shows a start that the log's end is lost.

import { after, type Instant, type Micros, millis, NEVER } from "../../base/ids.ts";
import { clockDraft, type EntryHead, type EntryKind } from "../../entries/entry.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duty.ts";
import type { ProposalGate } from "../gate.ts";
import type { Replica } from "../replica.ts";

const INTERVAL: Micros = millis(60_000);
/** Without these, a deleted topic or user would return, or a member would take itself for alone. */
const VITAL: readonly EntryKind[] = ["topic", "access", "settings", "membership"];

export class SoleVoterCheckpoints implements Duty {
  readonly #replica: Replica;
  readonly #gate: ProposalGate;
  readonly #interval: Micros;
  /** The last vital entry. */
  #vitalIndex = 0;
  /** The last committed entry when a new segment's checkpoint was requested. */
  #requestedIndex = 0;
  /** Once its cluster has grown, no checkpoint of this node may still say that it is alone. */
  #wasAlone = false;
  #next: Instant = NEVER;

  constructor({ replica, gate, options }: NodeContext) {
    this.#gate = gate;
    this.#replica = replica;
    this.#interval = options.cleanAfter ?? INTERVAL;
  }

  get deadline(): Instant {
    return this.#next;
  }

  get awaitsEntries(): boolean {
    return this.#lacksVitalEntry || this.#lacksActiveSegment;
  }

  /** Appends wake no duty, so the timer cannot wait for one, and runs as long as the node is alone. */
  advance(now: Instant): void {
    const { checkpoints, state } = this.#replica;
    this.#wasAlone ||= isSoleVoter(this.#replica);
    if (!isSoleVoter(this.#replica)) this.#next = NEVER;
    else if (this.#next === NEVER) this.#next = after(now, this.#interval);
    // New voters can commit an entry before it is durable here.
    if (this.#lacksVitalEntry && checkpoints.stableIndex >= this.#vitalIndex) checkpoints.take();
    if (this.#lacksActiveSegment && state.committed.index > this.#sealedIndex) {
      this.#requestedIndex = state.committed.index;
      checkpoints.request();
    }
  }

  onControlEntry({ kind, index }: EntryHead): void {
    // A backup leaves out damaged records only once a checkpoint has their trim.
    const isRemedy = kind === "trim" && this.#replica.log.archiveGaps.length > 0;
    const isVital = (VITAL.includes(kind) || isRemedy) && isSoleVoter(this.#replica);
    if (isVital || (kind === "membership" && this.#wasAlone)) this.#vitalIndex = index;
  }

  alarm(now: Instant): void {
    if (now < this.#next) return;
    this.#next = after(now, this.#interval);
    if (!this.#mayWrite) return;
    const { checkpoints, log, state } = this.#replica;
    if (checkpoints.index < state.committed.index) checkpoints.request();
    // The archive drops the entries that an older checkpoint would need, and each has its own index.
    else if (log.start.index > 0 && log.checkpointCount === 1)
      this.#gate.enter()?.propose(now, { ...clockDraft(state.end.timestamp), kind: "noop" });
  }

  get #lacksVitalEntry(): boolean {
    const { checkpoints, log } = this.#replica;
    return log.room === "plenty" && checkpoints.index < this.#vitalIndex;
  }

  /** A deleted segment is noticed only if a checkpoint covers one of its entries. */
  get #lacksActiveSegment(): boolean {
    const covered = Math.max(this.#requestedIndex, this.#replica.checkpoints.index);
    return this.#mayWrite && covered <= this.#sealedIndex;
  }

  get #sealedIndex(): number {
    return this.#replica.log.merges.activeSegment.before.index;
  }

  get #mayWrite(): boolean {
    return isSoleVoter(this.#replica) && this.#replica.log.room === "plenty";
  }
}

/** A log that a user's state machine applies is never salvaged, and its checkpoints may be costly. */
export function isSoleVoter({ state, self, hasMachine }: Replica): boolean {
  const { voters } = state.committedMembership;
  return !hasMachine && voters.length === 1 && voters[0] === self;
}
