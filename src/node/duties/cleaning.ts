// Decides when the log frees the space of records that no reader needs: those that are trimmed or
// of deleted topics, and those that later ones have replaced (compaction.ts). It happens after a
// checkpoint that covers them, one segment at a time, so that clients do not notice it. The copying
// itself is in src/log/retention/cleaner.ts. Nodes clean at different times.

import type { SegmentDigest } from "../../base/entry.ts";
import { ARCHIVE_LEVEL } from "../../base/features.ts";
import {
  after,
  type Instant,
  type LogIndex,
  type MemberId,
  type Micros,
  millis,
  NEVER,
  NO_INDEX,
} from "../../base/ids.ts";
import type { LogSizes } from "../../base/log-sizes.ts";
import type { LogOutput } from "../../log/protocol.ts";
import type { Packing } from "../../ports/packing.ts";
import type { State } from "../../state/state.ts";
import type { Links } from "../peers/links.ts";
import { COMPACTED_MAX, encodeCompacted } from "../peers/wire/compaction-wire.ts";
import type { PeerPayload } from "../peers/wire/wire.ts";
import type { Replica } from "../replica.ts";
import { Compacting } from "./compaction.ts";
import type { Duty } from "./duties.ts";
import type { ReportNotice } from "./retention.ts";

/** How long a trim waits for the next regular checkpoint. Then a checkpoint is taken for it. */
const PATIENCE: Micros = millis(60_000);
/** This many segments are copied within that time. */
const SEGMENTS = 30;
/** Compaction rests after each step for as long as that has taken, but at least this long. */
const REST_MIN: Micros = millis(1);

type Ways = Pick<Links, "routeTo" | "send">;

export class Cleaning implements Duty {
  readonly #replica: Replica;
  readonly #compacting: Compacting;
  readonly #links: Ways;
  #next: Instant = NEVER;
  /** The state whose trims were counted. A snapshot replaces it. */
  #state: State | null = null;
  /** The number of trims that were noticed. */
  #trims = 0;
  /** Some of them may still have space to free. */
  #hasTrims = false;
  /** Up to this entry the log may have trims that the state has not counted. */
  #uncountedTo = NO_INDEX;
  /** The entries of sealed segments that wait for their commit; null if there are none. */
  #sealed: Pick<SegmentDigest, "firstIndex" | "lastIndex"> | null = null;
  /** The end of the last segment that was sealed after a trim. A checkpoint must cover it. */
  #sealedTo = NO_INDEX;
  /** How many passes the log had completed before this one; null while none is in progress. */
  #passesBefore: number | null = null;
  /** The checkpoint with which the log began this pass; null until it has begun. */
  #passAt: LogIndex | null = null;
  /** When the last step began. */
  #stepAt = 0 as Instant;

  readonly #patience: Micros;
  /** The time between two segments. */
  readonly #slice: Micros;

  constructor(
    replica: Replica,
    links: Ways,
    notice: ReportNotice,
    packing: Packing | null = null,
    patience: Micros = PATIENCE,
    sizes: LogSizes = {},
  ) {
    this.#replica = replica;
    this.#links = links;
    this.#patience = patience;
    this.#slice = Math.ceil(patience / SEGMENTS) as Micros;
    this.#compacting = new Compacting(replica, notice, packing, patience, sizes);
  }

  get deadline(): Instant {
    return this.#next;
  }

  onLogOutput(now: Instant, { rolled, refilled }: LogOutput): void {
    if (rolled !== null) this.sealed(now, rolled.index);
    if (refilled !== null) this.refilled(now);
  }

  onMessage(now: Instant, from: MemberId, payload: PeerPayload): void {
    if (payload.kind === "compacted") this.#compacting.received(from, payload.message);
    else if (payload.message.kind === "frame-reply") this.refilled(now);
  }

  /** Whether entries may be read for compaction, or a sealed segment waits for its commit. */
  get awaitsEntries(): boolean {
    return this.#passesBefore !== null || this.#sealed !== null;
  }

  /** The log was opened. It may have been closed before its space was freed. */
  start(now: Instant): void {
    this.#state = this.#replica.state;
    this.#hasTrims = this.#state.topics.isUsed;
    if (this.#hasTrims) this.#uncountedTo = this.#replica.checkpoints.index;
    if (this.#hasTrims) this.#next = after(now, this.#patience);
  }

  /** Entries were committed: a trim or a deleted topic may be among them. */
  onCommit(now: Instant): void {
    const { state } = this.#replica;
    const { trimCount } = state.topics;
    if (state !== this.#state) {
      this.#compacting.reset();
      // The new state counts from its snapshot, and entries after that may be committed already.
      this.#trims = 0;
    }
    if (trimCount > this.#trims) this.#hasTrims = true;
    this.#state = state;
    this.#trims = trimCount;
    this.#noticeSealed();
    if (this.#next === NEVER && this.#passesBefore === null) this.#rest(now);
  }

  /** A segment that ends with `last` was sealed. */
  sealed(now: Instant, last: LogIndex): void {
    const segment = this.#replica.log.segmentDigest(last);
    if (segment === null) return;
    const first = Math.min(segment.firstIndex, this.#sealed?.firstIndex ?? last) as LogIndex;
    this.#sealed = { firstIndex: first, lastIndex: last };
    this.onCommit(now);
  }

  /**
   * A pass leaves out a segment until it is sealed and committed. So the segment needs another pass
   * if there was a trim after its first entry. Segments that begin after the last trim need none.
   */
  #noticeSealed(): void {
    const { state } = this.#replica;
    if (this.#sealed === null || this.#sealed.lastIndex > state.committed.index) return;
    const { firstIndex, lastIndex } = this.#sealed;
    this.#sealed = null;
    this.#compacting.sealed(lastIndex);
    if (Math.max(state.topics.lastTrimIndex, this.#uncountedTo) < firstIndex) return;
    this.#sealedTo = lastIndex;
    this.#hasTrims = true;
  }

  /**
   * Peers have sent missing or corrupt entries, which they may not have cleaned or compacted. And
   * a segment could not be cleaned while it had a corrupt entry.
   */
  refilled(now: Instant): void {
    this.#compacting.reset();
    if (this.#replica.state.topics.isUsed) this.#hasTrims = true;
    if (this.#next === NEVER && this.#passesBefore === null) this.#rest(now);
  }

  /** Sets when to look for work again, because nothing is in progress. */
  #rest(now: Instant): void {
    const isNeeded = this.#hasTrims || this.#replica.state.topics.compacted.length > 0;
    this.#next = isNeeded ? after(now, this.#patience) : NEVER;
  }

  /** A checkpoint was taken: what it covers can be cleaned. */
  onCheckpoint(now: Instant): void {
    if (this.#next === NEVER || this.#passesBefore !== null || !this.#hasTrims) return;
    this.#compacting.begin(now);
    this.#start(now);
  }

  #start(now: Instant): void {
    this.#hasTrims = false;
    this.#passesBefore = this.#replica.log.cleanPasses;
    this.#passAt = null;
    this.#next = after(now, this.#slice);
  }

  alarm(now: Instant): void {
    if (this.#replica.state.featureLevel >= ARCHIVE_LEVEL) {
      this.#next = NEVER;
      this.#passesBefore = null;
    }
    if (now < this.#next) return;
    const { state } = this.#replica;
    const { cleanPasses } = this.#replica.log;
    const at = this.#replica.checkpoints.index;
    if (this.#passesBefore === null) {
      this.#tell();
      const isCompacting = this.#compacting.begin(now);
      if (this.#hasTrims || isCompacting) {
        this.#start(now);
        this.#replica.checkpoints.request();
      } else this.#rest(now);
      // Compaction reads up to the checkpoint, which an idle node without peers would never take.
      const isAlone = state.committedMembership.members.length === 1;
      if (isCompacting && isAlone) this.#replica.checkpoints.take();
    } else if (!this.#compacting.isRead) {
      this.#stepAt = now;
      this.#next = NEVER;
      this.#compacting.read(now, at, (then) => this.#pause(then));
    } else if (cleanPasses > this.#passesBefore) {
      this.#compacting.finish(now, this.#replica.log.cleanedTo);
      this.#keepMissedTrims();
      this.#hasTrims ||= this.#replica.log.isCleaningUnfinished;
      this.#passesBefore = null;
      this.#rest(now);
    } else if (this.#replica.log.isCleaning) this.#pause(now);
    // A backup would lose records that were trimmed or replaced only after its last entry.
    else if (this.#replica.isPinned) this.#next = after(now, this.#slice);
    else {
      const startOf = state.topics.startsAsOf(at);
      const { latest: compaction } = this.#compacting;
      const compacted = compaction === undefined ? {} : { compaction };
      this.#stepAt = now;
      this.#replica.stepLog(now, { kind: "clean", at, startOf, bytesMax: 1, ...compacted });
      // The log does nothing if it cannot be cleaned yet, which may last while the disk is full.
      const hasBegun = this.#replica.log.isCleaning || this.#replica.log.cleanPasses > cleanPasses;
      if (hasBegun) this.#passAt ??= at;
      if (hasBegun) this.#pause(now);
      else this.#next = after(now, this.#slice);
    }
  }

  /**
   * A pass misses the trims after the checkpoint with which it began, so they need another one. A
   * checkpoint ends before a trim if the disk or the state machine lags, or if it is taken late.
   * The same holds for the end of a segment that was sealed after a trim.
   */
  #keepMissedTrims(): void {
    const { checkpoints, state } = this.#replica;
    const needed = Math.max(state.topics.lastTrimIndex, this.#sealedTo);
    if (this.#hasTrims || needed <= (this.#passAt ?? 0)) return;
    this.#hasTrims = true;
    if (checkpoints.index < needed) this.#replica.checkpoints.take();
  }

  /** Compaction may have much to do, so it takes half of the time; trims are not urgent. */
  #pause(now: Instant): void {
    const took = Math.max(REST_MIN, now - this.#stepAt) as Micros;
    const isCompacting = this.#compacting.latest !== undefined;
    this.#next = after(now, isCompacting && took < this.#slice ? took : this.#slice);
  }

  /** Tells the other members how far this node has compacted topics. */
  #tell(): void {
    const { progress } = this.#compacting;
    const { state, self } = this.#replica;
    for (const { id } of progress.length === 0 ? [] : state.committedMembership.members) {
      const route = id === self ? null : this.#links.routeTo(id, "control");
      if (route === null) continue;
      for (let at = 0; at < progress.length; at += COMPACTED_MAX) {
        const partitions = progress.slice(at, at + COMPACTED_MAX);
        const bytes = encodeCompacted(route.route, { kind: "compacted", partitions });
        this.#links.send(route.link, bytes);
      }
    }
  }
}
