// Decides which member is right when the digests of two members differ. The leader may be the one
// that is wrong, so each member that sees a difference asks all voters, and only a member that
// differs from a majority has a damaged log.
//
//   1. A member whose digest differs from the leader's asks every voter for its digest.
//   2. A voter answers. If its own digest differs, too, it asks all others, so that the leader
//      learns of the difference.
//   3. Each member counts the answers by itself. Without a majority no node stops, and all report
//      the difference.

import { assertAtMost } from "../../base/assert.ts";
import { after, type Instant, type MemberId, millis, NEVER } from "../../base/ids.ts";
import type { SegmentDigest } from "../../entries/entry.ts";
import { jointOutcome } from "../../raft/quorum.ts";
import type { OutputDraft } from "../output.ts";
import type { Replica } from "../replica.ts";
import type { DigestMessage } from "../wire/digest-wire.ts";

/** What is needed of this node's replica. */
export type DisputeSource = Pick<Replica, "self" | "log" | "state">;

/** Open disputes at a time. The node stops if it loses one. */
const DISPUTES_MAX = 8;
const ASK_AGAIN_AFTER = millis(1_000);

interface Dispute {
  /** This node's own digest. */
  readonly own: SegmentDigest;
  readonly digests: Map<MemberId, number>;
}

interface AddressedMessage {
  readonly to: MemberId;
  readonly message: DigestMessage;
}

export class Disputes {
  readonly #replica: DisputeSource;
  readonly #output: OutputDraft;
  readonly #openMax: number;
  #open: Dispute[] = [];
  #askAt: Instant = NEVER;
  #messages: AddressedMessage[] = [];
  #lost: SegmentDigest | null = null;
  /** The node stops soon. Until then, it and the voters would ask each other back and forth. */
  #isOutvoted = false;

  constructor(replica: DisputeSource, output: OutputDraft, openMax: number = DISPUTES_MAX) {
    this.#openMax = openMax;
    this.#replica = replica;
    this.#output = output;
  }

  /** When the open disputes are checked again. */
  get deadline(): Instant {
    return this.#askAt;
  }

  /** The first open dispute; null when there is none. */
  get pending(): SegmentDigest | null {
    return this.#open[0]?.own ?? null;
  }

  /** Another member has a different digest for these entries. */
  begin(now: Instant, own: SegmentDigest): void {
    const { self } = this.#replica;
    const isKnown = this.#isOutvoted || this.#find(own) !== null;
    if (self === null || isKnown || this.#open.length === this.#openMax) return;
    const { firstIndex: first, lastIndex: last } = own;
    this.#output.notice("error", "log-differs", { first, last });
    const dispute: Dispute = { own, digests: new Map([[self, own.digest]]) };
    this.#open.push(dispute);
    this.#ask(dispute);
    this.#askAt = after(now, ASK_AGAIN_AFTER);
    this.#settle(dispute);
  }

  /** A member's digest for this place. */
  received(from: MemberId, claim: SegmentDigest): void {
    const dispute = this.#find(claim);
    if (dispute === null) return;
    dispute.digests.set(from, claim.digest);
    this.#settle(dispute);
  }

  answer(to: MemberId, own: SegmentDigest): void {
    this.#messages.push({ to, message: { kind: "digest", ...own, asks: false } });
  }

  alarm(now: Instant): void {
    if (now < this.#askAt) return;
    this.#askAt = NEVER;
    // Trimmed entries need no decision.
    const { startsAfter } = this.#replica.log;
    this.#open = this.#open.filter(({ own }) => own.firstIndex > startsAfter);
    for (const dispute of this.#open) {
      this.#ask(dispute);
      this.#settle(dispute);
    }
    // Even if all voters have answered, a trim or a change of the voters may end a dispute.
    if (this.#open.length > 0) this.#askAt = after(now, ASK_AGAIN_AFTER);
  }

  takeMessages(): readonly AddressedMessage[] {
    const messages = this.#messages;
    if (messages.length > 0) this.#messages = [];
    return messages;
  }

  /** Entries on which a majority disagrees with this node; returned once. */
  takeLost(): SegmentDigest | null {
    const lost = this.#lost;
    this.#lost = null;
    this.#isOutvoted ||= lost !== null;
    return lost;
  }

  reset(): void {
    this.#open = [];
    this.#isOutvoted = false;
    this.#askAt = NEVER;
  }

  #find({ firstIndex, lastIndex }: SegmentDigest): Dispute | null {
    const isSame = ({ own }: Dispute) =>
      own.firstIndex === firstIndex && own.lastIndex === lastIndex;
    return this.#open.find(isSame) ?? null;
  }

  /** Asks the voters that have not answered. */
  #ask({ own, digests }: Dispute): void {
    const { voters, outgoing } = this.#replica.state.committedMembership;
    const silent = [...new Set([...voters, ...outgoing])].filter((voter) => !digests.has(voter));
    for (const to of silent)
      this.#messages.push({ to, message: { kind: "digest", ...own, asks: true } });
  }

  #settle(dispute: Dispute): void {
    const { own, digests } = dispute;
    const electorates = this.#replica.state.committedMembership;
    for (const digest of new Set(digests.values())) {
      const holds = (voter: MemberId) => (digests.get(voter) === digest ? "granted" : null);
      if (jointOutcome(electorates, holds) !== "won") continue;
      this.#open = this.#open.filter((other) => other !== dispute);
      if (digest !== own.digest) this.#lost ??= own;
      return;
    }
  }

  checkBounds(): void {
    assertAtMost("disputes", this.#open, this.#openMax);
    assertAtMost("unsent messages of disputes", this.#messages, 0);
  }
}
