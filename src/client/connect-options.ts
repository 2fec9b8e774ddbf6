// The options of `connect`, their defaults and their checks.

import { APPEND_RECORDS_MAX } from "../api/proto/cairn-append.ts";
import { JOINED_BYTES_MAX } from "./appends/producer.ts";
import { oneOf, optionsOf } from "./arguments.ts";
import type { CredentialsSource } from "./connection/credentials.ts";
import { limited, warnOfIgnored } from "./options.ts";
import type { ProfileOptions } from "./profile.ts";

/** The options of `connect`. A value beyond its limits causes the warning CAIRN_OPTION_LIMITED. */
export interface ConnectOptions {
  /**
   * host:port of one or more servers. The client finds the others through them. Behind NAT or
   * forwarded ports, list every member.
   */
  readonly addresses: readonly string[];
  /**
   * `{ ca, cert, key }` or `{ ca, user, password }`; absent for a cluster without TLS. A function
   * is called for each new connection, so that renewed certificates are used. It must be
   * synchronous.
   */
  readonly credentials?: CredentialsSource;
  /**
   * Connect to this cluster only: 32 hex digits, shown as `founding` by `cairn status --json`.
   * Default: the cluster that the addresses belong to.
   */
  readonly cluster?: string;
  /**
   * The timeout of a call, including queueing and retries. Below one second, the first attempt
   * still gets a second, unless `attemptTimeoutMs` is shorter. Default 30,000.
   */
  readonly timeoutMs?: number;
  /**
   * How long to wait for one server before trying another. After two timeouts of a call it doubles,
   * up to eightfold. It does not run out while a large message is moving, but an append must still
   * arrive within `timeoutMs`. Default 2,000.
   */
  readonly attemptTimeoutMs?: number;
  /** Waiting appends are sent together up to this many bytes. Default 1 MiB. */
  readonly batchBytesMax?: number;
  /** Waiting appends are sent together up to this many records. Default 10,000. */
  readonly batchRecordsMax?: number;
  /** How long a batch that is not full waits for more appends, in milliseconds. Default 0. */
  readonly lingerMs?: number;
  /** With more bytes of appends waiting, further ones fail with "overloaded". One append counts for at most half of it. Default 64 MiB. */
  readonly queueBytesMax?: number;
  /** "gzip" compresses batches if that makes them smaller. Default "none". */
  readonly compression?: "none" | "gzip";
}

/** Connects to the cluster of a profile, such as the one that `cairn dev` writes. */
export interface ProfileConnectOptions extends Omit<ConnectOptions, "addresses" | "credentials"> {
  /**
   * The profile's file, or what `fromProfile` takes. True means the file in CAIRN_PROFILE, or else
   * the nearest `.cairn/profile.yaml`.
   */
  readonly profile: true | string | ProfileOptions;
}

type Tuning = Required<Omit<ConnectOptions, "addresses" | "credentials" | "cluster">>;

export interface ClientSettings extends Tuning {
  /** How much longer than `timeoutMs` the first attempt may take. */
  readonly graceMs: number;
}

const DEFAULTS: Tuning = {
  timeoutMs: 30_000,
  attemptTimeoutMs: 2_000,
  batchBytesMax: 1024 * 1024,
  batchRecordsMax: 10_000,
  lingerMs: 0,
  queueBytesMax: 64 * 1024 * 1024,
  compression: "none",
};

/** The first attempt may take this long also if `timeoutMs` is less. */
const FIRST_ATTEMPT_MS = 1_000;

export function settingsOf(given: Partial<Tuning>): ClientSettings {
  const set = optionsOf(DEFAULTS, given);
  oneOf("connect: compression", ["none", "gzip"], set.compression);
  const { timeoutMs, attemptTimeoutMs } = set;
  const graceMs = Math.max(0, Math.min(FIRST_ATTEMPT_MS, attemptTimeoutMs) - timeoutMs);
  // An append that waits for others must still have time to be sent.
  const lingerMs = limited("connect: lingerMs", set.lingerMs, 0, timeoutMs / 2);
  // Servers take no more at once.
  const batchRecordsMax = limited(
    "connect: batchRecordsMax",
    set.batchRecordsMax,
    0,
    APPEND_RECORDS_MAX,
  );
  const batchBytesMax = limited("connect: batchBytesMax", set.batchBytesMax, 0, JOINED_BYTES_MAX);
  if ("signal" in given) warnOfIgnored('connect has no option "signal" (each call has)');
  return { ...set, batchBytesMax, batchRecordsMax, lingerMs, graceMs };
}
