// Runs gossip and discovery for one life of a simulated node. It connects the same parts as
// src/api/gossip-host/membership-api.ts and src/api/gossip-host/discovery-loop.ts, but without promises.

import { GossipHost } from "../../src/api/gossip-host/gossip-host.ts";
import {
  type Remembered,
  rememberedMembers,
  toRemember,
} from "../../src/api/gossip-host/gossip-memory.ts";
import { profileOf } from "../../src/api/gossip-host/membership-api.ts";
import { type Address, describeAddress } from "../../src/core/base/address.ts";
import { freeze } from "../../src/core/base/encoding/bytes.ts";
import type { Instant, Micros, NodeId, RequestId } from "../../src/core/base/ids.ts";
import { millis } from "../../src/core/base/ids.ts";
import type { Prng } from "../../src/core/base/prng.ts";
import type { Incarnation } from "../../src/core/gossip/messages.ts";
import type {
  GossipAnswer,
  GossipRequestId,
  GossipStatus,
} from "../../src/core/gossip/protocol.ts";
import {
  Discovery,
  type DiscoveryOptions,
  type DiscoveryView,
  ownTags,
} from "../../src/core/node/membership/discovery.ts";
import type { NodeHost } from "../../src/core/node/ports.ts";
import type { MembershipChange } from "../../src/core/ports/client-requests.ts";
import type { Telemetry } from "../../src/core/ports/telemetry.ts";
import type { Digest } from "../observe/digest.ts";
import type { ClusterPlan, Plan } from "../plan/plan.ts";
import type { SimClock } from "../world/sim-clock.ts";
import { SimGossipNetwork } from "../world/sim-gossip-network.ts";
import type { SimNetwork } from "../world/sim-network.ts";
import type { Timeline } from "../world/timeline.ts";
import type { ShortAnswer } from "./requests.ts";

type PlannedDiscovery = NonNullable<Plan["discovery"]>;

const GOSSIP_PORT = 7946;
const POLL_INTERVAL: Micros = millis(250);
const JOIN_AGAIN: Micros = millis(1000);
/**
 * Far above the request ids of simulated clients and operators. PERF: still a small integer for V8.
 * A larger id changes the layout of all later requests and answers in the process.
 */
const FIRST_REQUEST = 1_000_000_000;

/** The gossip network of a run. It is cut where the nodes' own network is cut. */
export function makeGossipNetwork(
  planned: PlannedDiscovery,
  parts: {
    readonly timeline: Timeline;
    readonly network: SimNetwork;
    readonly digest: Digest;
    readonly prng: Prng;
    readonly names: readonly NodeId[];
    readonly sent: (name: NodeId) => void;
    /** Whether the node's gossip is cut off, although its links work. */
    readonly isCut: (name: NodeId) => boolean;
  },
): SimGossipNetwork {
  const nameAt = new Map(parts.names.map((name, at) => [describeAddress(gossipAddress(at)), name]));
  const network = new SimGossipNetwork(parts.timeline, planned, parts.prng, (from, _to, bytes) => {
    parts.digest.mixBytes(bytes);
    const name = nameAt.get(describeAddress(from));
    if (name !== undefined) parts.sent(name);
  });
  network.isCutElsewhere = (from, to) => {
    const [one, other] = [from, to].map((address) => nameAt.get(describeAddress(address)));
    if (one === undefined || other === undefined) return false;
    return parts.network.path(one, other).cuts > 0 || parts.isCut(one) || parts.isCut(other);
  };
  return network;
}

/** Whether a node is no founder. It joins when the founders have met, or earlier. */
export function isLate({ first, founders }: ClusterPlan, place: number): boolean {
  return place - first >= founders;
}

/**
 * The nodes that each node of a cluster tries to join. In the second cluster it is the first node.
 */
export function contactsOf({ first }: ClusterPlan, planned: PlannedDiscovery): readonly number[] {
  return first === 0 ? planned.contacts : [first];
}

function gossipAddress(place: number): Address {
  return { ip: freeze(Uint8Array.of(10, 0, 0, place + 1)), port: GOSSIP_PORT };
}

/** The gossip state that a computer keeps across restarts of its node. Only a wipe removes it. */
export interface KeptGossip {
  remembered: Remembered | null;
}

export interface DiscoveryLife {
  readonly name: NodeId;
  readonly place: number;
  /** The address at which other nodes reach it. */
  readonly address: string;
  readonly nodeCount: number;
  readonly plan: Plan;
  readonly planned: PlannedDiscovery;
  readonly clusterPlan: ClusterPlan;
  /** Places of the nodes that it tries to join. */
  readonly contacts: readonly number[];
  readonly host: NodeHost;
  readonly clock: SimClock;
  readonly network: SimGossipNetwork;
  readonly prng: Prng;
  readonly telemetry: Telemetry;
  readonly kept: KeptGossip;
  readonly looked: (now: Instant, view: DiscoveryView, change: MembershipChange | null) => void;
  readonly peerFailed: (member: NodeId) => void;
}

export class SimDiscovery {
  readonly #life: DiscoveryLife;
  readonly #gossip: GossipHost;
  readonly #discovery: Discovery;
  readonly #endpoint: ReturnType<SimGossipNetwork["plug"]>;
  #nextRequest = FIRST_REQUEST;
  #join: number | null = null;
  #tags: number | null = null;
  #change: number | null = null;

  /** Called once the node serves. */
  constructor(life: DiscoveryLife) {
    const { name, place, plan, clusterPlan, host, clock, network, prng, telemetry, kept } = life;
    const { planned, contacts } = life;
    this.#life = life;
    // A single founder bootstraps the cluster alone.
    const isLast = isLate(clusterPlan, place);
    const isFirst = clusterPlan.founders === 1 && !isLast;
    const options: DiscoveryOptions = {
      address: life.address,
      bootstrap: isFirst,
      expect: isFirst || isLast ? null : clusterPlan.founders,
      hasContacts: !isFirst || contacts.some((contact) => contact !== place),
      replacesWiped: plan.options.autoReplaceWiped,
      tags: {},
      cleanupGrace: planned.cleanupMs === null ? null : millis(planned.cleanupMs),
    };
    const tags = ownTags(options, { status: host.status(), raft: host.raft() });
    this.#discovery = new Discovery(options, tags);
    const address = gossipAddress(place);
    this.#endpoint = network.plug(address);
    const incarnation = (kept.remembered?.incarnation ?? 0) + 1;
    this.#gossip = new GossipHost(
      {
        self: name,
        address,
        tags: new Map(Object.entries(tags)),
        incarnation: incarnation as Incarnation,
        profile: profileOf("local"),
        compress: true,
        coordinates: true,
        membersMax: 64,
        rumorsMax: 256,
        streamsMax: 32,
        remembered: rememberedMembers(kept.remembered),
      },
      { clock, network: this.#endpoint, telemetry, prng },
      {
        memberChanged: ({ kind, member }) => {
          if (kind !== "fail") return;
          life.peerFailed(member.node);
          host.discovered({ kind: "peer-failed", name: member.node });
        },
        answered: (answer) => this.#gossipAnswered(answer),
        changed: () => {
          kept.remembered = toRemember(this.#gossip.status());
        },
      },
    );
    kept.remembered = toRemember(this.#gossip.status());
    this.#joinContacts();
    this.#gossip.later(POLL_INTERVAL, () => this.#poll());
  }

  /** What the node knows by gossip, for checkers. */
  status(): GossipStatus {
    return this.#gossip.status();
  }

  /** True if the answer was to a change of members that discovery had asked for. */
  maybeAnswered(answer: ShortAnswer): boolean {
    if (answer.requestId !== this.#change) return false;
    this.#change = null;
    const fault = answer.kind === "fault" ? answer.fault : null;
    const notice = this.#discovery.changed(this.#life.clock.now(), fault);
    if (notice !== null) this.#life.telemetry.notice(notice);
    return true;
  }

  pause(): void {
    this.#endpoint.pause();
    this.#life.clock.pause();
  }

  resume(): void {
    this.#endpoint.resume();
    this.#life.clock.resume();
  }

  /** The process is gone. */
  halt(): void {
    this.#gossip.halt();
    this.#life.clock.halt();
    this.#life.network.unplug(this.#endpoint);
  }

  #poll(): void {
    const { host, clock, telemetry } = this.#life;
    const gossip = this.#gossip.status().members.map(({ node, status, tags }) => {
      return { name: node, status, tags: Object.fromEntries(tags) };
    });
    const view = { status: host.status(), raft: host.raft(), gossip };
    const { tags, findings, change, notices, joinsAgain } = this.#discovery.poll(clock.now(), view);
    this.#discovery.checkBounds(this.#life.nodeCount);
    this.#life.looked(clock.now(), view, change);
    if (joinsAgain === true) this.#askContacts();
    for (const notice of notices) telemetry.notice(notice);
    for (const one of findings) host.discovered(one);
    if (tags !== null) {
      this.#tags = this.#ask({ kind: "set-tags", tags: new Map(Object.entries(tags)) });
    }
    if (change !== null) {
      this.#change = this.#nextRequest++;
      const requestId = this.#change as RequestId;
      if (!host.offer({ kind: "change-membership", requestId, change })) {
        const fault = { code: "overloaded", what: "too much mail", retryAfterMs: 0 } as const;
        this.maybeAnswered({ kind: "fault", requestId, fault });
      }
    }
    this.#gossip.later(POLL_INTERVAL, () => this.#poll());
  }

  #joinContacts(): void {
    this.#join = this.#askContacts();
  }

  #askContacts(): number {
    const { place, contacts } = this.#life;
    const others = contacts.filter((contact) => contact !== place);
    return this.#ask({ kind: "join", addresses: others.map(gossipAddress) });
  }

  #gossipAnswered({ requestId, ...answer }: GossipAnswer): void {
    if (requestId === this.#join && answer.kind === "joined" && answer.reached === 0) {
      this.#gossip.later(JOIN_AGAIN, () => this.#joinContacts());
    }
    if (requestId === this.#tags && answer.kind === "refused") this.#discovery.tagsNotSet();
  }

  #ask(
    request:
      | { readonly kind: "join"; readonly addresses: readonly Address[] }
      | { readonly kind: "set-tags"; readonly tags: ReadonlyMap<string, string> },
  ): number {
    const requestId = this.#nextRequest++;
    this.#gossip.offer({ ...request, requestId: requestId as GossipRequestId });
    return requestId;
  }
}
