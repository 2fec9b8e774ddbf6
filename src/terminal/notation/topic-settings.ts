// A topic's settings as people write them in flags and in the console's form, such as 7d or 10G.

import {
  formatTime,
  parseSize,
  parseTime,
  SIZE_UNITS,
  validateRetention,
} from "../../core/base/encoding/units.ts";
import { DAY_MS } from "../../core/base/encoding/utc.ts";
import { IDEMPOTENCY_WINDOW_MS_MAX } from "../../core/entries/idempotency.ts";
import {
  type Cleanup,
  COMPRESSION_NAME,
  COMPRESSION_TYPES,
  type CompressionType,
  isCompressionType,
  type TopicSettings,
} from "../../core/entries/topics.ts";
import { CommandError, EXIT } from "../exit.ts";

export interface SettingFlags {
  readonly retention?: string;
  readonly retentionBytes?: string;
  readonly cleanup?: string;
  readonly recordBytesMax?: string;
  readonly compactAfter?: string;
  readonly tombstones?: string;
  readonly idempotencyWindow?: string;
  readonly compression?: string;
  readonly offload?: string;
  readonly localRetention?: string;
  readonly localRetentionBytes?: string;
}

const UNLIMITED = "unlimited";

/** Kafka's users write -1 or 2^63-1. */
function isUnlimited(text: string, amount: number): boolean {
  return text === UNLIMITED || text === "-1" || amount >= Number.MAX_SAFE_INTEGER;
}

/** Milliseconds; null for "unlimited". A small number needs a unit, because a wrong guess deletes records. */
export function timeOf(flag: string, text: string): number | null {
  const ms = parseTime(text);
  if (isUnlimited(text, ms)) return null;
  const ambiguity = validateRetention(text);
  if (ambiguity !== null)
    throw new CommandError(`${flag}: ${ambiguity}, got "${text}"`, EXIT.usage);
  if (ms >= (/\d$/.test(text) ? DAY_MS : 0)) return ms;
  const known = `a time such as 26w, 7d, 12h, 30min, 90s or 500ms, or \`${UNLIMITED}\``;
  throw new CommandError(`${flag}: expected ${known}, got "${text}"`, EXIT.usage);
}

/** Bytes; null for "unlimited". */
export function sizeOf(flag: string, text: string): number | null {
  const bytes = parseSize(text);
  if (isUnlimited(text, bytes)) return null;
  if (bytes >= 0) return bytes;
  const known = `a number of bytes such as 10G, 500M or 4096, or \`${UNLIMITED}\``;
  throw new CommandError(`${flag}: expected ${known}, got "${text}"`, EXIT.usage);
}

/** The settings that the flags name. */
export function settingsOf(flags: SettingFlags): Partial<TopicSettings> {
  const { retention, retentionBytes, cleanup, recordBytesMax, compactAfter, tombstones } = flags;
  const limited = (flag: string, text: string) => timeOf(flag, text) ?? Number.MAX_SAFE_INTEGER;
  return {
    ...(retention === undefined ? {} : { retentionMs: timeOf("--retention", retention) }),
    ...(retentionBytes === undefined
      ? {}
      : { retentionBytes: sizeOf("--retention-bytes", retentionBytes) }),
    ...(cleanup === undefined ? {} : { cleanup: cleanupOf(cleanup) }),
    ...(recordBytesMax === undefined
      ? {}
      : { recordBytesMax: sizeOf("--record-bytes-max", recordBytesMax) }),
    ...(compactAfter === undefined
      ? {}
      : { compactAfterMs: limited("--compact-after", compactAfter) }),
    ...(tombstones === undefined ? {} : { tombstoneMs: limited("--tombstones", tombstones) }),
    ...(flags.idempotencyWindow !== undefined && {
      idempotencyWindowMs: parseWindow(flags.idempotencyWindow),
    }),
    ...(flags.compression !== undefined && {
      [COMPRESSION_NAME]: compressionTypeOf(flags.compression),
    }),
    ...offloadSettingsOf(flags),
  };
}

/** Parses --idempotency-window. Returns null for `default`. */
function parseWindow(text: string): number | null {
  if (text === "default") return null;
  const ms = parseTime(text);
  if (ms >= 1 && ms <= IDEMPOTENCY_WINDOW_MS_MAX && !/\d$/.test(text)) return ms;
  const known = "a time of up to 30d, such as 10m, or `default`";
  throw new CommandError(`--idempotency-window: expected ${known}, got "${text}"`, EXIT.usage);
}

/** For these, `default` means the cluster's setting. */
function offloadSettingsOf(flags: SettingFlags): Partial<TopicSettings> {
  const { offload, localRetention: time, localRetentionBytes: size } = flags;
  const limit = (parse: typeof timeOf, flag: string, text: string) =>
    text === "default" ? null : (parse(flag, text) ?? Number.MAX_SAFE_INTEGER);
  return {
    ...(offload !== undefined && { offload: offloadOf(offload) }),
    ...(time !== undefined && { localRetentionMs: limit(timeOf, "--local-retention", time) }),
    ...(size !== undefined && {
      localRetentionBytes: limit(sizeOf, "--local-retention-bytes", size),
    }),
  };
}

function offloadOf(text: string): boolean | null {
  if (text === "on" || text === "off") return text === "on";
  if (text === "default") return null;
  throw new CommandError(`--offload: expected on, off or default, got "${text}"`, EXIT.usage);
}

function compressionTypeOf(text: string): CompressionType {
  if (isCompressionType(text)) return text;
  const known = COMPRESSION_TYPES.join(" or ");
  throw new CommandError(`--compression: expected ${known}, got "${text}"`, EXIT.usage);
}

function cleanupOf(text: string): Cleanup {
  const parts = text.split(",").sort().join(",");
  if (parts === "delete" || parts === "compact" || parts === "compact,delete") return parts;
  const known = "delete, compact or compact,delete";
  throw new CommandError(`--cleanup: expected ${known}, got "${text}"`, EXIT.usage);
}

export function partitionsOf({ partitions }: { readonly partitions?: string }): {
  readonly partitions?: number;
} {
  if (partitions === undefined) return {};
  if (/^[1-9]\d{0,5}$/.test(partitions)) return { partitions: Number(partitions) };
  throw new CommandError(`--partitions: expected a number from 1, got "${partitions}"`, EXIT.usage);
}

/** In the largest unit that divides it, as the flags take it. */
export const timeText: (ms: number) => string = formatTime;

/** With one decimal, for sizes that nobody types again. */
export function roundedSize(bytes: number): string {
  const units = Object.entries(SIZE_UNITS);
  const [unit, size] = units.find(([, one]) => bytes >= one) ?? ["", 1];
  return unit === "" ? `${bytes} bytes` : `${(bytes / size).toFixed(1)} ${unit}iB`;
}

export function sizeText(bytes: number, plainUnit = " bytes"): string {
  const units = Object.entries(SIZE_UNITS);
  const [unit, size] = units.find(([, one]) => bytes > 0 && bytes % one === 0) ?? ["", 1];
  return `${bytes / size}${unit === "" ? plainUnit : unit}`;
}
