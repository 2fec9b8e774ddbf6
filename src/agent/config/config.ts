// The configuration of a node. A flag takes precedence over the environment, that over the
// configuration file, and that over the default. Checks the rules between settings; settings.ts
// checks single values. Every error is one line with the setting and where its value came from.

import { hostname } from "node:os";
import path from "node:path";
import { AGEING_LEVEL } from "../../base/features.ts";
import { CLUSTER_SETTING_NAMES, type SettingChanges } from "../../entries/cluster-settings.ts";
import type { EncryptionStage } from "../../gossip-host/gossip-encryption.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { readText } from "../../terminal/text-file.ts";
import { AUTHORITY_BASE, certificateFiles } from "../security/certificate-files.ts";
import { type PodName, podNameOf } from "../stateful-set.ts";
import { parseConfigFile } from "./config-file.ts";
import { clusterIdOfLog, defaultDataDir } from "./data-dir.ts";
import { buildKafka, type KafkaConfig } from "./kafka-config.ts";
import { isKubernetesVariable } from "./kubernetes-variables.ts";
import { DEFAULT_LIMITS, type Limits } from "./limits.ts";
import {
  bracketed,
  clusterIdOf,
  GOSSIP_PORT,
  isUnspecified,
  splitAddress,
} from "./member-names.ts";
import { type BindAddress, environmentName, type PeerAddress, SETTINGS } from "./settings.ts";
import { faultOfText } from "./typed-text.ts";

export interface TlsFiles {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
}

/** The complete configuration of one agent, with defaults filled in. */
export interface AgentConfig {
  readonly dataDir: string;
  readonly nodeName: string;
  readonly clusterId: string;
  /**
   * The id was derived from the members' names. An existing log, or a cluster that the node joins,
   * may have another one.
   */
  readonly isClusterIdDerived: boolean;
  /** See NodeOptions.givesUpFounding. */
  readonly givesUpFounding: string | null;
  /** Where other members reach this node: its address in `peers`, or else where it listens. */
  readonly address: string;
  /** Includes this node. Sorted by id. */
  readonly members: readonly PeerAddress[];
  /** Whether an empty data directory may start a new cluster without gossip. */
  readonly mayCreate: boolean;
  /** Null: this node is no pod, or its cluster does not follow the replicas of a StatefulSet. */
  readonly pod: PodName | null;
  /** Null: no gossip; the members are those in `peers`. */
  readonly gossip: GossipConfig | null;
  readonly listenHost: string;
  readonly listenPort: number;
  readonly serverTls: TlsFiles | null;
  readonly peerTls: TlsFiles | null;
  readonly aclModelFile: string | null;
  readonly aclPolicyFile: string | null;
  /** No access rules apply, and without certificates gRPC and REST serve everyone. */
  readonly allowsEveryone: boolean;
  /** Null: no REST server. */
  readonly rest: { readonly host: string; readonly port: number } | null;
  /** Null: no listener for Kafka clients. */
  readonly kafka: KafkaConfig | null;
  /** Also sets the fields of consumed records that Loghouse's clients read. */
  readonly forLoghouse: boolean;
  /** Null: no metrics server. */
  readonly metrics: { readonly host: string; readonly port: number } | null;
  readonly limits: Limits;
  readonly index: "auto" | "mmap" | "file";
  /** Small writes may run on the event loop's thread (adapters/disk/direct-io.ts). */
  readonly directWrites: boolean;
  readonly recordDir: string | null;
  readonly electionTimeoutMs: number;
  readonly heartbeatMs: number;
  readonly segmentBytes: number;
  readonly recordBytesMax: number;
  readonly autoReplaceWiped: boolean;
  /** Absent if no setting of the cluster is given. */
  readonly firstSettings?: SettingChanges;
  readonly featureLevelMax: number;
  /** Null: old segments are not removed. */
  readonly retentionBytes: number | null;
  readonly retentionMs: number | null;
  /** Null: no scheduled backups. */
  readonly backup: BackupConfig | null;
  readonly stopTimeoutMs: number;
  readonly logLevel: "debug" | "info" | "warn" | "error";
}

/** Scheduled backups to object storage, from which an empty node also starts. */
export interface BackupConfig {
  /** s3://bucket/path. */
  readonly to: string;
  readonly everyMs: number;
  /** Null: backups are not deleted. */
  readonly keepMs: number | null;
  readonly keyFile: string | null;
  readonly endpoint: string | null;
  readonly credentialsDir: string | null;
}

/** The settings of gossip. */
export interface GossipConfig {
  /** host:port. */
  readonly bindAddr: string;
  /** Where other members reach bindAddr; host:port. */
  readonly advertiseAddr: string;
  readonly startJoinAddrs: readonly string[];
  readonly tags: Readonly<Record<string, string>>;
  /** Null: gossip is not encrypted. */
  readonly keyringFile: string | null;
  readonly encryption: EncryptionStage;
  readonly bootstrap: boolean;
  readonly expect: number | null;
  /** A member that has failed for this long is removed. Null: never. */
  readonly cleanupSeconds: number | null;
}

/** Variables that begin with CAIRN_ and are not settings of an agent. */
const OTHER_CAIRN_NAMES = new Set([
  "CAIRN_PROFILE",
  "CAIRN_REQUIRE_ALL",
  "CAIRN_TESTS",
  "CAIRN_TOOLS",
]);

interface Given {
  /** As typed. */
  readonly value: unknown;
  /** Another meaning, for a value that is not valid as typed. */
  readonly otherwise: unknown;
  /** Where the value was set: "--rpc-port", "CAIRN_RPC_PORT" or "node.yaml:3". */
  readonly origin: string;
}

/** Collects the values by key, and the problems found while reading them. */
class Settings {
  readonly values = new Map<string, Given>();
  readonly problems: string[] = [];

  /** Keeps the first value that is given for a key. */
  give(key: string, value: unknown, origin: string, otherwise = value): void {
    if (!this.values.has(key)) this.values.set(key, { value, otherwise, origin });
  }

  /** The checked value of `key`, or undefined if it was not given or is wrong. */
  take<T>(key: string): T | undefined {
    const given = this.values.get(key);
    const setting = SETTINGS.get(key);
    if (given === undefined || setting === undefined) return undefined;
    const { origin, otherwise } = given;
    const value = typeof given.value === "string" ? given.value.trim() : given.value;
    const place = origin === environmentName(key) ? "environment" : "elsewhere";
    const fault = typeof value === "string" ? faultOfText(value, place) : null;
    const parsed = setting.schema.safeParse(value);
    if (fault === null && parsed.success) return parsed.data as T;
    const second = setting.schema.safeParse(otherwise);
    if (fault === null && second.success) return second.data as T;
    const what = fault ?? parsed.error?.issues[0]?.message ?? "invalid value";
    this.problems.push(`${key}: ${what}, got ${describeValue(otherwise)} (${origin})`);
    return undefined;
  }

  /** The checked value of a setting that has a default. */
  valueOf<T>(key: string): T {
    const setting = SETTINGS.get(key);
    return this.take<T>(key) ?? (setting?.schema.parse(setting.standard) as T);
  }

  /** What a value means if it is not taken as typed. Undefined if that makes no difference. */
  takeOtherwise<T>(key: string): T | undefined {
    const { value, otherwise } = this.values.get(key) ?? {};
    if (value === otherwise) return undefined;
    const parsed = SETTINGS.get(key)?.schema.safeParse(otherwise);
    return parsed?.success === true ? (parsed.data as T) : undefined;
  }

  originOf(key: string): string {
    return this.values.get(key)?.origin ?? "default";
  }

  refuse(key: string, what: string): void {
    const given = this.values.get(key);
    this.problems.push(
      given === undefined ? `${key}: ${what}` : `${key}: ${what} (${given.origin})`,
    );
  }
}

function describeValue(value: unknown): string {
  if (value === null) return "no value";
  const shown = JSON.stringify(value) ?? String(value);
  return shown.length > 80 ? `${shown.slice(0, 77)}...` : shown;
}

/** The known key that differs from an unknown one by a typing error, if there is one. */
export function nearestKey(unknown: string, known: Iterable<string>): string | null {
  let best: string | null = null;
  let bestDistance = 3;
  const plain = (key: string) =>
    key
      .toLowerCase()
      .replace(/^(?:cairn|-)[-_]/, "")
      .replaceAll("_", "-");
  for (const key of known) {
    const distance = editDistance(plain(unknown), plain(key));
    if (distance < bestDistance) [best, bestDistance] = [key, distance];
  }
  return best;
}

function editDistance(a: string, b: string): number {
  let before = Array.from({ length: b.length + 1 }, (_, at) => at);
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const swap = (before[j - 1] ?? 0) + (a[i - 1] === b[j - 1] ? 0 : 1);
      row.push(Math.min(swap, (before[j] ?? 0) + 1, (row[j - 1] ?? 0) + 1));
    }
    before = row;
  }
  return before[b.length] ?? 0;
}

function readEnvironment(settings: Settings, environment: NodeJS.ProcessEnv): void {
  const keys = new Map([...SETTINGS.keys()].map((key) => [environmentName(key), key]));
  for (const [name, value] of Object.entries(environment)) {
    if (!name.startsWith("CAIRN_") || OTHER_CAIRN_NAMES.has(name)) continue;
    if (isKubernetesVariable(name, value ?? "")) continue;
    const key = keys.get(name);
    if (key === undefined) {
      const near = nearestKey(name, keys.keys());
      const hint = near === null ? "" : `; did you mean ${near}?`;
      settings.problems.push(`${name}: not a setting${hint} (environment)`);
    } else if (value !== undefined && value !== "") {
      // An empty variable counts as not set: compose files and unit files write those.
      settings.give(key, value, name);
    }
  }
}

function readFile(settings: Settings, file: string, origin: string): void {
  let content: string;
  try {
    content = readText(file, "config-file");
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    settings.problems.push(`${error.message} (${origin})`);
    return;
  }
  const parsed = parseConfigFile(content);
  for (const { what, line } of parsed.problems) {
    settings.problems.push(`config-file: ${what} (${file}:${line})`);
  }
  for (const { key, typed, value, line } of parsed.settings) {
    const at = `${file}:${line}`;
    if (SETTINGS.has(key) && key !== "config-file") {
      settings.give(key, typed, at, value);
      continue;
    }
    const near = nearestKey(key, SETTINGS.keys());
    const hint = near === null || near === key ? "" : `; did you mean ${near}?`;
    settings.problems.push(`${key}: not a setting of the configuration file${hint} (${at})`);
  }
}

/** How the first of the settings were given: on the command line or by a program. */
export interface GivenBy {
  /** Where the value of a key was set, for errors. */
  readonly originOf: (key: string) => string;
  /** The program secures the links between members, so no certificate files are needed. */
  readonly securesLinks: boolean;
}

const COMMAND_LINE: GivenBy = { originOf: (key) => `--${key}`, securesLinks: false };

/**
 * Reads an agent's settings. `flags` are the command line's, by key. Throws a CommandError with one
 * line per problem.
 */
export function loadAgentConfig(
  flags: Readonly<Record<string, unknown>>,
  environment: NodeJS.ProcessEnv,
  givenBy = COMMAND_LINE,
): AgentConfig {
  const settings = new Settings();
  for (const [key, value] of Object.entries(flags)) {
    settings.give(key, value, givenBy.originOf(key));
  }
  readEnvironment(settings, environment);
  const file = settings.take<string>("config-file");
  if (file !== undefined) readFile(settings, file, settings.originOf("config-file"));
  const config = buildConfig(settings, givenBy.securesLinks);
  if (settings.problems.length > 0 || config === null) {
    throw new CommandError(settings.problems, EXIT.usage);
  }
  return config;
}

function buildConfig(settings: Settings, securesLinks: boolean): AgentConfig | null {
  const take = <T>(key: string) => settings.take<T>(key);
  // It has no effect, but a wrong value is still an error.
  take("warm-up");
  const place = buildMembers(settings);
  const certsDir = take<string>("certs-dir");
  const everything = certsDir === undefined || place === null ? null : filesIn(certsDir, place);
  const serverTls = tlsFilesOf(settings, "server", everything);
  const peerTls = tlsFilesOf(settings, "peer", everything);
  const hasPeers = place !== null && (place.members.length > 1 || place.gossip !== null);
  if (hasPeers && peerTls === null && !securesLinks) {
    settings.refuse(
      "peer-tls-cert-file",
      "missing: members use mutual TLS only; create the files with `cairn certs` and set certs-dir",
    );
  }
  const electionTimeoutMs = settings.valueOf<number>("election-timeout-ms");
  const heartbeatMs =
    take<number>("heartbeat-ms") ?? Math.max(5, Math.floor(electionTimeoutMs / 5));
  if (heartbeatMs * 2 > electionTimeoutMs) {
    const key = settings.values.has("heartbeat-ms") ? "heartbeat-ms" : "election-timeout-ms";
    const what = `expected at most half of the election timeout (${electionTimeoutMs} ms), got ${heartbeatMs} ms`;
    settings.refuse(key, what);
  }
  const allowsEveryone = take<boolean>("allow-everyone") ?? false;
  for (const key of ["acl-model-file", "acl-policy-file"]) {
    if (allowsEveryone && settings.values.has(key))
      settings.refuse(key, "would have no effect with allow-everyone: remove one of the two");
  }
  const rest = {
    allowsEveryone,
    dataDir: path.resolve(take<string>("data-dir") ?? defaultDataDir()),
    aclModelFile: take<string>("acl-model-file") ?? null,
    aclPolicyFile: take<string>("acl-policy-file") ?? null,
    rest: take<{ host: string; port: number }>("rest-addr") ?? null,
    kafka: buildKafka(settings, place?.address ?? "", serverTls !== null || securesLinks),
    forLoghouse: settings.valueOf<boolean>("loghouse"),
    metrics: take<{ host: string; port: number }>("metrics-addr") ?? null,
    limits: take<Limits>("limits") ?? DEFAULT_LIMITS,
    index: settings.valueOf<AgentConfig["index"]>("index"),
    directWrites: settings.valueOf<boolean>("direct-writes"),
    recordDir: take<string>("record") ?? null,
    electionTimeoutMs,
    heartbeatMs,
    segmentBytes: settings.valueOf<number>("segment-bytes"),
    retentionBytes: take<number>("retention-bytes") ?? null,
    retentionMs: take<number>("retention-ms") ?? null,
    givesUpFounding: take<string>("give-up-founding") ?? null,
    featureLevelMax: settings.valueOf<number>("feature-level"),
    autoReplaceWiped: settings.valueOf<boolean>("auto-replace-wiped"),
    recordBytesMax: settings.valueOf<number>("record-bytes-max"),
    ...firstSettingsOf(settings),
    backup: buildBackup(settings),
    stopTimeoutMs: settings.valueOf<number>("stop-timeout-ms"),
    logLevel: settings.valueOf<AgentConfig["logLevel"]>("log-level"),
    serverTls,
    peerTls,
  } as const;
  if (place === null) return null;
  // COMPAT 0.1a: it read a cluster-id of 0042 as 42. A log that was created as 42 keeps that id.
  const older = settings.takeOtherwise<string>("cluster-id");
  const isOlder = older !== undefined && clusterIdOfLog(rest.dataDir) === older;
  return { ...place, ...rest, ...(isOlder ? { clusterId: older } : {}) };
}

function firstSettingsOf(settings: Settings): Pick<AgentConfig, "firstSettings"> {
  const given = CLUSTER_SETTING_NAMES.flatMap((name) => {
    const value = settings.take<number>(name);
    return value === undefined ? [] : [[name, value] as const];
  });
  const [first] = given;
  if (first === undefined) return {};
  if (settings.valueOf<number>("feature-level") < AGEING_LEVEL)
    settings.refuse(
      first[0],
      `needs feature level ${AGEING_LEVEL}: remove the setting feature-level`,
    );
  return { firstSettings: Object.fromEntries(given) };
}

function buildBackup(settings: Settings): BackupConfig | null {
  const take = <T>(key: string) => settings.take<T>(key) ?? null;
  const to = take<string>("backup-to");
  const rest = {
    everyMs: settings.valueOf<number>("backup-every"),
    keepMs: take<number>("backup-keep"),
    keyFile: take<string>("backup-key-file"),
    endpoint: take<string>("s3-endpoint"),
    credentialsDir: take<string>("s3-credentials-dir"),
  };
  if (to !== null) return { to, ...rest };
  for (const key of settings.values.keys()) {
    if (/^(backup|s3)-/.test(key) && !settings.values.has("backup-to"))
      settings.refuse(key, "needs backup-to, which says where");
  }
  return null;
}

type Place = Pick<
  AgentConfig,
  | "nodeName"
  | "clusterId"
  | "isClusterIdDerived"
  | "address"
  | "members"
  | "mayCreate"
  | "pod"
  | "gossip"
  | "listenHost"
  | "listenPort"
>;

/** This node's name and address, the other members, and where it listens. */
function buildMembers(settings: Settings): Place | null {
  if (!settings.values.has("node-name")) {
    settings.give("node-name", hostname(), "default: this machine's host name");
  }
  const nodeName = settings.take<string>("node-name");
  const listed = settings.take<PeerAddress[]>("peers");
  const clusterId = settings.take<string>("cluster-id");
  const bind = settings.take<BindAddress>("bind-addr");
  const rpcPort = settings.take<number>("rpc-port");
  if (nodeName === undefined) return null;
  const pod = buildPod(settings, nodeName);
  const hasFounders = ["peers", "bootstrap-expect"].some((key) => settings.values.has(key));
  const bootstrap = settings.take<boolean>("bootstrap") ?? (pod?.ordinal === 0 && !hasFounders);
  const own = listed?.find(({ id }) => id === nodeName);
  if (listed !== undefined && own === undefined) {
    const names = listed.map(({ id }) => id).join(", ");
    const origin = settings.originOf("node-name");
    settings.refuse("peers", `node-name is "${nodeName}" (${origin}), the list has ${names}`);
    return null;
  }
  if (listed !== undefined && bootstrap) {
    const what =
      "starts a cluster of one node, and peers lists several: remove one of the two settings";
    settings.refuse("bootstrap", what);
  }
  const advertised = own === undefined ? null : splitAddress(own.address);
  const listenHost = bind?.host ?? advertised?.host ?? "127.0.0.1";
  const listenPort = rpcPort ?? advertised?.port ?? 8400;
  const reached = advertisedAddress(settings, listenHost);
  const ownAddress = `${bracketed(reached.host)}:${listenPort}`;
  const members = (listed ?? [{ id: nodeName, address: ownAddress }]).toSorted((a, b) =>
    a.id < b.id ? -1 : 1,
  );
  const gossip = buildGossip(settings, { listenHost, reached, bind, bootstrap });
  const isOverruled = gossip === null && advertised !== null && advertised.host !== reached.host;
  if (isOverruled && settings.values.has("advertise-addr")) {
    settings.refuse("advertise-addr", `is not used: peers has this node at ${own?.address}`);
  }
  const isDiscovered = gossip !== null && listed === undefined;
  const words = isDiscovered ? "discovered" : `members ${members.map(({ id }) => id).join(" ")}`;
  if (isDiscovered && isUnspecified(reached.host)) {
    const remedy = "set advertise-addr to an address of this node";
    settings.refuse("bind-addr", `others cannot connect to ${reached.host}: ${remedy}`);
  }
  return {
    nodeName,
    clusterId: clusterId ?? clusterIdOf(words),
    isClusterIdDerived: clusterId === undefined,
    address: own?.address ?? ownAddress,
    members,
    mayCreate: listed !== undefined || (bootstrap && gossip === null),
    pod,
    gossip,
    listenHost,
    listenPort,
  };
}

function buildPod(settings: Settings, nodeName: string): PodName | null {
  const set = settings.take<string>("stateful-set");
  if (set === undefined) return null;
  const pod = podNameOf(set, nodeName);
  if (pod === null) {
    const what = `expected a node-name such as ${set}-0, got ${nodeName}`;
    settings.refuse("stateful-set", what);
  }
  return pod;
}

/** Where other members reach this node. Without `advertise-addr`, the host that it listens on. */
function advertisedAddress(settings: Settings, listenHost: string): BindAddress {
  const given = settings.take<BindAddress>("advertise-addr");
  if (given === undefined) return { host: listenHost, gossipPort: null };
  if (isUnspecified(given.host)) {
    settings.refuse(
      "advertise-addr",
      `others cannot connect to ${given.host}: give an address of this node`,
    );
  }
  return given;
}

interface GossipPlace {
  readonly listenHost: string;
  readonly reached: BindAddress;
  readonly bind: BindAddress | undefined;
  readonly bootstrap: boolean;
}

/** Gossip runs if it has a port, or if another setting needs it. */
function buildGossip(
  settings: Settings,
  { listenHost, reached, bind, bootstrap }: GossipPlace,
): GossipConfig | null {
  const port = bind?.gossipPort ?? null;
  const startJoinAddrs = settings.take<string[]>("start-join-addrs");
  const expect = settings.take<number>("bootstrap-expect") ?? null;
  const cleanupSeconds = settings.take<number>("dead-server-cleanup") ?? null;
  if (expect !== null && (bootstrap || settings.values.has("peers"))) {
    const what =
      "does not go with bootstrap or peers, which name the first members: remove one of them";
    settings.refuse("bootstrap-expect", what);
  }
  const tags = settings.take<Record<string, string>>("tags");
  const keyringFile = settings.take<string>("gossip-keyring-file");
  const encryption = settings.valueOf<EncryptionStage>("gossip-encryption");
  if (settings.values.has("gossip-encryption") && keyringFile === undefined) {
    settings.refuse("gossip-encryption", "needs keys: set gossip-keyring-file");
  }
  if (port === null && startJoinAddrs === undefined && expect === null) {
    const needed = "needs gossip: set its port in bind-addr, as host:port";
    if (cleanupSeconds !== null) settings.refuse("dead-server-cleanup", needed);
    if (tags !== undefined) settings.refuse("tags", needed);
    if (keyringFile !== undefined) settings.refuse("gossip-keyring-file", needed);
    return null;
  }
  const bindPort = port ?? GOSSIP_PORT;
  return {
    bindAddr: `${bracketed(listenHost)}:${bindPort}`,
    advertiseAddr: `${bracketed(reached.host)}:${reached.gossipPort ?? bindPort}`,
    startJoinAddrs: startJoinAddrs ?? [],
    tags: tags ?? {},
    keyringFile: keyringFile === undefined ? null : path.resolve(keyringFile),
    encryption,
    bootstrap,
    expect,
    cleanupSeconds,
  };
}

/** The files that `cairn certs` creates for a node. */
function filesIn(directory: string, { nodeName }: Place): TlsFiles {
  const own = certificateFiles(directory, nodeName);
  return { ...own, ca: certificateFiles(directory, AUTHORITY_BASE).cert };
}

/** All three files of one kind, or `otherwise` if none of them is set. */
function tlsFilesOf(
  settings: Settings,
  kind: "server" | "peer",
  otherwise: TlsFiles | null,
): TlsFiles | null {
  const key = (part: string) => `${kind}-tls-${part}-file`;
  const parts = ["cert", "key", "ca"].map((part) => settings.take<string>(key(part)));
  const [cert, keyFile, ca] = parts;
  if (cert !== undefined && keyFile !== undefined && ca !== undefined) {
    return { cert, key: keyFile, ca };
  }
  const given = ["cert", "key", "ca"].filter((part) => settings.values.has(key(part)));
  if (given.length === 0) return otherwise;
  for (const part of ["cert", "key", "ca"].filter((each) => !given.includes(each))) {
    const other = key(given[0] ?? "cert");
    settings.refuse(key(part), `missing: ${other} is set (${settings.originOf(other)})`);
  }
  return null;
}
