// Predicts which members discovery removes, from what it sees at each look: those that gossip has
// shown as failed for long enough and that have no link, if enough voters remain.

import type { MemberInfo, MembershipChange } from "../../src/base/client-requests.ts";
import type { Instant } from "../../src/base/ids.ts";
import type { Notice } from "../../src/base/notice.ts";
import type { DiscoveryView } from "../../src/node/discovery.ts";
import type { Computer, Observer, Stage } from "../observe/observer.ts";

/** Discovery asks again for a refused change after this time (src/node/discovery.ts). */
const POSTPONED_MICROS = 5_000_000;
const VOTERS_KEPT = 3;

/** Times are those of the node's clock. */
interface Life {
  readonly failedSince: Map<string, Instant>;
  /** The first look after a refusal; null before that look. */
  readonly refusedAt: Map<string, Instant | null>;
  /** A change has no answer yet. */
  isAsking: boolean;
}

export class Cleanups implements Observer {
  #stage: Stage | null = null;
  /** By place. */
  readonly #lives: Life[] = [];

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  nodeStarted({ place }: Computer): void {
    this.#lives[place] = { failedSince: new Map(), refusedAt: new Map(), isAsking: false };
  }

  noticed({ place }: Computer, { what, facts }: Notice): void {
    const life = this.#lives[place] as Life;
    if (what.startsWith("discovery-change")) life.isAsking = false;
    if (what === "discovery-change-refused") life.refusedAt.set(String(facts["member"]), null);
  }

  discoveryLooked(
    node: Computer,
    now: Instant,
    { status, gossip }: DiscoveryView,
    change: MembershipChange | null,
  ): void {
    if (status.state !== "serving") return;
    const life = this.#lives[node.place] as Life;
    for (const [name, at] of life.refusedAt) life.refusedAt.set(name, at ?? now);
    const before = new Map(life.failedSince);
    life.failedSince.clear();
    for (const { name, status: seen } of gossip)
      if (seen === "failed") life.failedSince.set(name, before.get(name) ?? now);
    const whyKept = (member: MemberInfo) => this.#whyKept(member, status.members, life, now);
    if (change?.kind === "remove") {
      const member = status.members.find(({ id }) => id === change.name);
      const why = member === undefined ? "it is no member" : whyKept(member);
      if (why !== null) this.#report(node, `discovery on ${node.name} removes ${change.name}`, why);
    } else if (change === null && status.role === "leader" && !life.isAsking) {
      const due = status.members.find((member) => {
        const refusedAt = life.refusedAt.get(member.id) ?? Number.NEGATIVE_INFINITY;
        return whyKept(member) === null && now - refusedAt >= POSTPONED_MICROS;
      });
      if (due !== undefined)
        this.#report(node, `${due.id} has failed for too long`, `${node.name} does not remove it`);
    }
    life.isAsking ||= change !== null;
  }

  /** Null if the member is to be removed. */
  #whyKept(
    member: MemberInfo,
    all: readonly MemberInfo[],
    life: Life,
    now: Instant,
  ): string | null {
    const cleanupMs = this.#stage?.plan.discovery?.cleanupMs ?? null;
    const since = life.failedSince.get(member.id);
    if (cleanupMs === null) return "no operator has allowed that";
    if (member.isUp || member.answersAs !== null) return "a node with that name has a link";
    if (since === undefined) return "gossip does not show it as failed";
    if (now - since < cleanupMs * 1000) return `it has failed only for ${now - since} us`;
    if (member.standing !== "voter") return null;
    const voters = all.filter(({ standing }) => standing === "voter");
    if (voters.length <= VOTERS_KEPT) return `there are only ${voters.length} voters`;
    return 2 * voters.filter(({ isUp }) => isUp).length > voters.length ? null : "too few are up";
  }

  #report({ name }: Computer, ...facts: [string, string]): void {
    this.#stage?.report({ property: "cleanup-due", facts, at: this.#stage.now, node: name });
  }
}
