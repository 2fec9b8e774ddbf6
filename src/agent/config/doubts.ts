// Settings with which an agent starts, but which its clients or its data will suffer from. The agent
// logs them, and `cairn agent --check` prints them.

import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { isEmptyDirectory } from "../../offline/new-directory.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import type { AgentConfig } from "./config.ts";
import { doubtOfPlace } from "./data-dir.ts";
import { isUnspecified, splitAddress } from "./member-names.ts";
import { doubtOfMemory, hostMemory } from "./memory-shares.ts";

export interface Doubt {
  /** The name of the event. */
  readonly what: string;
  readonly facts: { readonly why: string; readonly dataDir?: string };
}

/** `cert` is the certificate that this node shows to clients. */
export function doubtsOf(config: AgentConfig, cert: Buffer | undefined): Doubt[] {
  const doubts: Doubt[] = [];
  const { dataDir } = config;
  const [ofPlace, ofAddress] = [doubtOfPlace(dataDir), doubtOfAddress(config)];
  if (ofPlace !== null)
    doubts.push({ what: "data-dir-temporary", facts: { dataDir, why: ofPlace } });
  if (ofAddress !== null) doubts.push({ what: "address-not-reachable", facts: { why: ofAddress } });
  const ofMemory = doubtOfMemory(config.memory, config.limits, hostMemory());
  if (ofMemory !== null) doubts.push({ what: "limits-exceed-memory", facts: { why: ofMemory } });
  if (config.allowEveryone) {
    const why = "every client may read, change and delete everything (setting allow-everyone)";
    doubts.push({ what: "everyone-allowed", facts: { why } });
  } else if (cert === undefined) {
    const why =
      "without certificates no client of gRPC or REST can prove who it is, and every call is refused: set certs-dir";
    doubts.push({ what: "no-transport-security", facts: { why } });
  }
  for (const host of cert === undefined ? [] : hostsMissingIn(cert, config)) {
    const why = `clients are sent to ${host}, and will refuse this node's certificate, which lacks that name: correct the advertised address, or renew the certificate with its present hosts and this one`;
    doubts.push({ what: "address-not-in-certificate", facts: { why } });
  }
  return doubts;
}

export function hostsMissingIn(cert: Buffer, { address, kafka }: AgentConfig): string[] {
  const certificate = new X509Certificate(cert);
  const listeners = kafka?.listeners.filter(({ hasTls }) => hasTls) ?? [];
  const addresses = [address, ...listeners.map(({ advertised }) => advertised)];
  return [...new Set(addresses.flatMap((each) => splitAddress(each)?.host ?? []))].filter(
    (host) => {
      if (isUnspecified(host)) return false;
      // A certificate cannot name the zone of an IPv6 address.
      return !(isIP(host) === 0
        ? certificate.checkHost(host)
        : certificate.checkIP(host.replace(/%.*/, "")));
    },
  );
}

/** An empty directory needs settings that say how its cluster begins, and where others reach it. */
export function checkFirstStart(config: AgentConfig): void {
  const { dataDir, mayCreate, gossip } = config;
  if (!isEmptyDirectory(dataDir)) return;
  const doubt = doubtOfAddress(config);
  if (doubt !== null) throw new CommandError(`bind-addr: ${doubt}`, EXIT.usage);
  if (mayCreate || gossip !== null) return;
  const how =
    "--bootstrap starts a cluster of one node, --peers lists the members of a larger one, " +
    "--start-join-addrs joins one";
  throw new CommandError(
    `data-dir: ${dataDir} is empty, and no setting names a cluster: ${how}`,
    EXIT.usage,
  );
}

/** Clients and members get this node's address from the log. */
function doubtOfAddress({ address }: AgentConfig): string | null {
  const host = splitAddress(address)?.host ?? "";
  if (!isUnspecified(host)) return null;
  return `others cannot connect to ${host}: set advertise-addr to an address of this node`;
}
