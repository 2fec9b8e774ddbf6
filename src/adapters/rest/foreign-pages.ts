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
 * Null for programs, and for pages of this origin. `ownHosts` are the configured hosts of a server
 * without TLS. With TLS it is null, because the browser checks the name.
 */
export function refusalOfPage(
  headers: IncomingHttpHeaders,
  ownHosts: readonly string[] | null,
): HttpRefusal | null {
  if (isCrossOrigin(headers))
    return new HttpRefusal(403, PERMISSION_DENIED, "a page of another origin may not use this API");
  if (ownHosts === null || isLocalName(headers.host ?? "", ownHosts)) return null;
  const message =
    "without TLS, the header Host needs an IP address, a name without a dot, or the host of rest-addr or advertise-addr";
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

/** A site can point its own name at this server, and so become the same origin. It owns none of these. */
function isLocalName(host: string, ownHosts: readonly string[]): boolean {
  const name = host.replace(/:\d*$/, "").toLowerCase();
  if (ownHosts.some((own) => name === own.toLowerCase()) || isIP(name) !== 0) return true;
  return !name.includes(".") || /\.(localhost|internal|svc|svc\.cluster\.local)$/.test(name);
}
