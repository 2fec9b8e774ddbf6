// The settings of `cairn agent`: each with its flag, its help text and the schema of its value.
// config.ts reads the values and checks how they fit together.

import { z } from "zod";
import { splitHostPort } from "../../base/address.ts";
import { FEATURE_LEVEL_DEFAULT, FEATURE_LEVEL_MAX } from "../../base/features.ts";
import {
  CLUSTER_SETTING_NAMES,
  CLUSTER_SETTINGS,
  type ClusterSettingName,
  formatSetting,
  parseSetting,
} from "../../entries/cluster-settings.ts";
import { encodeTags } from "../../gossip/codec/tags.ts";
import { OWN_TAGS } from "../../node/membership/candidates.ts";
import { listenerList, protocolMap } from "./kafka-config.ts";
import { limits } from "./limits.ts";
import { clusterIdOf, GOSSIP_PORT, isName, NAME_RULE, splitAddress } from "./member-names.ts";
import { fileNamed } from "./typed-text.ts";

export interface PeerAddress {
  readonly id: string;
  readonly address: string;
}

/**
 * A setting has the same name as a flag (--name), in the configuration file (name:) and, as
 * CAIRN_NAME, in the environment.
 */
export interface Setting {
  readonly name: string;
  /** The argument's name in --help. Empty for a switch. */
  readonly argument: string;
  readonly help: string;
  readonly schema: z.ZodType;
  /** The default, as it would be written in the configuration file. */
  readonly standard?: string | number | boolean;
}

const text = (message: string) => z.string({ error: message }).trim().min(1, { error: message });
const named = (message: string) =>
  text(message).transform((value, context): string => {
    const found = fileNamed(value);
    if ("file" in found) return found.file;
    context.addIssue({ code: "custom", message: found.fault });
    return z.NEVER;
  });
const file = named("expected a file name");

const onOff = z.union(
  [
    z.boolean(),
    z.stringFormat("yes", /^(?:true|1|yes|on)$/i).transform(() => true),
    z.stringFormat("no", /^(?:false|0|no|off)$/i).transform(() => false),
  ],
  { error: "expected true or false" },
);

const DURATION_RULE = "expected a number with s, m, h or d, such as 15m";
const UNIT_MS: Readonly<Record<string, number>> = { s: 1e3, m: 60e3, h: 3600e3, d: 86_400e3 };

/** 10 seconds to 10 years, in ms. */
const duration = z.string({ error: DURATION_RULE }).transform((value, context): number => {
  const [, digits = "", unit = ""] = /^(\d{1,6})([smhd])$/.exec(value.trim()) ?? [];
  const ms = Number(digits) * (UNIT_MS[unit] ?? 0);
  if (ms >= 10_000 && ms <= 3650 * 86_400_000) return ms;
  const message = ms === 0 ? DURATION_RULE : "expected 10s to 3650d";
  context.addIssue({ code: "custom", message });
  return z.NEVER;
});

const memberName = z
  .string({ error: `expected a name: ${NAME_RULE}` })
  .refine(isName, { error: `expected a name: ${NAME_RULE}` });

const PEERS_RULE = "expected id=host:port,id=host:port,...";

/** Takes the text of a flag, a list of such texts, or a map from id to host:port. */
const peers = z.unknown().transform((value, context): PeerAddress[] => {
  const refuse = (message: string) => {
    context.addIssue({ code: "custom", message });
    return z.NEVER;
  };
  const pairs = pairsOf(value);
  if (pairs === null || pairs.length === 0) return refuse(PEERS_RULE);
  const seen = new Map<string, string>();
  for (const [id, address] of pairs) {
    if (!isName(id)) return refuse(`${PEERS_RULE}; "${id}" is not a name: ${NAME_RULE}`);
    if (splitAddress(address) === null) {
      return refuse(
        `${PEERS_RULE}; "${address}" of ${id} is not host:port with a port from 1 to 65535`,
      );
    }
    if (seen.has(id)) return refuse(`the member ${id} is listed twice`);
    for (const [other, taken] of seen) {
      if (taken === address) return refuse(`${other} and ${id} have the same address ${address}`);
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
  context.addIssue({ code: "custom", message: BIND_RULE });
  return z.NEVER;
});

const plainAddress = z.unknown().transform((value, context): { host: string; port: number } => {
  const address = typeof value === "string" ? splitAddress(value) : null;
  if (address !== null) return address;
  context.addIssue({ code: "custom", message: "expected host:port with a port from 1 to 65535" });
  return z.NEVER;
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
  context.addIssue({ code: "custom", message: JOIN_RULE });
  return z.NEVER;
});

const TAGS_RULE = "expected name=value,name=value,...";

/** Takes the text of a flag, a list of such texts, or a map. */
const tags = z.unknown().transform((value, context): Record<string, string> => {
  const refuse = (message: string) => {
    context.addIssue({ code: "custom", message });
    return z.NEVER;
  };
  const pairs = pairsOf(value);
  if (pairs === null || pairs.some(([name]) => name === "")) return refuse(TAGS_RULE);
  const taken = pairs.find(([name]) => OWN_TAGS.includes(name));
  if (taken !== undefined)
    return refuse(`the tag ${taken[0]} is set by the node itself: choose another name`);
  const chosen = Object.fromEntries(pairs);
  const length = encodeTags(new Map(pairs)).length;
  if (length > CHOSEN_TAGS_BYTES_MAX) {
    return refuse(`the tags take ${length} bytes; the limit is ${CHOSEN_TAGS_BYTES_MAX}`);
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

const tlsFile = (name: string, help: string): [string, Setting] => [
  name,
  { name, argument: "FILE", help, schema: file },
];

function setting(
  name: string,
  argument: string,
  what: string,
  schema: z.ZodType,
  standard?: string | number | boolean,
): [string, Setting] {
  if (standard === undefined) return [name, { name, argument, help: what, schema }];
  return [name, { name, argument, help: `${what} [${standard}]`, schema, standard }];
}

/** The unit of a number with this argument, for errors. */
const UNITS: Readonly<Record<string, string>> = {
  MS: "milliseconds",
  BYTES: "bytes",
  SECONDS: "seconds",
  PORT: "a port",
  N: "a number of voters",
};

/** A setting that is a whole number. */
function amount(
  name: string,
  argument: string,
  what: string,
  [low, high = Number.MAX_SAFE_INTEGER]: readonly [low: number, high?: number],
  standard?: number,
): [string, Setting] {
  const error = `expected ${UNITS[argument]} from ${low} to ${high}`;
  const digits = z
    .string({ error })
    .regex(/^\d{1,15}$/, { error })
    .transform(Number);
  const isInRange = (value: number) => {
    return Number.isSafeInteger(value) && value >= low && value <= high;
  };
  const schema = z.union([z.number({ error }), digits], { error }).refine(isInRange, { error });
  return setting(name, argument, what, schema, standard);
}

/** Also takes -1, "unlimited" or a huge number, which leave the setting unset. */
function orUnlimited([name, limit]: [string, Setting]): [string, Setting] {
  const unset = (value: unknown) => {
    const isUnlimited = value === "unlimited" || Number(value) === -1 || Number(value) >= 1e15;
    return isUnlimited ? undefined : value;
  };
  return [name, { ...limit, schema: z.preprocess(unset, limit.schema.optional()) }];
}

/** A setting that is one of several words. */
function choice(name: string, argument: string, words: string[], standard: string) {
  const what = `${words.slice(0, -1).join(", ")} or ${words.at(-1)}`;
  return setting(name, argument, what, z.enum(words, { error: `expected ${what}` }), standard);
}

/** A setting of the cluster. It counts only while the log has no value for it. */
function firstSetting(name: ClusterSettingName): [string, Setting] {
  const { unit, help, standard } = CLUSTER_SETTINGS[name];
  const schema = z.unknown().transform((given, context): number => {
    const value = parseSetting(name, given);
    if (typeof value === "number") return value;
    context.addIssue({ code: "custom", message: value });
    return z.NEVER;
  });
  const argument = { ms: "TIME", bytes: "SIZE", count: "N", switch: "on|off" }[unit];
  return setting(name, argument, `${help} [${formatSetting(name, standard)}]`, schema);
}

/** In the order of --help. `config-file` cannot be set in the file itself. */
export const SETTINGS: ReadonlyMap<string, Setting> = new Map([
  setting("config-file", "FILE", "YAML file with these settings", file),
  setting(
    "data-dir",
    "DIR",
    "where the log is kept [~/.local/share/cairn]",
    named("expected a directory"),
  ),
  setting("node-name", "NAME", "unique name; do not change it later [host name]", memberName),
  setting("peers", "LIST", "the members: name=host:port,...", peers),
  setting("auto-replace-wiped", "BOOL", "replace a member that lost its disk", onOff, true),
  amount(
    "feature-level",
    "N",
    "the highest feature level to use; 0 allows a downgrade",
    [0, FEATURE_LEVEL_MAX],
    FEATURE_LEVEL_DEFAULT,
  ),
  setting("bootstrap", "", "start a new cluster of one node", onOff),
  setting("cluster-id", "ID", "a name or 32 hex digits [from the peers]", clusterId),
  setting(
    "give-up-founding",
    "ID",
    "set cluster ID aside and join the other one",
    z.string().regex(/^[0-9a-f]{32}$/, { error: "expected 32 hex digits, as the log names them" }),
  ),
  setting("stateful-set", "NAME", "in Kubernetes: follow the replicas of this one", memberName),
  amount("bootstrap-expect", "N", "start a new cluster when N nodes have met", [1, 99]),
  amount(
    "dead-server-cleanup",
    "SECONDS",
    "remove members that failed this long [never]",
    [1, 31_536_000],
  ),
  setting("bind-addr", "HOST[:PORT]", "listen here; PORT is for gossip [127.0.0.1]", bindAddress),
  setting("advertise-addr", "HOST[:PORT]", "where others reach this node [bind-addr]", bindAddress),
  amount("rpc-port", "PORT", "gRPC and peer port [as in peers, else 8400]", [1, 65_535]),
  setting("start-join-addrs", "LIST", "gossip addresses to join: host:port,...", startJoinAddrs),
  setting("tags", "LIST", "labels that gossip shows: name=value,...", tags),
  setting("gossip-keyring-file", "FILE", "encrypt gossip with the keys in this file", file),
  choice("gossip-encryption", "STAGE", ["accept", "send", "require"], "require"),
  setting("certs-dir", "DIR", "has ca.pem, NAME.pem and NAME-key.pem", file),
  tlsFile("server-tls-cert-file", "certificate shown to clients, PEM"),
  tlsFile("server-tls-key-file", "its key"),
  tlsFile("server-tls-ca-file", "authorities of clients' certificates"),
  tlsFile("peer-tls-cert-file", "certificate shown to members, PEM"),
  tlsFile("peer-tls-key-file", "its key"),
  tlsFile("peer-tls-ca-file", "authorities of members' certificates"),
  setting("acl-model-file", "FILE", "Casbin model [subject, object, action]", file),
  setting("acl-policy-file", "FILE", "access rules [root may do everything]", file),
  setting("allow-everyone", "", "no access rules; for development and tests", onOff),
  setting("rest-addr", "HOST:PORT", "serve REST here [off]", plainAddress),
  setting("kafka-listeners", "LIST", "serve Kafka clients: NAME://host:port,...", listenerList),
  setting("kafka-advertised-listeners", "LIST", "where they reach them", listenerList),
  setting("kafka-listener-security-protocol-map", "LIST", "NAME:PROTOCOL,...", protocolMap),
  setting("kafka-addr", "HOST:PORT", "a Kafka listener without a name [off]", plainAddress),
  setting("kafka-advertised-addr", "HOST:PORT", "where they reach it [kafka-addr]", plainAddress),
  setting("kafka-plaintext", "", "no TLS, all are root; on loopback only", onOff),
  setting("kafka-users-file", "FILE", "passwords for SASL, from cairn users", file),
  setting("kafka-auto-create-topics", "", "create topics on first use", onOff),
  setting("loghouse", "BOOL", "answer as Loghouse's clients expect", onOff, false),
  setting("metrics-addr", "HOST:PORT", "serve metrics and probes here [off]", plainAddress),
  setting("limits", "LIST", "connections=100,... (docs/reference.md)", limits),
  choice("index", "KIND", ["auto", "mmap", "file"], "auto"),
  setting("direct-writes", "BOOL", "make small disk writes synchronously", onOff, true),
  setting("warm-up", "BOOL", "has no effect; accepted for old settings", onOff, false),
  setting("record", "DIR", "record all events, for cairn sim --replay", file),
  amount("election-timeout-ms", "MS", "elect after MS..2*MS without a leader", [20, 600_000], 1000),
  amount("heartbeat-ms", "MS", "heartbeat interval [election timeout / 5]", [5, 60_000]),
  amount(
    "segment-bytes",
    "BYTES",
    "size of a log segment",
    [65_536, 1_073_741_824],
    64 * 1024 * 1024,
  ),
  orUnlimited(
    amount(
      "retention-bytes",
      "BYTES",
      "only for the topic `default`: size of the log [unlimited]",
      [65_536],
    ),
  ),
  orUnlimited(
    amount(
      "retention-ms",
      "MS",
      "only for the topic `default`: age of records [unlimited]",
      [1000],
    ),
  ),
  ...CLUSTER_SETTING_NAMES.map(firstSetting),
  setting(
    "backup-to",
    "ADDRESS",
    "back up to s3://bucket/path, and start from there [off]",
    z.string().regex(/^s3:\/\/[^/]/, { error: "expected s3://bucket/path" }),
  ),
  setting("backup-every", "TIME", "time between backups, such as 15m", duration, "24h"),
  setting("backup-keep", "TIME", "delete older backups, such as 30d [never]", duration),
  setting("backup-key-file", "FILE", "keys that encrypt backups [none]", file),
  setting("s3-endpoint", "URL", "server of backup-to [Amazon's]", text("expected a URL")),
  setting("s3-credentials-dir", "DIR", "has the files AWS_ACCESS_KEY_ID, ...", file),
  amount("record-bytes-max", "BYTES", "largest record", [1, 16_777_216], 1024 * 1024),
  amount("stop-timeout-ms", "MS", "longest time for a clean stop", [100, 600_000], 10_000),
  choice("log-level", "LEVEL", ["debug", "info", "warn", "error"], "info"),
]);

/** The settings that `cairn agent --help` lists. --help-all lists all of them. */
export const EVERYDAY_SETTINGS: ReadonlySet<string> = new Set([
  "config-file",
  "data-dir",
  "node-name",
  "peers",
  "bootstrap",
  "bind-addr",
  "advertise-addr",
  "rpc-port",
  "start-join-addrs",
  "certs-dir",
  "acl-policy-file",
  "metrics-addr",
]);

/** The name of a setting in the environment. */
export function environmentName(key: string): string {
  return `CAIRN_${key.toUpperCase().replaceAll("-", "_")}`;
}
