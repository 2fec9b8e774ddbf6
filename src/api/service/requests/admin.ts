// Requests of operators: the state of this member, changes of the cluster, and its gossip.

import { type Fault, isFault } from "../../../core/base/faults.ts";
import { FEATURE_LEVEL_MAX } from "../../../core/base/features.ts";
import { type Micros, millis, type NodeId, type Offset } from "../../../core/base/ids.ts";
import type { ClusterFinding } from "../../../core/base/problems.ts";
import { DEFAULT_TOPIC } from "../../../core/entries/topics.ts";
import type { MembershipChange, NodeStatus } from "../../../core/ports/client-requests.ts";
import type { LimitUsage } from "../../../core/state/limits.ts";
import {
  type FeedMessage,
  type MessageControls,
  type QueryMessage,
  type StreamSink,
  streamFeed,
  streamReplies,
} from "../../gossip-host/gossip-feed.ts";
import type { SerfMember } from "../../gossip-host/membership-api.ts";
import type { QueryOptions } from "../../gossip-host/membership-messages.ts";
import { type Access, ADMIN, DESCRIBE, type Need, topicNeed } from "../access.ts";
import type { Caller } from "../caller.ts";
import { DONE, type Done, type NodeRequest, type NodeRequests } from "../node-requests.ts";

/** What an agent adds to the status. */
export interface Examination {
  readonly version: string;
  readonly findings: readonly ClusterFinding[];
  /** This node's Kafka listeners. The member list has them too, but only once the node has joined. */
  readonly kafkaListeners?: string | undefined;
}

/** Findings name only the topics and users for which `allows` is true. */
export type Examine = (allows: (need: Need) => boolean) => Promise<Examination>;

export interface StatusAnswer {
  readonly kind: "status";
  readonly status: NodeStatus;
  readonly limits: readonly LimitUsage[];
  /** All members that gossip knows; empty if this node does not gossip. */
  readonly gossip: readonly SerfMember[];
  /** See `LogServiceOptions.indexKind`. */
  readonly indexKind: string;
}
export type TrimAnswer = { readonly kind: "trimmed"; readonly startOffset: number };
/** The gossip keys after the request. The first one encrypts. */
export type KeysAnswer = { readonly kind: "keys"; readonly keys: readonly string[] };
export interface RoundTripAnswer {
  readonly kind: "round-trip";
  readonly from: string;
  readonly to: string;
  readonly micros: number;
}

/** This node's gossip. A refusal is an Error whose message is for the operator. */
export interface GossipControls extends MessageControls {
  members(): readonly SerfMember[];
  /** Leaves the gossip, and then stops the node. */
  leave(): Promise<void>;
  forceLeave(name: string, prune: boolean): Promise<void>;
  /** An estimate in milliseconds; null if one of the coordinates is not known. */
  rtt(from: string, to: string): number | null;
  /** Returns the resulting keys. */
  keys(act: "list" | "install" | "use" | "remove", key: string): readonly string[];
}

/** A new member may take long to catch up; the client's own deadline is usually shorter. */
const CHANGE_TIMEOUT: Micros = millis(3_600_000);

export class AdminRequests {
  /** An agent replaces it. */
  examine: Examine = async () => ({ version: "", findings: [] });
  readonly #node: Pick<NodeRequests, "ask" | "change" | "status" | "limits">;
  readonly #access: Pick<Access, "refusal" | "decide">;
  readonly #indexKind: string;
  #gossip: GossipControls | null = null;

  constructor(
    node: Pick<NodeRequests, "ask" | "change" | "status" | "limits">,
    access: Pick<Access, "refusal" | "decide">,
    indexKind: string,
  ) {
    this.#node = node;
    this.#access = access;
    this.#indexKind = indexKind;
  }

  status(caller: Caller): StatusAnswer | Fault {
    const refused = this.#access.refusal(caller, DESCRIBE);
    if (refused !== null) return refused;
    const status = this.#node.status();
    if (status !== null) {
      const gossip = this.#gossip?.members() ?? [];
      return {
        kind: "status",
        status,
        limits: this.#node.limits(),
        gossip,
        indexKind: this.#indexKind,
      };
    }
    return { code: "not-serving", state: "opening" };
  }

  /** The status, with what the agent finds. */
  async examinedStatus(caller: Caller): Promise<(StatusAnswer & Examination) | Fault> {
    const answer = this.status(caller);
    if (isFault(answer)) return answer;
    return {
      ...answer,
      ...(await this.examine((need) => this.#access.decide(caller, need) === "allowed")),
    };
  }

  /** Resolves once the change is committed. */
  change(caller: Caller, change: MembershipChange): Promise<Done | Fault> {
    return this.#done(caller, { kind: "change-membership", change });
  }

  /** `to` is empty for the most caught-up voter. */
  transfer(caller: Caller, to: string): Promise<Done | Fault> {
    const name = to === "" ? null : (to as NodeId);
    return this.#done(caller, { kind: "transfer-leadership", to: name });
  }

  async finishUpgrade(caller: Caller): Promise<{ featureLevel: number } | Fault> {
    const fault = this.#access.refusal(caller, ADMIN);
    if (fault !== null) return fault;
    const level = FEATURE_LEVEL_MAX;
    if (this.#node.status()?.featureLevel === level) return { featureLevel: level };
    const raised = await this.#node.change(caller, { kind: "feature-level", level });
    return isFault(raised) ? raised : { featureLevel: level };
  }

  /** Gossip starts after the service, if it is enabled. */
  attachGossip(gossip: GossipControls): void {
    this.#gossip = gossip;
  }

  /** Refused if `name` is not this node's. */
  leave(caller: Caller, name: string): Promise<Done | Fault> {
    return this.#useGossip(caller, ADMIN, async (gossip) => {
      const own = this.#node.status()?.name;
      if (name !== own) throw new Error(`this server is ${own}: send the request to ${name}`);
      await gossip.leave();
      return DONE;
    });
  }

  forceLeave(caller: Caller, name: string, prune: boolean): Promise<Done | Fault> {
    return this.#useGossip(caller, ADMIN, async (gossip) => {
      await gossip.forceLeave(name, prune);
      return DONE;
    });
  }

  /** Applies to this node only. */
  keys(
    caller: Caller,
    act: Parameters<GossipControls["keys"]>[0],
    key: string,
  ): Promise<KeysAnswer | Fault> {
    return this.#useGossip(caller, ADMIN, async (gossip) => {
      return { kind: "keys", keys: gossip.keys(act, key) } as const;
    });
  }

  /** `from` is empty for this node. */
  roundTrip(caller: Caller, from: string, to: string): Promise<RoundTripAnswer | Fault> {
    return this.#useGossip(caller, DESCRIBE, async (gossip) => {
      const own = this.#node.status()?.name ?? "";
      const begin = from === "" ? own : from;
      const ms = gossip.rtt(begin, to);
      if (ms === null) throw new Error(whyUnknown(gossip, [begin, to], own));
      return { kind: "round-trip", from: begin, to, micros: Math.round(ms * 1000) } as const;
    });
  }

  sendEvent(
    caller: Caller,
    event: { readonly name: string; readonly payload: Uint8Array; readonly coalesce: boolean },
  ): Promise<Done | Fault> {
    return this.#useGossip(caller, ADMIN, async (gossip) => {
      await gossip.sendEvent(event.name, event.payload, event.coalesce);
      return DONE;
    });
  }

  /** Writes the replies to the sink. Resolves with null at the timeout of the query. */
  query(
    caller: Caller,
    query: { readonly name: string; readonly payload: Uint8Array; readonly options: QueryOptions },
    sink: StreamSink<QueryMessage>,
  ): Promise<Fault | null> {
    const { name, payload, options } = query;
    return this.#stream(caller, ADMIN, async (gossip) => {
      const running = await gossip.query(name, payload, options);
      return async () => {
        await streamReplies(caller, running, sink);
        return null;
      };
    });
  }

  /**
   * Writes received events and queries to the sink until the client goes away or the node stops.
   */
  watchEvents(caller: Caller, sink: StreamSink<FeedMessage>): Promise<Fault | null> {
    return this.#stream(caller, DESCRIBE, async (gossip) => {
      const own = this.#node.status()?.name ?? "";
      return () => streamFeed(caller, own, gossip.watch(), sink);
    });
  }

  /**
   * An error thrown by `begin` refuses the request. One thrown by the function that it returns is a
   * bug.
   */
  async #stream(
    caller: Caller,
    need: Need,
    begin: (gossip: GossipControls) => Promise<() => Promise<Fault | null>>,
  ): Promise<Fault | null> {
    const run = await this.#useGossip(caller, need, begin);
    return isFault(run) ? run : run();
  }

  /** An error of `use` is a refusal, and its message is for the operator. */
  async #useGossip<Result>(
    caller: Caller,
    need: Need,
    use: (gossip: GossipControls) => Promise<Result>,
  ): Promise<Result | Fault> {
    const refused = this.#access.refusal(caller, need);
    if (refused !== null) return refused;
    try {
      if (this.#gossip === null) throw new Error("this member does not gossip");
      return await use(this.#gossip);
    } catch (error) {
      const what = error instanceof Error ? error.message : String(error);
      return { code: "change-refused", what };
    }
  }

  async #done(
    caller: Caller,
    request: Extract<NodeRequest, { kind: "change-membership" | "transfer-leadership" }>,
  ): Promise<Done | Fault> {
    const refused = this.#access.refusal(caller, ADMIN);
    if (refused !== null) return refused;
    return this.#node.ask(caller, request, CHANGE_TIMEOUT);
  }

  /** Once it resolves, no reader gets records before `before`. */
  async trim(caller: Caller, before: number): Promise<TrimAnswer | Fault> {
    const refused = this.#access.refusal(caller, topicNeed(DEFAULT_TOPIC, "delete"));
    if (refused !== null) return refused;
    const control = { kind: "trim", startOffset: before as Offset } as const;
    const trimmed = await this.#node.change(caller, control);
    if (isFault(trimmed)) return trimmed;
    return { kind: "trimmed", startOffset: this.#node.status()?.startOffset ?? before };
  }
}

function whyUnknown(gossip: GossipControls, names: readonly string[], own: string): string {
  const known = gossip.members().map(({ name }) => name);
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) return `no member is named ${unknown}`;
  const missing = names.find((name) => gossip.rtt(name, name) === null) ?? own;
  return `${own} does not know the coordinate of ${missing} yet: it pings one member a second`;
}
