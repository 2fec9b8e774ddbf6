// Refuses records while the disks still have space to work (src/core/log/headroom.ts). Every other entry
// passes, so groups, transactions and settings go on, and a merge can free what is deleted.
//
// Followers tell the leader how many bytes they can spare. Records stop for the member with the
// least, so that all members stay able to free space. A member with far less than a majority is
// left out: one small disk, or one that other programs fill, is a fault that must not stop the
// cluster. Such a member gives up leadership, and disk-guard.ts takes over when it is really full.

import { assertAtMost } from "../../base/assert.ts";
import type { Fault } from "../../base/faults.ts";
import { after, type Instant, type MemberId, type Micros, millis, NEVER } from "../../base/ids.ts";
import { keepMembers, nameOf } from "../../entries/cluster-members.ts";
import { freesSpace } from "../../entries/control.ts";
import type { EntryHead } from "../../entries/entry.ts";
import type { LogMeasured, LogOutput, SpaceFigures } from "../../log/protocol.ts";
import type { PeerStatus } from "../../raft/protocol.ts";
import { reachedByQuorum } from "../../raft/quorum.ts";
import type { NodeContext } from "../context.ts";
import type { Duty, Pressure } from "../duty.ts";
import type { Links } from "../links/links.ts";
import type { Live } from "../live.ts";
import { encodeSpace } from "../wire/space-wire.ts";
import type { PeerPayload } from "../wire/wire.ts";

/** The disk is measured once in an election timeout, and at least this often. */
const PERIOD_MAX = millis(2000);
/** A report counts for this many periods. */
const REPORT_PERIODS = 4;
/** A member is left out if a majority can spare this part of the log's size more than it. */
const MARGIN_DIVISOR = 4;
/** A warning is not repeated within this time. */
const WARN_AGAIN = millis(60_000);

const DISK_FULL: Fault = { code: "disk-full" };
const REMEDY =
  "add space, or delete a topic, trim one or lower its retention: " +
  "`cairn topics list --sizes` shows what each takes";

type Warning = "batch" | "peer" | "full" | "scarce";

interface Report {
  /** The value of `#admittedBytes` at which that member has nothing to spare. */
  readonly limitBytes: number;
  readonly at: Instant;
}

export class DiskBudget implements Duty {
  readonly #context: NodeContext;
  readonly #links: Pick<Links, "routeTo" | "send" | "isUp">;
  readonly #period: Micros;
  #measureAt = NEVER;
  #pressure: Pressure = "plenty";
  /** Records were removed since this disk became full. */
  #hasRemoved = false;
  /** The leader that has this node's last figure. */
  #toldLeader: MemberId | null = null;
  /** What this node has admitted as a leader. Only differences of it have a meaning. */
  #admittedBytes = 0;
  /** Records are admitted up to here. */
  #limitBytes = Number.POSITIVE_INFINITY;
  /** The member whose disk sets that limit. */
  #tightest: MemberId | null = null;
  #ownLimitBytes = Number.POSITIVE_INFINITY;
  #figures: SpaceFigures | null = null;
  readonly #reports = new Map<MemberId, Report>();
  #isLeftOut = false;
  readonly #warnedAt = new Map<Warning, Instant>();

  constructor(context: NodeContext, links: Pick<Links, "routeTo" | "send" | "isUp">) {
    this.#context = context;
    this.#links = links;
    this.#period = Math.min(context.options.electionTimeoutMax, PERIOD_MAX) as Micros;
  }

  get deadline(): Instant {
    return this.#measureAt;
  }

  get pressure(): Pressure {
    return this.#pressure;
  }

  /** Whether a majority can spare far more than this leader. */
  get isLeftOut(): boolean {
    return this.#isLeftOut;
  }

  /** What a peer can spare, as far as this leader knows. */
  roomOf(peer: MemberId): number {
    return (this.#reports.get(peer)?.limitBytes ?? this.#admittedBytes) - this.#admittedBytes;
  }

  /** Whether this leader knows that a member has no space for records. */
  isFull(member: MemberId): boolean {
    if (member === this.#context.replica.self) return this.#pressure === "full";
    if (this.#peers.some(({ peer, isFull }) => peer === member && isFull)) return true;
    return this.#links.isUp(member) && this.#reports.has(member) && this.roomOf(member) <= 0;
  }

  start(now: Instant): void {
    if (this.#context.options.workBytes !== undefined) this.#measureAt = now;
  }

  advance(now: Instant): void {
    const { replica, options } = this.#context;
    if ((replica.raft?.leader ?? null) !== this.#toldLeader) this.#tellLeader();
    if (now < this.#measureAt) return;
    // An operator who has added space is waiting.
    const wait = this.#pressure === "full" ? options.heartbeatInterval : this.#period;
    this.#measureAt = after(now, Math.min(wait, this.#period) as Micros);
    replica.stepLog(now, { kind: "measure-space" });
  }

  onLogOutput(now: Instant, { hasMeasuredSpace }: LogOutput): void {
    if (!hasMeasuredSpace) return;
    const { log } = this.#context.replica;
    const figures = log.spaceFigures;
    this.#figures = figures;
    this.#setPressure(now, figures === null ? "plenty" : this.#pressureOf(figures));
    this.#ownLimitBytes = this.#admittedBytes + this.#spareBytes - log.backlogBytes;
    this.#tellLeader();
    this.#review(now);
  }

  onControlEntry(head: EntryHead): void {
    if (freesSpace(head)) this.#hasRemoved = true;
  }

  onMessage(now: Instant, from: MemberId, payload: PeerPayload): void {
    if (payload.kind !== "space") return;
    const peer = this.#peers.find(({ peer }) => peer === from);
    if (peer === undefined) return;
    const limitBytes = this.#admittedBytes + payload.message.spareBytes - peer.bytesInFlight;
    this.#reports.set(from, { limitBytes, at: now });
    this.#review(now);
  }

  onMembership(): void {
    keepMembers(this.#reports, this.#context.replica.state.membership);
  }

  onLeadershipLost(): void {
    this.#reports.clear();
    this.#limitBytes = this.#ownLimitBytes;
  }

  /** Counts a batch of records that the leader is about to append; or says why it must not. */
  admit(now: Instant, bytes: number): Fault | null {
    const figures = this.#figures;
    if (figures === null) return null;
    const left = this.#limitBytes - this.#admittedBytes;
    // An ordinary batch may reach into the headroom, or the last bytes would go to small batches
    // only. One that is larger than every file needs space for its own copy, too.
    const cost = bytes + Math.max(0, bytes - figures.largestBytes);
    if (left > 0 && cost <= left + figures.workBytes / 2) {
      this.#admittedBytes += bytes;
      return null;
    }
    const member = this.#tightest === null ? "this node" : nameOf(this.#tightest);
    if (left > 0)
      this.#explain(now, "batch", `the disk of ${member} has no room for ${bytes} bytes`);
    else if (this.#tightest !== null)
      this.#explain(now, "peer", `records are refused, because the disk of ${member} is full`);
    return DISK_FULL;
  }

  release(bytes: number): void {
    if (this.#figures !== null) this.#admittedBytes -= bytes;
  }

  // ---- this node's disk ----

  get #spareBytes(): number {
    if (this.#pressure === "full") return 0;
    const { spareBytes = Number.POSITIVE_INFINITY } = this.#figures ?? {};
    return spareBytes;
  }

  #pressureOf({ spareBytes, headroomBytes, workBytes }: SpaceFigures): Pressure {
    // The size of the files wavers, which must not let single batches through now and then.
    const staysFull = this.#pressure === "full" && !this.#hasRemoved;
    if (spareBytes <= (staysFull ? workBytes : 0)) return "full";
    return spareBytes < headroomBytes ? "scarce" : "plenty";
  }

  #setPressure(now: Instant, pressure: Pressure): void {
    const before = this.#pressure;
    if (pressure === before) return;
    this.#pressure = pressure;
    this.#hasRemoved = false;
    this.#context.duties.notify("onPressure", now, pressure);
    if (pressure === "full") this.#explain(now, "full", "this disk has no room for more records");
    else if (before === "plenty") this.#explain(now, "scarce", "this disk will soon be full");
    else if (before === "full")
      this.#context.output.notice("info", "disk-room", { room: pressure });
  }

  #tellLeader(): void {
    const { raft, self } = this.#context.replica;
    const leader = raft?.leader ?? null;
    this.#toldLeader = leader;
    if (leader === null || leader === self || this.#figures === null) return;
    const route = this.#links.routeTo(leader, "control");
    const spareBytes = Math.min(this.#spareBytes, Number.MAX_SAFE_INTEGER);
    if (route !== null)
      this.#links.send(route.link, encodeSpace(route.route, { kind: "space", spareBytes }));
  }

  #explain(now: Instant, kind: Warning, why: string): void {
    if (now - (this.#warnedAt.get(kind) ?? -Infinity) < WARN_AGAIN) return;
    this.#warnedAt.set(kind, now);
    const { replica, output } = this.#context;
    const facts = { why, freeBytes: this.#figures?.freeBytes ?? 0 };
    replica.measure(now, (sizes) =>
      output.notice("warn", "disk-filling", { ...facts, ...this.#largest(sizes), remedy: REMEDY }),
    );
  }

  #largest(measured: LogMeasured): { largestTopic: string | null; largestTopicBytes: number } {
    const { topics } = this.#context.replica.state;
    const sums = new Map<string, number>();
    let largest = { largestTopic: null as string | null, largestTopicBytes: 0 };
    for (const [id, bytes] of measured.kind === "sizes" ? measured.diskSizes : []) {
      const topic = topics.placeOf(id)?.topic;
      if (topic === undefined) continue;
      const sum = (sums.get(topic) ?? 0) + bytes;
      sums.set(topic, sum);
      if (sum > largest.largestTopicBytes)
        largest = { largestTopic: topic, largestTopicBytes: sum };
    }
    return largest;
  }

  // ---- the leader's view of all disks ----

  get #peers(): readonly PeerStatus[] {
    return this.#context.replica.raft?.status().peers ?? [];
  }

  /** Sets the limit from the figures of the voters. */
  #review(now: Instant): void {
    const { state, self } = this.#context.replica;
    const { voters, outgoing } = state.membership;
    const own = this.#ownLimitBytes;
    [this.#limitBytes, this.#tightest, this.#isLeftOut] = [own, null, false];
    if (this.#figures === null || this.#peers.length === 0) return;
    const limits = new Map<MemberId, number>();
    for (const { peer, mode, isFull } of this.#peers) {
      const { limitBytes = 0, at = -Infinity } = this.#reports.get(peer) ?? {};
      const isFresh = now - at < REPORT_PERIODS * this.#period;
      const isVoter = voters.includes(peer) || outgoing.includes(peer);
      if (isVoter && isFresh && !isFull && mode !== "snapshot") limits.set(peer, limitBytes);
    }
    const majority = reachedByQuorum(state.membership, (voter) => {
      // A new leader has no reports yet.
      const isAwaited = !this.#reports.has(voter) && this.#links.isUp(voter);
      return voter === self || isAwaited ? own : (limits.get(voter) ?? -Infinity);
    });
    const { headroomBytes, storedBytes } = this.#figures;
    const floor = majority - Math.max(headroomBytes, storedBytes / MARGIN_DIVISOR);
    for (const [peer, limit] of limits) {
      if (limit >= floor && limit < this.#limitBytes)
        [this.#limitBytes, this.#tightest] = [limit, peer];
    }
    this.#isLeftOut = own < floor;
  }

  checkBounds(live: Live): void {
    assertAtMost("reports of space", this.#reports, live.isLeading ? 2 * live.nodeCount : 0);
  }
}
