// Decides which certificates have expired or expire soon, and says how to renew them.

import type { X509Certificate } from "node:crypto";
import { commonNameIn, readCertificates } from "../../client/connection/pem-certificates.ts";
import { quoted } from "../../core/base/encoding/shell-word.ts";
import { DAY_MS } from "../../core/base/encoding/utc.ts";
import { RENEW_NODE } from "../../core/base/problems.ts";

/** "Soon" is this long before the end, but at most a third of the certificate's lifetime. */
const SOON_DAYS = 30;
export const SERVER_AUTH = "1.3.6.1.5.5.7.3.1";

export interface CertificateExpiry {
  /** The common name, or the whole subject if there is none. */
  readonly name: string;
  readonly notAfter: string;
  /** Full days until the end. Negative after it. */
  readonly daysLeft: number;
  readonly state: "valid" | "expires-soon" | "expired";
}

/** `now` is in milliseconds since 1970. `soonDays` replaces the default meaning of "soon". */
export function expiryOf(
  certificate: X509Certificate,
  now: number,
  soonDays: number | null = null,
): CertificateExpiry {
  const begins = Date.parse(certificate.validFrom);
  const ends = Date.parse(certificate.validTo);
  const third = (ends - begins) / 3;
  const soonMs = soonDays === null ? Math.min(SOON_DAYS * DAY_MS, third) : soonDays * DAY_MS;
  const state = ends <= now ? "expired" : ends - now <= soonMs ? "expires-soon" : "valid";
  return {
    name: commonNameIn(certificate.subject) ?? certificate.subject.replaceAll("\n", ", "),
    notAfter: new Date(ends).toISOString(),
    daysLeft: Math.floor((ends - now) / DAY_MS),
    state,
  };
}

/** Returns the earliest expiry among a node's certificates and the CAs that signed them. */
export function findEndMs(
  own: readonly ({ readonly cert: Buffer; readonly ca: Buffer } | null)[],
): number {
  const endMs = ({ validTo }: X509Certificate): number => Date.parse(validTo);
  const ends = own.flatMap((pems) => {
    const [certificate] = pems === null ? [] : readCertificates(pems.cert);
    if (pems === null || certificate === undefined) return [];
    // Count only the issuers, because the CA file may also have an expired CA that is no longer used.
    const signers = readCertificates(pems.ca).filter((each) => certificate.checkIssued(each));
    return [endMs(certificate), signers.length === 0 ? Infinity : Math.max(...signers.map(endMs))];
  });
  return Math.min(...ends);
}

export const REPLACE_AUTHORITY =
  "replace the authority, beginning with `cairn certs init --dir new` (docs/operate/security.md#rotation)";

/** `cairn init --renew` renews the certificates of the nodes and of root, and no others. */
export function howToRenew({ ca, keyUsage, subject }: X509Certificate): string {
  if (ca) return REPLACE_AUTHORITY;
  if (keyUsage?.includes(SERVER_AUTH) ?? true) return RENEW_NODE;
  const name = commonNameIn(subject) ?? "NAME";
  const command = `\`cairn certs client ${quoted(name)} --renew\``;
  return name === "root"
    ? `run \`cairn init --renew\` in the cluster's folder and unpack the new bundles, or without init ${command}`
    : `run ${command} where the authority's key is`;
}
