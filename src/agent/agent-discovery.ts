// An agent's gossip: a member on real sockets that reports to the node's discovery.
// src/core/node/membership/discovery.ts makes the decisions.

import path from "node:path";
import { GossipKeyring } from "../adapters/gossip/gossip-keyring.ts";
import { SharedInterval } from "../adapters/shared-interval.ts";
import { DiscoveryLoop, firstTags } from "../api/gossip-host/discovery-loop.ts";
import { GossipFeed } from "../api/gossip-host/gossip-feed.ts";
import type { GossipMembership } from "../api/gossip-host/membership-api.ts";
import { quoted } from "../core/base/encoding/shell-word.ts";
import type { Fault } from "../core/base/faults.ts";
import { millis } from "../core/base/ids.ts";
import { tagsMismatch } from "../core/node/membership/candidates.ts";
import type { DiscoveryOptions } from "../core/node/membership/discovery.ts";
import type { NodeHost } from "../core/node/ports.ts";
import type { MembershipChange, NodeStatus } from "../core/ports/client-requests.ts";
import type { Clock } from "../core/ports/clock.ts";
import type { Telemetry } from "../core/ports/telemetry.ts";
import { CommandError, describeError, EXIT } from "../terminal/exit.ts";
import type { AgentConfig, GossipConfig } from "./config/config.ts";
import { checkCanListen, createMembership } from "./gossip-member.ts";

/** In the data directory. The log ignores names that begin with a dot. */
const MEMORY_FILE = ".gossip";
const CHECK_EVERY_MS = 250;
/** How often to try again while no start-join address answers. */
const RETRY_JOIN_MS = 1000;

export interface AgentDiscoveryPorts {
  readonly host: NodeHost;
  readonly clock: Pick<Clock, "now">;
  readonly telemetry: Telemetry;
  readonly change: (change: MembershipChange) => Promise<Fault | null>;
  /** This node waits for no other before it founds a cluster. */
  readonly isSingle: () => boolean;
  /** The answer to the query `cairn:version`. */
  readonly version: string;
}

export class AgentDiscovery {
  readonly membership: GossipMembership;
  readonly feed: GossipFeed;
  readonly #keyring: GossipKeyring | null;
  readonly #interval: SharedInterval;

  private constructor(
    membership: GossipMembership,
    discovery: DiscoveryLoop,
    keyring: GossipKeyring | null,
    feed: GossipFeed,
  ) {
    this.membership = membership;
    this.feed = feed;
    this.#keyring = keyring;
    this.#interval = new SharedInterval(CHECK_EVERY_MS, () => discovery.poll());
  }

  /** Throws a CommandError if gossip could not start, before the node creates its log. */
  static async check({ keyringFile, bindAddr }: GossipConfig): Promise<void> {
    openKeyring(keyringFile);
    await checkCanListen(bindAddr).catch((error: unknown) => {
      throw new CommandError(`bind-addr: ${describeError(error)}`);
    });
  }

  /** Call this when the node serves. Throws a CommandError if gossip cannot start. */
  static async open(
    config: AgentConfig,
    gossip: GossipConfig,
    ports: AgentDiscoveryPorts,
  ): Promise<AgentDiscovery> {
    const options = optionsOf(config, gossip, ports.isSingle);
    let discovery: DiscoveryLoop | null = null;
    const keyring = openKeyring(gossip.keyringFile);
    const feed = new GossipFeed({ ...ports, answers: queryAnswersOf(ports) });
    try {
      const membership = await createMembership({
        nodeName: config.nodeName,
        bindAddr: gossip.bindAddr,
        // If no separate address is set, the member finds its own, because bindAddr may be 0.0.0.0.
        ...(gossip.advertiseAddr === gossip.bindAddr
          ? {}
          : { advertiseAddr: gossip.advertiseAddr }),
        clusterMismatch: tagsMismatch,
        memoryFile: path.join(config.dataDir, MEMORY_FILE),
        tags: firstTags(options, ports.host),
        startJoinAddrs: gossip.startJoinAddrs,
        ...(keyring === null ? {} : { keyring, encryption: gossip.encryption }),
        retryJoinMs: RETRY_JOIN_MS,
        handler: {
          join: () => discovery?.memberChanged(),
          update: () => discovery?.memberChanged(),
          leave: () => discovery?.memberChanged(),
          fail: (member) => discovery?.failed(member),
          event: (event) => feed.event(event),
          query: (query) => feed.query(query),
        },
        onNotice: (notice) => ports.telemetry.notice(notice),
      });
      // If no contact answers, discovery asks for this again.
      const joinAgain = () => void membership.join(gossip.startJoinAddrs).catch(() => undefined);
      discovery = new DiscoveryLoop(options, { ...ports, membership, joinAgain });
      const facts = { address: membership.localAddr };
      ports.telemetry.notice({ level: "info", what: "gossiping", facts });
      return new AgentDiscovery(membership, discovery, keyring, feed);
    } catch (error) {
      throw new CommandError(`gossip cannot start: ${describeError(error)}`);
    }
  }

  /** Refuses to remove a member that is alive: it would refute this at once. */
  async forceLeave(name: string, prune: boolean): Promise<void> {
    const member = this.membership.members().find((each) => each.name === name);
    if (member?.status === "alive") {
      throw new Error(`${name} is alive according to gossip: use cairn leave ${quoted(name)}`);
    }
    await this.membership.forceLeave(name, { prune });
  }

  keys(act: "list" | "install" | "use" | "remove", key: string): readonly string[] {
    if (this.#keyring === null) {
      throw new Error("gossip is not encrypted here: start the agent with gossip-keyring-file");
    }
    if (act !== "list") this.#keyring[act](key);
    return this.#keyring.list();
  }

  /**
   * A node that was removed from the cluster leaves gossip. If it only vanished and came back soon,
   * the leader would not notice, and would not add it again.
   */
  async close({ members, name, lastIndex }: NodeStatus): Promise<void> {
    this.#interval.stop();
    this.feed.close();
    const wasRemoved = lastIndex > 0 && members.every(({ id }) => id !== name);
    if (wasRemoved) await this.membership.leave().catch(() => undefined);
    await this.membership.stop();
  }
}

/**
 * The answers to Cairn's queries. Anyone who reaches the gossip port may send them, so the answers
 * contain nothing that the tags do not show.
 */
function queryAnswersOf({ host, version }: AgentDiscoveryPorts): Record<string, () => string> {
  return {
    "cairn:version": () => version,
    "cairn:status": () => {
      const { name, state, role, leader } = host.status();
      return JSON.stringify({ name, state, role, leader });
    },
  };
}

export function openKeyring(file: string | null): GossipKeyring | null {
  if (file === null) return null;
  try {
    return GossipKeyring.open(file);
  } catch (error) {
    const remedy =
      "copy another member's file; only a new cluster needs a new key from `cairn keys generate`";
    throw new CommandError(`gossip-keyring-file: ${describeError(error)}; ${remedy}`, EXIT.usage);
  }
}

function optionsOf(
  config: AgentConfig,
  gossip: GossipConfig,
  isSingle: () => boolean,
): DiscoveryOptions {
  const { bindAddr, advertiseAddr, startJoinAddrs, tags, ...rest } = gossip;
  const others = startJoinAddrs.filter((contact) => ![bindAddr, advertiseAddr].includes(contact));
  return {
    address: config.address,
    bootstrap: rest.bootstrap,
    expect: rest.expect,
    tags,
    get hasContacts() {
      return others.length > 0 && !isSingle();
    },
    replacesWiped: config.autoReplaceWiped,
    isClusterIdDerived: config.isClusterIdDerived,
    cleanupGrace: rest.cleanupSeconds === null ? null : millis(rest.cleanupSeconds * 1000),
  };
}
