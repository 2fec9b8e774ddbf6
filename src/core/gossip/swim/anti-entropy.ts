// Brings members back together without rumors. At intervals this member does a push/pull with a
// random member, and it retries a failed one, which heals partitions. It also retries members that
// it knew before a restart and that no other member lists. Otherwise two members that restart at
// once might not find each other again.

import type { Address } from "../../base/address.ts";
import { after, earlier, type Instant, NEVER, type NodeId } from "../../base/ids.ts";
import type { Prng } from "../../base/prng.ts";
import type { Exchanges } from "../exchanges.ts";
import { pushPullInterval } from "../formulas.ts";
import { PeriodicTimer } from "../periodic-timer.ts";
import type { GossipOptions, RememberedMember } from "../protocol.ts";
import type { Roster } from "./roster.ts";

export class AntiEntropy {
  readonly #profile: GossipOptions["profile"];
  readonly #roster: Roster;
  readonly #exchanges: Exchanges;
  readonly #chance: Prng;
  readonly #sync: PeriodicTimer;
  readonly #reconnect: PeriodicTimer;
  /** Members known before the restart, without those we have met since. */
  readonly #remembered: Map<NodeId, Address>;
  readonly #forgetAt: Instant;

  constructor(options: GossipOptions, roster: Roster, exchanges: Exchanges, now: Instant) {
    const { profile, prng, self, remembered = [] } = options;
    this.#profile = profile;
    this.#roster = roster;
    this.#exchanges = exchanges;
    this.#chance = prng.fork("gossip.reconnect");
    const others = remembered.filter(({ node }) => node !== self);
    this.#remembered = new Map(others.map(({ node, address }) => [node, address]));
    this.#forgetAt = after(now, profile.reconnectTimeout);
    const { pushPullInterval: base, reconnectInterval } = profile;
    this.#sync = new PeriodicTimer(now, base, prng.fork("gossip.stagger.push-pull"));
    this.#reconnect = new PeriodicTimer(
      now,
      reconnectInterval,
      prng.fork("gossip.stagger.reconnect"),
    );
  }

  /** The remembered members that are still missing. */
  get remembered(): readonly RememberedMember[] {
    const missed = [...this.#remembered].filter(([node]) => this.#roster.get(node) === null);
    return missed.map(([node, address]) => ({ node, address }));
  }

  get deadline(): Instant {
    return earlier(
      this.#roster.presentCount > 0 ? this.#sync.at : NEVER,
      this.#missed().length > 0 ? this.#reconnect.at : NEVER,
    );
  }

  /** Rounds without any member to contact are skipped. */
  skipIdleRounds(now: Instant): void {
    this.#forget(now);
    if (this.#roster.presentCount === 0)
      this.#sync.advancePast(now, this.#profile.pushPullInterval);
    if (this.#missed().length === 0) {
      this.#reconnect.advancePast(now, this.#profile.reconnectInterval);
    }
  }

  timePassed(now: Instant): void {
    if (this.#roster.presentCount > 0 && this.#sync.isDue(now)) {
      const members = this.#roster.countedAt(now);
      this.#sync.advancePast(now, pushPullInterval(this.#profile.pushPullInterval, members));
      const [peer] = this.#roster.pick(1, ({ state }) => state === "alive");
      if (peer !== undefined) this.#exchanges.sync(now, peer);
    }
    const missed = this.#missed();
    if (missed.length > 0 && this.#reconnect.isDue(now)) {
      this.#reconnect.advancePast(now, this.#profile.reconnectInterval);
      this.#maybeReconnect(now, missed);
    }
  }

  /** The more members are present, the less often each of them tries. */
  #maybeReconnect(now: Instant, missed: readonly Address[]): void {
    const here = 1 + this.#roster.presentCount;
    if (!this.#chance.chance(Math.min(missed.length, here), here)) return;
    this.#exchanges.rejoin(now, this.#chance.pick(missed));
  }

  #missed(): Address[] {
    const missed = this.remembered.map(({ address }) => address);
    for (const { status, announcement } of this.#roster.departed) {
      if (status === "failed") missed.push(announcement.address);
    }
    return missed;
  }

  /** Removes the members that we have met, and all of them after the timeout. */
  #forget(now: Instant): void {
    for (const node of this.#remembered.keys()) {
      if (this.#roster.get(node) !== null || now >= this.#forgetAt) this.#remembered.delete(node);
    }
  }
}
