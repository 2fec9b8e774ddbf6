// Resolves two members with one name, as Serf does. A member that learns of its name at another
// address asks all others, with the query `_serf_conflict`, at which address they know the name. If
// most answer with the other address, it pings that address first: this member may have moved, and
// the others may not have noticed. It gives up the name only when another member answers there.

import { type Address, describeAddress, sameAddress } from "../base/address.ts";
import { type FrozenBytes, freeze } from "../base/encoding/bytes.ts";
import { encodeUtf8 } from "../base/encoding/utf8.ts";
import { after, type Instant, millis, NEVER, type NodeId } from "../base/ids.ts";
import { asName } from "./codec/fields.ts";
import { encodeMessage } from "./codec/message-codec.ts";
import { decodeConflictResponse, encodeConflictResponse } from "./codec/query-payloads.ts";
import { decodeTags } from "./codec/tags.ts";
import type { Uses } from "./parts.ts";
import type { MemberStatus } from "./protocol.ts";

const CONFLICT_QUERY = "_serf_conflict";
/** At most one vote in this time, however often the name is claimed. */
const VOTE_INTERVAL_MIN = millis(30_000);
/** Several, because packets may be lost. */
const PINGS = 3;

/** Serf's numbers. */
const STATUSES: Readonly<Record<MemberStatus, number>> = {
  alive: 1,
  leaving: 2,
  left: 3,
  failed: 4,
};

interface Vote {
  /** The address of the other member. */
  readonly theirs: Address;
  answers: number;
  /** Answers with our address. */
  forUs: number;
  hasEnded: boolean;
}

/** Most answers had the other address. Is there really a member? */
interface AddressCheck {
  readonly vote: Vote;
  readonly sequences: Set<number>;
  nextAt: Instant;
  pingsLeft: number;
}

type NameConflictsParts = Uses<"profile" | "self" | "roster" | "messaging" | "outbox" | "sequence">;

export class NameConflicts {
  readonly #parts: NameConflictsParts;
  #vote: Vote | null = null;
  #check: AddressCheck | null = null;
  #nextVoteAt = 0 as Instant;
  #hasLost = false;

  constructor(parts: NameConflictsParts) {
    this.#parts = parts;
    parts.messaging.answerInternal(CONFLICT_QUERY, (payload) => this.#answer(payload));
  }

  /** True when our name belongs to another member. */
  get hasLost(): boolean {
    return this.#hasLost;
  }

  get deadline(): Instant {
    return this.#check?.nextAt ?? NEVER;
  }

  /** Another member announced our name at `theirs`. */
  receive(now: Instant, theirs: Address): void {
    if (this.#vote !== null || this.#check !== null || now < this.#nextVoteAt) return;
    const vote: Vote = { theirs, answers: 0, forUs: 0, hasEnded: false };
    const question = {
      name: CONFLICT_QUERY,
      payload: freeze(encodeUtf8(this.#parts.self.node)),
      filters: [],
      timeout: null,
      requestAck: false,
      relayFactor: 0,
    };
    const asked = this.#parts.messaging.ask(now, question, {
      acked: () => undefined,
      answered: (_from, payload) => this.#count(vote, payload),
      ended: () => {
        vote.hasEnded = true;
      },
    });
    if (typeof asked === "string") return;
    this.#nextVoteAt = after(now, VOTE_INTERVAL_MIN);
    this.#vote = vote;
    this.#report("warn", "gossip-name-contested", vote);
  }

  /** Call this after the answers were counted. */
  timePassed(now: Instant): void {
    if (this.#vote?.hasEnded === true) this.#decide(now, this.#vote);
    const check = this.#check;
    if (check === null || now < check.nextAt) return;
    if (check.pingsLeft === 0) {
      this.#check = null;
      this.#report("info", "gossip-name-kept", check.vote);
      return;
    }
    check.pingsLeft -= 1;
    check.nextAt = after(now, this.#parts.profile.probeInterval);
    this.#ping(check);
  }

  /** True when the ack comes from the other address, so another member has our name. */
  maybeAcked(sequence: number): boolean {
    const check = this.#check;
    if (check === null || !check.sequences.has(sequence)) return false;
    this.#check = null;
    this.#hasLost = true;
    this.#report("error", "gossip-name-lost", check.vote);
    return true;
  }

  stop(): void {
    this.#vote = null;
    this.#check = null;
  }

  /** Without any answer we keep the name, because no other member uses the other address. */
  #decide(now: Instant, vote: Vote): void {
    this.#vote = null;
    const majority = Math.floor(vote.answers / 2) + 1;
    if (vote.answers === 0 || vote.forUs >= majority) {
      this.#report("info", "gossip-name-kept", vote);
      return;
    }
    this.#check = { vote, sequences: new Set(), nextAt: now, pingsLeft: PINGS };
  }

  #count(vote: Vote, payload: FrozenBytes): void {
    const known = decodeConflictResponse(payload);
    if (known === null || known.node !== this.#parts.self.node) return;
    vote.answers += 1;
    if (sameAddress(known.address, this.#parts.self.address)) vote.forUs += 1;
  }

  #ping({ vote, sequences }: AddressCheck): void {
    const { node, address: source } = this.#parts.self;
    const sequence = this.#parts.sequence.take();
    sequences.add(sequence);
    const ping = { kind: "ping", sequence, node, source, sourceNode: node } as const;
    this.#parts.outbox.packet(vote.theirs, [encodeMessage(ping)], false);
  }

  /** Answers a vote about another member; null for our own name and for unknown ones. */
  #answer(payload: FrozenBytes): FrozenBytes | null {
    const node: NodeId | null = asName(payload);
    const member =
      node === null || node === this.#parts.self.node ? null : this.#parts.roster.get(node);
    if (member === null) return null;
    const { address, versions, meta } = member.announcement;
    const tags = decodeTags(meta);
    const status = STATUSES[member.status];
    return encodeConflictResponse({ node: member.node, address, tags, status, ...versions });
  }

  #report(level: "info" | "warn" | "error", what: string, { theirs, answers, forUs }: Vote): void {
    const facts = {
      name: this.#parts.self.node,
      ours: describeAddress(this.#parts.self.address),
      theirs: describeAddress(theirs),
      votes: `${forUs} of ${answers}`,
    };
    const remedy = { remedy: "give one of the two another name, and start it again" };
    this.#parts.outbox.notice({
      level,
      what,
      facts: level === "error" ? { ...facts, ...remedy } : facts,
    });
  }
}
