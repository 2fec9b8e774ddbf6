// Everything that protects the log besides writing it: comparing digests with other members,
// settling differences, scrubbing sealed segments, repairing corrupt entries and lost files from
// peers, completing lost trims, and giving up leadership when the disk is full. Each has a file of
// its own; this one connects them to the node.

import type { EntryHead } from "../../base/entry.ts";
import type { Fault } from "../../base/faults.ts";
import {
  earlier,
  type Instant,
  type LogIndex,
  type MemberId,
  type Micros,
  NEVER,
  NO_INDEX,
} from "../../base/ids.ts";
import type { LogOutput } from "../../log/protocol.ts";
import { DiskHandover } from "../duties/disk-handover.ts";
import { Scrubbing } from "../duties/scrub.ts";
import { CORRUPT_ENTRIES, describeDispute, LACKS_START } from "../node-status.ts";
import type { OutputDraft } from "../output.ts";
import type { Links } from "../peers/links.ts";
import { type DigestMessage, encodeDigest } from "../peers/wire/digest-wire.ts";
import type { FrameMessage } from "../peers/wire/frame-wire.ts";
import type { RefillMessage } from "../peers/wire/refill-wire.ts";
import type { NodeOptions } from "../protocol.ts";
import type { Replica } from "../replica.ts";
import { type DigestCounts, Digests } from "./digests.ts";
import { Disputes } from "./disputes.ts";
import { EntryRepair } from "./entry-repair.ts";
import { LostTrims } from "./lost-trims.ts";
import { Refilling } from "./refill.ts";
import { hasOtherVoters } from "./repairable.ts";

export class LogProtection {
  readonly #replica: Replica;
  readonly #output: OutputDraft;
  readonly #disputes: Disputes;
  readonly #digests: Digests;
  readonly #scrubbing: Scrubbing;
  readonly #handover: DiskHandover;
  readonly #patience: Micros;
  readonly #refillBytesMax: number | undefined;
  /** The last entry for which the log may use its reserve. */
  #prioritized = NO_INDEX;
  /** Null while the node has no links. */
  #entryRepair: EntryRepair | null = null;
  #refilling: Refilling | null = null;
  #lostTrims: LostTrims | null = null;
  /** Whether the start of the log was missing at the last check. */
  #lacksStart = false;

  constructor(options: NodeOptions, replica: Replica, output: OutputDraft) {
    this.#replica = replica;
    this.#output = output;
    this.#disputes = new Disputes(replica, output);
    this.#digests = new Digests(replica, this.#disputes, options.logSizes);
    this.#scrubbing = new Scrubbing(options, replica);
    this.#handover = new DiskHandover(replica);
    this.#patience = options.electionTimeoutMax;
    this.#refillBytesMax = options.refillBytesMax;
  }

  get deadline(): Instant {
    const own = earlier(this.#scrubbing.deadline, this.#handover.deadline);
    const peers = earlier(this.#entryRepair?.deadline ?? NEVER, this.#refilling?.deadline ?? NEVER);
    const members = earlier(this.#disputes.deadline, this.#lostTrims?.deadline ?? NEVER);
    return earlier(earlier(own, peers), earlier(members, this.#digests.deadline));
  }

  /** Whether it waits for room on the disk, for missing entries, or to compare entries. */
  get awaitsEntries(): boolean {
    const { room, lacksStart, corruptEntries } = this.#replica;
    const isFilling = room === "full" || room === "scarce";
    return isFilling || lacksStart || corruptEntries.length > 0 || this.#digests.isWaiting;
  }

  /**
   * What an operator should know: members disagree and no majority has decided yet, or entries are
   * corrupt. Null when all is well.
   */
  get trouble(): string | null {
    const { pending } = this.#disputes;
    if (pending !== null) return describeDispute(pending);
    if (this.#replica.lacksStart) return LACKS_START;
    return this.#entryRepair?.lacksEntries === true ? CORRUPT_ENTRIES : null;
  }

  get digestCounts(): DigestCounts {
    return this.#digests.counts;
  }

  begin(now: Instant, links: Links): void {
    this.#scrubbing.begin(now);
    this.#entryRepair = new EntryRepair(this.#replica, links, this.#output, this.#patience);
    this.#refilling = new Refilling(this.#replica, links, this.#patience, this.#refillBytesMax);
    this.#lostTrims = new LostTrims(this.#replica, links, this.#output, this.#patience);
  }

  stop(): void {
    this.#entryRepair = null;
    this.#refilling = null;
    this.#lostTrims = null;
    this.#scrubbing.stop();
  }

  alarm(now: Instant): void {
    this.#scrubbing.alarm(now);
    this.#disputes.alarm(now);
    this.#digests.alarm(now);
  }

  /** Another member sends the digest of entries on which members disagree. */
  digestReceived(now: Instant, from: MemberId, message: DigestMessage): void {
    this.#digests.received(now, from, message);
  }

  /** Sends digests to the other members. A message without a link is sent again later. */
  speak(links: Links): void {
    for (const { to, message } of this.#disputes.takeMessages()) {
      const route = links.routeTo(to, "control");
      if (route !== null) links.send(route.link, encodeDigest(route.route, message));
    }
  }

  /** Called with the log's output after Raft has seen it. */
  afterLogOutput(now: Instant, { rolled, room, persisted, bases, refilled }: LogOutput): void {
    if (refilled !== null) this.#replica.refilled(now, refilled);
    for (const base of bases) this.#handover.baseRead(base);
    if (rolled !== null) this.#digests.sealed(now, rolled.index);
    if (room !== null) {
      this.#handover.room(room);
      this.#replica.consult(now, { kind: "disk-full", isFull: room === "full" });
      this.#digests.roomChanged(now);
      this.#output.notice(room === "plenty" ? "info" : "warn", "disk-room", { room });
    }
    if (persisted !== null) this.#digests.advance(now);
  }

  /**
   * A peer asks for one entry, or sends it. Returns what is wrong with the message, if anything.
   */
  frameReceived(now: Instant, from: MemberId, message: FrameMessage): string | null {
    return this.#entryRepair?.received(now, from, message) ?? null;
  }

  /**
   * A peer asks for entries, or sends them, because one of the two has lost files. Or it says where
   * its log begins.
   */
  entriesReceived(now: Instant, from: MemberId, message: RefillMessage): void {
    this.#refilling?.received(now, from, message);
    this.#lostTrims?.received(from, message);
  }

  committed(head: EntryHead): void {
    this.#digests.committed(head);
  }

  /** A snapshot replaced the log, so earlier comparisons do not count. */
  replaced(): void {
    this.#digests.reset();
    this.#disputes.reset();
  }

  /** Why appends are refused while the disk is full; null while there is room. */
  refusal(now: Instant): Fault | null {
    const { room, raft } = this.#replica;
    // No leader could commit the entry, which would wait until an operator makes room.
    if (raft?.isQuorumFull === true) return { code: "disk-full" };
    const isLate = room === "congested" || (room === "full" && this.#handover.isPending(now));
    if (isLate) return { code: "overloaded", what: "the disk", retryAfterMs: 50 };
    return room === "full" ? { code: "disk-full" } : null;
  }

  /**
   * A trim makes room, so it is accepted on a full disk when it can be written: with the log's
   * reserve, or because other members have room. A second trim is refused when it could only wait
   * behind the first. Other entries are no reason: without a reserve they wait for a trim.
   */
  trimRefusal(): Fault | null {
    const { room, state, self } = this.#replica;
    if (room !== "full" || hasOtherVoters(state.membership, self)) return null;
    const mayWait = !this.#replica.isFreeing || this.#replica.logStatus().isReserved;
    return mayWait ? null : { code: "disk-full" };
  }

  /**
   * A peer needs an entry that is corrupt here. If the other members have trimmed it, this node
   * will never get it back and gives up leadership. Otherwise a peer is already asked for it, and
   * the next append will carry it.
   */
  entryLacks(index: LogIndex): void {
    if (this.#entryRepair?.isTrimmed(index) === true) this.#handover.entryLacks();
  }

  /** Uses the log's reserve to write the entry that the cluster waits for. */
  #maybePrioritize(now: Instant): void {
    const upTo = this.#replica.blockedUrgentIndex;
    if (upTo === null || upTo === this.#prioritized) return;
    this.#prioritized = upTo;
    this.#replica.stepLog(now, { kind: "prioritize", upTo });
  }

  /** Does what is due. */
  advance(now: Instant): void {
    this.#reportDifference(now);
    this.#followStart();
    this.#maybePrioritize(now);
    this.#entryRepair?.advance(now);
    this.#refilling?.advance(now);
    this.#lostTrims?.advance(now);
    if (this.#handover.maybeHandOver(now)) this.#output.notice("warn", "hands-over", {});
  }

  /** Peers have sent the missing start of the log, or it was trimmed away. */
  #followStart(): void {
    const { lacksStart, start } = this.#replica;
    if (this.#lacksStart && !lacksStart) {
      this.#output.notice("info", "log-refilled", { startOffset: start.endOffset });
    }
    this.#lacksStart = lacksStart;
  }

  /** A majority disagrees with this node's entries: the log marks them as damaged and stops. */
  #reportDifference(now: Instant): void {
    const found = this.#disputes.takeLost();
    if (found === null) return;
    const { firstIndex: first, lastIndex: last } = found;
    this.#replica.stepLog(now, { kind: "differs", first, last });
  }
}
