// Finds the route of a REST request, and parses its query. rest-json.ts has the bodies.

import { type Fault, isFault, malformed } from "../../core/base/faults.ts";

/** The parameters that the query of each route may have. */
export const PARAMETERS = {
  "POST /": ["format"],
  "GET /": ["format"],
  "GET /records": ["from", "limit", "waitMs", "format"],
  "GET /records/{offset}": ["waitMs", "format"],
  "GET /topics": [],
  "POST /topics/{topic}/records": ["partition", "format"],
  "POST /topics/{topic}/values": ["partition", "key", "split", "keepHeaders", "idempotencyHeader"],
  "GET /topics/{topic}/records": ["partition", "from", "limit", "waitMs", "format"],
  "GET /topics/{topic}/records/{offset}": ["partition", "waitMs", "format"],
  "GET /openapi.json": [],
} as const satisfies Record<string, readonly (keyof RestQuery)[]>;

export type RestRoute = keyof typeof PARAMETERS;

/** All routes, by their names in the access table. */
export const REST_ROUTES = Object.keys(PARAMETERS) as readonly RestRoute[];

/** A request without its body. */
export interface RestRequest {
  readonly route: RestRoute;
  /** Absent on the routes of `default`. */
  readonly topic?: string;
  readonly offset?: string;
  /** The query as it was sent. */
  readonly search: string;
}

const MATCHERS = REST_ROUTES.map((route) => {
  const [method, path] = route.split(" ") as [string, string];
  const pattern = path.replace(".", "\\.").replace(/\{(\w+)\}/g, "(?<$1>[^/]+)");
  return { route, method, pattern: new RegExp(`^${pattern}$`) };
});

const METHODS = ["GET", "HEAD", "POST"] as const;

/**
 * Null for an unknown path or method. `HEAD` is like `GET`; the answer's body is left out later.
 * `target` is a path with its query.
 */
export function routeOf(method: string, target: string): RestRequest | null {
  const at = target.indexOf("?");
  const path = decoded(at < 0 ? target : target.slice(0, at));
  const search = at < 0 ? "" : target.slice(at + 1);
  for (const each of MATCHERS) {
    const match = each.method === (method === "HEAD" ? "GET" : method) && each.pattern.exec(path);
    if (match) return { route: each.route, search, ...match.groups };
  }
  return null;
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

export const FORMATS = ["base64", "text", "json"] as const;
/** How the bytes of a record are written in JSON. With "json", keys and headers are text. */
export type Format = (typeof FORMATS)[number];

/**
 * The most records in one request. It bounds memory: a record of three bytes takes a hundred times that
 * once parsed.
 */
export const BATCH_RECORDS_MAX = 10_000;

export interface RestQuery {
  readonly partition?: number;
  /** Absent: the first record that was not trimmed. */
  readonly from?: number;
  /** Absent: all records up to the end. */
  readonly limit?: number;
  readonly waitMs: number;
  readonly format?: Format;
  readonly key?: Uint8Array;
  readonly split?: "lines";
  /** The names of the request's headers that the records keep. */
  readonly keepHeaders?: readonly string[];
  /** The name of the request's header that has the idempotency key. */
  readonly idempotencyHeader?: string;
}

const HEADER_NAME = /^[\w!#$%&'*+.^`|~-]+$/;

const PARSERS: { readonly [Name in keyof RestQuery]-?: (text: string) => RestQuery[Name] | Fault } =
  {
    partition: (text) => parseNumber("partition", text),
    from: (text) => parseNumber("from", text),
    limit: (text) => parseNumber("limit", text),
    waitMs: (text) => parseNumber("waitMs", text),
    format: (text) => parseFormat("format", text),
    // Refuses an empty key, so that an unset shell variable does not give all records the same one.
    key: (text) => (text === "" ? malformed("key: it is empty") : Buffer.from(text)),
    split: (text) => (text === "lines" ? text : malformed("split: expected lines")),
    keepHeaders: (text) => {
      const names = text.split(",");
      return names.every((name) => HEADER_NAME.test(name))
        ? [...new Set(names)]
        : malformed("keepHeaders: expected names of HTTP headers, with commas between them");
    },
    idempotencyHeader: (text) =>
      HEADER_NAME.test(text)
        ? text
        : malformed("idempotencyHeader: expected the name of an HTTP header"),
  };

/** Refuses a parameter that the route does not know, or that is given twice. */
export function parseQuery({ route, search }: RestRequest): RestQuery | Fault {
  const known: readonly string[] = PARAMETERS[route];
  const given: Record<string, unknown> = {};
  for (const [name, text] of new URLSearchParams(search)) {
    if (!known.includes(name)) {
      const others = known.length === 0 ? "none" : known.join(", ");
      return malformed(`${name}: no such parameter; this path has ${others}`);
    }
    if (name in given) return malformed(`${name}: given more than once`);
    // The decoder has replaced invalid bytes, which would merge different keys.
    if (text.includes("\ufffd")) return malformed(`${name}: expected UTF-8`);
    const value = PARSERS[name as keyof RestQuery](text);
    if (isFault(value)) return value;
    given[name] = value;
  }
  return { waitMs: 0, ...given };
}

export function parseNumber(name: string, text: string): number | Fault {
  const value = Number(text);
  return /^\d{1,16}$/.test(text) && Number.isSafeInteger(value)
    ? value
    : malformed(`${name}: expected a whole number from 0 to ${Number.MAX_SAFE_INTEGER}`);
}

export function parseFormat(name: string, given: unknown): Format | Fault {
  const format = FORMATS.find((each) => each === given);
  return format ?? malformed(`${name}: expected ${FORMATS.join(" or ")}`);
}
