// Runs the exchange of lost entries between three members alone. Two get corrupt entries and
// lose the start of their logs, also at the same time. The logs are plain lists that answer late.

import { equalBytes } from "../../../src/core/base/encoding/bytes.ts";
import type {
  Instant,
  LogIndex,
  MemberId,
  Micros,
  Offset,
  Term,
} from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { membershipOf } from "../../../src/core/entries/cluster-members.ts";
import {
  type Entry,
  headOf,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../../../src/core/entries/entry.ts";
import { sealFrame, withFrame } from "../../../src/core/log/format/frame.ts";
import type { LogEvent, WantedEntries } from "../../../src/core/log/protocol.ts";
import type { CorruptEntry } from "../../../src/core/log/repair/corrupt-entries.ts";
import { EntryRepair, SERVED_MAX } from "../../../src/core/node/repair/entry-repair.ts";
import { StartRepair } from "../../../src/core/node/repair/start-repair.ts";
import type { Replica } from "../../../src/core/node/replica.ts";
import type { RaftEvent } from "../../../src/core/raft/protocol.ts";
import { demand, demandAll, demandSame } from "../expectations.ts";
import { MEMBERS } from "../solo-log.ts";
import { recordsDraft } from "../state/state-proposals.ts";
import { LossyWire, type Packet } from "./lossy-wire.ts";

const TIMEOUT = 800 as Micros;
const MEMBERSHIP = membershipOf(MEMBERS.map((id) => ({ id, address: "" })));
/** The log of all members. Each entry has one record. */
const ENTRIES: Entry[] = [];
for (let index = 1; index <= 60; index++) {
  const draft = recordsDraft(LOG_START.timestamp, {});
  const head = headOf(draft, index as LogIndex, Math.ceil(index / 5) as Term, pointAt(index - 1));
  ENTRIES.push(withFrame(head, sealFrame(head, draft.bytes)));
}

function pointAt(index: number): LogPoint {
  return index === 0 ? LOG_START : pointAfter(ENTRIES[index - 1] as Entry);
}

/** The two parts of a member, and the replica that they see. */
class Member {
  readonly self: MemberId;
  readonly log = this;
  readonly repair: EntryRepair;
  readonly refilling: StartRepair;
  readonly raft = {
    leader: null as MemberId | null,
    termAt: (index: LogIndex) => (index < this.startsAfter ? null : pointAt(index).term),
  };
  readonly state = {
    membership: MEMBERSHIP,
    committed: { index: 6 as LogIndex },
    startOffset: 0 as Offset,
    isTrimmed: () => false,
  };
  /** Each call ends a read or a write of the log. */
  readonly tasks: (() => void)[] = [];
  corruptEntries: CorruptEntry[] = [];
  startsAfter = 0 as LogIndex;
  lacksStart = false;
  /** Null, too, while the log writes what it has got. */
  wanted: WantedEntries | null = null;
  isHoled = false;
  #readCount = 0;

  constructor(self: MemberId, wire: LossyWire) {
    this.self = self;
    const links = wire.linksOf(self, (packet) => this.#sent(packet));
    const ways = { ...links, dropped: () => undefined };
    this.repair = new EntryRepair(this, ways, { notice: () => undefined }, TIMEOUT);
    // These members have no archive.
    const downloads = { isFetchingStart: false, fetchStart: () => undefined };
    this.refilling = new StartRepair(this, links, downloads, TIMEOUT);
  }

  get start(): LogPoint {
    return pointAt(this.startsAfter);
  }

  get origin(): LogPoint {
    return this.start;
  }

  get lacksAny(): boolean {
    const isLost = ({ head }: CorruptEntry) => !this.repair.isTrimmed(head.index);
    return this.lacksStart || this.corruptEntries.some(isLost);
  }

  isCorrupt(index: number): boolean {
    return this.corruptEntries.some(({ head }) => head.index === index);
  }

  startAfter(index: number): void {
    this.startsAfter = index as LogIndex;
    this.corruptEntries = this.corruptEntries.filter(({ head }) => head.index > index);
  }

  consult(_now: Instant, event: RaftEvent): void {
    if (event.kind === "corrupt-entries") this.isHoled = event.hasSome;
  }

  read(...[now, { from, lastIndex }, then]: Parameters<Replica["read"]>): void {
    demand(from.kind === "index" && from.index > this.startsAfter, "a log has what is read");
    demand(++this.#readCount <= 2 * SERVED_MAX, "the reads for peers are limited");
    const entries = ENTRIES.slice(from.index - 1, Math.min(lastIndex, from.index + 2));
    const fault = { code: "not-serving", state: "mending" } as const;
    this.tasks.push(() => {
      this.#readCount--;
      const isBad = entries.some(({ index }) => this.isCorrupt(index));
      then(
        isBad ? { kind: "failed", readId: 0, fault } : { kind: "entries", readId: 0, entries },
        now,
      );
    });
  }

  stepLog(_now: Instant, event: LogEvent): void {
    if (event.kind === "fill") {
      const { index, frame } = event;
      demand(
        equalBytes(frame, (ENTRIES[index - 1] as Entry).frame),
        "a repair has the right frame",
      );
      this.tasks.push(() => {
        this.corruptEntries = this.corruptEntries.filter(({ head }) => head.index !== index);
      });
    } else if (event.kind === "refill") {
      const { wanted } = this;
      const { after, entries, begins } = event.supply;
      if (wanted?.after.index !== after) return;
      this.wanted = null;
      this.tasks.push(() => {
        // The start of a peer's log counts only if this member knows of the trim.
        const isGone = begins !== undefined && begins.endOffset <= this.state.startOffset;
        const index = isGone ? begins.index : after + entries.length;
        this.lacksStart = index < wanted.last;
        if (this.lacksStart) this.wanted = { ...wanted, after: pointAt(index) };
        else this.startAfter(Math.min(wanted.last, this.state.startOffset));
      });
    }
  }

  advance(now: Instant): void {
    this.repair.advance(now);
    this.refilling.advance(now);
    demandSame("whether Raft knows of lost entries", this.isHoled, this.lacksAny);
    demandAll(
      { hasRepairMoved: this.repair.deadline > now, hasRefillMoved: this.refilling.deadline > now },
      "deadlines move on",
    );
    for (const { head } of this.corruptEntries) {
      const isNeeded = head.index > this.state.startOffset;
      demand(!isNeeded || !this.repair.isTrimmed(head.index), "only trimmed entries are given up");
    }
  }

  #sent({ to, payload }: Packet): void {
    demand(to !== this.self, "a member does not ask itself");
    demand(payload.kind === "frame" || payload.kind === "refill", "a message is well formed");
    const { message } = payload;
    const isCommitted = ({ index }: { index: number }) => index <= this.state.committed.index;
    const mayClaim = (index: number) => !this.lacksStart && index <= this.startsAfter;
    if (message.kind === "entries-reply") {
      const { after, entries, begins } = message;
      const isInRow = entries.every(({ index }, nth) => index === after + 1 + nth);
      demandAll(
        { isInRow, areCommitted: entries.every(isCommitted) },
        "a peer gets committed entries in a row",
      );
      const isTrue = begins === null || (mayClaim(begins.index) && begins.index > after);
      demand(isTrue, "a lost start is not reported as a trim");
    } else if (message.kind === "entries-request") {
      demandSame("the wanted entries", message, { after: this.wanted?.after.index });
    } else if (message.kind === "frame-reply" && message.frame === "trimmed") {
      demand(mayClaim(message.index), "a lost entry is not reported as trimmed");
    } else if (message.kind === "frame-request" || message.frame !== "later") {
      demand(isCommitted(message), "only committed entries are exchanged");
    }
  }
}

export class RepairsRun {
  readonly #prng: Prng;
  readonly #wire = new LossyWire();
  readonly #members = MEMBERS.map((id) => new Member(id, this.#wire));
  /** This member's log is never damaged. */
  readonly #keeper: MemberId;
  #now = 0 as Instant;
  #trimmed = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
    this.#keeper = prng.pick(MEMBERS);
  }

  step(): void {
    const prng = this.#prng;
    const [what, member] = [prng.below(100), prng.pick(this.#members)];
    const { state } = member;
    if (what < 10) this.#damage(member, what < 3);
    else if (what < 16) this.#commit(member, state.committed.index + prng.below(4));
    else if (what < 19) this.#trim(member, this.#trimmed + prng.below(3));
    else if (what < 22) member.raft.leader = prng.pick([null, ...MEMBERS]);
    else if (what < 26) this.#wire.away = prng.pick([null, null, null, ...MEMBERS]);
    else if (what < 40) this.#now = (this.#now + prng.pick([100, TIMEOUT])) as Instant;
    else if (what < 65) member.tasks.splice(prng.below(4) >> 1, 2).map((task) => task());
    else for (let left = 3; left > 0; left--) this.#deliver(this.#wire.draw(prng, 30));
    for (const each of this.#members) each.advance(this.#now);
  }

  /** In calm all members get their entries back, also while the third one is away. */
  end(): void {
    const prng = this.#prng;
    const away = prng.pick(MEMBERS);
    this.#wire.away = away === this.#keeper ? null : away;
    const members = this.#members.filter(({ self }) => self !== this.#wire.away);
    for (const member of members) {
      this.#damage(member, prng.chance(1, 2));
      this.#commit(member, ENTRIES.length);
      member.state.startOffset = this.#trimmed as Offset;
    }
    for (let count = 0; members.some(({ lacksAny }) => lacksAny); count++) {
      demand(count < 1000, "lost entries come back once the network is calm");
      for (const packet of this.#wire.packets.splice(0)) this.#deliver(packet);
      for (const member of members) {
        for (const task of member.tasks.splice(0)) task();
        member.advance(this.#now);
      }
      if (this.#wire.packets.length > 0 || !members.some(({ lacksAny }) => lacksAny)) continue;
      const due = members.flatMap(({ repair, refilling }) => [repair.deadline, refilling.deadline]);
      demand(Math.min(...due) <= this.#now + TIMEOUT, "a member with lost entries asks again");
      this.#now = Math.min(...due) as Instant;
    }
  }

  #commit({ state }: Member, index: number): void {
    state.committed.index = Math.min(index, ENTRIES.length) as LogIndex;
  }

  #trim(member: Member, index: number): void {
    if (index >= member.state.committed.index) return;
    this.#trimmed = index;
    member.state.startOffset = index as Offset;
    if (!member.lacksStart && this.#prng.chance(1, 2)) member.startAfter(index);
  }

  #damage(member: Member, losesStart: boolean): void {
    const { self, startsAfter, state } = member;
    const index = this.#prng.between(startsAfter + 1, state.committed.index + 2);
    const head = ENTRIES[index - 1];
    if (self === this.#keeper || head === undefined || member.isCorrupt(index)) return;
    if (!losesStart) member.corruptEntries.push({ head } as unknown as CorruptEntry);
    else if (!member.lacksStart && index <= state.committed.index) {
      member.lacksStart = true;
      member.wanted = { after: member.start, last: index as LogIndex };
      member.startAfter(index);
    }
  }

  #deliver(packet: Packet | undefined): void {
    if (packet === undefined) return;
    const { from, to, payload } = packet;
    const member = this.#members[MEMBERS.indexOf(to)] as Member;
    if (payload.kind === "refill") member.refilling.received(this.#now, from, payload.message);
    if (payload.kind !== "frame") return;
    const wrong = member.repair.received(this.#now, from, payload.message);
    demand(wrong === null, "a correct peer is not blamed", { wrong });
  }
}
