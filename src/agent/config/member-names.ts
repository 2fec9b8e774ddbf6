// The syntax of members' names and addresses, and cluster ids that are derived from names. Every
// command loads this file, so it imports no library.

import { createHash } from "node:crypto";

import { splitHostPort } from "../../core/base/address.ts";

/** The default port of Serf's agents. */
export const GOSSIP_PORT = 7946;

export const NAME_RULE =
  "1 to 63 letters, digits, dots, dashes or underscores, a letter or digit first";

export function isName(text: string): boolean {
  return /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/.test(text);
}

/** What is wrong with a member's name, or null. */
export function refusalOfName(name: string): string | null {
  return isName(name) ? null : `expected a name: ${NAME_RULE}`;
}

/** Splits "host:port" or "[v6]:port". Null for anything else. */
export function splitAddress(address: string): { host: string; port: number } | null {
  const parts = splitHostPort(address, 0);
  return parts === null || parts.port === 0 ? null : parts;
}

export function bracketed(host: string): string {
  return host.includes(":") ? `[${host}]` : host;
}

/** Servers listen there for all addresses of the machine. */
export function isUnspecified(host: string): boolean {
  return host === "0.0.0.0" || host === "::";
}

export function isLoopback(host: string): boolean {
  return /^127(\.\d{1,3}){3}$/.test(host) || host === "::1" || host === "localhost";
}

export function isLoopbackAddress(address: string): boolean {
  return isLoopback(splitAddress(address)?.host ?? "");
}

/** Derives a cluster id of 32 hex digits from words that all members know. */
export function clusterIdOf(words: string): string {
  return createHash("sha256").update(`cairn cluster ${words}`).digest("hex").slice(0, 32);
}
