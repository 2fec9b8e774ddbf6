// Gets corrupt entries of this node's log back from its peers (src/core/log/repair/corrupt-entries.ts), and
// serves peers that have corrupt ones. It asks one peer at a time for one frame, the leader first.
// Only committed entries are exchanged, because others may still be replaced; a frame is accepted
// when it matches the entry's header and checksum. While an entry is missing, the node votes and
// acknowledges, but does not become leader.
//
// An entry that all other members have trimmed stays missing. Only a follower that is equally far
// behind still needs it; a leader that cannot serve it gives up leadership (../health/handover.ts).

import { assertAtMost } from "../../base/assert.ts";
import {
  after,
  type Instant,
  type LogIndex,
  type MemberId,
  type Micros,
  NEVER,
} from "../../base/ids.ts";
import type { Entry, EntryHead, LogPoint } from "../../entries/entry.ts";
import type { LogRead, ReadFrom } from "../../log/protocol.ts";
import {
  CORRUPT_ENTRIES_MAX,
  type CorruptEntry,
  isFrameOf,
  isVersionOf,
} from "../../log/repair/corrupt-entries.ts";
import type { LogView } from "../../log/view.ts";
import type { Raft } from "../../raft/raft.ts";
import type { State } from "../../state/state.ts";
import type { Duty } from "../duty.ts";
import { CORRUPT_ENTRIES } from "../explanations.ts";
import type { Links } from "../links/links.ts";
import type { OutputDraft } from "../output.ts";
import type { Replica } from "../replica.ts";
import { PeerRotation } from "../transfer/peer-rotation.ts";
import { encodeFrame, type FrameMessage } from "../wire/frame-wire.ts";
import type { PeerPayload } from "../wire/wire.ts";

export const WRONG_FRAME = "another frame than that of entry";

type FrameRequest = Extract<FrameMessage, { kind: "frame-request" }>;
type FrameReply = Extract<FrameMessage, { kind: "frame-reply" }>;

/** Requests of peers that are served at once; more are ignored, and come again. */
export const SERVED_MAX = 4;

/** What is needed of this node's replica and of its links. */
type RepairedReplica = Pick<Replica, "self" | "consult" | "stepLog" | "read"> & {
  readonly log: Pick<LogView, "corruptEntries" | "lacksStart" | "startsAfter"> & {
    readonly origin: Pick<LogPoint, "index">;
  };
  readonly raft: Pick<Raft, "leader" | "termAt"> | null;
  readonly state: Pick<State, "startOffset" | "membership" | "isTrimmed"> & {
    readonly committed: Pick<LogPoint, "index">;
  };
};
type RepairLinks = Pick<Links, "isUp" | "routeTo" | "send" | "dropped">;

interface Asked {
  readonly index: LogIndex;
  readonly peer: MemberId;
}

export class EntryRepair implements Duty {
  readonly #replica: RepairedReplica;
  readonly #links: RepairLinks;
  readonly #output: Pick<OutputDraft, "notice">;
  /** How long to wait for a peer's answer. */
  readonly #timeout: Micros;
  readonly #peers: PeerRotation;
  #asked: Asked | null = null;
  /** When to ask, or to ask the next peer. */
  #next: Instant = NEVER;
  /** Corrupt entries that a peer has trimmed, so that readers cannot request them any more. */
  #trimmed = new Set<LogIndex>();
  #lacksEntries = false;
  /** Whether Raft was notified that an entry or the start of the log (start-repair.ts) is missing. */
  #lacksAny = false;
  /** Frames that are being read for peers. */
  #served = 0;
  readonly #servedMax: number;

  constructor(
    replica: RepairedReplica,
    links: RepairLinks,
    output: Pick<OutputDraft, "notice">,
    timeout: Micros,
    servedMax: number = SERVED_MAX,
  ) {
    this.#servedMax = servedMax;
    this.#replica = replica;
    this.#links = links;
    this.#output = output;
    this.#timeout = timeout;
    this.#peers = new PeerRotation(replica, (peer) => links.isUp(peer));
  }

  get deadline(): Instant {
    return this.#next;
  }

  get awaitsEntries(): boolean {
    return this.#replica.log.corruptEntries.length > 0;
  }

  get trouble(): string | null {
    return this.#lacksEntries ? CORRUPT_ENTRIES : null;
  }

  onMessage(now: Instant, from: MemberId, payload: PeerPayload): void {
    const fault = payload.kind === "frame" ? this.received(now, from, payload.message) : null;
    if (fault !== null) this.#links.dropped(now, from, fault);
  }

  /** Whether an entry is missing that a reader may ask for. */
  get lacksEntries(): boolean {
    return this.#lacksEntries;
  }

  /** Whether the entry is lost for good, because the other members have trimmed it. */
  isTrimmed(index: LogIndex): boolean {
    return this.#trimmed.has(index);
  }

  /**
   * Compares with the log's list of corrupt entries, and asks for the next one when that is due.
   */
  advance(now: Instant): void {
    const { corruptEntries, lacksStart } = this.#replica.log;
    if (corruptEntries.length === 0 && !lacksStart && !this.#lacksAny) return;
    const lacksEntries = corruptEntries.some(({ head }) => !this.#trimmed.has(head.index));
    if (lacksEntries !== this.#lacksEntries) this.#changed(now, lacksEntries, corruptEntries);
    const lacksAny = lacksEntries || lacksStart;
    if (lacksAny !== this.#lacksAny) {
      this.#lacksAny = lacksAny;
      this.#replica.consult(now, { kind: "corrupt-entries", hasSome: lacksAny });
    }
    if (!lacksEntries) {
      this.#asked = null;
      this.#next = NEVER;
      return;
    }
    const { index } = this.#asked ?? {};
    const isFilled =
      index !== undefined && !corruptEntries.some(({ head }) => head.index === index);
    if (isFilled) this.#peers.reset();
    if (isFilled || now >= this.#next) this.#ask(now, corruptEntries);
  }

  #changed(now: Instant, lacksEntries: boolean, corruptEntries: readonly CorruptEntry[]): void {
    this.#lacksEntries = lacksEntries;
    this.#next = now;
    const first = corruptEntries[0]?.head.index ?? null;
    if (lacksEntries)
      this.#output.notice("error", "log-has-holes", { holes: corruptEntries.length, first });
    else this.#output.notice("info", "holes-filled", {});
  }

  /** Asks the peers in turn, the leader first. Entries that may still be replaced wait. */
  #ask(now: Instant, corruptEntries: readonly CorruptEntry[]): void {
    this.#next = after(now, this.#timeout);
    this.#asked = null;
    const { state } = this.#replica;
    const missing = corruptEntries.filter(({ head }) => {
      return head.index <= state.committed.index && !this.#trimmed.has(head.index);
    });
    // The repair of an entry with a substitute may wait until later entries can be read.
    const wanted = missing.find(({ substitute }) => substitute === undefined) ?? missing[0];
    const peer = this.#peers.current?.peer;
    this.#peers.next();
    if (wanted === undefined || peer === undefined) {
      // Links are still being opened, or the leader has not said yet what is committed.
      this.#next = after(now, Math.ceil(this.#timeout / 8) as Micros);
      return;
    }
    const { index, term } = wanted.head;
    this.#asked = { index, peer };
    this.#send(peer, { kind: "frame-request", index, term });
  }

  /** Returns what is wrong with the message; null when nothing is. */
  received(now: Instant, from: MemberId, message: FrameMessage): string | null {
    if (message.kind === "frame-reply") return this.#replied(now, from, message);
    this.#requested(now, from, message);
    return null;
  }

  #replied(now: Instant, from: MemberId, { index, frame }: FrameReply): string | null {
    if (this.#asked?.index !== index || this.#asked.peer !== from) return null;
    const corrupt = this.#replica.log.corruptEntries.find(({ head }) => head.index === index);
    if (corrupt === undefined || frame === "later") return null;
    if (frame !== "trimmed") {
      const isRight = isFrameOf(corrupt.head, frame) || isVersionOf(corrupt.head, frame);
      if (!isRight) return `${WRONG_FRAME} ${index}`;
      this.#replica.stepLog(now, { kind: "fill", index, frame });
    } else if (isTrimmed(corrupt.head, this.#replica.state)) {
      const { corruptEntries } = this.#replica.log;
      const still = corruptEntries.map(({ head }) => head.index).filter((at) => this.isTrimmed(at));
      this.#trimmed = new Set([...still, index]);
    }
    return null;
  }

  // ---- requests of peers ----

  #requested(now: Instant, to: MemberId, request: FrameRequest): void {
    const { index, term } = request;
    const { raft, state } = this.#replica;
    const { startsAfter, origin, lacksStart } = this.#replica.log;
    const isArchived = index <= startsAfter;
    if (index <= origin.index) this.#give(to, request, lacksStart ? "later" : "trimmed");
    else if (index > state.committed.index || (!isArchived && raft?.termAt(index) !== term)) {
      this.#give(to, request, "later");
    } else if (this.#served < this.#servedMax) {
      this.#served++;
      const from: ReadFrom = isArchived
        ? { kind: "kept", after: (index - 1) as LogIndex }
        : { kind: "index", index };
      this.#replica.read(now, { from, lastIndex: index, bytesMax: 1 }, (read) => {
        this.#served--;
        this.#serveRead(to, request, read);
      });
    }
  }

  #serveRead(to: MemberId, request: FrameRequest, read: LogRead): void {
    const entry: Entry | undefined = read.kind === "entries" ? read.entries[0] : undefined;
    const isIt = entry?.index === request.index && entry.term === request.term;
    const isDropped = read.kind === "entries" && read.through === request.index;
    this.#give(to, request, isIt ? entry.frame : isDropped ? "trimmed" : "later");
  }

  #give(to: MemberId, { index, term }: FrameRequest, frame: FrameReply["frame"]): void {
    this.#send(to, { kind: "frame-reply", index, term, frame });
  }

  #send(to: MemberId, message: FrameMessage): void {
    const route = this.#links.routeTo(to, message.kind === "frame-reply" ? "bulk" : "control");
    if (route !== null) this.#links.send(route.link, encodeFrame(route.route, message));
  }

  checkBounds(): void {
    assertAtMost("trimmed corrupt entries", this.#trimmed, CORRUPT_ENTRIES_MAX + 1);
  }
}

/** Whether no reader can ask for the entry. Control entries go with the records before them. */
function isTrimmed(head: EntryHead, state: RepairedReplica["state"]): boolean {
  if (head.partition !== undefined) return state.isTrimmed(head);
  return head.offset + head.count <= state.startOffset;
}
