// Gets the lost start of this node's log back from its peers (src/log/repair/refill.ts), and serves peers
// that lost theirs. It asks one peer at a time for a range of committed entries, the leader first.
// Entries are accepted if they join the log at both ends. While the start is missing, the node
// votes and acknowledges, but does not become leader (entry-repair.ts).

import {
  after,
  type Instant,
  type LogIndex,
  type MemberId,
  type Micros,
  NEVER,
} from "../../base/ids.ts";
import { type EntryHead, LOG_START, type LogPoint } from "../../entries/entry.ts";
import type { LogView } from "../../log/view.ts";
import type { Raft } from "../../raft/raft.ts";
import type { State } from "../../state/state.ts";
import type { Duty } from "../duties/duties.ts";
import type { Links } from "../peers/links.ts";
import { encodeRefill, type RefillMessage } from "../peers/wire/refill-wire.ts";
import type { PeerPayload } from "../peers/wire/wire.ts";
import type { Replica } from "../replica.ts";
import { SERVED_MAX } from "./entry-repair.ts";

type EntriesRequest = Extract<RefillMessage, { kind: "entries-request" }>;
type EntriesReply = Extract<RefillMessage, { kind: "entries-reply" }>;

/** Frame bytes in one reply. */
const REPLY_BYTES = 256 * 1024;

type Here = Pick<Replica, "self" | "stepLog" | "read"> & {
  readonly log: Pick<LogView, "lacksStart" | "wanted" | "start" | "origin">;
  readonly raft: Pick<Raft, "leader" | "termAt"> | null;
  readonly state: Pick<State, "membership"> & { readonly committed: Pick<EntryHead, "index"> };
};
type Ways = Pick<Links, "givesEntries" | "routeTo" | "send">;

export class Refill implements Duty {
  readonly #replica: Here;
  readonly #links: Ways;
  /** How long to wait for a peer's answer. */
  readonly #patience: Micros;
  readonly #replyBytes: number;
  #asked: { readonly after: LogIndex; readonly peer: MemberId } | null = null;
  /** The index after which the last received entries belong. */
  #given: LogIndex | null = null;
  /** When to ask again. It stays while the log works, because it may want the same entries next. */
  #next: Instant = NEVER;
  #isWanting = false;
  /** Counts unsuccessful requests, so that the peers take turns. */
  #turn = 0;
  /** Requests of peers whose entries are being read. */
  #served = 0;

  constructor(replica: Here, links: Ways, patience: Micros, replyBytes = REPLY_BYTES) {
    this.#replyBytes = replyBytes;
    this.#replica = replica;
    this.#links = links;
    this.#patience = patience;
  }

  get deadline(): Instant {
    return this.#isWanting ? this.#next : NEVER;
  }

  onMessage(now: Instant, from: MemberId, payload: PeerPayload): void {
    if (payload.kind === "refill") this.received(now, from, payload.message);
  }

  /** Asks for the next missing entries when that is due. */
  advance(now: Instant): void {
    const { wanted } = this.#replica.log;
    this.#isWanting = wanted !== null;
    if (wanted === null) {
      this.#asked = null;
      return;
    }
    const hasAdvanced = this.#asked?.after !== wanted.after.index;
    const isUseless = this.#given === wanted.after.index;
    if ((!hasAdvanced || isUseless) && now < this.#next) return;
    // The peer did not answer, or its entries did not fit.
    if (!hasAdvanced || isUseless) this.#turn++;
    this.#given = null;
    const peer = this.#nextPeer();
    this.#asked = { after: wanted.after.index, peer: peer ?? ("" as MemberId) };
    this.#next = after(now, peer === null ? this.#pause : this.#patience);
    if (peer === null) return;
    const { index, term: afterTerm } = wanted.after;
    this.#send(peer, { kind: "entries-request", after: index, afterTerm, last: wanted.last });
  }

  get #pause(): Micros {
    return Math.ceil(this.#patience / 8) as Micros;
  }

  #nextPeer(): MemberId | null {
    const { self, state, raft } = this.#replica;
    const leader = raft?.leader ?? null;
    const others = state.membership.members.map(({ id }) => id).filter((id) => id !== leader);
    const peers = (leader === null ? others : [leader, ...others]).filter((id) => {
      return id !== self && this.#links.givesEntries(id);
    });
    return peers[this.#turn % Math.max(1, peers.length)] ?? null;
  }

  received(now: Instant, from: MemberId, message: RefillMessage): void {
    if (message.kind === "entries-request") this.#requested(now, from, message);
    else this.#replied(now, from, message);
  }

  #replied(now: Instant, from: MemberId, { after: place, entries, begins }: EntriesReply): void {
    if (this.#asked?.after !== place || this.#asked.peer !== from) return;
    // A peer without these entries is asked again after the others.
    if (entries.length === 0 && begins === null) return;
    const supply = { after: place, entries, ...(begins === null ? {} : { begins }) };
    this.#asked = null;
    // If these entries do not help, the next peer is asked after a pause, because perhaps no peer
    // can help.
    this.#next = after(now, this.#pause);
    this.#given = place;
    this.#replica.stepLog(now, { kind: "refill", supply });
  }

  // ---- requests of peers ----

  #requested(now: Instant, to: MemberId, request: EntriesRequest): void {
    const { raft, state } = this.#replica;
    const { start, origin, lacksStart } = this.#replica.log;
    const { after: place, afterTerm, last } = request;
    const lastIndex = Math.min(last, state.committed.index) as LogIndex;
    // Archived entries are not trimmed. The peer gets their records by a download instead.
    const isTrimmed = !lacksStart && origin.index === start.index;
    if (place < start.index) this.#give(to, request, [], isTrimmed ? start : null);
    else if (place >= lastIndex || raft?.termAt(place) !== afterTerm) this.#give(to, request, []);
    else if (this.#served < SERVED_MAX) {
      this.#served++;
      const from = { kind: "index", index: (place + 1) as LogIndex } as const;
      this.#replica.read(now, { from, lastIndex, bytesMax: this.#replyBytes }, (read) => {
        this.#served--;
        this.#give(to, request, read.kind === "entries" ? read.entries : []);
      });
    }
  }

  #give(
    to: MemberId,
    { after: place }: EntriesRequest,
    entries: EntriesReply["entries"],
    begins: LogPoint | null = null,
  ): void {
    const isAtStart = begins !== null && begins.index === LOG_START.index;
    this.#send(to, {
      kind: "entries-reply",
      after: place,
      entries,
      begins: isAtStart ? null : begins,
    });
  }

  #send(to: MemberId, message: RefillMessage): void {
    const route = this.#links.routeTo(to, message.kind === "entries-reply" ? "bulk" : "control");
    if (route !== null) this.#links.send(route.link, encodeRefill(route.route, message));
  }
}
