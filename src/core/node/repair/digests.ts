// Compares this node's log with the digests that the leader writes for each sealed segment, or that
// another member sends. Checksums find bytes that changed on disk; digests also find an entry that
// was wrong before its checksum was made. Digests that are not known any more, mostly after a
// restart, are computed by reading the entries again. If two members differ, disputes.ts decides
// which of them is right.

import { assertAtMost } from "../../base/assert.ts";
import {
  after,
  earlier,
  type Instant,
  type LogIndex,
  type MemberId,
  millis,
  NEVER,
  type WallMs,
} from "../../base/ids.ts";
import type { LogSizes } from "../../base/log-sizes.ts";
import { takeAll } from "../../base/machine.ts";
import { controlDraft } from "../../entries/control.ts";
import type { EntryHead, SegmentDigest } from "../../entries/entry.ts";
import { digestAfter, NO_DIGEST } from "../../log/format/digest.ts";
import type { LogRead } from "../../log/protocol.ts";
import type { ProposalGate } from "../gate.ts";
import type { Replica } from "../replica.ts";
import type { DigestMessage } from "../wire/digest-wire.ts";
import type { Disputes } from "./disputes.ts";

const READ_BYTES = 256 * 1024;

/** A digest of the leader's, from the log, or of a member that asks. */
interface PeerDigest extends SegmentDigest {
  readonly asker: MemberId | null;
}

/** Entries that are read to compute their digest. */
interface Reading {
  readonly claim: PeerDigest;
  digest: number;
  next: LogIndex;
}

/** Digests that wait until their entries are on this disk; more of them are not compared. */
const DIGESTS_MAX = 64;
/** A digest that was refused is proposed again after this time, unless too many wait. */
const RETRY_AFTER = millis(250);

export interface DigestCounts {
  readonly checked: number;
  /** Digests that were not compared, because the entries are trimmed or cannot be read. */
  readonly unchecked: number;
}

export class Digests {
  readonly #replica: Replica;
  readonly #gate: ProposalGate;
  readonly #disputes: Disputes;
  readonly #readBytes: number;
  readonly #digestsMax: number;
  readonly #waiting: PeerDigest[] = [];
  /** Last entries of sealed segments whose digests wait for room on the disk, or were refused. */
  readonly #unsent: LogIndex[] = [];
  #retryAt: Instant = NEVER;
  #reading: Reading | null = null;
  #checked = 0;
  #unchecked = 0;

  constructor(replica: Replica, gate: ProposalGate, disputes: Disputes, sizes: LogSizes = {}) {
    this.#readBytes = sizes.digestReadBytes ?? READ_BYTES;
    this.#digestsMax = sizes.digestsMax ?? DIGESTS_MAX;
    this.#replica = replica;
    this.#gate = gate;
    this.#disputes = disputes;
  }

  get deadline(): Instant {
    return this.#retryAt;
  }

  alarm(now: Instant): void {
    if (now < this.#retryAt) return;
    this.#retryAt = NEVER;
    this.roomChanged(now);
  }

  get counts(): DigestCounts {
    return { checked: this.#checked, unchecked: this.#unchecked };
  }

  /** Whether digests wait until their entries are on this disk, or are read. */
  get isWaiting(): boolean {
    return this.#waiting.length > 0 || this.#reading !== null;
  }

  /** A segment that ends with `last` was sealed: the leader sends its digest to the others. */
  sealed(now: Instant, last: LogIndex): void {
    this.#unsent.push(last);
    this.roomChanged(now);
  }

  /** Proposes the digests that wait. On a full disk they need no timer, because room is an event. */
  roomChanged(now: Instant): void {
    if (this.#gate.isLeading && this.#replica.log.room === "full") return;
    const leadership = this.#gate.isLeading ? this.#gate.enter() : null;
    for (const last of takeAll(this.#unsent)) {
      const segment = leadership === null ? null : this.#replica.log.segmentDigest(last);
      if (segment === null) continue;
      const draft = controlDraft({ kind: "digest", ...segment }, 0 as WallMs);
      if (leadership?.propose(now, draft) === false) this.#retryLater(now, last);
    }
  }

  /** A leader refuses entries while a disk is full, it transfers its leadership, or too much is uncommitted. */
  #retryLater(now: Instant, last: LogIndex): void {
    if (this.#unsent.length < this.#digestsMax) this.#unsent.push(last);
    this.#retryAt = earlier(this.#retryAt, after(now, RETRY_AFTER));
  }

  /** An entry is committed. */
  committed({ control }: EntryHead): void {
    if (control?.kind !== "digest") return;
    const { firstIndex, lastIndex, digest } = control;
    this.#waiting.push({ asker: null, firstIndex, lastIndex, digest });
    if (this.#waiting.length <= this.#digestsMax) return;
    this.#waiting.shift();
    this.#unchecked++;
  }

  /** Another member sends its digest, because members disagree. */
  received(now: Instant, from: MemberId, message: DigestMessage): void {
    this.#disputes.received(from, message);
    // Entries that are not known to be committed may still be different here.
    const isKnown = message.lastIndex <= this.#replica.state.committed.index;
    if (!message.asks || !isKnown || this.#waiting.length >= this.#digestsMax) return;
    const { firstIndex, lastIndex, digest } = message;
    this.#waiting.push({ asker: from, firstIndex, lastIndex, digest });
    this.advance(now);
  }

  /** Compares the digests whose entries are on this disk. */
  advance(now: Instant): void {
    while (this.#reading === null) {
      const [claim] = this.#waiting;
      // Other members may have committed it before this disk has it.
      if (claim === undefined || claim.lastIndex > this.#replica.log.durableIndex) return;
      this.#waiting.shift();
      const { firstIndex, lastIndex } = claim;
      const own = this.#replica.log.digestOf(firstIndex, lastIndex);
      if (own !== null) this.#compare(now, claim, own);
      else if (firstIndex <= this.#replica.log.startsAfter) this.#skip(claim);
      else this.#read(now, { claim, digest: NO_DIGEST, next: firstIndex });
    }
  }

  #onRead(now: Instant, reading: Reading, read: LogRead): void {
    // The log was replaced while it was read.
    if (this.#reading !== reading) return;
    this.#reading = null;
    const { claim } = reading;
    const last = read.kind === "entries" ? read.entries.at(-1) : undefined;
    // A failed read is reported by the log. Entries may also have been trimmed meanwhile.
    if (read.kind !== "entries" || last === undefined) this.#skip(claim);
    else {
      for (const entry of read.entries) reading.digest = digestAfter(reading.digest, entry);
      reading.next = (last.index + 1) as LogIndex;
      if (last.index < claim.lastIndex) this.#read(now, reading);
      else this.#compare(now, claim, reading.digest);
    }
    this.advance(now);
  }

  /** The log was replaced by a snapshot. */
  reset(): void {
    this.#waiting.length = 0;
    this.#unsent.length = 0;
    this.#reading = null;
  }

  /** A member that requested it gets no answer, and asks again. */
  #skip({ asker }: PeerDigest): void {
    if (asker === null) this.#unchecked++;
  }

  #compare(now: Instant, claim: PeerDigest, digest: number): void {
    const { asker, firstIndex, lastIndex } = claim;
    const own: SegmentDigest = { firstIndex, lastIndex, digest };
    if (digest !== claim.digest) this.#disputes.begin(now, own);
    if (asker === null) this.#checked++;
    else {
      this.#disputes.answer(asker, own);
      this.#disputes.received(asker, claim);
    }
  }

  #read(now: Instant, reading: Reading): void {
    this.#reading = reading;
    const { next: index, claim } = reading;
    const from = { kind: "index", index } as const;
    const { lastIndex } = claim;
    this.#replica.read(now, { from, lastIndex, bytesMax: this.#readBytes }, (read, then) => {
      this.#onRead(then, reading, read);
    });
  }

  checkBounds(): void {
    assertAtMost("digests to compare", this.#waiting, this.#digestsMax);
    // On a full disk each new seal waits, too.
    if (this.#replica.log.room !== "full")
      assertAtMost("unsent digests", this.#unsent, this.#digestsMax);
  }
}
