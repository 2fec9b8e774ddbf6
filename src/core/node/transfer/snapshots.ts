// Sends the base checkpoint to a peer that is too far behind, in parts on the bulk lane, and
// receives one. Neither end holds all of it in memory: the sender reads each part from its log when
// it is due, and the receiver's log writes each part to disk (src/core/log/incoming-checkpoint.ts). Raft
// decides when a snapshot is needed; the layout is in snapshot-wire.ts.
//
//   sender                              receiver
//     | -- empty part: how far? ---------> |
//     | <------------- reply: position --- |   0, or where an earlier attempt ended
//     | -- parts within the window ------> |   each with its checksum
//     | <------------- reply: position --- |   once they are written
//     |              ...                   |   complete, synced and checked: to Raft
//
// If the sender has an archive, the kept frames up to the checkpoint belong to the snapshot. The
// receiver then downloads them (download.ts) before Raft sees anything, so it acknowledges only
// records that it has.
//
// Parts and replies may be lost, duplicated or late. A silent receiver is asked again. If it never
// answers, the attempt ends and Raft begins a new one.

import { assert, assertAtMost } from "../../base/assert.ts";
import { EMPTY_BYTES, type FrozenBytes } from "../../base/encoding/bytes.ts";
import {
  after,
  earlier,
  type Instant,
  type LogIndex,
  type MemberId,
  type Micros,
  NEVER,
  type Term,
} from "../../base/ids.ts";
import type { Membership } from "../../entries/cluster-members.ts";
import type { Snapshot } from "../../entries/entry.ts";
import type { CheckpointHeader } from "../../log/format/checkpoint.ts";
import type { LogBase, LogReceived } from "../../log/protocol.ts";
import type { RaftEvent, Send } from "../../raft/protocol.ts";
import type { Links } from "../links/links.ts";
import type { Live } from "../live.ts";
import type { OutputDraft } from "../output.ts";
import type { Replica } from "../replica.ts";
import {
  encodeSnapshot,
  type SnapshotMessage,
  type SnapshotName,
  WINDOW_PARTS,
} from "../wire/snapshot-wire.ts";
import type { Downloads } from "./downloads.ts";
import type { PinBudget, PinLease } from "./pin-budget.ts";
import { Window } from "./window.ts";

export interface SnapshotsOptions {
  /** The largest snapshot that is sent or taken, in bytes on disk. */
  readonly snapshotBytesMax: number;
  /** Bytes in one part, PART_BYTES_MAX at most. */
  readonly partBytes: number;
  /** Time until a silent receiver is asked again. */
  readonly askAgainAfter: Micros;
}

/** After this many questions without an answer, the attempt ends. */
const ASKED_MAX = 8;

type Part = Extract<SnapshotMessage, { kind: "snapshot-part" }>;
type Reply = Extract<SnapshotMessage, { kind: "snapshot-reply" }>;
type SnapshotFrames = NonNullable<Extract<LogBase, { kind: "base" }>["frames"]>;
type SnapshotSend = Extract<Send, { kind: "snapshot" }>;

interface Sending {
  readonly send: SnapshotSend;
  /** Null until the log has named it. */
  name: SnapshotName | null;
  /** Everything before it has arrived; null until the receiver has answered. */
  position: number | null;
  /** Position of the next part to read. */
  next: number;
  readonly window: Window;
  askAt: Instant;
  asked: number;
  /** Held while a snapshot with frames is sent. */
  lease?: PinLease;
  /** Until the receiver asks for them. */
  frames?: SnapshotFrames | undefined;
}

/** The sender of the parts that are being received. */
interface Receiving {
  readonly from: MemberId;
  readonly term: Term;
  readonly round: number;
  readonly name: SnapshotName;
}

/** The links to the other members. */
export type SnapshotLinks = Pick<Links, "routeTo" | "send" | "dropped">;

/** What is committed at the receiver, and its leader. */
export interface ReceiverState {
  readonly commitIndex: LogIndex;
  readonly membership: Membership;
  readonly term: Term;
  readonly leader: MemberId | null;
}

/** The members that an encoded state names; null when it is no valid state. */
export type MembershipIn = (snapshot: Omit<Snapshot, "membership">) => Membership | null;

/** What snapshots need of this node's replica. */
export interface SnapshotLog
  extends Pick<Replica, "readBase" | "readBasePart" | "consult" | "stepLog"> {
  readonly log: Pick<Replica["log"], "start">;
}

/** What a snapshot with frames needs besides. */
export interface SnapshotArchive {
  readonly pins: Pick<PinBudget, "lease">;
  readonly downloads: Pick<Downloads, "fetchSnapshot" | "hasSnapshot" | "stop">;
}

export class Snapshots {
  readonly #archive: SnapshotArchive | null;
  readonly #options: SnapshotsOptions;
  readonly #log: SnapshotLog;
  readonly #links: SnapshotLinks;
  readonly #output: OutputDraft;
  readonly #membershipIn: MembershipIn;
  readonly #sendings = new Map<MemberId, Sending>();
  /** One snapshot at a time. When the leader changes, the new one continues it. */
  #receiving: Receiving | null = null;
  /** The snapshot's checkpoint has arrived, and its frames are on their way. */
  #isDownloading = false;

  constructor(
    options: SnapshotsOptions,
    log: SnapshotLog,
    links: SnapshotLinks,
    output: OutputDraft,
    membershipIn: MembershipIn,
    archive: SnapshotArchive | null = null,
  ) {
    this.#archive = archive;
    this.#options = options;
    this.#log = log;
    this.#links = links;
    this.#output = output;
    this.#membershipIn = membershipIn;
  }

  /** When a receiver is to be asked again. */
  get deadline(): Instant {
    let due = NEVER;
    for (const { askAt } of this.#sendings.values()) due = earlier(due, askAt);
    return due;
  }

  // ---- sending ----

  /** Raft wants this peer to get the base checkpoint. */
  begin(now: Instant, send: SnapshotSend): void {
    const askAt = after(now, this.#options.askAgainAfter);
    const sending: Sending = {
      send,
      name: null,
      position: null,
      next: 0,
      window: new Window(WINDOW_PARTS),
      askAt,
      asked: 0,
    };
    this.#end(send.to, false);
    this.#sendings.set(send.to, sending);
    this.#log.readBase(now, (read, then) => this.#onRead(then, sending, read));
  }

  /** The log has named the base checkpoint, or has read a part of it. */
  #onRead(now: Instant, sending: Sending, read: LogBase): void {
    if (this.#sendings.get(sending.send.to) !== sending) return;
    const { name } = sending;
    const isLarge = read.kind === "base" && read.base.stateBytes > this.#options.snapshotBytesMax;
    if (read.kind === "part" && name !== null) {
      const length = Math.min(this.#options.partBytes, name.length - read.position);
      if (read.bytes.length === length) {
        this.#sendPart(sending, name, read.position, read.bytes);
        return;
      }
    } else if (read.kind === "base" && !isLarge) {
      this.#named(now, sending, read.base, read.frames);
      return;
    }
    const { to: peer } = sending.send;
    if (name !== null && name.at.index < this.#log.log.start.index) {
      // Raft asks again, and there is a newer checkpoint.
      this.#output.notice("info", "snapshot-not-sent", { peer, why: "a trim has removed it" });
    } else {
      const why = isLarge ? "it is too large to send" : read.kind;
      this.#output.notice(name === null ? "error" : "warn", "snapshot-not-sent", { peer, why });
    }
    this.#log.consult(now, this.#end(peer, false));
  }

  #named(now: Instant, sending: Sending, base: CheckpointHeader, frames?: SnapshotFrames): void {
    if (frames !== undefined && sending.lease === undefined) {
      const giveUp = (then: Instant) => this.#log.consult(then, this.#end(sending.send.to, false));
      const lease = this.#archive?.pins.lease(now, giveUp) ?? null;
      if (lease === null) giveUp(now);
      else {
        // The answer is from before the pin.
        sending.lease = lease;
        this.#log.readBase(now, (read, then) => this.#onRead(then, sending, read));
      }
      return;
    }
    const name = { at: base.at, length: base.stateBytes, crc: base.stateCrc };
    sending.name = frames === undefined ? name : { ...name, hasFrames: true };
    sending.frames = frames;
    this.#ask(now, sending);
  }

  /**
   * The frames of the snapshot at `index` that the peer is getting. A peer that asks twice has
   * failed, perhaps for lack of room, so it gets a new attempt with the newest checkpoint.
   */
  takeFrames(now: Instant, peer: MemberId, index: LogIndex): SnapshotFrames | null {
    const sending = this.#sendings.get(peer);
    if (sending?.name?.at.index !== index) return null;
    const { frames = null } = sending;
    assert(frames === null || sending.lease !== undefined, "a snapshot's frames are pinned", index);
    sending.frames = undefined;
    if (frames === null) this.#log.consult(now, this.#end(peer, false));
    return frames;
  }

  /** The peer is downloading frames, and answers no questions meanwhile. */
  keepAlive(now: Instant, peer: MemberId): void {
    const sending = this.#sendings.get(peer);
    if (sending === undefined || sending.frames !== undefined) return;
    sending.asked = 0;
    sending.askAt = after(now, this.#options.askAgainAfter);
  }

  /** The receiver says how far it is: sends the next parts, or ends. */
  replied(now: Instant, from: MemberId, { index, crc, position }: Reply): RaftEvent | null {
    const sending = this.#sendings.get(from);
    const name = sending?.name ?? null;
    if (sending === undefined || name === null) return null;
    if (name.at.index !== index || name.crc !== crc || position > name.length) return null;
    if (position === name.length) {
      const facts = { peer: from, index, bytes: name.length };
      this.#output.notice("info", "snapshot-sent", facts);
      return this.#end(from, true);
    }
    // The receiver has less than before: it started again, or found the checksum wrong. Start
    // again, too, and read the checkpoint from its beginning.
    if (sending.asked > 0 && position < (sending.position ?? 0)) return this.#end(from, false);
    const hasMore = position > (sending.position ?? position);
    if (hasMore) this.#log.consult(now, { kind: "snapshot-advanced", peer: from });
    const hasAdvanced = sending.position === null || position > sending.position;
    // The answer to a question: parts that were under way then are lost.
    if (sending.asked > 0 || sending.position === null) goBack(sending, position);
    else if (hasAdvanced) sending.window.acknowledged();
    if (hasAdvanced || sending.asked > 0) {
      sending.position = Math.max(position, hasAdvanced ? position : (sending.position ?? 0));
      sending.asked = 0;
      sending.askAt = after(now, this.#options.askAgainAfter);
    }
    sending.next = Math.max(sending.next, sending.position ?? 0);
    this.#sendWindow(now, sending, name);
    return null;
  }

  /** Asks silent receivers again, and gives up those that never answer. */
  alarm(now: Instant): void {
    for (const sending of [...this.#sendings.values()]) {
      if (sending.askAt > now) continue;
      if (sending.asked >= ASKED_MAX) {
        const { to } = sending.send;
        this.#output.notice("warn", "snapshot-given-up", { peer: to, position: sending.position });
        this.#log.consult(now, this.#end(to, false));
      } else this.#ask(now, sending);
    }
  }

  stop(): void {
    this.keepTerm(null);
  }

  /** Ends what was sent in another term than this one; null ends everything. */
  keepTerm(term: Term | null): void {
    for (const [peer, { send }] of this.#sendings) {
      if (send.term !== term) this.#end(peer, false);
    }
  }

  #end(peer: MemberId, ok: boolean): RaftEvent {
    this.#sendings.get(peer)?.lease?.release();
    this.#sendings.delete(peer);
    return { kind: "snapshot-ended", peer, ok };
  }

  /** An empty part asks how far the receiver is. */
  #ask(now: Instant, sending: Sending): void {
    sending.asked++;
    sending.askAt = after(now, this.#options.askAgainAfter);
    if (sending.name !== null) this.#sendPart(sending, sending.name, 0, EMPTY_BYTES);
  }

  /** Reads the parts that may be under way now; none while there is no link. */
  #sendWindow(now: Instant, sending: Sending, name: SnapshotName): void {
    if (this.#links.routeTo(sending.send.to, "bulk") === null) return;
    const { partBytes } = this.#options;
    const windowBytes = sending.window.parts * partBytes;
    const end = Math.min(name.length, (sending.position ?? 0) + windowBytes);
    const { index } = name.at;
    while (sending.next < end) {
      const position = sending.next;
      const length = Math.min(partBytes, name.length - position);
      this.#log.readBasePart(now, { index, position, length }, (read, then) => {
        this.#onRead(then, sending, read);
      });
      sending.next += length;
    }
  }

  /** Without a link the part is lost, as on the network. */
  #sendPart({ send }: Sending, name: SnapshotName, position: number, bytes: FrozenBytes): void {
    const route = this.#links.routeTo(send.to, "bulk");
    if (route === null) return;
    const { term, round } = send;
    assert(position + bytes.length <= name.length, "a part lies within its snapshot", position);
    const part: Part = { kind: "snapshot-part", term, round, name, position, bytes };
    this.#links.send(route.link, encodeSnapshot(route.route, part));
  }

  // ---- receiving ----

  /**
   * A part from the leader goes to the log. If everything up to the snapshot is committed here
   * already, the answer is that it is complete. Raft is notified, too, so that the leader learns
   * how far this log is. This happens when:
   *
   *   1. a snapshot was installed, and a crash came before the acknowledgement
   *   2. the leader knows only an older match, and offers the same snapshot again
   */
  partReceived(now: Instant, from: MemberId, part: Part, here: ReceiverState): RaftEvent | null {
    const { term, round, name, position, bytes } = part;
    // A late message of an earlier term; its sender learns of ours by the replies to heartbeats.
    if (term < here.term) return null;
    const refusal = this.#refusalOf(from, part, here);
    if (refusal !== null) {
      this.#links.dropped(now, from, refusal);
      return null;
    }
    if (name.at.index <= here.commitIndex) {
      this.#reply(from, name, name.length);
      const snapshot = { at: name.at, membership: here.membership, state: EMPTY_BYTES };
      return { kind: "snapshot-received", from, term, round, snapshot };
    }
    if (this.#isDownloading) {
      // A question or a late part must not end the download.
      const current = this.#receiving;
      if (current?.from === from && current.term === term && name.at.index <= current.name.at.index)
        return null;
      this.#archive?.downloads.stop();
      this.#isDownloading = false;
    }
    this.#receiving = { from, term, round, name };
    this.#log.stepLog(now, { kind: "receive-base", base: baseOf(name), position, bytes });
    return null;
  }

  #refusalOf(from: MemberId, { term, name }: Part, here: ReceiverState): string | null {
    const isLedByAnother = term === here.term && here.leader !== null && here.leader !== from;
    if (isLedByAnother) return "a snapshot from another than this term's leader";
    const { snapshotBytesMax } = this.#options;
    if (name.length <= snapshotBytesMax) return null;
    return `a snapshot of ${name.length} bytes, the largest kept here has ${snapshotBytesMax}`;
  }

  /**
   * The log has written a part, or all of it, which goes to Raft. If the leader has changed
   * meanwhile, the new one asks and gets the same answer.
   */
  baseReceived(now: Instant, received: LogReceived): RaftEvent | null {
    const receiving = this.#receiving;
    if (receiving === null || !isNamed(receiving.name, received.base)) return null;
    if (this.#isDownloading) return null;
    const { from, term, round, name } = receiving;
    const { at } = name;
    if (received.kind === "part") {
      if (received.position < name.length) this.#reply(from, name, received.position);
      return null;
    }
    this.#receiving = null;
    const state = received.kind === "whole" ? received.state : null;
    const membership = state === null ? null : this.#membershipIn({ at, state });
    if (state === null || membership === null) {
      this.#output.notice("warn", "snapshot-broken", { from, index: at.index });
      this.#log.stepLog(now, { kind: "forget-received" });
      this.#reply(from, name, 0);
      return null;
    }
    if (name.hasFrames === true && this.#archive?.downloads.hasSnapshot(from, at) !== true) {
      this.#download(now, receiving, state);
      return null;
    }
    this.#output.notice("info", "snapshot-received", {
      from,
      index: at.index,
      bytes: name.length,
    });
    this.#reply(from, name, name.length);
    return { kind: "snapshot-received", from, term, round, snapshot: { at, membership, state } };
  }

  #download(now: Instant, receiving: Receiving, state: FrozenBytes): void {
    const { from, name } = receiving;
    this.#receiving = receiving;
    this.#isDownloading = true;
    this.#archive?.downloads.fetchSnapshot(now, from, { at: name.at, state }, (then, isDone) => {
      this.#isDownloading = false;
      // The log reports the checkpoint again. After a failure, the leader's next question does that.
      const question = { base: baseOf(name), position: 0, bytes: EMPTY_BYTES };
      if (isDone) this.#log.stepLog(then, { kind: "receive-base", ...question });
    });
  }

  #reply(to: MemberId, { at, crc }: SnapshotName, position: number): void {
    const route = this.#links.routeTo(to, "control");
    if (route === null) return;
    const reply: Reply = { kind: "snapshot-reply", index: at.index, crc, position };
    this.#links.send(route.link, encodeSnapshot(route.route, reply));
  }

  checkBounds(live: Live): void {
    assertAtMost("snapshots being sent", this.#sendings, live.isLeading ? live.nodeCount : 0);
  }
}

/** Parts from `position` on are lost: they are sent again, in a smaller window. */
function goBack(sending: Sending, position: number): void {
  if (sending.next <= position) return;
  sending.window.lost();
  sending.next = position;
}

function baseOf({ at, length, crc }: SnapshotName): CheckpointHeader {
  return { at, stateBytes: length, stateCrc: crc };
}

function isNamed({ at, length, crc }: SnapshotName, base: CheckpointHeader): boolean {
  return at.index === base.at.index && crc === base.stateCrc && length === base.stateBytes;
}
