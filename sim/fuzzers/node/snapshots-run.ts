// Runs the transfer of snapshots alone. Two members lead in turn, and send to a third that has a
// real log. The run plays Raft, the wire and the logs of the senders.

import {
  EMPTY_BYTES,
  equalBytes,
  type FrozenBytes,
  freeze,
} from "../../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../../src/core/base/encoding/crc32c.ts";
import type {
  Instant,
  LogIndex,
  MemberId,
  Micros,
  Term,
  WriteId,
} from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { membershipOf } from "../../../src/core/entries/cluster-members.ts";
import { LOG_START, type Snapshot } from "../../../src/core/entries/entry.ts";
import type { CheckpointHeader } from "../../../src/core/log/format/checkpoint.ts";
import type { LogBase, LogReceived } from "../../../src/core/log/protocol.ts";
import { UNTRIMMED } from "../../../src/core/log/retention/trimmed.ts";
import { OutputDraft } from "../../../src/core/node/output.ts";
import { type SnapshotLog, Snapshots } from "../../../src/core/node/transfer/snapshots.ts";
import { type SnapshotMessage, WINDOW_PARTS } from "../../../src/core/node/wire/snapshot-wire.ts";
import type { RaftEvent } from "../../../src/core/raft/protocol.ts";
import { demand, demandAll, demandSame } from "../expectations.ts";
import { SlowLog } from "../log/slow-log.ts";
import { MEMBERS } from "../solo-log.ts";
import { LossyWire, type Packet } from "./lossy-wire.ts";

const [A, B, RECEIVER] = MEMBERS as [MemberId, MemberId, MemberId];
const MEMBERSHIP = membershipOf(MEMBERS.map((id) => ({ id, address: "" })));
const ASK_AFTER = 1000 as Micros;
const OPTIONS = { snapshotBytesMax: 480, partBytes: 16, askAgainAfter: ASK_AFTER };
/** A sender gives up a receiver that is silent for so long. */
const SILENCE = 8 * ASK_AFTER;
const FAULT = { code: "disk-full" } as const;

type Part = Extract<SnapshotMessage, { kind: "snapshot-part" }>;
type Checkpoint = CheckpointHeader & { readonly state: FrozenBytes };

interface Attempt {
  readonly term: Term;
  readonly round: number;
  base: Checkpoint | null;
  /** The highest position that the receiver has reported. */
  position: number;
  heardAt: number;
  /** A read has failed, the snapshot is too large, or the receiver has lost parts. */
  mayFail: boolean;
}

export class SnapshotsRun {
  readonly #prng: Prng;
  readonly #wire = new LossyWire();
  readonly #host: SlowLog;
  readonly #members = new Map<MemberId, Snapshots>();
  readonly #attempts = new Map<MemberId, Attempt>();
  readonly #bases = new Map<MemberId, Checkpoint>();
  /** All checkpoints, by checksum. */
  readonly #known = new Map<number, Checkpoint>();
  /** Each call ends a read of a sender's log. */
  readonly #reads: (() => void)[] = [];
  readonly #received: LogReceived[] = [];
  readonly #here = { commitIndex: 0 as LogIndex, term: 1 as Term, leader: A as MemberId | null };
  #leader = { id: A, term: 1 as Term };
  /** The last part that the receiver had to accept. */
  #accepted: (Part & { readonly from: MemberId }) | null = null;
  #now = 0 as Instant;
  #round = 0;
  #troublePercent = 0;
  #sentBytes = 0;
  #writeCount = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
    this.#host = new SlowLog(prng, (outputs) => {
      for (const { received, refused, poisoned } of outputs) {
        demand((refused ?? poisoned) === null, "the receiver's log works", { refused, poisoned });
        this.#received.push(...received);
      }
    });
    for (const id of [A, B]) this.#start(id);
    for (const id of [A, B]) this.#checkpoint(id, 1);
    this.#startReceiver();
  }

  step(): void {
    const prng = this.#prng;
    const [what, sender] = [prng.below(200), prng.pick([A, B])];
    if (what < 2) this.#elect(sender);
    else if (what < 4) this.#checkpoint(sender, prng.below(3), prng.chance(1, 8));
    else if (what < 6) this.#restartReceiver();
    else if (what < 7) this.#host.fill(prng.pick([0, 200]));
    else if (what < 9) this.#wire.away = prng.pick(MEMBERS);
    else if (what < 10) this.#commit(this.#here.commitIndex + 1);
    else if (what < 16) this.#troublePercent = prng.pick([0, 3, 20, 60]);
    else if (what < 22) this.#tellOfLeader(prng.pick(MEMBERS));
    else if (what < 30) this.#heal();
    else if (what < 55) this.#wait(prng.pick([300, ASK_AFTER, ASK_AFTER, 5 * ASK_AFTER]));
    else if (what < 57) this.#overtake();
    else if (what < 70) this.#askForSnapshot(prng.chance(1, 10));
    else {
      for (let left = prng.below(4); left > 0; left--) {
        this.#reads.splice(prng.chance(this.#troublePercent, 100) ? 1 : 0, 1)[0]?.();
      }
      for (let turns = prng.between(1, 6); turns > 0; turns--) {
        this.#turn(prng.below(4), () => {
          for (let left = prng.pick([0, 1, 4]); left > 0; left--) {
            this.#deliver(this.#wire.draw(prng, this.#troublePercent));
          }
        });
        const last = this.#accepted;
        const isAll = last !== null && last.position + last.bytes.length === last.name.length;
        if (isAll && prng.chance(1, 10)) this.#overtake();
      }
    }
  }

  /** In calm, what is under way completes. The next snapshot needs no timeout and no repetition. */
  end(): void {
    this.#troublePercent = 0;
    this.#heal();
    this.#host.settle();
    for (const id of MEMBERS) this.#tellOfLeader(id);
    const { id } = this.#leader;
    if (this.#baseOf(id).stateBytes > OPTIONS.snapshotBytesMax) this.#checkpoint(id, 1);
    for (let count = 0; this.#attempts.size > 0 || this.#lacks(id); count++) {
      demand(count < 8, "a snapshot arrives once the network is calm");
      this.#askForSnapshot(false);
      this.#settle();
      this.#wait(ASK_AFTER);
    }
    this.#settle();
    this.#checkpoint(id, 1);
    this.#sentBytes = 0;
    this.#askForSnapshot(false);
    this.#settle();
    demandAll(
      { hasSnapshot: !this.#lacks(id), hasNoAttempt: this.#attempts.size === 0 },
      "a transfer without loss never waits",
    );
    demandSame("the bytes sent without loss", this.#sentBytes, this.#baseOf(id).stateBytes);
  }

  #settle(): void {
    const { packets } = this.#wire;
    for (let count = 0; count === 0 || packets.length + this.#reads.length > 0; count++) {
      demand(count < 2000, "the members fall silent while no time passes");
      for (const read of this.#reads.splice(0)) read();
      for (const packet of packets.splice(0)) this.#turn(0, () => this.#deliver(packet));
      for (let left = 1000; left > 0 && this.#host.disk.isBusy; left--) this.#turn(9, () => {});
    }
  }

  /** The leader begins a newer snapshot, and its question overtakes a part of the old one. */
  #overtake(): void {
    const late = this.#accepted;
    if (late === null) return;
    this.#checkpoint(this.#leader.id, 2);
    this.#askForSnapshot(true);
    this.#reads.pop()?.();
    this.#turn(this.#prng.pick([2, 30]), () => {
      this.#deliver(this.#wire.packets.pop());
      this.#partArrives(late.from, late);
    });
  }

  #heal(): void {
    this.#wire.away = null;
    this.#host.disk.free();
  }

  #wait(time: number): void {
    const until = this.#now + time;
    while (this.#now < until) {
      const deadlines = [...this.#members.values()].map(({ deadline }) => deadline);
      this.#now = Math.min(until, ...deadlines) as Instant;
      for (const snapshots of this.#members.values()) {
        snapshots.alarm(this.#now);
        demand(snapshots.deadline > this.#now, "an alarm moves the deadline");
      }
    }
    for (const { heardAt } of this.#attempts.values()) {
      demand(this.#now <= heardAt + SILENCE + 2 * ASK_AFTER, "a silent receiver is given up");
    }
  }

  // ---- Raft ----

  #elect(id: MemberId): void {
    this.#leader = { id, term: (this.#leader.term + 1) as Term };
    this.#tellOfLeader(id);
  }

  #tellOfLeader(id: MemberId): void {
    const { id: leader, term } = this.#leader;
    if (id === RECEIVER) {
      Object.assign(this.#here, { term, leader: this.#prng.chance(1, 4) ? null : leader });
      return;
    }
    this.#members.get(id)?.keepTerm(id === leader ? term : null);
    if (this.#attempts.get(id)?.term !== term) this.#attempts.delete(id);
  }

  #askForSnapshot(mayReplace: boolean): void {
    const { id, term } = this.#leader;
    if (this.#attempts.has(id) && !mayReplace) return;
    if (!this.#lacks(id) && this.#troublePercent > 0) this.#checkpoint(id, this.#prng.below(3));
    const round = ++this.#round;
    const progress = { base: null, position: 0, heardAt: this.#now, mayFail: false };
    this.#attempts.set(id, { term, round, ...progress });
    const at = this.#baseOf(id).at.index;
    this.#members.get(id)?.begin(this.#now, { kind: "snapshot", to: RECEIVER, term, round, at });
  }

  #commit(index: number): void {
    this.#here.commitIndex = Math.max(index, this.#here.commitIndex) as LogIndex;
    const { incomingIndex } = this.#host.log;
    if (incomingIndex > 0 && incomingIndex <= index) this.#host.step({ kind: "forget-received" });
  }

  #install(install: Snapshot): void {
    if (install.at.index <= this.#here.commitIndex) return;
    const writeId = ++this.#writeCount as WriteId;
    const hardState = { term: this.#leader.term, votedFor: null };
    const write = { writeId, hardState, install, truncateFrom: null, entries: [] };
    this.#host.step({ kind: "write", write });
  }

  #reported(id: MemberId, event: RaftEvent): void {
    const attempt = this.#attempts.get(id);
    if (event.kind === "snapshot-advanced") {
      demand(attempt !== undefined, "only an open attempt advances");
      return;
    }
    demand(event.kind === "snapshot-ended" && attempt !== undefined, "an attempt ends once");
    this.#attempts.delete(id);
    const { base, position, heardAt, mayFail } = attempt;
    if (event.ok) demand(position === base?.stateBytes, "only a confirmed snapshot counts as sent");
    else demand(mayFail || this.#now >= heardAt + SILENCE, "an attempt fails for a reason");
  }

  // ---- the senders ----

  #baseOf(id: MemberId): Checkpoint {
    return this.#bases.get(id) as Checkpoint;
  }

  #lacks(id: MemberId): boolean {
    return this.#baseOf(id).at.index > this.#here.commitIndex;
  }

  /** Two members can have different bytes for the same index. */
  #checkpoint(id: MemberId, ahead: number, isLarge = false): void {
    const last = this.#bases.get(id)?.at.index ?? 0;
    const index = Math.max(last + 1, this.#here.commitIndex + ahead) as LogIndex;
    const stateBytes = isLarge ? 481 : this.#prng.pick([79, 80, 81, 144, 300, 480]);
    const text = JSON.stringify({ ...UNTRIMMED, nth: this.#known.size, pad: "" }).slice(0, -2);
    const padded = `${text.padEnd(stateBytes - 2, `${this.#prng.uint32()}-`)}"}`;
    const state = freeze(new TextEncoder().encode(padded));
    const at = { ...LOG_START, index, term: 1 as Term };
    const base = { at, stateBytes, stateCrc: crc32c(state), state };
    this.#bases.set(id, base);
    this.#known.set(base.stateCrc, base);
  }

  #start(id: MemberId): void {
    const later = (then: (read: LogBase, now: Instant) => void, read: (of: Attempt) => LogBase) => {
      const attempt = this.#attempts.get(id);
      demand(attempt !== undefined, "a log is read only for an attempt");
      this.#reads.push(() => {
        const failed = { kind: "failed", readId: 0, fault: FAULT } as const;
        const answer = this.#prng.chance(this.#troublePercent, 3000) ? failed : read(attempt);
        attempt.mayFail ||= answer.kind === "failed";
        then(answer, this.#now);
      });
    };
    const log: SnapshotLog = {
      log: { start: LOG_START },
      readBase: (_now, then) =>
        later(then, (attempt) => {
          const base = this.#baseOf(id);
          attempt.base = base;
          attempt.mayFail ||= base.stateBytes > OPTIONS.snapshotBytesMax;
          return { kind: "base", readId: 0, base };
        }),
      readBasePart: (_now, { index, position, length }, then) =>
        later(then, (attempt) => {
          const { at, state } = this.#baseOf(id);
          if (at.index !== index) return { kind: "failed", readId: 0, fault: FAULT };
          const isShort = this.#prng.chance(this.#troublePercent, 3000);
          attempt.mayFail ||= isShort;
          const bytes = state.subarray(position, position + length - Number(isShort));
          return { kind: "part", readId: 0, position, bytes: bytes as FrozenBytes };
        }),
      consult: (_now, event) => this.#reported(id, event),
      stepLog: (_now, event) => this.#host.step(event),
    };
    const links = { ...this.#wire.linksOf(id, (packet) => this.#sent(packet)), dropped: () => {} };
    this.#members.set(id, new Snapshots(OPTIONS, log, links, new OutputDraft(), () => MEMBERSHIP));
  }

  #sent({ from, payload }: Packet): void {
    demand(payload.kind === "snapshot", "a message is well formed", { payloadKind: payload.kind });
    const { message } = payload;
    if (message.kind === "snapshot-reply") return;
    const { term, round, name, position, bytes } = message;
    const attempt = this.#attempts.get(from);
    demand(attempt?.term === term && attempt.round === round, "a part belongs to the last attempt");
    demand(name.length <= OPTIONS.snapshotBytesMax, "no snapshot is sent that is too large");
    const end = Math.min(name.length, position + (bytes.length > 0 ? OPTIONS.partBytes : 0));
    const due = attempt.base?.state.subarray(position, end) ?? EMPTY_BYTES;
    demand(equalBytes(bytes, due), "a part has the bytes of its checkpoint", { position });
    demand(end <= attempt.position + WINDOW_PARTS * OPTIONS.partBytes, "parts stay in the window");
    this.#sentBytes += bytes.length;
  }

  #deliver(packet: Packet | undefined): void {
    if (packet?.payload.kind !== "snapshot") return;
    const [{ from, to }, { message }] = [packet, packet.payload];
    if (message.kind === "snapshot-part") {
      this.#partArrives(from, message);
      return;
    }
    const attempt = this.#attempts.get(to);
    if (attempt?.base?.stateCrc === message.crc) {
      attempt.mayFail ||= message.position < attempt.position;
      attempt.position = Math.max(attempt.position, message.position);
      attempt.heardAt = this.#now;
    }
    const event = this.#members.get(to)?.replied(this.#now, from, message) ?? null;
    if (event !== null) this.#reported(to, event);
  }

  // ---- the receiver ----

  #startReceiver(): void {
    this.#start(RECEIVER);
    this.#writeCount = 0;
    this.#host.start(this.#prng);
    this.#host.drain();
  }

  #restartReceiver(): void {
    this.#host.disk.crash(this.#prng.pick(["process", "power"] as const));
    this.#accepted = null;
    this.#startReceiver();
  }

  #partArrives(from: MemberId, part: Part): void {
    const here = { ...this.#here, membership: MEMBERSHIP };
    const sentCount = this.#wire.packets.length;
    const { incomingIndex } = this.#host.log;
    const event = this.#members.get(RECEIVER)?.partReceived(this.#now, from, part, here) ?? null;
    const isStale = part.term < here.term;
    const isKnown = part.name.at.index <= here.commitIndex;
    demand((event !== null) === (isKnown && !isStale), "Raft hears of a snapshot that it has");
    if (isStale || isKnown) {
      demandSame("the snapshot that the log receives", this.#host.log.incomingIndex, incomingIndex);
    } else this.#accepted = { ...part, from };
    if (isStale) demand(this.#wire.packets.length === sentCount, "an old leader gets no answer");
    this.#demandTrueReplies(sentCount, null);
  }

  /** Disk operations complete and messages arrive, before the receiver sees what its log says. */
  #turn(operations: number, arrive: () => void): void {
    this.#host.turn(() => {
      this.#host.work(operations);
      arrive();
    });
    for (const received of this.#received.splice(0)) {
      const sentCount = this.#wire.packets.length;
      const event = this.#members.get(RECEIVER)?.baseReceived(this.#now, received) ?? null;
      const isWanted = this.#accepted?.name.crc === received.base.stateCrc;
      demand(received.kind !== "broken" || this.#host.wasFull, "an intact snapshot is not broken");
      if (event?.kind === "snapshot-received") {
        const { from, term, round, name } = this.#accepted ?? {};
        demandSame("the sender of a snapshot", event, { from, term, round });
        const { at, state } = this.#known.get(name?.crc ?? 0) ?? {};
        demand(equalBytes(event.snapshot.state, state ?? EMPTY_BYTES), "a snapshot is intact");
        demandSame("the place of a snapshot", event.snapshot.at, at);
        this.#accepted = null;
        if (this.#prng.chance(2, 3)) this.#install(event.snapshot);
        this.#commit(event.snapshot.at.index);
      } else demand(received.kind !== "whole" || !isWanted, "a complete snapshot goes to Raft");
      this.#demandTrueReplies(sentCount, received);
    }
  }

  #demandTrueReplies(sentCount: number, received: LogReceived | null): void {
    for (const { payload } of this.#wire.packets.slice(sentCount)) {
      if (payload.kind !== "snapshot" || payload.message.kind !== "snapshot-reply") continue;
      const { index, crc, position } = payload.message;
      const isWritten = received?.kind === "part" && received.base.stateCrc === crc;
      const isTrue =
        position === this.#known.get(crc)?.stateBytes
          ? index <= this.#here.commitIndex
          : position === (isWritten ? received.position : 0);
      demand(isTrue, "a receiver confirms only what it has", { message: payload.message });
    }
  }
}
