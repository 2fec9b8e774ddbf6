// Compares a server certificate with the addresses that the agent tells its clients.

import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import type { AgentConfig } from "../config/config.ts";
import { isUnspecified, splitAddress } from "../config/member-names.ts";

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
