// A topic's settings as the texts of the console's form, which are those of `cairn topics configure`.

import type { TopicOptions } from "../client/client.ts";
import { COMPRESSION_NAME, type TopicSettings, UNLIMITED } from "../core/entries/topics.ts";
import {
  partitionsOf,
  settingsOf,
  sizeText,
  timeText,
} from "../terminal/notation/topic-settings.ts";
import type { SettingTexts } from "./view/model.ts";

export function textsOf(settings: TopicSettings, partitions: number): SettingTexts {
  const time = (ms: number | null) =>
    ms === null || ms >= UNLIMITED ? "unlimited" : ms === 0 ? "0s" : timeText(ms);
  const size = (bytes: number | null) =>
    bytes === null ? null : bytes >= UNLIMITED ? "unlimited" : sizeText(bytes, "");
  return {
    partitions: `${partitions}`,
    cleanup: settings.cleanup,
    retention: time(settings.retentionMs),
    retentionBytes: size(settings.retentionBytes) ?? "unlimited",
    recordBytesMax: size(settings.recordBytesMax) ?? "",
    compactAfter: time(settings.compactAfterMs),
    tombstones: time(settings.tombstoneMs),
    idempotencyWindow: settings.idempotencyWindowMs ? time(settings.idempotencyWindowMs) : "",
    compression: settings[COMPRESSION_NAME] ?? "producer",
    offload: settings.offload ? "on" : "off",
    localRetention: settings.localRetentionMs ? time(settings.localRetentionMs) : "",
    localRetentionBytes: size(settings.localRetentionBytes ?? null) ?? "",
  };
}

/** Has only the given settings, so that a retention which follows the cluster's goes on doing so. */
export function optionsOf(changes: Partial<SettingTexts>): TopicOptions {
  const flags = {
    ...changes,
    ...(changes.recordBytesMax === "" && { recordBytesMax: "-1" }),
    ...(changes.idempotencyWindow === "" && { idempotencyWindow: "default" }),
    ...(changes.localRetention === "" && { localRetention: "default" }),
    ...(changes.localRetentionBytes === "" && { localRetentionBytes: "default" }),
  };
  return { ...partitionsOf(flags), settings: settingsOf(flags) };
}
