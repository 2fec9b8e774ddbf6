// Queries received from other members: forwards new ones, acknowledges those that match our
// filters, and sends the answers of the host or of Serf's internal queries. An answer goes to the
// address in the query, which may be forged, so the bytes sent for each query are limited.

import { type Address, sameAddress } from "../../base/address.ts";
import { assertAtMost } from "../../base/assert.ts";
import { EMPTY_BYTES, type FrozenBytes, freeze } from "../../base/encoding/bytes.ts";
import { after, earliest, type Instant, type Micros } from "../../base/ids.ts";
import type { UsesBasic } from "../basic-parts.ts";
import { encodeMessage } from "../codec/message-codec.ts";
import { encodeSerf } from "../codec/serf-codec.ts";
import type { LamportClock } from "../lamport.ts";
import type { LocalMember } from "../local-member.ts";
import {
  QUERY_ACK,
  QUERY_NO_BROADCAST,
  type Query,
  type QueryResponseMessage,
  type RelayMessage,
} from "../messages.ts";
import type { DropReason, QueryId } from "../protocol.ts";
import { AnswerAllowance, type ReplyBudget } from "../reply-budget.ts";
import { type OwnQueries, RESPONSE_BYTES_MAX } from "./own-queries.ts";
import { matchFilters } from "./query-filters.ts";
import { Recent } from "./recent.ts";
import { PASSED_BYTES_MAX } from "./user-events.ts";

/** Queries that wait for the host's answer. */
export const UNANSWERED_MAX = 256;
/** Limits the timeout that a query asks for. */
export const QUERY_TIMEOUT_MAX = 3_600_000_000 as Micros;
/** Serf's internal queries begin with this. */
export const INTERNAL_PREFIX = "_serf_";
const INTERNAL_PING = `${INTERNAL_PREFIX}ping`;
/** The first protocol version that forwards relayed answers. */
const RELAY_PROTOCOL = 5;
const NANOS = 1000;

/** Answers one of Serf's internal queries; null sends no answer. */
export type InternalAnswer = (payload: FrozenBytes) => FrozenBytes | null;

interface Unanswered {
  readonly query: Query;
  readonly endsAt: Instant;
  /** What is left of the budget of the query's packet; null for our own queries. */
  readonly budget: ReplyBudget | null;
}

type QueriesParts = UsesBasic<"self" | "roster" | "rumors" | "outbox"> & {
  readonly clock: LamportClock;
  readonly own: OwnQueries;
};

export class Queries {
  readonly #parts: QueriesParts;
  readonly #recent = new Recent<number>(
    (one, other) => one === other,
    () => 0,
  );
  readonly #internal = new Map<string, InternalAnswer>();
  readonly #unanswered = new Map<QueryId, Unanswered>();
  readonly #allowance = new AnswerAllowance(0 as Instant);
  #ids = 0;

  constructor(parts: QueriesParts) {
    this.#parts = parts;
    // Only the ack is wanted.
    this.answerInternal(INTERNAL_PING, () => null);
  }

  /**
   * Sets the function that answers the internal query `name`, which begins with INTERNAL_PREFIX.
   */
  answerInternal(name: string, answer: InternalAnswer): void {
    this.#internal.set(name, answer);
  }

  get deadline(): Instant {
    return earliest(this.#unanswered.values(), ({ endsAt }) => endsAt);
  }

  /** Forwards every new query unchanged, even if it is not for us. */
  receive(now: Instant, query: Query, bytes: Uint8Array, budget: ReplyBudget): DropReason | null {
    if (!this.#parts.clock.maybeWitness(query.time)) return "time-jump";
    const result = this.#recent.add(this.#parts.clock.time, query.time, query.id);
    if (result !== "new") return result === "seen" ? null : result;
    const isPassed = (query.flags & QUERY_NO_BROADCAST) === 0;
    if (isPassed && bytes.length <= PASSED_BYTES_MAX) this.#parts.rumors.broadcastQuery(bytes);
    const reason = this.#read(now, query, budget);
    return isPassed && bytes.length > PASSED_BYTES_MAX ? "too-large" : reason;
  }

  /** Broadcasts our own query and handles it here, too. */
  broadcast(now: Instant, query: Query): void {
    this.#recent.add(this.#parts.clock.time, query.time, query.id);
    this.#parts.rumors.broadcastQuery(encodeMessage({ kind: "user", message: query }));
    this.#read(now, query, null);
  }

  /** Null when the answer was sent. */
  answer(
    now: Instant,
    queryId: QueryId,
    payload: FrozenBytes,
  ): "unknown-query" | "too-large" | "overloaded" | null {
    const unanswered = this.#unanswered.get(queryId);
    if (unanswered === undefined || now >= unanswered.endsAt) return "unknown-query";
    const { query, budget } = unanswered;
    const response = responseOf(this.#parts.self, query, 0, payload);
    if (encodeSerf(response).length > RESPONSE_BYTES_MAX) return "too-large";
    this.#unanswered.delete(queryId);
    return this.#respond(now, query, response, budget) ? null : "overloaded";
  }

  /** Forwards another member's answer. It is shorter than the message that contained it. */
  relay(now: Instant, { to, message }: RelayMessage, budget: ReplyBudget): DropReason | null {
    if (message.kind !== "query-response" || to.port === 0) return "malformed";
    if (sameAddress(to, this.#parts.self.address)) return this.#parts.own.receive(now, message);
    const bytes = encodeMessage({ kind: "user", message });
    if (!budget.maybeSpend(bytes.length)) return "answer-too-large";
    this.#parts.outbox.packet(to, [bytes], false);
    return null;
  }

  timePassed(now: Instant): void {
    for (const [queryId, { endsAt }] of this.#unanswered) {
      if (now >= endsAt) this.#unanswered.delete(queryId);
    }
  }

  stop(): void {
    this.#unanswered.clear();
  }

  #read(now: Instant, query: Query, budget: ReplyBudget | null): DropReason | null {
    const { node, tags } = this.#parts.self;
    const match = matchFilters(query.filters, node, tags);
    if (match !== "matches") return match === "differs" ? null : "unreadable-filter";
    if (query.source.port === 0) return "malformed";
    const internal = this.#internal.get(query.name);
    const isForHost = !query.name.startsWith(INTERNAL_PREFIX);
    if (isForHost && this.#unanswered.size >= UNANSWERED_MAX) return "queue-full";
    let isSent = true;
    if ((query.flags & QUERY_ACK) !== 0) {
      const ack = responseOf(this.#parts.self, query, QUERY_ACK, EMPTY_BYTES);
      isSent = this.#respond(now, query, ack, budget);
    }
    if (isForHost) this.#deliver(now, query, budget);
    else if (internal === undefined) return "unknown-query";
    else isSent = this.#answerWith(now, query, internal, budget) && isSent;
    return isSent ? null : "answer-too-large";
  }

  #answerWith(
    now: Instant,
    query: Query,
    internal: InternalAnswer,
    budget: ReplyBudget | null,
  ): boolean {
    const payload = internal(query.payload);
    if (payload === null) return true;
    return this.#respond(now, query, responseOf(this.#parts.self, query, 0, payload), budget);
  }

  #deliver(now: Instant, query: Query, budget: ReplyBudget | null): void {
    this.#ids += 1;
    const queryId = this.#ids as QueryId;
    const timeout = Math.min(Math.floor(query.timeoutNanos / NANOS), QUERY_TIMEOUT_MAX);
    const endsAt = after(now, timeout as Micros);
    // Copied, because the buffer belongs to the host.
    const payload = freeze(query.payload.slice());
    this.#unanswered.set(queryId, { query: { ...query, payload, filters: [] }, endsAt, budget });
    const { time, name, sourceNode: from } = query;
    this.#parts.outbox.deliver({ kind: "query", queryId, time, name, payload, from, endsAt });
  }

  /**
   * Sends the response to the sender of the query, and through relays if it asks for them. False
   * when the budget is too small.
   */
  #respond(
    now: Instant,
    query: Query,
    response: QueryResponseMessage,
    budget: ReplyBudget | null,
  ): boolean {
    const { source, sourceNode, relayFactor } = query;
    if (budget === null) {
      this.#parts.own.receive(now, response);
      return true;
    }
    const isMember = this.#isMemberAt(query);
    const maySend = (bytes: number) =>
      budget.maybeSpend(bytes) || (isMember && this.#allowance.maybeSpend(now, bytes));
    const straight = encodeMessage({ kind: "user", message: response });
    if (!maySend(straight.length)) return false;
    this.#parts.outbox.packet(source, [straight], false);
    const relay: RelayMessage = {
      kind: "relay",
      to: source,
      zone: "",
      node: sourceNode,
      message: response,
    };
    if (relayFactor === 0 || encodeSerf(relay).length > RESPONSE_BYTES_MAX) return true;
    const relayed = encodeMessage({ kind: "user", message: relay });
    for (const address of this.#relaysFor(query)) {
      if (maySend(relayed.length)) this.#parts.outbox.packet(address, [relayed], false);
    }
    return true;
  }

  /** None if there are fewer members than the query asks for. */
  #relaysFor({ relayFactor, source }: Query): readonly Address[] {
    if (this.#parts.roster.size < relayFactor) return [];
    const picked = this.#parts.roster.pick(relayFactor, ({ status, announcement }) => {
      const { versions, address } = announcement;
      const passesOn = versions.protocolMax >= RELAY_PROTOCOL && !sameAddress(address, source);
      return status === "alive" && passesOn;
    });
    return picked.map(({ announcement }) => announcement.address);
  }

  #isMemberAt({ source, sourceNode }: Query): boolean {
    const member = sourceNode === null ? null : this.#parts.roster.get(sourceNode);
    return member?.isPresent === true && sameAddress(member.announcement.address, source);
  }

  checkBounds(): void {
    assertAtMost("unanswered queries", this.#unanswered, UNANSWERED_MAX);
    this.#recent.checkBounds();
  }
}

function responseOf(
  { node: from }: LocalMember,
  { time, id }: Query,
  flags: number,
  payload: FrozenBytes,
): QueryResponseMessage {
  return { kind: "query-response", time, id, from, flags, payload };
}
