// The limits of an agent that operators can change: `--limits connections=100,calls=64`, or a map
// in the configuration file. `npm run docs` copies their comments into the reference.

import { parseCount, parseSize, parseTime } from "../../core/base/encoding/units.ts";
import { ValueRefusal } from "./setting-values.ts";

interface Limit {
  readonly standard: number;
  readonly low: number;
  readonly high: number;
}

const KIB = 1024;
const MIB = 1024 * KIB;
const GIB = 1024 * MIB;

export const LIMITS = {
  /**
   * Client connections to the gRPC and Kafka ports that have logged in. Beyond it,
   * a new one replaces one that has been quiet for 5 s, or one of a host that has more than half. At most one for each 256 KiB of `memory-bytes` by default.
   */
  connections: { standard: 4096, low: 1, high: 65_536 },
  /**
   * Client connections to all ports that have not logged in yet. Beyond it, a new one replaces one of
   * the host that has most, or one that is 3 s old. At most one for each 256 KiB of `memory-bytes` by default.
   */
  "login-connections": { standard: 2048, low: 1, high: 65_536 },
  /** Connections to the gRPC port that have sent nothing yet. */
  "silent-connections": { standard: 256, low: 1, high: 65_536 },
  /** Connections from peers. */
  "peer-connections": { standard: 256, low: 8, high: 65_536 },
  /** How long a new connection may send nothing. */
  "first-byte-ms": { standard: 5000, low: 10, high: 600_000 },
  /** How long a TLS handshake may take, on every port; SASL gets as long again. */
  "handshake-ms": { standard: 10_000, low: 10, high: 600_000 },
  /** A connection without calls is closed after this time, and so is one whose REST response is not read. */
  "idle-ms": { standard: 900_000, low: 1000, high: 86_400_000 },
  /** Clients must reconnect, with a valid certificate, after this time. 0: never. */
  "age-ms": { standard: 0, low: 0, high: 604_800_000 },
  /** Calls in progress per connection. */
  calls: { standard: 1024, low: 1, high: 65_536 },
  /** Requests in progress. As many readers again may wait for records. */
  requests: { standard: 8192, low: 1, high: 1_000_000 },
  /** Size of the appends in progress. Those above 16 MiB may have as much again. At most 1/16 of `memory-bytes` by default. */
  "append-bytes": { standard: 64 * MIB, low: 64 * KIB, high: 4 * GIB },
  /** Size of one batch, whatever topics allow. 0: 4 MiB, or the limit of a message + 1 MiB. */
  "batch-bytes": { standard: 0, low: 0, high: 64 * MIB },
  /** Size of one response to Read. */
  "read-bytes": { standard: 4 * MIB, low: 1024, high: 64 * MIB },
  /** Size of the responses to Read and Consume that one connection has not read yet. */
  "unread-bytes": { standard: 64 * MIB, low: 64 * KIB, high: 4 * GIB },
  /** Memory of all responses with records that clients have not read, for every API. Further reads wait. At most 1/8 of `memory-bytes` by default. */
  "response-bytes": { standard: 512 * MIB, low: 64 * KIB, high: 16 * GIB },
  /** Size of all gRPC requests above 16 KiB that have not begun yet. Beyond it, slow and new calls are refused. At most 1/16 of `memory-bytes` by default. */
  "grpc-arriving-bytes": { standard: 256 * MIB, low: 64 * KIB, high: 16 * GIB },
  /** How much a stream reads ahead of its consumer. A Fetch of one partition reads four times as much. */
  "read-ahead-bytes": { standard: 256 * KIB, low: 1024, high: 64 * MIB },
  /** Appends in progress per stream or Kafka connection. */
  "stream-window": { standard: 256, low: 1, high: 65_536 },
  /** Timeout of an append or a read. */
  "request-ms": { standard: 10_000, low: 10, high: 600_000 },
  /** How long a Read may wait for new records at the end of the log. */
  "wait-ms": { standard: 60_000, low: 0, high: 600_000 },
  /** Connections to the REST port. New ones replace others in the same way, or get 429. At most one for each 512 KiB of `memory-bytes` by default. */
  "rest-connections": { standard: 1024, low: 1, high: 65_536 },
  /** Size of all REST request bodies that are being received. Slow ones give way to new ones. At most 1/64 of `memory-bytes` by default. */
  "rest-body-bytes": { standard: 64 * MIB, low: 64 * KIB, high: 4 * GIB },
  /** How long a REST request may take to arrive. */
  "rest-request-ms": { standard: 30_000, low: 10, high: 600_000 },
  /** Size of one Kafka request. At most 1/6 of `memory-bytes` by default. */
  "kafka-request-bytes": { standard: 100 * MIB, low: 64 * KIB, high: GIB },
  /** Size of all Kafka requests above 16 KiB that have not begun yet. Half is for those above 2 MiB. At most 1/16 of `memory-bytes` by default. */
  "kafka-arriving-bytes": { standard: 256 * MIB, low: 128 * KIB, high: 16 * GIB },
  /** How long a Kafka request above 16 KiB may take to arrive, and a response to be read while memory is short. */
  "kafka-request-ms": { standard: 30_000, low: 10, high: 600_000 },
  /** A Kafka consumer with `group.protocol=consumer` loses its partitions after this much silence. */
  "kafka-session-ms": { standard: 45_000, low: 1000, high: 1_800_000 },
  /** Memory for the tables of the state, such as topics, producers and offsets. The least value among the voters counts. At most 1/6 of `memory-bytes` by default. */
  "table-bytes": { standard: 16 * GIB, low: MIB, high: 16 * GIB },
} as const satisfies Readonly<Record<string, Limit>>;

export type AgentLimitName = keyof typeof LIMITS;
export type Limits = Readonly<Record<AgentLimitName, number>>;

const names = Object.keys(LIMITS) as AgentLimitName[];

export const DEFAULT_LIMITS = Object.fromEntries(
  names.map((name) => [name, LIMITS[name].standard]),
) as Limits;

const RULE = "expected name=number,name=number,...";

/** Takes the text of a flag or a map from names to numbers. memory-shares.ts adds the others. */
export function limits(value: unknown): Partial<Limits> | ValueRefusal {
  const pairs = pairsOf(value);
  if (pairs === null) return new ValueRefusal(RULE);
  const given: Partial<Record<AgentLimitName, number>> = {};
  const seen = new Set<string>();
  for (const [name, text] of pairs) {
    const limit = names.find((known) => known === name);
    if (limit === undefined)
      return new ValueRefusal(`unknown limit ${name}; the limits are ${names.join(", ")}`);
    if (seen.has(name)) return new ValueRefusal(`${name} is given twice`);
    seen.add(name);
    const { low, high } = LIMITS[limit];
    const number = parseLimit(limit, text);
    if (Number.isNaN(number) || number < low || number > high) {
      return new ValueRefusal(`${name}: expected a whole number from ${low} to ${high}`);
    }
    given[limit] = number;
  }
  return given;
}

function parseLimit(name: AgentLimitName, text: string): number {
  if (name.endsWith("-ms")) return parseTime(text);
  return name.endsWith("-bytes") ? parseSize(text) : parseCount(text);
}

function pairsOf(value: unknown): [string, string][] | null {
  if (typeof value === "string") {
    const pairs = value.split(",").map((pair) => pair.trim().split("="));
    return pairs.every((pair) => pair.length === 2)
      ? pairs.map(([name = "", text = ""]) => [name.trim(), text.trim()])
      : null;
  }
  if (typeof value !== "object" || value === null || Array.isArray(value)) return null;
  return Object.entries(value).map(([name, text]) => [name, String(text)]);
}
