// Reads the names in a peer's verified certificate. src/core/node/links/links.ts decides which member they
// allow the peer to be.

import type { TLSSocket } from "node:tls";

/**
 * Common names as `CN=...`, so that none can be taken for a DNS name, then the DNS names of the
 * subjectAltName, without duplicates. Call it only for a verified socket.
 */
export function identityOf(socket: TLSSocket): readonly string[] {
  const { subject, subjectaltname } = socket.getPeerCertificate();
  // Several common names come as an array, despite the types.
  const commonNames = [subject?.CN as string | string[] | undefined].flat();
  const names = new Set<string>();
  for (const name of commonNames) {
    if (name !== undefined && name !== "") names.add(`CN=${name}`);
  }
  for (const name of dnsNames(subjectaltname)) names.add(name);
  return [...names];
}

/**
 * The DNS names in a text such as `DNS:a, IP Address:10.0.0.1, DNS:b`. Node writes a name with a
 * comma or a quote as a JSON string. Splitting at commas would turn one such name into several
 * (CVE-2021-44532), so these names are left out; no real host has one. A text that does not parse
 * completely gives no names.
 */
export function dnsNames(text: string | undefined): readonly string[] {
  if (text === undefined || text === "") return [];
  const names: string[] = [];
  const item = /([A-Za-z][A-Za-z0-9 ]*):("(?:[^"\\]|\\.)*"|[^",]*)(?:, |$)/y;
  while (item.lastIndex < text.length) {
    const match = item.exec(text);
    if (match === null) return [];
    const [, kind, value = ""] = match;
    if (kind === "DNS" && value !== "" && !value.startsWith('"')) names.push(value);
  }
  return names;
}
