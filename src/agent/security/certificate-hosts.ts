// Compares a server certificate with the addresses that the agent tells its clients.

import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import type { AgentConfig } from "../config/config.ts";
import { isUnspecified, splitAddress } from "../config/member-names.ts";

/** The hosts at which clients reach this agent with TLS. */
export function advertisedHosts({ address, kafka }: AgentConfig): string[] {
  const listeners = kafka?.listeners.filter(({ hasTls }) => hasTls) ?? [];
  const addresses = [address, ...listeners.map(({ advertised }) => advertised)];
  const hosts = new Set(addresses.flatMap((each) => splitAddress(each)?.host ?? []));
  return [...hosts].filter((host) => !isUnspecified(host));
}

export function hostsMissingIn(cert: Buffer, hosts: readonly string[]): string[] {
  const certificate = new X509Certificate(cert);
  // A certificate cannot name the zone of an IPv6 address.
  return hosts.filter(
    (host) =>
      !(isIP(host) === 0
        ? certificate.checkHost(host)
        : certificate.checkIP(host.replace(/%.*/, ""))),
  );
}
