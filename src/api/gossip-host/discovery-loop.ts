// Connects a node with its gossip in production: passes the state of each to the other, and reports
// the results of membership changes. The decisions are made in src/core/node/membership/discovery.ts.

import type { Fault } from "../../core/base/faults.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { Discovery, type DiscoveryOptions, ownTags } from "../../core/node/membership/discovery.ts";
import type { NodeHost } from "../../core/node/ports.ts";
import type { MembershipChange } from "../../core/ports/client-requests.ts";
import type { Clock } from "../../core/ports/clock.ts";
import type { Telemetry } from "../../core/ports/telemetry.ts";
import type { GossipMembership, SerfMember } from "./membership-api.ts";

export interface DiscoveryPorts {
  readonly host: Pick<NodeHost, "status" | "raft" | "discovered">;
  readonly membership: Pick<GossipMembership, "members" | "setTags">;
  readonly clock: Pick<Clock, "now">;
  readonly telemetry: Telemetry;
  /** Joins the contacts once more. */
  readonly joinAgain: () => void;
  /** Resolves with null when the whole change is committed. */
  readonly change: (change: MembershipChange) => Promise<Fault | null>;
}

/** The tags with which the node's gossip starts. */
export function firstTags(
  options: DiscoveryOptions,
  host: Pick<NodeHost, "status" | "raft">,
): Record<string, string> {
  return ownTags(options, { status: host.status(), raft: host.raft() });
}

/** After this many idle polls, discovery polls at a quarter of the rate until a member changes. */
const QUIET_POLLS = 40;
const QUIET_DIVISOR = 4;

export class DiscoveryLoop {
  readonly #ports: DiscoveryPorts;
  readonly #discovery: Discovery;
  /** Calls of `look` since there was something to do. */
  #idlePolls = 0;

  constructor(options: DiscoveryOptions, ports: DiscoveryPorts) {
    this.#ports = ports;
    this.#discovery = new Discovery(options, firstTags(options, ports.host));
  }

  /** Gossip reports that a member has failed. */
  failed({ name }: SerfMember): void {
    this.memberChanged();
    this.#ports.host.discovered({ kind: "peer-failed", name: name as NodeId });
  }

  /** Gossip reports that a member has joined, left, or has other tags. */
  memberChanged(): void {
    this.#idlePolls = 0;
  }

  /** Checks the state and does what is due. Call it four times a second. */
  poll(): void {
    // PERF: this is a large part of an idle node's work.
    this.#idlePolls++;
    if (this.#idlePolls > QUIET_POLLS && this.#idlePolls % QUIET_DIVISOR !== 0) return;
    const { host, membership, clock, telemetry } = this.#ports;
    const view = {
      status: host.status(),
      raft: host.raft(),
      gossip: membership.members(),
    };
    const { tags, findings, change, notices, joinsAgain } = this.#discovery.poll(clock.now(), view);
    if (joinsAgain === true) this.#ports.joinAgain();
    if (tags !== null || findings.length > 0 || change !== null) this.#idlePolls = 0;
    for (const notice of notices) telemetry.notice(notice);
    for (const one of findings) host.discovered(one);
    // The member is stopping, or the tags are set again at the next call.
    if (tags !== null) membership.setTags(tags).catch(() => this.#discovery.tagsNotSet());
    if (change !== null) void this.#make(change);
  }

  async #make(change: MembershipChange): Promise<void> {
    const fault = await this.#ports.change(change);
    const notice = this.#discovery.changed(this.#ports.clock.now(), fault);
    if (notice !== null) this.#ports.telemetry.notice(notice);
  }
}
