// Rules of RFC 9110 and RFC 9112 that a server must follow and that Node.js does not apply by
// itself. REST and the metrics use them.

import type { IncomingMessage } from "node:http";

/** The path of a request with its query. Proxies may send the whole URL. */
export function targetOf({ url = "" }: Pick<IncomingMessage, "url">): string {
  const [origin] = /^https?:\/\/[^/?#]*/i.exec(url) ?? [""];
  const path = url.slice(origin.length);
  return origin === "" || path.startsWith("/") ? path : `/${path}`;
}

/**
 * The status that `If-Match` and `If-None-Match` demand instead of the answer, or null. `tag` is
 * the entity tag of what is asked for, or null if it has none.
 */
export function preconditionOf(
  { method, headers }: Pick<IncomingMessage, "method" | "headers">,
  tag: string | null,
): 304 | 412 | null {
  const { "if-match": match, "if-none-match": noneMatch } = headers;
  if (match !== undefined && !includes(match, tag)) return 412;
  // `If-None-Match` ignores whether a tag is weak.
  if (noneMatch === undefined || !includes(noneMatch.replaceAll("W/", ""), tag)) return null;
  return method === "GET" || method === "HEAD" ? 304 : 412;
}

function includes(tags: string, tag: string | null): boolean {
  const list = tags.split(",").map((each) => each.trim());
  return list.includes("*") || (tag !== null && list.includes(tag));
}

/** How much the header `Accept` wants a media type, from 0 to 1. The most specific range counts. */
export function findQuality({ headers }: Pick<IncomingMessage, "headers">, type: string): number {
  const ranges = (headers.accept ?? "*/*").toLowerCase().split(",");
  for (const name of [type, type.replace(/\/.*/, "/*"), "*/*"]) {
    const range = ranges.find((each) => each.split(";", 1)[0]?.trim() === name);
    if (range !== undefined) return Number(/;\s*q=([\d.]+)/.exec(range)?.[1] ?? 1);
  }
  return 0;
}

export function hasBody({ headers }: Pick<IncomingMessage, "headers">): boolean {
  return headers["transfer-encoding"] !== undefined || Number(headers["content-length"] ?? 0) > 0;
}
