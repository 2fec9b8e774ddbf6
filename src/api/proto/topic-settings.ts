// Converts the settings of a topic to and from their message. A setting that is left out is null in
// the message, and a limit that is null is 0 there.

import { COMPRESSION_NAME, kafkaNamesIn, type TopicSettings } from "../../core/entries/topics.ts";
import * as messages from "./generated/messages.ts";

type Settings = Partial<TopicSettings>;
type WithSettings<Message, New> = Omit<Message, "settings"> & { readonly settings: New };

/** For these settings, 0 stands for null. */
const LIMITS = [
  "retentionMs",
  "retentionBytes",
  "recordBytesMax",
  "localRetentionMs",
  "localRetentionBytes",
  "idempotencyWindowMs",
] as const;
const TIMES = ["compactAfterMs", "tombstoneMs"] as const;
const KAFKA = "kafka.";

const CLEANUPS: Readonly<Record<messages.CleanupWord, Settings["cleanup"]>> = {
  unspecified: undefined,
  delete: "delete",
  compact: "compact",
  compact_delete: "compact,delete",
};

const OFFLOADS: Readonly<Record<messages.Offload, Settings["offload"]>> = {
  unspecified: undefined,
  on: true,
  off: false,
  default: null,
};

/** Returns the message with its `settings` as they are sent. */
export function settingsToWire<Message extends { readonly settings: Settings }>(
  message: Message,
): WithSettings<Message, messages.TopicSettingValues> {
  const { settings } = message;
  const limits = LIMITS.map((name) => {
    const value = settings[name];
    return [name, value === undefined ? null : (value ?? 0)];
  });
  const times = TIMES.map((name) => [name, settings[name] ?? null]);
  const choices = {
    cleanup:
      messages.CleanupWord.find((word) => CLEANUPS[word] === settings.cleanup) ?? "unspecified",
    offload: messages.Offload.find((word) => OFFLOADS[word] === settings.offload) ?? "unspecified",
    compression:
      messages.CompressionWord.find((word) => word === settings[COMPRESSION_NAME]) ?? "unspecified",
  };
  const kafka = Object.fromEntries(
    kafkaNamesIn(settings)
      .filter((name) => name !== COMPRESSION_NAME)
      .map((name) => [name.slice(KAFKA.length), settings[name] ?? ""]),
  );
  const all = { ...Object.fromEntries([...limits, ...times]), ...choices, kafka };
  return { ...message, settings: all };
}

/** Returns the message with only those `settings` that were sent. */
export function settingsFromWire<
  Message extends { readonly settings: messages.TopicSettingValues | null },
>(message: Message): WithSettings<Message, Settings> {
  const wire = message.settings ?? messages.TopicSettingValues.empty;
  const all = [
    ...Object.entries(wire.kafka)
      .filter(([name]) => KAFKA + name !== COMPRESSION_NAME)
      .map(([name, text]) => [KAFKA + name, text || null]),
    ...LIMITS.map((name) => [name, wire[name] === 0 ? null : (wire[name] ?? undefined)]),
    ...TIMES.map((name) => [name, wire[name] ?? undefined]),
    ["cleanup", CLEANUPS[wire.cleanup]],
    ["offload", OFFLOADS[wire.offload]],
    [COMPRESSION_NAME, wire.compression === "unspecified" ? undefined : wire.compression],
  ];
  return { ...message, settings: Object.fromEntries(all.filter(([, sent]) => sent !== undefined)) };
}
