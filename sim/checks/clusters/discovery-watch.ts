// Checks gossip and discovery: one node bootstraps one cluster with the expected number of voters,
// and only a member itself raises its incarnation. After healing, all running members know which
// members are alive. sim/world.ts sets the time for that.

import type { Instant, NodeId, RequestId } from "../../../src/core/base/ids.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import { nameOf } from "../../../src/core/entries/cluster-members.ts";
import type { DiscoveryView } from "../../../src/core/node/membership/discovery.ts";
import type { MembershipChange } from "../../../src/core/ports/client-requests.ts";
import type { ShortAnswer, ShortRequest } from "../../cluster/requests.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";
import { type CheckFinding, violated } from "../violation.ts";

/** Twice the usual number: one probe and one reply per second, whatever the size of the cluster. */
const PACKETS_A_SECOND = 4;
/** The number of rumors that may still spread when the cluster has recovered. */
const LAST_FINDINGS = 40;
/** Discovery removes no voter from a cluster of this size. */
const VOTERS_KEPT = 3;

export class DiscoveryWatch extends Checker {
  #founder: NodeId | null = null;
  /** The highest incarnation that each member has used for itself. */
  readonly #used = new Map<NodeId, number>();
  /** Datagrams per node since the cluster recovered; null before. */
  #sent: Map<NodeId, number> | null = null;
  #since = 0;
  /** When a node last saw a member as not failed, by its own clock. */
  readonly #seenAt = new Map<string, Instant>();
  /** Changes that operators requested and that have no answer yet. */
  readonly #asked = new Map<RequestId, MembershipChange>();
  /** Members that an operator removed, and how often their nodes had been started by then. */
  readonly #removed = new Map<NodeId, number>();

  /**
   * A founder that lost its first entry in a crash may bootstrap again: no other node had the
   * entry.
   */
  noticed({ name }: Computer, { what, facts }: Notice): void {
    if (what === "discovery-change" && facts["kind"] === "add") {
      this.#checkRemoved(name, facts["member"] as NodeId);
    }
    // If there may be several clusters, foundings.ts checks this.
    if (what !== "cluster-founded" || this.stage.foundings != null) return;
    this.#founder ??= name;
    const expect = this.stage.plan.discovery?.expect ?? 0;
    const voters = String(facts["voters"]).split(", ").length;
    if (this.#founder !== name) {
      const first = `${this.#founder} bootstrapped a cluster`;
      this.#report("founded-once", name, first, `${name} bootstrapped one, too`);
    } else if (voters !== expect) {
      this.#report(
        "founded-once",
        name,
        `${expect} voters were expected`,
        `${name} bootstrapped a cluster with ${voters}`,
      );
    }
  }

  offered(_node: Computer, request: ShortRequest): void {
    if (request.kind !== "change-membership") return;
    const { change, requestId } = request;
    if ("byDiscovery" in change) return;
    this.#asked.set(requestId, change);
    // It may be carried out even if its answer is lost.
    if (change.kind !== "remove") this.#removed.clear();
  }

  answered({ raft }: Computer, { kind, requestId }: ShortAnswer): void {
    const change = this.#asked.get(requestId);
    this.#asked.delete(requestId);
    if (kind !== "done" || change?.kind !== "remove") return;
    const { name } = change;
    const node = this.stage.nodes.find(({ member }) => member === name);
    // The leader may not know the process yet, if it was restarted and has not said hello since.
    const start = node?.host?.status().start;
    const isKnown = raft?.membership.leftToOperator?.some((left) => {
      return nameOf(left.id) === name && left.start === start;
    });
    if (isKnown && node !== undefined) this.#removed.set(name, node.life);
  }

  #checkRemoved(leader: NodeId, member: NodeId): void {
    const life = this.#removed.get(member);
    const node = this.stage.nodes.find((each) => each.member === member);
    if (life === undefined || node?.life !== life) return;
    const first = `an operator removed ${member}, which has not been restarted since`;
    this.#report("removal-holds", leader, first, `discovery on ${leader} added it again`);
  }

  /**
   * Discovery removes only a member that has no link, and has failed for as long as the plan says.
   */
  discoveryLooked(
    node: Computer,
    now: Instant,
    { status, gossip }: DiscoveryView,
    change: MembershipChange | null,
  ): void {
    const keyOf = (member: string): string => `${node.name} ${node.life} ${member}`;
    for (const { name, status: seen } of gossip)
      if (seen !== "failed") this.#seenAt.set(keyOf(name), now);
    if (change?.kind !== "remove") return;
    const failedMs = (now - (this.#seenAt.get(keyOf(change.name)) ?? -Infinity)) / 1000;
    const isUp = status.members.some((each) => each.id === change.name && each.isUp);
    const voters = status.members.filter(({ standing }) => standing === "voter");
    if (voters.length <= VOTERS_KEPT && voters.some(({ id }) => id === change.name)) {
      const first = `discovery on ${node.name} removes the voter ${change.name}`;
      this.fail("cleanup-due", node, first, `there are only ${voters.length}`);
    }
    if (!isUp && failedMs >= (this.stage.plan.discovery?.cleanupMs ?? Infinity)) return;
    const second = isUp ? "it has a link" : `it was alive ${failedMs} ms ago`;
    this.fail("cleanup-due", node, `discovery on ${node.name} removes ${change.name}`, second);
  }

  gossiped({ name, member, gossip }: Computer): void {
    if (gossip === null) return;
    this.#used.set(member, Math.max(this.#used.get(member) ?? 0, gossip.incarnation));
    for (const { node, incarnation } of gossip.members) {
      const used = this.#used.get(node) ?? 0;
      if (incarnation <= used) continue;
      const first = `${node} has used incarnations up to ${used}`;
      this.#report(
        "incarnation-owned",
        name,
        first,
        `${name} knows it with incarnation ${incarnation}`,
      );
    }
  }

  recovered(): void {
    this.#sent = new Map();
    this.#since = this.stage.now;
  }

  gossipSent({ name }: Computer): void {
    this.#sent?.set(name, (this.#sent.get(name) ?? 0) + 1);
  }

  /** A member that has failed for good is removed, if the plan allows that and the run can wait for it. */
  outstanding(): CheckFinding | null {
    const { nodes, plan } = this.stage;
    if (10 * (plan.discovery?.cleanupMs ?? Infinity) > plan.settleMs) return null;
    for (const { name, raft, isOutside } of nodes) {
      if (raft?.role !== "leader" || isOutside) continue;
      const { voters, learners } = raft.membership;
      const spare = [...learners, ...(voters.length > VOTERS_KEPT ? voters : [])].map(nameOf);
      const dead = nodes.find((each) => each.host === null && spare.includes(each.member));
      if (dead === undefined) continue;
      const first = `${dead.name} has failed for good`;
      return violated("cleanup-done", first, `discovery on ${name} has not removed it`, name);
    }
    return null;
  }

  /** An idle member sends the same number of datagrams in a cluster of any size. */
  atEnd(): void {
    const { nodes, now } = this.stage;
    const seconds = (now - this.#since) / 1_000_000;
    const most = LAST_FINDINGS + PACKETS_A_SECOND * seconds;
    for (const { name, isLost, isOutside } of nodes) {
      const sent = this.#sent?.get(name) ?? 0;
      if (isLost || isOutside || sent <= most) continue;
      const first = `${name} sent ${sent} datagrams in ${seconds} s in which nothing happened`;
      this.#report("gossip-quiet-when-idle", name, first, `an idle member sends at most ${most}`);
    }
  }

  #report(property: string, node: NodeId, ...facts: string[]): void {
    this.stage.report({ property, facts, at: this.stage.now, node });
  }
}

type Gossiping = Computer & { readonly isPaused: boolean };

/** A crashed node that a running one believes to be alive, in a sentence; null if there is none. */
export function findFalselyAlive(computers: readonly Gossiping[]): string | null {
  // A node that is only cut off counts as alive.
  const gone = computers.filter(({ host, isPaused }) => host === null || isPaused);
  for (const { name, gossip } of coreOf(computers)) {
    const ghost = gone.find((other) => statusIn(gossip, other.member) === "alive");
    if (ghost !== undefined) return `${name} believes that ${ghost.name}, which is down, is alive`;
  }
  return null;
}

/** A running node that another one does not believe to be alive; null if there is none. */
export function findFalselyDead(computers: readonly Gossiping[]): string | null {
  const core = coreOf(computers);
  for (const { name, gossip } of core) {
    if (gossip === null) return `${name} does not gossip`;
    const missed = core.find((other) => statusIn(gossip, other.member) !== "alive");
    if (missed === undefined) continue;
    const status = statusIn(gossip, missed.member) ?? "nobody";
    return `${name} believes that ${missed.name}, which is up, is ${status}`;
  }
  return null;
}

function coreOf(computers: readonly Gossiping[]): Gossiping[] {
  return computers.filter(({ isLost, isOutside }) => !isLost && !isOutside);
}

function statusIn(gossip: Computer["gossip"], node: NodeId): string | undefined {
  return gossip?.members.find((each) => each.node === node)?.status;
}
