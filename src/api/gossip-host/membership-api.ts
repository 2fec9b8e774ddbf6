// The membership API: joins a cluster, reports changes of its members, sends events and queries,
// and leaves. It gets its ports from outside, so the same code runs on sockets and in the
// simulator.

import { type Address, describeAddress, sameAddress } from "../../core/base/address.ts";
import { encodeUtf8 } from "../../core/base/encoding/utf8.ts";
import { millis, type NodeId } from "../../core/base/ids.ts";
import type { Coordinate } from "../../core/gossip/codec/coordinate.ts";
import { asName } from "../../core/gossip/codec/fields.ts";
import { encodeTags } from "../../core/gossip/codec/tags.ts";
import { detectionTimeMax } from "../../core/gossip/formulas.ts";
import { type Incarnation, META_BYTES_MAX } from "../../core/gossip/messages.ts";
import { PROFILES, type ProfileName } from "../../core/gossip/profiles.ts";
import type {
  GossipAnswer,
  GossipDelivery,
  GossipMember,
  GossipProfile,
  GossipRequestId,
  GossipStatus,
  MemberEvent,
  MemberStatus,
  QueryTally,
  Tags,
} from "../../core/gossip/protocol.ts";
import { GossipHost, type GossipPorts, type GossipRequest } from "./gossip-host.ts";
import { type GossipMemory, MEMBERS_MAX, rememberedMembers, toRemember } from "./gossip-memory.ts";
import { MembershipError, whyRefused } from "./membership-error.ts";
import {
  checkMessageName,
  type IncomingQuery,
  payloadOf,
  type QueryOptions,
  RunningQuery,
  toQuestion,
  type UserEvent,
} from "./membership-messages.ts";

/** One member of the cluster. */
export interface SerfMember {
  readonly name: string;
  /** `host:port`. */
  readonly addr: string;
  readonly tags: Readonly<Record<string, string>>;
  readonly status: MemberStatus;
}

/**
 * Called for changes of other members, and for events and queries. If a handler throws or rejects, that is
 * reported as a notice and has no other effect.
 */
export interface MembershipHandler {
  /** A member joined or came back. */
  join?(member: SerfMember): void;
  /** A member left, or was declared gone. */
  leave?(member: SerfMember): void;
  /** A member failed. */
  fail?(member: SerfMember): void;
  /** A member's tags or address changed. */
  update?(member: SerfMember): void;
  /** A member was forgotten: it left or failed a day ago, or was pruned. */
  reap?(member: SerfMember): void;
  /** A user event arrived; also for this member's own. */
  event?(event: UserEvent): void;
  /** A query arrived; answer it with its `respond`. Also for this member's own. */
  query?(query: IncomingQuery): void;
}

export interface MembershipOptions {
  /** Unique in the cluster: 1 to 255 bytes. */
  readonly nodeName: string;
  readonly tags?: Readonly<Record<string, string>>;
  /**
   * Addresses (`host:port`) of some members; one that answers is enough. The default port is 7946.
   */
  readonly startJoinAddrs?: readonly string[];
  /** When no address answers, try again at this interval. Absent: this is an error. */
  readonly retryJoinMs?: number;
  readonly handler?: MembershipHandler;
  /** The timing preset: `lan` (default), `wan` or `local`. */
  readonly profile?: ProfileName;
  /** Overrides single values of the profile, for tests. */
  readonly timing?: Partial<GossipProfile>;
  /** Compress messages where that makes them shorter; default true. */
  readonly compress?: boolean;
  /** Keep and exchange network coordinates; default true. */
  readonly coordinates?: boolean;
  /**
   * Says why a member with these tags belongs to another cluster, or returns null. Nothing is
   * exchanged with other clusters. Absent: all members are accepted.
   */
  readonly clusterMismatch?: (
    ours: ReadonlyMap<string, string>,
    theirs: ReadonlyMap<string, string>,
  ) => string | null;
}

export interface MembershipPorts extends GossipPorts {
  /** Where other members reach this one. */
  readonly advertise: Address;
  /** The addresses of a `host:port`; empty or rejected when there are none. */
  resolve(hostPort: string): Promise<readonly Address[]>;
  /** Closes the ports. */
  shut(): Promise<void>;
  /** Kept across restarts. Absent: nothing is kept. */
  readonly memory?: GossipMemory;
}

/** The profile with some values replaced. */
export function profileOf(name: ProfileName, timing: Partial<GossipProfile> = {}): GossipProfile {
  return { ...PROFILES[name], ...timing };
}

/**
 * The latest time at which all members know of a crash, in milliseconds, even if the health score
 * of all of them is at its worst.
 */
export function crashKnownWithinMs(name: ProfileName, members: number): number {
  const profile = profileOf(name);
  return detectionTimeMax(profile, members, profile.awarenessMax - 1) / 1000;
}

const RUMORS_MAX = 8192;
const STREAMS_MAX = 128;
/** How often to retry remembered members when retryJoinMs is absent. */
const REJOIN_MS = 5000;
const JOIN_FAILURES_PER_NOTICE = 60;

/**
 * Creates a member on these ports. With startJoinAddrs, resolves when it has joined. If no address
 * answers, rejects with "unreachable", or keeps trying if retryJoinMs is set or other members are
 * remembered. Remembered members alone are tried in the background.
 */
export async function openMembership(
  options: MembershipOptions,
  ports: MembershipPorts,
): Promise<GossipMembership> {
  const membership = new GossipMembership(options, ports);
  const { startJoinAddrs = [], retryJoinMs } = options;
  const remembered = ports.memory?.remembered?.members.map(({ addr }) => addr) ?? [];
  const contacts = [...startJoinAddrs, ...remembered];
  if (contacts.length === 0) return membership;
  if (startJoinAddrs.length === 0) {
    membership.keepJoining(contacts, retryJoinMs ?? REJOIN_MS, 0);
    return membership;
  }
  try {
    await membership.join(startJoinAddrs);
  } catch (error) {
    const isUnreachable = error instanceof MembershipError && error.code === "unreachable";
    const mayWait = retryJoinMs !== undefined || remembered.length > 0;
    if (!isUnreachable || !mayWait) {
      await membership.stop();
      throw error;
    }
    membership.keepJoining(contacts, retryJoinMs ?? REJOIN_MS, 0);
  }
  return membership;
}

/** Matches errors of a join in which the other member answered, but then closed the connection. */
const HUNG_UP = /(closed the stream|ECONNRESET|reset|encrypted|plaintext|undecryptable)$/;

export class GossipMembership {
  /** The `host:port` at which other members reach this one. */
  readonly localAddr: string;
  readonly #name: string;
  readonly #host: GossipHost;
  readonly #ports: MembershipPorts;
  readonly #handler: MembershipHandler;
  readonly #queries = new Map<GossipRequestId, RunningQuery>();
  readonly #waiting = new Map<GossipRequestId, (answer: GossipAnswer | null) => void>();
  #nextRequest = 1;
  /** The last failure to join, and how often it was repeated since it was reported. */
  #joinFailure = { text: "", repeats: 0 };
  #stopping: Promise<void> | null = null;

  /** Throws "bad-options". Use openMembership instead. */
  constructor(options: MembershipOptions, ports: MembershipPorts) {
    const { nodeName, profile = "lan", timing = {}, handler = {} } = options;
    const { compress = true, coordinates = true, clusterMismatch } = options;
    this.#name = nodeName;
    this.#ports = ports;
    this.#handler = handler;
    this.localAddr = describeAddress(ports.advertise);
    const gossip = {
      self: checkName(nodeName),
      address: ports.advertise,
      tags: checkTags(options.tags ?? {}, "bad-options"),
      // Above the last incarnation, so that the first message refutes claims from before the
      // restart.
      incarnation: ((ports.memory?.remembered?.incarnation ?? 0) + 1) as Incarnation,
      profile: profileOf(profile, timing),
      compress,
      coordinates,
      membersMax: MEMBERS_MAX,
      rumorsMax: RUMORS_MAX,
      streamsMax: STREAMS_MAX,
      remembered: rememberedMembers(ports.memory?.remembered ?? null),
      ...(clusterMismatch === undefined ? {} : { clusterMismatch }),
    };
    this.#host = new GossipHost(gossip, ports, {
      memberChanged: (event) => this.#memberChanged(event),
      answered: (answer) => this.#answered(answer),
      delivered: (delivery) => this.#deliver(delivery),
      changed: () => this.#remember(),
    });
    this.#remember();
  }

  /** All known members in any state, this one included, sorted by name. */
  members(): readonly SerfMember[] {
    return this.#host.status().members.map(toMember);
  }

  /** Counters and clocks, for diagnosis and metrics. */
  status(): GossipStatus {
    return this.#host.status();
  }

  /**
   * The network coordinate of a member, by default of this one. Null until a ping has measured it.
   */
  coordinate(name = this.#name): Coordinate | null {
    return this.#host.coordinateOf(name as NodeId);
  }

  /**
   * The estimated round trip between two members in milliseconds; by default from this one. Null
   * until both coordinates are known.
   */
  rtt(name: string, other = this.#name): number | null {
    const roundTrip = this.#host.roundTrip(name as NodeId, other as NodeId);
    return roundTrip === null ? null : roundTrip / 1000;
  }

  /**
   * Joins the cluster of these members. Resolves with the number of addresses that answered;
   * rejects with "unreachable" when none did. This member's own address is ignored. With `replay`,
   * events that the members remember are delivered.
   */
  async join(addresses: readonly string[], { replay = false } = {}): Promise<number> {
    const failures: string[] = [];
    const resolved: Address[] = [];
    for (const hostPort of addresses) {
      try {
        const found = await this.#ports.resolve(hostPort);
        if (found.length === 0) failures.push(`${hostPort}: no address`);
        resolved.push(...found);
      } catch (error) {
        failures.push(`${hostPort}: ${error instanceof Error ? error.message : String(error)}`);
      }
    }
    const { advertise } = this.#ports;
    const others = resolved.filter((address) => !sameAddress(address, advertise));
    if (others.length === 0 && failures.length === 0) return 0;
    if (others.length > 0) {
      const answer = await this.#ask({ kind: "join", addresses: others, replay });
      if (answer.kind !== "joined") throw whyRefused(answer);
      if (answer.reached > 0) return answer.reached;
      for (const { address, why } of answer.failures) {
        failures.push(`${describeAddress(address)}: ${why}`);
      }
    }
    const remedy = failures.some((failure) => HUNG_UP.test(failure))
      ? "a member that hangs up has probably other gossip keys (gossip-keyring-file)"
      : "is one of them running, and is its port open for TCP and UDP?";
    const message = `no member to join answered (${failures.join("; ")}): ${remedy}`;
    throw new MembershipError("unreachable", message);
  }

  /** Tries to join until a member answers or this one is stopped. */
  keepJoining(addresses: readonly string[], everyMs: number, firstMs = everyMs): void {
    this.#host.later(millis(firstMs), () => {
      this.join(addresses).catch((error: unknown) => {
        if (this.#stopping !== null) return;
        this.#reportJoinFailure(error);
        this.keepJoining(addresses, everyMs);
      });
    });
  }

  /** Reports a repeated failure only now and then, because it may last for days. */
  #reportJoinFailure(error: unknown): void {
    const text = String(error);
    const { repeats } = text === this.#joinFailure.text ? this.#joinFailure : { repeats: 0 };
    if (repeats === 0) this.#report("gossip-join-failed", error);
    this.#joinFailure = { text, repeats: (repeats + 1) % JOIN_FAILURES_PER_NOTICE };
  }

  /**
   * Leaves the cluster, so that others list this member as left, not as failed. Resolves when they
   * know; then only stop() remains to be called.
   */
  async leave(): Promise<void> {
    await this.#done({ kind: "leave" });
  }

  /** Declares everywhere that a failed member has left; `prune` also forgets it. */
  async forceLeave(name: string, { prune = false } = {}): Promise<void> {
    await this.#done({ kind: "force-leave", node: name as NodeId, prune });
  }

  /** Replaces all tags of this member. */
  async setTags(tags: Readonly<Record<string, string>>): Promise<void> {
    await this.#done({ kind: "set-tags", tags: checkTags(tags, "tags-too-large") });
  }

  /**
   * Sends a user event to all members, this one included. Name and payload may take about 500
   * bytes. Unless `coalesce` is false, only the last of several events with one name within a few
   * seconds is delivered. Resolves when it is queued; rejects with "too-large".
   */
  async userEvent(
    name: string,
    payload: Uint8Array | string = "",
    { coalesce = true } = {},
  ): Promise<void> {
    checkMessageName("event", name);
    await this.#done({ kind: "user-event", name, payload: payloadOf(payload), coalesce });
  }

  /**
   * Sends a query to all matching members, this one included. Name, payload and filters may take
   * about 1000 bytes. Resolves when it is queued; rejects with "too-large" or "bad-options".
   */
  async query(
    name: string,
    payload: Uint8Array | string = "",
    options: QueryOptions = {},
  ): Promise<RunningQuery> {
    const question = toQuestion(name, payload, options);
    const running = new RunningQuery();
    // Registered first, because replies may arrive before the promise resolves.
    const answer = await this.#ask({ kind: "query", question }, (requestId) => {
      this.#queries.set(requestId, running);
    });
    if (answer.kind !== "asked") {
      this.#queries.delete(answer.requestId);
      throw whyRefused(answer);
    }
    running.begin(answer.timeout);
    return running;
  }

  /** Stops without leaving: unless leave() was called, others will list this member as failed. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    this.#host.halt();
    for (const settle of this.#waiting.values()) settle(null);
    this.#waiting.clear();
    for (const running of this.#queries.values()) running.close(NOTHING_CAME);
    this.#queries.clear();
    await this.#ports.shut();
  }

  async #done(request: Unnumbered<GossipRequest>): Promise<void> {
    const answer = await this.#ask(request);
    if (answer.kind === "refused") throw whyRefused(answer);
  }

  async #ask(
    request: Unnumbered<GossipRequest>,
    numbered: (requestId: GossipRequestId) => void = () => undefined,
  ): Promise<GossipAnswer> {
    const requestId = this.#nextRequest++ as GossipRequestId;
    numbered(requestId);
    const answer = await new Promise<GossipAnswer | null>((resolve) => {
      this.#waiting.set(requestId, resolve);
      if (this.#stopping === null && this.#host.offer({ ...request, requestId })) return;
      this.#waiting.delete(requestId);
      const why = "overloaded";
      resolve(this.#stopping === null ? { kind: "refused", requestId, why } : null);
    });
    if (answer === null) throw new MembershipError("stopped", "this member was stopped");
    return answer;
  }

  #answered(answer: GossipAnswer): void {
    const settle = this.#waiting.get(answer.requestId);
    this.#waiting.delete(answer.requestId);
    settle?.(answer);
  }

  #remember(): void {
    this.#ports.memory?.keep(toRemember(this.#host.status()));
  }

  #memberChanged({ kind, member }: MemberEvent): void {
    this.#call(() => this.#handler[kind]?.(toMember(member)));
  }

  #deliver(delivery: GossipDelivery): void {
    if (delivery.kind === "user-event") {
      const { name, payload, coalesce: coalesced, time } = delivery;
      this.#call(() => this.#handler.event?.({ name, payload, coalesced, time }));
    } else if (delivery.kind === "query") {
      const { queryId, name, payload, from } = delivery;
      const respond = (answer: Uint8Array | string) =>
        this.#done({ kind: "answer-query", queryId, payload: payloadOf(answer) });
      this.#call(() => this.#handler.query?.({ name, payload, from, respond }));
    } else {
      this.#queries.get(delivery.requestId)?.receive(delivery);
      if (delivery.kind === "query-ended") this.#queries.delete(delivery.requestId);
    }
  }

  #call(handler: () => unknown): void {
    Promise.try(handler).catch((error: unknown) => this.#report("gossip-handler-threw", error));
  }

  #report(what: string, error: unknown): void {
    const message = error instanceof Error ? error.message : String(error);
    this.#ports.telemetry.notice({ level: "warn", what, facts: { error: message } });
  }
}

const NOTHING_CAME: QueryTally = { acks: 0, answers: 0, duplicates: 0 };

type Unnumbered<Request> = Request extends unknown ? Omit<Request, "requestId"> : never;

function toMember({ node, address, tags, status }: GossipMember): SerfMember {
  return {
    name: node,
    addr: describeAddress(address),
    tags: Object.fromEntries(tags),
    status,
  };
}

function checkName(name: string): NodeId {
  const checked = asName(encodeUtf8(name));
  if (checked !== null) return checked;
  const rule = "1 to 255 bytes without control characters";
  throw new MembershipError("bad-options", `nodeName ${JSON.stringify(name)}: expected ${rule}`);
}

function checkTags(
  tags: Readonly<Record<string, string>>,
  code: "bad-options" | "tags-too-large",
): Tags {
  const checked = new Map(Object.entries(tags));
  const { length } = encodeTags(checked);
  if (length <= META_BYTES_MAX) return checked;
  const message = `tags take ${length} bytes, ${META_BYTES_MAX} at most: shorten or drop some`;
  throw new MembershipError(code, message);
}
