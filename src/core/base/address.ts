// IP addresses with ports, as bytes and as text. Each address has exactly one form, so that equal
// addresses compare equal. Host names are resolved elsewhere.

import { equalBytes, type FrozenBytes, freeze } from "./encoding/bytes.ts";

/** UDP packets and TCP connections use the same port. */
export interface Address {
  /** 4 or 16 bytes. An IPv4 address mapped into IPv6 is stored as IPv4. */
  readonly ip: FrozenBytes;
  readonly port: number;
}

const IPV4_BYTES = 4;
const IPV6_BYTES = 16;
const PORT_MAX = 65_535;

/**
 * Converts a mapped IPv4 address (::ffff:a.b.c.d) to IPv4. Null if the length is wrong. May share
 * memory with `bytes`.
 */
export function canonicalIp(bytes: FrozenBytes): FrozenBytes | null {
  if (bytes.length === IPV4_BYTES) return bytes;
  if (bytes.length !== IPV6_BYTES) return null;
  const mapped = bytes.every((byte, at) => at >= 12 || byte === (at < 10 ? 0 : 0xff));
  return mapped ? freeze(bytes.subarray(12)) : bytes;
}

export function sameAddress(a: Address, b: Address): boolean {
  return a.port === b.port && equalBytes(a.ip, b.ip);
}

/** `127.0.0.1:7946` or `[2001:db8:0:0:0:0:0:1]:7946`. Also used as a key. */
export function describeAddress({ ip, port }: Address): string {
  const text = describeIp(ip);
  return ip.length === IPV4_BYTES ? `${text}:${port}` : `[${text}]:${port}`;
}

/** Dotted, or as eight hexadecimal groups. */
export function describeIp(ip: FrozenBytes): string {
  if (ip.length === IPV4_BYTES) return ip.join(".");
  const groups: string[] = [];
  for (let at = 0; at < ip.length; at += 2) {
    groups.push((((ip[at] ?? 0) << 8) | (ip[at + 1] ?? 0)).toString(16));
  }
  return groups.join(":");
}

/** Splits `host:port` or `[ipv6]:port`. The port is optional. Null if the text has another form. */
export function splitHostPort(
  text: string,
  defaultPort: number,
): { readonly host: string; readonly port: number } | null {
  const match = /^(?:\[([0-9A-Fa-f:.%]+)\]|([^\s:[\]/,=]+))(?::(\d{1,5}))?$/.exec(text);
  const host = match?.[1] ?? match?.[2];
  const port = match?.[3] === undefined ? defaultPort : Number(match[3]);
  return host === undefined || port > PORT_MAX ? null : { host, port };
}
