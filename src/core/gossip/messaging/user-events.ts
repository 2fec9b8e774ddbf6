// User events: each one is delivered to the host once and forwarded once. Push/pulls carry the
// recent ones, so that members that were cut off receive them, too.

import { assertAtMost } from "../../base/assert.ts";
import { equalBytes, type FrozenBytes, freeze } from "../../base/encoding/bytes.ts";
import { after, earlier, type Instant, type Micros, NEVER } from "../../base/ids.ts";
import { encodeMessage } from "../codec/message-codec.ts";
import { encodeSerf } from "../codec/serf-codec.ts";
import type { LamportClock } from "../lamport.ts";
import {
  type EventSlot,
  type LamportTime,
  PACKET_BYTES_TARGET,
  type SerfState,
  type UserEventMessage,
} from "../messages.ts";
import type { GossipOutbox } from "../outbox.ts";
import type { DropReason, GossipProfile } from "../protocol.ts";
import type { Rumors } from "../swim/rumors.ts";
import { Recent } from "./recent.ts";

/** Serf's default limit, for name and payload and for the encoded event. */
export const USER_EVENT_BYTES_MAX = 512;
/** Events of other members may be longer, if they fit into a packet of rumors. */
export const PASSED_BYTES_MAX = PACKET_BYTES_TARGET - 100;

type EventItem = EventSlot["events"][number];

export class UserEvents {
  readonly #clock: LamportClock;
  readonly #rumors: Rumors;
  readonly #outbox: GossipOutbox;
  readonly #recent: Recent<EventItem>;
  readonly #coalescing: Coalescing;
  /** Events before this time that arrive in a push/pull are not delivered. */
  #deliveredFrom = 0 as LamportTime;

  constructor(profile: GossipProfile, clock: LamportClock, rumors: Rumors, outbox: GossipOutbox) {
    this.#clock = clock;
    this.#rumors = rumors;
    this.#outbox = outbox;
    this.#recent = new Recent<EventItem>(
      (one, other) => one.name === other.name && equalBytes(one.payload, other.payload),
      ({ name, payload }) => name.length + payload.length,
    );
    const { userCoalescePeriod, userQuiescentPeriod } = profile;
    this.#coalescing = new Coalescing(userCoalescePeriod, userQuiescentPeriod, (event) =>
      this.#deliver(event),
    );
  }

  get deadline(): Instant {
    return this.#coalescing.deadline;
  }

  /** The recent events, for push/pulls. */
  get slots(): readonly EventSlot[] {
    return this.#recent.slots.map(({ time, items }) => ({ time, events: items }));
  }

  /** Sends an event to all members, ourselves included. False when it is too large. */
  maybeSend(now: Instant, name: string, payload: FrozenBytes, coalesce: boolean): boolean {
    const time = this.#clock.time as LamportTime;
    const event: UserEventMessage = { kind: "user-event", time, name, payload, coalesce };
    if (encodeSerf(event).length > USER_EVENT_BYTES_MAX) return false;
    this.#clock.tick();
    this.#recent.add(this.#clock.time, time, { name, payload });
    this.#deliverOrCoalesce(now, event);
    this.#rumors.broadcastEvent(encodeMessage({ kind: "user", message: event }));
    return true;
  }

  /** Forwards new events unchanged. */
  receive(now: Instant, event: UserEventMessage, bytes: Uint8Array): DropReason | null {
    const reason = this.#receive(now, event, true);
    if (reason !== null) return reason === "seen" ? null : reason;
    if (bytes.length > PASSED_BYTES_MAX) return "too-large";
    this.#rumors.broadcastEvent(bytes);
    return null;
  }

  /**
   * Merges the recent events of a push/pull. They are not forwarded, because others do push/pulls,
   * too. Without `replays`, events before the other side's clock are not delivered, now or later.
   * Rumors are always delivered: they are new, even if the clock of their sender is behind. Returns
   * the reasons of refusals.
   */
  merge(now: Instant, { eventTime, events }: SerfState, replays: boolean): readonly DropReason[] {
    if (!replays && eventTime > this.#deliveredFrom) this.#deliveredFrom = eventTime;
    const reasons: DropReason[] = [];
    for (const slot of events) {
      for (const { name, payload } of slot?.events ?? []) {
        const time = slot?.time ?? (0 as LamportTime);
        const event: UserEventMessage = {
          kind: "user-event",
          time,
          name,
          payload,
          coalesce: false,
        };
        const reason = this.#receive(now, event, time >= this.#deliveredFrom);
        if (reason !== null && reason !== "seen") reasons.push(reason);
      }
    }
    return reasons;
  }

  timePassed(now: Instant): void {
    this.#coalescing.timePassed(now);
  }

  /** Delivers the events that still wait. */
  stop(): void {
    this.#coalescing.flush();
  }

  #receive(
    now: Instant,
    event: UserEventMessage,
    isDelivered: boolean,
  ): DropReason | "seen" | null {
    if (!this.#clock.maybeWitness(event.time)) return "time-jump";
    // Copied, because the buffer belongs to the host.
    const payload = freeze(event.payload.slice());
    const result = this.#recent.add(this.#clock.time, event.time, { name: event.name, payload });
    if (result !== "new") return result;
    if (isDelivered) this.#deliverOrCoalesce(now, { ...event, payload });
    return null;
  }

  #deliverOrCoalesce(now: Instant, event: UserEventMessage): void {
    if (event.coalesce) this.#coalescing.add(now, event);
    else this.#deliver(event);
  }

  #deliver(event: UserEventMessage): void {
    this.#outbox.deliver(event);
  }

  checkBounds(): void {
    this.#recent.checkBounds();
    this.#coalescing.checkBounds();
  }
}

/** Events that wait in one window; a further one ends it. */
export const COALESCED_MAX = 512;

export class Coalescing {
  readonly #period: Micros;
  readonly #quiet: Micros;
  readonly #deliver: (event: UserEventMessage) => void;
  /** By name, in the order of their first event; only events of the latest time. */
  readonly #latest = new Map<string, UserEventMessage[]>();
  #count = 0;
  #endsAt: Instant = NEVER;
  #quietAt: Instant = NEVER;

  constructor(period: Micros, quiet: Micros, deliver: (event: UserEventMessage) => void) {
    this.#period = period;
    this.#quiet = quiet;
    this.#deliver = deliver;
  }

  get deadline(): Instant {
    return earlier(this.#endsAt, this.#quietAt);
  }

  /** Keeps all events of the latest Lamport time of a name and drops earlier ones. */
  add(now: Instant, event: UserEventMessage): void {
    if (this.#count >= COALESCED_MAX) this.flush();
    if (this.#endsAt === NEVER) this.#endsAt = after(now, this.#period);
    this.#quietAt = after(now, this.#quiet);
    const known = this.#latest.get(event.name) ?? [];
    const time = known[0]?.time ?? 0;
    if (event.time < time) return;
    if (event.time === time) known.push(event);
    else this.#latest.set(event.name, [event]);
    this.#count += event.time === time ? 1 : 1 - known.length;
  }

  timePassed(now: Instant): void {
    if (now >= this.deadline) this.flush();
  }

  /** Ends the window and delivers its events. */
  flush(): void {
    const events = [...this.#latest.values()].flat();
    this.#latest.clear();
    this.#count = 0;
    this.#endsAt = NEVER;
    this.#quietAt = NEVER;
    for (const event of events) this.#deliver(event);
  }

  checkBounds(): void {
    assertAtMost(
      "coalesced events",
      [...this.#latest.values()].flat(),
      this.#endsAt === NEVER ? 0 : COALESCED_MAX,
    );
  }
}
