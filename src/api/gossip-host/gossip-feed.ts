// Handles the user events and queries that a serving node receives by gossip: logs them, answers
// the queries it knows, and streams them to subscribers. It runs no scripts.

import type { Fault } from "../../core/base/faults.ts";
import type { Instant } from "../../core/base/ids.ts";
import type { Telemetry } from "../../core/ports/telemetry.ts";
import type {
  IncomingQuery,
  QueryOptions,
  QueryReply,
  QuerySummary,
  RunningQuery,
  UserEvent,
} from "./membership-messages.ts";

/** Subscriptions at once. */
export const SUBSCRIBERS_MAX = 16;
/** Items that wait for one subscriber; further ones are only counted. */
export const ITEMS_WAITING_MAX = 256;
/** Limits the log, because any member can send events. */
export const LOG_LINES_PER_SECOND = 10;
const SECOND = 1_000_000;

/** One item of the feed, in the order of arrival. */
export type FeedItem =
  | ({ readonly kind: "event" } & UserEvent)
  | ({ readonly kind: "query" } & Pick<IncomingQuery, "name" | "payload" | "from">)
  | { readonly kind: "missed"; readonly missed: number };

export interface GossipFeedOptions {
  readonly telemetry: Telemetry;
  readonly clock: { now(): Instant };
  /** Answers by query name; about 1 kB each at most. */
  readonly answers: Readonly<Record<string, () => string>>;
}

export class GossipFeed {
  readonly #telemetry: Telemetry;
  readonly #clock: { now(): Instant };
  readonly #answers: GossipFeedOptions["answers"];
  readonly #watchers = new Set<FeedSubscription>();
  #second = -1;
  #lines = 0;
  #unlogged = 0;

  constructor({ telemetry, clock, answers }: GossipFeedOptions) {
    this.#telemetry = telemetry;
    this.#clock = clock;
    this.#answers = answers;
  }

  event(event: UserEvent): void {
    const { name, payload, time } = event;
    this.#log("gossip-event", { event: name, bytes: payload.length, eventTime: time });
    this.#publish({ kind: "event", ...event });
  }

  query(query: IncomingQuery): void {
    const { name, payload, from } = query;
    const answer = Object.hasOwn(this.#answers, name) ? this.#answers[name] : undefined;
    const isAnswered = answer !== undefined;
    this.#log("gossip-query", { query: name, from, bytes: payload.length, answered: isAnswered });
    // This fails if the sender is gone or may not get a long answer, which can be ignored.
    if (answer !== undefined) query.respond(answer()).catch(() => undefined);
    this.#publish({ kind: "query", name, payload, from });
  }

  /** Starts with the next item; null when there are too many subscribers. */
  watch(): FeedSubscription | null {
    if (this.#watchers.size >= SUBSCRIBERS_MAX) return null;
    const watch = new FeedSubscription((ended) => this.#watchers.delete(ended));
    this.#watchers.add(watch);
    return watch;
  }

  /** Ends all subscriptions. */
  close(): void {
    for (const watch of this.#watchers) watch.close();
  }

  #publish(item: FeedItem): void {
    for (const watch of this.#watchers) watch.push(item);
  }

  #log(what: string, facts: Readonly<Record<string, string | number | boolean | null>>): void {
    const second = Math.floor(this.#clock.now() / SECOND);
    if (second !== this.#second) this.#lines = 0;
    this.#second = second;
    if (this.#lines >= LOG_LINES_PER_SECOND) {
      this.#unlogged += 1;
      return;
    }
    this.#lines += 1;
    const logged = this.#unlogged === 0 ? facts : { ...facts, unlogged: this.#unlogged };
    this.#unlogged = 0;
    this.#telemetry.notice({ level: "info", what, facts: logged });
  }
}

/** One subscription; iterate it once. */
export class FeedSubscription implements AsyncIterable<FeedItem> {
  readonly #onClose: (watch: FeedSubscription) => void;
  #waiting: FeedItem[] = [];
  #missed = 0;
  #isOver = false;
  #wake: () => void = () => undefined;

  constructor(onClose: (watch: FeedSubscription) => void) {
    this.#onClose = onClose;
  }

  push(item: FeedItem): void {
    if (this.#waiting.length >= ITEMS_WAITING_MAX) this.#missed += 1;
    else this.#waiting.push(item);
    this.#wake();
  }

  /** May be called repeatedly. */
  close(): void {
    this.#isOver = true;
    this.#onClose(this);
    this.#wake();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<FeedItem, void> {
    for (;;) {
      const items = this.#waiting;
      const missed = this.#missed;
      this.#waiting = [];
      this.#missed = 0;
      yield* items;
      if (missed > 0) yield { kind: "missed", missed };
      if (this.#waiting.length > 0) continue;
      if (this.#isOver) return;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }
}

/** Events and queries of this node; failures reject with an Error for the operator. */
export interface MessageControls {
  sendEvent(name: string, payload: Uint8Array, coalesce: boolean): Promise<void>;
  query(name: string, payload: Uint8Array, options: QueryOptions): Promise<RunningQuery>;
  /** Null when there are too many subscribers. */
  watch(): FeedSubscription | null;
}

export type QueryMessage =
  | { readonly kind: "begun"; readonly timeoutMs: number }
  | QueryReply
  | ({ readonly kind: "ended" } & QuerySummary);

export type FeedMessage = { readonly kind: "begun"; readonly name: string } | FeedItem;

/** Writes one message at a time; returns a promise while the receiver is slow. */
export interface StreamSink<Item> {
  write(item: Item): Promise<void> | null;
}

/** The client of a stream. */
interface Caller {
  readonly isGone: boolean;
  whenDisconnected(run: () => void): void;
}

/** Streams a query's replies until it ends or the caller disconnects. */
export async function streamReplies(
  caller: Caller,
  running: RunningQuery,
  sink: StreamSink<QueryMessage>,
): Promise<void> {
  caller.whenDisconnected(() => running.close({ acks: 0, answers: 0, duplicates: 0 }));
  await sink.write({ kind: "begun", timeoutMs: running.timeoutMs });
  for await (const reply of running) {
    if (caller.isGone) return;
    await sink.write(reply);
  }
  await sink.write({ kind: "ended", ...(await running.ended) });
}

/** Streams the feed until the caller disconnects or the node stops. */
export async function streamFeed(
  caller: Caller,
  name: string,
  watch: FeedSubscription | null,
  sink: StreamSink<FeedMessage>,
): Promise<Fault | null> {
  if (watch === null) return { code: "overloaded", what: "watchers", retryAfterMs: BUSY_RETRY_MS };
  caller.whenDisconnected(() => watch.close());
  await sink.write({ kind: "begun", name });
  for await (const item of watch) {
    if (caller.isGone) break;
    await sink.write(item);
  }
  return null;
}

const BUSY_RETRY_MS = 1000;
