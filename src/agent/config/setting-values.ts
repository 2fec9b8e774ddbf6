// The kinds of values that settings have. Each parser takes the text of a flag or a variable, and
// what YAML or a program can give instead of that text.

import path from "node:path";
import { isBucketAddress } from "../../adapters/object-store/object-store.ts";
import { splitHostPort } from "../../core/base/address.ts";
import {
  parseCount,
  parseSize,
  parseTime,
  validateRetention,
} from "../../core/base/encoding/units.ts";
import { BASE_LEVEL, FEATURE_LEVEL_MAX } from "../../core/base/features.ts";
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

/** Why a parser does not accept a value. */
export class ValueRefusal {
  readonly why: string;

  constructor(why: string) {
    this.why = why;
  }
}

export type Parser<Value> = (given: unknown) => Value | ValueRefusal;

export interface SettingKind<Value = unknown> {
  /** The argument's name in --help. Empty for a switch. */
  readonly argument: string;
  readonly parse: Parser<Value>;
}

export function kind<Value>(argument: string, parse: Parser<Value>): SettingKind<Value> {
  return { argument, parse };
}

export interface PeerAddress {
  readonly id: string;
  readonly address: string;
}

/** Takes a text that is not blank, and passes it on without surrounding spaces. */
function text<Value>(rule: string, parse: (text: string) => Value | ValueRefusal): Parser<Value> {
  return (given) =>
    typeof given === "string" && given.trim() !== "" ? parse(given.trim()) : new ValueRefusal(rule);
}

/** People write these to switch a setting on or off. */
const NO_PATH = /^(?:null|true|false|on|off|yes|no|none)$/i;

function fileOf(value: string): string | ValueRefusal {
  if (NO_PATH.test(value))
    return new ValueRefusal(
      `expected a path: leave the setting out, or write ./${value} for that name`,
    );
  const found = fileNamed(value);
  return "file" in found ? found.file : new ValueRefusal(found.fault);
}

const file = text("expected a file name", fileOf);

const STORE_RULE = "expected s3://bucket/path or a folder";

/** A folder becomes an absolute path, because backups name it. */
const store = text(STORE_RULE, (value): string | ValueRefusal => {
  if (isBucketAddress(value))
    return /^s3:\/\/[^/]/.test(value) ? value.replace(/\/+$/, "") : new ValueRefusal(STORE_RULE);
  const folder = fileOf(value);
  return folder instanceof ValueRefusal ? folder : path.resolve(folder);
});

function onOff(value: unknown): boolean | ValueRefusal {
  if (typeof value === "boolean") return value;
  if (typeof value === "string" && /^(?:true|1|yes|on)$/i.test(value)) return true;
  if (typeof value === "string" && /^(?:false|0|no|off)$/i.test(value)) return false;
  return new ValueRefusal("expected true or false");
}

const DURATION_RULE = "expected a number with s, m, h, d or w, such as 15m";

/** 10 seconds to 10 years, in ms. */
const duration = text(DURATION_RULE, (value): number | ValueRefusal => {
  const ms = parseTime(value, Number.NaN);
  if (ms >= 10_000 && ms <= 3650 * 86_400_000) return ms;
  return new ValueRefusal(Number.isNaN(ms) ? DURATION_RULE : "expected 10s to 3650d");
});

function memberName(value: unknown): string | ValueRefusal {
  if (typeof value === "string" && isName(value)) return value;
  return new ValueRefusal(`expected a name: ${NAME_RULE}`);
}

const PEERS_RULE = "expected id=host:port,id=host:port,...";

/** Takes the text of a flag, a list of such texts, or a map from id to host:port. */
function peers(value: unknown): PeerAddress[] | ValueRefusal {
  const pairs = pairsOf(value);
  if (pairs === null || pairs.length === 0) return new ValueRefusal(PEERS_RULE);
  const seen = new Map<string, string>();
  for (const [id, address] of pairs) {
    if (!isName(id)) return new ValueRefusal(`${PEERS_RULE}; "${id}" is not a name: ${NAME_RULE}`);
    if (splitAddress(address) === null) {
      return new ValueRefusal(
        `${PEERS_RULE}; "${address}" of ${id} is not host:port with a port from 1 to 65535`,
      );
    }
    if (seen.has(id)) return new ValueRefusal(`the member ${id} is listed twice`);
    for (const [other, taken] of seen) {
      if (taken === address)
        return new ValueRefusal(`${other} and ${id} have the same address ${address}`);
    }
    seen.set(id, address);
  }
  return [...seen].map(([id, address]) => ({ id, address }));
}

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

const bindAddress = text(BIND_RULE, (value): BindAddress | ValueRefusal => {
  const isBareV6 = /^[0-9A-Fa-f]*:[0-9A-Fa-f:.]*:[0-9A-Fa-f.]*$/.test(value);
  const parts = splitHostPort(isBareV6 ? `[${value}]` : value, 0);
  const hasPort = !isBareV6 && /:\d+$/.test(value);
  if (parts !== null && (!hasPort || parts.port > 0)) {
    return { host: parts.host, gossipPort: hasPort ? parts.port : null };
  }
  return new ValueRefusal(BIND_RULE);
});

function plainAddress(value: unknown): { host: string; port: number } | ValueRefusal {
  const address = typeof value === "string" ? splitAddress(value) : null;
  if (address !== null) return address;
  return new ValueRefusal("expected host:port with a port from 1 to 65535");
}

/** Leaves room for the node's own tags in META_BYTES_MAX. */
const CHOSEN_TAGS_BYTES_MAX = 200;

const JOIN_RULE = "expected host:port,host:port,... of members' gossip";

/** Takes the text of a flag or a list of such texts. */
function startJoinAddrs(value: unknown): string[] | ValueRefusal {
  const items = typeof value === "string" ? value.split(",") : value;
  const addresses = Array.isArray(items) ? items.map((item) => String(item).trim()) : [];
  if (
    addresses.length > 0 &&
    addresses.every((each) => splitHostPort(each, GOSSIP_PORT) !== null)
  ) {
    return addresses;
  }
  return new ValueRefusal(JOIN_RULE);
}

const TAGS_RULE = "expected name=value,name=value,...";

/** Takes the text of a flag, a list of such texts, or a map. */
function tags(value: unknown): Record<string, string> | ValueRefusal {
  const pairs = pairsOf(value);
  if (pairs === null || pairs.some(([name]) => name === "")) return new ValueRefusal(TAGS_RULE);
  const taken = pairs.find(([name]) => OWN_TAGS.includes(name));
  if (taken !== undefined)
    return new ValueRefusal(`the tag ${taken[0]} is set by the node itself: choose another name`);
  const chosen = Object.fromEntries(pairs);
  const length = encodeTags(new Map(pairs)).length;
  if (length > CHOSEN_TAGS_BYTES_MAX) {
    return new ValueRefusal(`the tags take ${length} bytes; the limit is ${CHOSEN_TAGS_BYTES_MAX}`);
  }
  return chosen;
}

/** 32 hex digits are used as they are, any other name by its hash. */
function clusterId(given: unknown): string | ValueRefusal {
  const value = Number.isFinite(given) ? String(given) : given;
  if (typeof value !== "string") return new ValueRefusal("expected a name or 32 hex digits");
  if (value.trim() === "" || value.length > 200)
    return new ValueRefusal("expected a name of 1 to 200 characters, or 32 hex digits");
  if (/^[0-9a-fA-F]{32}$/.test(value)) return value.toLowerCase();
  // Macs write é as two characters, and others as one.
  return clusterIdOf(`name ${value.normalize()}`);
}

const RACK_RULE = "expected a name of 1 to 255 bytes, such as eu-west-1a";

const rack = text(RACK_RULE, (value): string | ValueRefusal => {
  if (Buffer.byteLength(value) > 255) return new ValueRefusal(RACK_RULE);
  if (value !== ANY_RACK) return value;
  return new ValueRefusal(
    `consumers use "${ANY_RACK}" to read from any follower: choose another name`,
  );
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
): SettingKind<number> {
  return kind(argument, (given) => {
    const value = typeof given === "string" ? PARSERS[argument](given) : given;
    if (typeof value === "number" && Number.isSafeInteger(value) && value >= low && value <= high)
      return value;
    return new ValueRefusal(`expected ${UNITS[argument]} from ${low} to ${high}`);
  });
}

export const FEATURE_LEVEL: SettingKind<number> = kind("N", (given) => {
  const level = amount("N", 0, FEATURE_LEVEL_MAX).parse(given);
  if (typeof level !== "number" || level >= BASE_LEVEL) return level;
  return new ValueRefusal(
    `this version runs at no level below ${BASE_LEVEL}: remove the setting from every member`,
  );
});

/** Refuses a time that may be meant as months. */
export function asRetention({ argument, parse }: SettingKind<number>): SettingKind<number> {
  return kind(argument, (value) => {
    const ambiguity = validateRetention(String(value));
    return ambiguity === null ? parse(value) : new ValueRefusal(ambiguity);
  });
}

/** Also takes -1, "unlimited" or a huge number, which leave the setting unset. */
export function orUnlimited({ argument, parse }: SettingKind<number>): SettingKind<number | null> {
  return kind(argument, (value) => {
    const isUnlimited = value === "unlimited" || Number(value) === -1 || Number(value) >= 1e15;
    return isUnlimited || value === undefined ? null : parse(value);
  });
}

/** The value of a setting of the cluster. */
export function clusterValue(name: ClusterSettingName): SettingKind<number> {
  const parse: Parser<number> = (given) => {
    const value = parseSetting(name, given);
    return typeof value === "number" ? value : new ValueRefusal(value);
  };
  const { unit, words = [] } = CLUSTER_SETTINGS[name];
  const word = words.join("|");
  return kind({ ms: "TIME", bytes: "SIZE", count: "N", switch: "on|off", word }[unit], parse);
}

/** A text that matches `pattern`. */
export function matching(argument: string, pattern: RegExp, rule: string): SettingKind<string> {
  return kind(argument, (value) =>
    typeof value === "string" && pattern.test(value) ? value : new ValueRefusal(rule),
  );
}

/** One of `words`. */
export function oneOf<Word extends string>(
  argument: string,
  words: readonly Word[],
  rule: string,
): SettingKind<Word> {
  return kind(argument, (value) => words.find((word) => word === value) ?? new ValueRefusal(rule));
}

export const FILE = kind("FILE", file);
export const DIR = kind("DIR", file);
export const DATA_DIR = kind("DIR", text("expected a directory", fileOf));
/** A flag without an argument. */
export const SWITCH = kind("", onOff);
export const BOOL = kind("BOOL", onOff);
export const TIME = kind("TIME", duration);
export const NAME = kind("NAME", memberName);
export const CLUSTER_ID = kind("ID", clusterId);
export const STORE = kind("ADDRESS", store);
export const ENDPOINT = kind("URL", text("expected a URL", String));
export const S3_NAME = kind("NAME", text("expected a name", String));
export const ADDRESS = kind("HOST:PORT", plainAddress);
export const BIND_ADDRESS = kind("HOST[:PORT]", bindAddress);
export const PEERS = kind("LIST", peers);
export const JOIN_ADDRESSES = kind("LIST", startJoinAddrs);
export const RACK = kind("NAME", rack);
export const TAGS = kind("LIST", tags);
