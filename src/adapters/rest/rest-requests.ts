// Finds the route of a REST request, and parses its query. rest-json.ts has the bodies.

import type { Fault } from "../../core/base/faults.ts";

/** A request without its body. */
export type RestRequest =
  | ({ readonly query: URLSearchParams } & (
      | { readonly route: "POST /" }
      | { readonly route: "GET /" }
      | { readonly route: "GET /records" }
      | { readonly route: "GET /records/{offset}"; readonly offset: string }
      | { readonly route: "GET /topics" }
    ))
  | TopicRequest;

/** A request about the records of a topic. */
export type TopicRequest = { readonly topic: string; readonly query: URLSearchParams } & (
  | { readonly route: "POST /topics/{topic}/records" }
  | { readonly route: "GET /topics/{topic}/records" }
  | { readonly route: "GET /topics/{topic}/records/{offset}"; readonly offset: string }
);

/** The parameters that the query of each route may have. */
const PARAMETERS: Readonly<Record<RestRequest["route"], readonly string[]>> = {
  "POST /": [],
  "GET /": [],
  "GET /records": ["from", "limit"],
  "GET /records/{offset}": [],
  "GET /topics": [],
  "POST /topics/{topic}/records": ["partition"],
  "GET /topics/{topic}/records": ["partition", "from", "limit"],
  "GET /topics/{topic}/records/{offset}": ["partition"],
};

/** All routes, by their names in the access table. */
export const REST_ROUTES = Object.keys(PARAMETERS) as readonly RestRequest["route"][];

const METHODS = ["GET", "HEAD", "POST"] as const;

/**
 * Null for an unknown path or method. `HEAD` is like `GET`; the answer's body is left out later.
 * `target` is a path with its query.
 */
export function routeOf(method: string, target: string): RestRequest | null {
  const at = target.indexOf("?");
  const path = decoded(at < 0 ? target : target.slice(0, at));
  const query = new URLSearchParams(at < 0 ? "" : target.slice(at + 1));
  if (path === "/" && method === "POST") return { route: "POST /", query };
  const ofTopic = topicRouteOf(method, path, query);
  if (ofTopic !== null) return ofTopic;
  if (method !== "GET" && method !== "HEAD") return null;
  if (path === "/") return { route: "GET /", query };
  if (path === "/topics") return { route: "GET /topics", query };
  if (path === "/records") return { route: "GET /records", query };
  const offset = /^\/records\/([^/]+)$/.exec(path)?.[1];
  return offset === undefined ? null : { route: "GET /records/{offset}", offset, query };
}

function topicRouteOf(method: string, path: string, query: URLSearchParams): TopicRequest | null {
  const [, topic, offset] = /^\/topics\/([^/]+)\/records(?:\/([^/]+))?$/.exec(path) ?? [];
  if (topic === undefined) return null;
  if (method === "GET" || method === "HEAD") {
    if (offset === undefined) return { route: "GET /topics/{topic}/records", topic, query };
    return { route: "GET /topics/{topic}/records/{offset}", topic, offset, query };
  }
  const isAppend = method === "POST" && offset === undefined;
  return isAppend ? { route: "POST /topics/{topic}/records", topic, query } : null;
}

function decoded(path: string): string {
  try {
    return decodeURIComponent(path);
  } catch {
    return path;
  }
}

/** The methods of a path, for the header `Allow`. Null if there is no such path. */
export function methodsOf(target: string): string | null {
  // `OPTIONS *` asks about the server as a whole.
  const known = METHODS.filter((method) => target === "*" || routeOf(method, target) !== null);
  return known.length === 0 ? null : [...known, "OPTIONS"].join(", ");
}

export function malformed(what: string): Fault {
  return { code: "malformed", what };
}

/** A whole number from 0 to `max`, or a fault. */
export function numberOf(name: string, text: string, max = Number.MAX_SAFE_INTEGER) {
  const value = Number(text);
  return /^\d{1,16}$/.test(text) && value <= max
    ? value
    : malformed(`${name}: expected a whole number from 0 to ${max}`);
}

export const LIMIT_DEFAULT = 1000;
export const LIMIT_MAX = 1_000_000;

export interface RecordsQuery {
  /** Null for the first record that was not trimmed. */
  readonly from: number | null;
  readonly limit: number;
}

/** Null if the route knows each parameter, and none is given twice. */
export function validateQuery({ route, query }: RestRequest): Fault | null {
  for (const name of query.keys()) {
    if (!PARAMETERS[route].includes(name)) return malformed(`${name}: no such parameter`);
    if (query.getAll(name).length > 1) return malformed(`${name}: given more than once`);
  }
  return null;
}

export function recordsQueryOf(query: URLSearchParams): RecordsQuery | Fault {
  const place = query.get("from");
  const from = place === null ? null : numberOf("from", place);
  if (typeof from === "object" && from !== null) return from;
  const limit = numberOf("limit", query.get("limit") ?? String(LIMIT_DEFAULT), LIMIT_MAX);
  return typeof limit === "number" ? { from, limit } : limit;
}

export function isFault(value: unknown): value is Fault {
  return typeof value === "object" && value !== null && "code" in value;
}
