// Creates a gossip member on real sockets, for agents and for programs that embed one.

import { randomUUID } from "node:crypto";
import { networkInterfaces } from "node:os";
import { GossipFile } from "../adapters/gossip/gossip-file.ts";
import type { GossipKeyring } from "../adapters/gossip/gossip-keyring.ts";
import { GossipSockets } from "../adapters/gossip/gossip-sockets.ts";
import { OsClock } from "../adapters/os-clock.ts";
import { addressesOf } from "../adapters/sockets/name-lookups.ts";
import type { EncryptionStage } from "../api/gossip-host/gossip-encryption.ts";
import {
  type GossipMembership,
  type MembershipOptions,
  openMembership,
} from "../api/gossip-host/membership-api.ts";
import { MembershipError } from "../api/gossip-host/membership-error.ts";
import { type Address, splitHostPort } from "../core/base/address.ts";
import type { Notice } from "../core/base/notice.ts";
import { parseIp } from "../core/base/parse-ip.ts";
import { Prng } from "../core/base/prng.ts";
import { GOSSIP_PORT } from "./config/member-names.ts";

export interface CreateMembershipOptions extends MembershipOptions {
  /** The `host:port` to listen on, for UDP and TCP; port 0 picks a free one. */
  readonly bindAddr: string;
  /**
   * Where other members reach this one. Absent: bindAddr, or, if that is 0.0.0.0 or ::, this
   * machine's first address that is not loopback.
   */
  readonly advertiseAddr?: string;
  /**
   * A file that keeps the incarnation and the known members across restarts. It is created when
   * missing; each member needs its own. Absent: nothing is kept.
   */
  readonly memoryFile?: string;
  /** Shared keys: the first one encrypts, all of them decrypt. */
  readonly keyring?: GossipKeyring;
  /**
   * With a keyring: the stage of introducing encryption. The default `require` refuses plain text.
   */
  readonly encryption?: EncryptionStage;
  /** Receives notices for operators, such as refused messages and failures to join. */
  readonly onNotice?: (notice: Notice) => void;
}

/**
 * Creates a member that listens on bindAddr and joins through startJoinAddrs, if given. Rejects
 * with a MembershipError for invalid options or when no address answers, and with the socket's
 * Error when it cannot listen.
 */
export async function createMembership(
  options: CreateMembershipOptions,
): Promise<GossipMembership> {
  const { bindAddr, advertiseAddr, memoryFile, onNotice = () => undefined } = options;
  const { keyring, encryption: stage = "require" } = options;
  const bind = await resolveOwn("bindAddr", bindAddr);
  const said =
    advertiseAddr === undefined ? null : await resolveOwn("advertiseAddr", advertiseAddr);
  const telemetry = { notice: onNotice };
  const network = await GossipSockets.open({ bind, telemetry });
  const clock = new OsClock();
  const memory = memoryFile === undefined ? null : new GossipFile(memoryFile, telemetry);
  const shut = async () => {
    clock.close();
    await network.shut();
    await memory?.settled();
  };
  try {
    const advertise = said ?? reachable(network.address);
    const prng = new Prng(randomUUID());
    return await openMembership(options, {
      clock,
      network,
      telemetry,
      prng,
      advertise,
      resolve,
      shut,
      ...(memory === null ? {} : { memory }),
      ...(keyring === undefined ? {} : { encryption: { cipher: keyring, stage } }),
    });
  } catch (error) {
    await shut();
    throw error;
  }
}

/** Rejects like createMembership if gossip cannot listen there. */
export async function checkCanListen(bindAddr: string): Promise<void> {
  const bind = await resolveOwn("bindAddr", bindAddr);
  const network = await GossipSockets.open({ bind, telemetry: { notice: () => undefined } });
  await network.shut();
}

async function resolveOwn(what: string, hostPort: string): Promise<Address> {
  const refusal = (why: string) =>
    new MembershipError("bad-options", `${what} ${JSON.stringify(hostPort)}: ${why}`);
  const [first] = await resolve(hostPort).catch((error: NodeJS.ErrnoException) => {
    if (error.code === undefined) return [];
    throw refusal(`the lookup of this host name has failed with ${error.code}`);
  });
  if (first !== undefined) return first;
  throw refusal("expected host:port of this machine, such as 127.0.0.1:7946");
}

async function resolve(hostPort: string): Promise<readonly Address[]> {
  const parts = splitHostPort(hostPort, GOSSIP_PORT);
  if (parts === null) throw new Error("expected host:port");
  const { host, port } = parts;
  const written = parseIp(host);
  if (written !== null) return [{ ip: written, port }];
  const addresses: Address[] = [];
  for (const { address } of await addressesOf(host)) {
    const ip = parseIp(address);
    if (ip !== null) addresses.push({ ip, port });
  }
  return addresses;
}

/** Replaces 0.0.0.0 and :: by an address of this machine, the same one each time. */
function reachable(bound: Address): Address {
  if (bound.ip.some((byte) => byte !== 0)) return bound;
  const candidates = Object.values(networkInterfaces()).flatMap((found) => found ?? []);
  const wanted = bound.ip.length === 4 ? "IPv4" : "IPv6";
  const outward = candidates.find((one) => !one.internal && one.family === wanted);
  const loopback = wanted === "IPv4" ? "127.0.0.1" : "::1";
  const ip = parseIp(outward?.address ?? loopback);
  return ip === null ? bound : { ip, port: bound.port };
}
