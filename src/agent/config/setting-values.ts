// The kinds of values that settings have. Each schema takes the text of a flag or a variable, and
// what YAML or a program can give instead of that text.

import path from "node:path";
import { z } from "zod";
import { isBucketAddress } from "../../adapters/object-store/object-store.ts";
import { splitHostPort } from "../../core/base/address.ts";
import { parseCount, parseSize, parseTime } from "../../core/base/encoding/units.ts";
import { ANY_RACK } from "../../core/base/kafka-addresses.ts";
import {
  CLUSTER_SETTINGS,
  type ClusterSettingName,
  parseSetting,
} from "../../core/entries/cluster-settings.ts";
import { encodeTags } from "../../core/gossip/codec/tags.ts";
import { OWN_TAGS } from "../../core/node/membership/candidates.ts";
import { clusterIdOf, GOSSIP_PORT, isName, NAME_RULE, splitAddress } from "./member-names.ts";
import { fileNamed } from "./typed-text.ts";

export interface Kind<Value = unknown> {
  /** The argument's name in --help. Empty for a switch. */
  readonly argument: string;
  readonly schema: z.ZodType<Value>;
}

export function kind<Value>(argument: string, schema: z.ZodType<Value>): Kind<Value> {
  return { argument, schema };
}

/** Refuses the value that a schema's transform was given. */
export function refuse(context: z.RefinementCtx, message: string): never {
  context.addIssue({ code: "custom", message });
  return z.NEVER;
}

export interface PeerAddress {
  readonly id: string;
  readonly address: string;
}

const text = (message: string) => z.string({ error: message }).trim().min(1, { error: message });
const named = (message: string) =>
  text(message).transform((value, context): string => {
    const found = fileNamed(value);
    if ("file" in found) return found.file;
    return refuse(context, found.fault);
  });
const file = named("expected a file name");

const STORE_RULE = "expected s3://bucket/path or a folder";

/** A folder becomes an absolute path, because backups name it. */
const store = text(STORE_RULE).transform((value, context): string => {
  if (isBucketAddress(value))
    return /^s3:\/\/[^/]/.test(value) ? value.replace(/\/+$/, "") : refuse(context, STORE_RULE);
  const found = fileNamed(value);
  return "file" in found ? path.resolve(found.file) : refuse(context, found.fault);
});

const onOff = z.union(
  [
    z.boolean(),
    z.stringFormat("yes", /^(?:true|1|yes|on)$/i).transform(() => true),
    z.stringFormat("no", /^(?:false|0|no|off)$/i).transform(() => false),
  ],
  { error: "expected true or false" },
);

const DURATION_RULE = "expected a number with s, m, h or d, such as 15m";

/** 10 seconds to 10 years, in ms. */
const duration = z.string({ error: DURATION_RULE }).transform((value, context): number => {
  const ms = parseTime(value.trim(), Number.NaN);
  if (ms >= 10_000 && ms <= 3650 * 86_400_000) return ms;
  const message = Number.isNaN(ms) ? DURATION_RULE : "expected 10s to 3650d";
  return refuse(context, message);
});

const memberName = z
  .string({ error: `expected a name: ${NAME_RULE}` })
  .refine(isName, { error: `expected a name: ${NAME_RULE}` });

const PEERS_RULE = "expected id=host:port,id=host:port,...";

/** Takes the text of a flag, a list of such texts, or a map from id to host:port. */
const peers = z.unknown().transform((value, context): PeerAddress[] => {
  const pairs = pairsOf(value);
  if (pairs === null || pairs.length === 0) return refuse(context, PEERS_RULE);
  const seen = new Map<string, string>();
  for (const [id, address] of pairs) {
    if (!isName(id)) return refuse(context, `${PEERS_RULE}; "${id}" is not a name: ${NAME_RULE}`);
    if (splitAddress(address) === null) {
      return refuse(
        context,
        `${PEERS_RULE}; "${address}" of ${id} is not host:port with a port from 1 to 65535`,
      );
    }
    if (seen.has(id)) return refuse(context, `the member ${id} is listed twice`);
    for (const [other, taken] of seen) {
      if (taken === address)
        return refuse(context, `${other} and ${id} have the same address ${address}`);
    }
    seen.set(id, address);
  }
  return [...seen].map(([id, address]) => ({ id, address }));
});

function pairsOf(value: unknown): [string, string][] | null {
  if (typeof value === "string") return splitPairs(value.split(","));
  if (Array.isArray(value)) return splitPairs(value.map(String));
  if (typeof value === "object" && value !== null) {
    return Object.entries(value).map(([id, address]) => [id, String(address)]);
  }
  return null;
}

function splitPairs(items: readonly string[]): [string, string][] | null {
  const pairs: [string, string][] = [];
  for (const item of items) {
    const at = item.indexOf("=");
    if (at < 0) return null;
    pairs.push([item.slice(0, at).trim(), item.slice(at + 1).trim()]);
  }
  return pairs;
}

/** Where to listen. The gossip port is null if only a host was given. */
export interface BindAddress {
  readonly host: string;
  readonly gossipPort: number | null;
}

const BIND_RULE = "expected a host name or an IP address, or host:port for gossip";

const bindAddress = text(BIND_RULE).transform((value, context): BindAddress => {
  const isBareV6 = /^[0-9A-Fa-f]*:[0-9A-Fa-f:.]*:[0-9A-Fa-f.]*$/.test(value);
  const parts = splitHostPort(isBareV6 ? `[${value}]` : value, 0);
  const hasPort = !isBareV6 && /:\d+$/.test(value);
  if (parts !== null && (!hasPort || parts.port > 0)) {
    return { host: parts.host, gossipPort: hasPort ? parts.port : null };
  }
  return refuse(context, BIND_RULE);
});

const plainAddress = z.unknown().transform((value, context): { host: string; port: number } => {
  const address = typeof value === "string" ? splitAddress(value) : null;
  if (address !== null) return address;
  return refuse(context, "expected host:port with a port from 1 to 65535");
});

/** Leaves room for the node's own tags in META_BYTES_MAX. */
const CHOSEN_TAGS_BYTES_MAX = 200;

const JOIN_RULE = "expected host:port,host:port,... of members' gossip";

/** Takes the text of a flag or a list of such texts. */
const startJoinAddrs = z.unknown().transform((value, context): string[] => {
  const items = typeof value === "string" ? value.split(",") : value;
  const addresses = Array.isArray(items) ? items.map((item) => String(item).trim()) : [];
  if (
    addresses.length > 0 &&
    addresses.every((each) => splitHostPort(each, GOSSIP_PORT) !== null)
  ) {
    return addresses;
  }
  return refuse(context, JOIN_RULE);
});

const TAGS_RULE = "expected name=value,name=value,...";

/** Takes the text of a flag, a list of such texts, or a map. */
const tags = z.unknown().transform((value, context): Record<string, string> => {
  const pairs = pairsOf(value);
  if (pairs === null || pairs.some(([name]) => name === "")) return refuse(context, TAGS_RULE);
  const taken = pairs.find(([name]) => OWN_TAGS.includes(name));
  if (taken !== undefined)
    return refuse(context, `the tag ${taken[0]} is set by the node itself: choose another name`);
  const chosen = Object.fromEntries(pairs);
  const length = encodeTags(new Map(pairs)).length;
  if (length > CHOSEN_TAGS_BYTES_MAX) {
    return refuse(context, `the tags take ${length} bytes; the limit is ${CHOSEN_TAGS_BYTES_MAX}`);
  }
  return chosen;
});

/** 32 hex digits are used as they are, any other name by its hash. */
const clusterId = z
  .union([z.string(), z.number().transform(String)], { error: "expected a name or 32 hex digits" })
  .refine((value) => value.trim() !== "" && value.length <= 200, {
    error: "expected a name of 1 to 200 characters, or 32 hex digits",
  })
  .transform((value) =>
    // Macs write é as two characters, and others as one.
    /^[0-9a-fA-F]{32}$/.test(value)
      ? value.toLowerCase()
      : clusterIdOf(`name ${value.normalize()}`),
  );

const RACK_RULE = "expected a name of 1 to 255 bytes, such as eu-west-1a";

const rack = text(RACK_RULE)
  .refine((value) => Buffer.byteLength(value) <= 255, { error: RACK_RULE })
  .refine((value) => value !== ANY_RACK, {
    error: `consumers use "${ANY_RACK}" to read from any follower: choose another name`,
  });

/** The unit of a number with this argument, for errors. */
const UNITS = {
  MS: "milliseconds",
  BYTES: "bytes",
  SECONDS: "seconds",
  PORT: "a port",
  N: "a number of voters",
} as const;

const PARSERS: Readonly<Record<keyof typeof UNITS, (text: string) => number>> = {
  MS: parseTime,
  BYTES: parseSize,
  SECONDS: (text) => parseTime(text, 1000) / 1000,
  PORT: parseCount,
  N: parseCount,
};

/** A whole number. A time or a size may have a unit. */
export function amount(
  argument: keyof typeof UNITS,
  low: number,
  high: number = Number.MAX_SAFE_INTEGER,
): Kind<number> {
  const error = `expected ${UNITS[argument]} from ${low} to ${high}`;
  const digits = z.string({ error }).transform((given) => PARSERS[argument](given));
  const isInRange = (value: number) => Number.isSafeInteger(value) && value >= low && value <= high;
  return kind(
    argument,
    z.union([z.number({ error }), digits], { error }).refine(isInRange, { error }),
  );
}

/** Also takes -1, "unlimited" or a huge number, which leave the setting unset. */
export function orUnlimited({ argument, schema }: Kind<number>): Kind<number | null> {
  const unset = (value: unknown) => {
    const isUnlimited = value === "unlimited" || Number(value) === -1 || Number(value) >= 1e15;
    return isUnlimited ? undefined : value;
  };
  return kind(
    argument,
    z.preprocess(unset, schema.optional()).transform((limit) => limit ?? null),
  );
}

/** The value of a setting of the cluster. */
export function clusterValue(name: ClusterSettingName): Kind<number> {
  const schema = z.unknown().transform((given, context): number => {
    const value = parseSetting(name, given);
    return typeof value === "number" ? value : refuse(context, value);
  });
  const { unit, words = [] } = CLUSTER_SETTINGS[name];
  const word = words.join("|");
  return kind({ ms: "TIME", bytes: "SIZE", count: "N", switch: "on|off", word }[unit], schema);
}

/** A text that matches `pattern`. */
export function matching(argument: string, pattern: RegExp, error: string): Kind<string> {
  return kind(argument, z.string().regex(pattern, { error }));
}

export const FILE = kind("FILE", file);
export const DIR = kind("DIR", file);
export const DATA_DIR = kind("DIR", named("expected a directory"));
/** A flag without an argument. */
export const SWITCH = kind("", onOff);
export const BOOL = kind("BOOL", onOff);
export const TIME = kind("TIME", duration);
export const NAME = kind("NAME", memberName);
export const CLUSTER_ID = kind("ID", clusterId);
export const STORE = kind("ADDRESS", store);
export const ENDPOINT = kind("URL", text("expected a URL"));
export const S3_NAME = kind("NAME", text("expected a name"));
export const ADDRESS = kind("HOST:PORT", plainAddress);
export const BIND_ADDRESS = kind("HOST[:PORT]", bindAddress);
export const PEERS = kind("LIST", peers);
export const JOIN_ADDRESSES = kind("LIST", startJoinAddrs);
export const RACK = kind("NAME", rack);
export const TAGS = kind("LIST", tags);
