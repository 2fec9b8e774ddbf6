// User events and queries: passes received messages and the host's requests to the parts that
// handle them. Each of the two kinds has a Lamport clock.

import type { Address } from "../../base/address.ts";
import { unreachable } from "../../base/assert.ts";
import type { FrozenBytes } from "../../base/encoding/bytes.ts";
import { earlier, type Instant, type Micros } from "../../base/ids.ts";
import type { UsesBasic } from "../basic-parts.ts";
import { encodeKeyResponse } from "../codec/query-payloads.ts";
import { queryTimeout } from "../formulas.ts";
import { LamportClock } from "../lamport.ts";
import type {
  EventSlot,
  LamportTime,
  Query,
  QueryResponseMessage,
  RelayMessage,
  SerfState,
  UserEventMessage,
} from "../messages.ts";
import type { DropReason, GossipInput, GossipRequestId, Question } from "../protocol.ts";
import type { ReplyBudget } from "../reply-budget.ts";
import { OwnQueries, type QueryListener } from "./own-queries.ts";
import { INTERNAL_PREFIX, type InternalAnswer, QUERY_TIMEOUT_MAX, Queries } from "./queries.ts";
import { UserEvents } from "./user-events.ts";

export interface ReceivedGossip {
  /** The packet's source address, which may be forged. */
  readonly from: Address;
  readonly message: UserEventMessage | Query | QueryResponseMessage | RelayMessage;
  /** The whole encoded message, type byte first. */
  readonly bytes: FrozenBytes;
  readonly budget: ReplyBudget;
}

/** Refused, because any member could send them. Keys are managed over mutual TLS instead. */
const KEY_QUERIES = ["install-key", "use-key", "remove-key", "list-keys"].map(
  (act) => `${INTERNAL_PREFIX}${act}`,
);
const KEYS_REFUSED = encodeKeyResponse({
  keys: [],
  message: "the keys of this member are listed and changed by `cairn keys`",
  primaryKey: "",
  succeeded: false,
});

type Request = Extract<GossipInput, { kind: "user-event" | "query" | "answer-query" }>;

/** The clocks of user events and queries, which a push/pull carries beside ours. */
export interface SerfClocks {
  readonly events: LamportClock;
  readonly queries: LamportClock;
}

type MessagingParts = UsesBasic<"profile" | "roster" | "outbox" | "self" | "rumors" | "options">;

export class Messaging {
  readonly #parts: MessagingParts;
  readonly clocks: SerfClocks = { events: new LamportClock(), queries: new LamportClock() };
  readonly #events: UserEvents;
  readonly #own: OwnQueries;
  readonly #queries: Queries;

  constructor(parts: MessagingParts) {
    const { events, queries: clock } = this.clocks;
    this.#parts = parts;
    this.#events = new UserEvents(parts.profile, events, parts.rumors, parts.outbox);
    this.#own = new OwnQueries(parts.self, clock, parts.options.prng);
    this.#queries = new Queries({ ...parts, clock, own: this.#own });
    for (const name of KEY_QUERIES) this.answerInternal(name, () => KEYS_REFUSED);
  }

  get eventTime(): LamportTime {
    return this.clocks.events.time as LamportTime;
  }

  get queryTime(): LamportTime {
    return this.clocks.queries.time as LamportTime;
  }

  get deadline(): Instant {
    return [this.#events.deadline, this.#own.deadline, this.#queries.deadline].reduce(earlier);
  }

  /** Recent user events, for push/pulls. */
  get slots(): readonly EventSlot[] {
    return this.#events.slots;
  }

  /** Returns a reason when the message was ignored and no correct member sends it. */
  receive(now: Instant, { message, bytes, budget }: ReceivedGossip): DropReason | null {
    switch (message.kind) {
      case "user-event":
        return this.#events.receive(now, message, bytes);
      case "query":
        return this.#queries.receive(now, message, bytes, budget);
      case "query-response":
        return this.#own.receive(now, message);
      case "relay":
        return this.#queries.relay(now, message, budget);
      default:
        return unreachable(message);
    }
  }

  /** Merges the recent user events of another member's push/pull. */
  merge(now: Instant, state: SerfState, replays: boolean): readonly DropReason[] {
    return this.#events.merge(now, state, replays);
  }

  requested(now: Instant, event: Request): void {
    const { requestId } = event;
    switch (event.kind) {
      case "user-event": {
        const { name, payload, coalesce } = event;
        const isSent = this.#events.maybeSend(now, name, payload, coalesce);
        this.#answer(requestId, isSent ? null : "too-large");
        return;
      }
      case "answer-query":
        this.#answer(requestId, this.#queries.answer(now, event.queryId, event.payload));
        return;
      case "query":
        this.#ask(now, requestId, event.question);
        return;
      default:
        unreachable(event);
    }
  }

  /**
   * Sends a query for another part of this machine. Returns how long it waits for answers, or why
   * it was not sent.
   */
  ask(
    now: Instant,
    question: Question,
    listener: QueryListener,
  ): Micros | "too-large" | "overloaded" {
    const { gossipInterval, queryTimeoutMult } = this.#parts.profile;
    const members = this.#parts.roster.presentCount + 1;
    const usual = queryTimeout(gossipInterval, queryTimeoutMult, members);
    const timeout = Math.min(question.timeout ?? usual, QUERY_TIMEOUT_MAX) as Micros;
    const query = this.#own.begin(now, question, timeout, listener);
    if (typeof query === "string") return query;
    this.#queries.broadcast(now, query);
    return timeout;
  }

  /** Sets the function that answers one of Serf's internal queries. */
  answerInternal(name: string, answer: InternalAnswer): void {
    this.#queries.answerInternal(name, answer);
  }

  timePassed(now: Instant): void {
    this.#events.timePassed(now);
    this.#own.timePassed(now);
    this.#queries.timePassed(now);
  }

  stop(): void {
    this.#events.stop();
    this.#own.stop();
    this.#queries.stop();
  }

  #ask(now: Instant, requestId: GossipRequestId, question: Question): void {
    const outbox = this.#parts.outbox;
    const asked = this.ask(now, question, {
      acked: (from) => outbox.deliver({ kind: "query-ack", requestId, from }),
      answered: (from, payload) => {
        outbox.deliver({ kind: "query-answer", requestId, from, payload });
      },
      ended: (tally) => outbox.deliver({ kind: "query-ended", requestId, tally }),
    });
    if (typeof asked === "string") this.#answer(requestId, asked);
    else outbox.answer({ kind: "asked", requestId, timeout: asked });
  }

  #answer(
    requestId: GossipRequestId,
    why: "too-large" | "unknown-query" | "overloaded" | null,
  ): void {
    if (why === null) this.#parts.outbox.answer({ kind: "done", requestId });
    else this.#parts.outbox.answer({ kind: "refused", requestId, why });
  }

  checkBounds(): void {
    for (const part of [this.#events, this.#own, this.#queries]) part.checkBounds();
  }
}
