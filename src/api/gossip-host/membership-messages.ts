// User events and queries in the membership API: their types, the checks of arguments, and the
// stream of replies to a query.

import { freeze } from "../../core/base/encoding/bytes.ts";
import { encodeUtf8 } from "../../core/base/encoding/utf8.ts";
import { type Micros, millis } from "../../core/base/ids.ts";
import { asName } from "../../core/gossip/codec/fields.ts";
import type { QueryFilter } from "../../core/gossip/messages.ts";
import { INTERNAL_PREFIX } from "../../core/gossip/messaging/queries.ts";
import { parseExpression } from "../../core/gossip/messaging/query-filters.ts";
import type { GossipDelivery, QueryTally, Question } from "../../core/gossip/protocol.ts";
import { MembershipError } from "./membership-error.ts";

/** A user event that this member received. */
export interface UserEvent {
  readonly name: string;
  readonly payload: Uint8Array;
  /** True if this is the last of several events with this name within a few seconds. */
  readonly coalesced: boolean;
  /** Lamport time: a later event has a higher time. */
  readonly time: number;
}

/** A query that this member received. */
export interface IncomingQuery {
  readonly name: string;
  readonly payload: Uint8Array;
  /** The sender's name as the query states it; null when missing. */
  readonly from: string | null;
  /**
   * Answers the query once, with about 1 kB at most. Rejects with "too-large", with "unknown-query"
   * after the timeout or an earlier answer, and with "overloaded" when the limit for answers is
   * reached.
   */
  respond(payload: Uint8Array | string): Promise<void>;
}

export interface QueryOptions {
  /** Only members with these names. */
  readonly filterNodes?: readonly string[];
  /** For each tag, a regular expression (RE2) that must match anywhere in its value. */
  readonly filterTags?: Readonly<Record<string, string>>;
  /** How long to wait for replies. Absent: derived from the number of members. */
  readonly timeoutMs?: number;
  /** Ask each matching member to acknowledge the query; default false. */
  readonly requestAck?: boolean;
  /** Send each answer also through this many other members: 0 (default) to 255. */
  readonly relayFactor?: number;
}

/** An ack or an answer; at most one of each per member name. */
export type QueryReply =
  | { readonly kind: "ack"; readonly from: string }
  | { readonly kind: "answer"; readonly from: string; readonly payload: Uint8Array };

/** The result of a query. */
export interface QuerySummary {
  readonly acks: number;
  readonly answers: number;
  /** Further replies under the same name: two members share it, or relays sent a reply again. */
  readonly duplicates: number;
  /** Replies that were dropped because nobody read them. */
  readonly unread: number;
}

/** Limits for replies that nobody has read yet. */
const REPLIES_WAITING_MAX = 4096;
const REPLY_BYTES_WAITING_MAX = 4 << 20;
export const RELAY_FACTOR_MAX = 255;
const TIMEOUT_MS_MAX = 3_600_000;

/**
 * A query that this member sent. Iterate it to read the replies as they arrive, until the timeout.
 */
export class RunningQuery implements AsyncIterable<QueryReply> {
  /** Resolves when the query has ended. */
  readonly ended: Promise<QuerySummary>;
  #waiting: QueryReply[] = [];
  #bytes = 0;
  #unread = 0;
  #timeoutMs = 0;
  #isOver = false;
  #wake: () => void = () => undefined;
  readonly #end: (summary: QuerySummary) => void;

  constructor() {
    ({ promise: this.ended, resolve: this.#end } = Promise.withResolvers<QuerySummary>());
  }

  /** How long the query waits for replies in all. */
  get timeoutMs(): number {
    return this.#timeoutMs;
  }

  /** The replies until the timeout; iterate once. */
  async *[Symbol.asyncIterator](): AsyncGenerator<QueryReply, void> {
    for (;;) {
      const replies = this.#waiting;
      this.#waiting = [];
      this.#bytes = 0;
      yield* replies;
      if (this.#waiting.length > 0) continue;
      if (this.#isOver) return;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  /** Internal: the query was sent. */
  begin(timeout: Micros): void {
    this.#timeoutMs = timeout / 1000;
  }

  /** Internal: a reply arrived, or the query ended. */
  receive(delivery: Extract<GossipDelivery, { requestId: unknown }>): void {
    if (delivery.kind === "query-ended") this.close(delivery.tally);
    else if (delivery.kind === "query-ack") this.#push({ kind: "ack", from: delivery.from }, 0);
    else {
      const { from, payload } = delivery;
      this.#push({ kind: "answer", from, payload }, payload.length);
    }
  }

  /** Internal: ends the query. */
  close({ acks, answers, duplicates }: QueryTally): void {
    this.#isOver = true;
    this.#end({ acks, answers, duplicates, unread: this.#unread });
    this.#wake();
  }

  #push(reply: QueryReply, bytes: number): void {
    const isFull =
      this.#waiting.length >= REPLIES_WAITING_MAX || this.#bytes + bytes > REPLY_BYTES_WAITING_MAX;
    if (isFull) {
      this.#unread += 1;
      return;
    }
    this.#waiting.push(reply);
    this.#bytes += bytes;
    this.#wake();
  }
}

/** Copies the bytes, or encodes the text as UTF-8. */
export function payloadOf(payload: Uint8Array | string) {
  return freeze(typeof payload === "string" ? encodeUtf8(payload) : payload.slice());
}

/** Throws "bad-options" for a name that is too long or not safe to print in a log. */
export function checkMessageName(what: string, name: string): string {
  if (asName(encodeUtf8(name)) === null) {
    const rule = "1 to 255 bytes without control characters";
    throw badOptions(`the ${what}'s name ${JSON.stringify(name)}: expected ${rule}`);
  }
  return name;
}

/** Checks the arguments of a query; throws "bad-options". */
export function toQuestion(
  name: string,
  payload: Uint8Array | string,
  options: QueryOptions,
): Question {
  checkMessageName("query", name);
  const { timeoutMs, requestAck = false, relayFactor = 0 } = options;
  // As in Serf's agents: the ping is useful to operators, the other internal queries are not.
  const isPing = name === `${INTERNAL_PREFIX}ping` && payload.length === 0;
  if (name.startsWith(INTERNAL_PREFIX) && !isPing) {
    throw badOptions(
      `names that begin with ${INTERNAL_PREFIX} are reserved for Serf: use another name`,
    );
  }
  if (!Number.isInteger(relayFactor) || relayFactor < 0 || relayFactor > RELAY_FACTOR_MAX) {
    throw badOptions(`relayFactor ${relayFactor}: expected 0 to ${RELAY_FACTOR_MAX}`);
  }
  if (timeoutMs !== undefined && !(timeoutMs >= 1 && timeoutMs <= TIMEOUT_MS_MAX)) {
    throw badOptions(`timeoutMs ${timeoutMs}: expected 1 to ${TIMEOUT_MS_MAX}`);
  }
  return {
    name,
    payload: payloadOf(payload),
    filters: filtersOf(options),
    timeout: timeoutMs === undefined ? null : millis(timeoutMs),
    requestAck,
    relayFactor,
  };
}

function filtersOf({ filterNodes = [], filterTags = {} }: QueryOptions): readonly QueryFilter[] {
  const filters: QueryFilter[] = [];
  if (filterNodes.length > 0) {
    const nodes = filterNodes.map((name) => asName(encodeUtf8(name)));
    const named = nodes.filter((node) => node !== null);
    if (named.length < nodes.length) throw badOptions("filterNodes: one of the names is invalid");
    filters.push({ kind: "nodes", nodes: named });
  }
  for (const [tag, expression] of Object.entries(filterTags)) {
    if (parseExpression(expression) === null) {
      const what = `filterTags: ${JSON.stringify(expression)} for ${tag}`;
      throw badOptions(`${what} is not a valid regular expression (RE2), or is too complex`);
    }
    filters.push({ kind: "tag", tag, expression });
  }
  return filters;
}

function badOptions(message: string): MembershipError {
  return new MembershipError("bad-options", message);
}
