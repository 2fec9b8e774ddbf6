// Keeps the pages of other sites out. A browser sends their requests from the user's machine, and
// with the user's certificate.

import type { IncomingHttpHeaders } from "node:http";
import { isIP } from "node:net";
import { HttpRefusal, PERMISSION_DENIED } from "./rest-answers.ts";

/** A browser remembers a password, and adds it to the requests of any page. */
export const PASSWORD_OF_PAGE: HttpRefusal = new HttpRefusal(
  403,
  PERMISSION_DENIED,
  "a request with the header Origin cannot log in with a password",
);

/**
 * Null for programs, and for pages of this origin. `localHost` is the configured host of a server on
 * loopback without TLS, and null for any other server.
 */
export function refusalOfPage(
  headers: IncomingHttpHeaders,
  localHost: string | null,
): HttpRefusal | null {
  if (isCrossOrigin(headers))
    return new HttpRefusal(403, PERMISSION_DENIED, "a page of another origin may not use this API");
  if (localHost === null || isLocalName(headers.host ?? "", localHost)) return null;
  const message =
    "without TLS, a server on loopback needs localhost or an IP address in the header Host";
  return new HttpRefusal(403, PERMISSION_DENIED, message);
}

function isCrossOrigin({
  origin,
  host = "",
  "sec-fetch-site": site,
}: IncomingHttpHeaders): boolean {
  // The browser's own verdict also holds behind a proxy that changes Host.
  if (site !== undefined) return site !== "same-origin" && site !== "none";
  return origin !== undefined && origin.replace(/^https?:\/\//, "") !== host.toLowerCase();
}

/** A site can point its own name at loopback, and so become the same origin. It owns none of these. */
function isLocalName(host: string, localHost: string): boolean {
  const name = host.replace(/:\d*$/, "").toLowerCase();
  if (name === localHost.toLowerCase() || isIP(name) !== 0) return true;
  return !name.includes(".") || /\.(localhost|internal)$/.test(name);
}
