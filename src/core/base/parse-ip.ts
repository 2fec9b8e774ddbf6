// Parses IP addresses. It is apart from address.ts, so that the client does not need the package.

import ipaddr from "ipaddr.js";
import { type FrozenBytes, freeze } from "./encoding/bytes.ts";

/** Null for a host name, an address with a zone, or a short or octal form such as 127.1. */
export function parseIp(text: string): FrozenBytes | null {
  const isIp = ipaddr.IPv4.isValidFourPartDecimal(text) || ipaddr.IPv6.isValid(text);
  if (!isIp || text.includes("%")) return null;
  return freeze(Uint8Array.from(ipaddr.process(text).toByteArray()));
}
