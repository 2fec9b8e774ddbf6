// Which topics offload their old records to object storage, and how much of them stays local.
// A topic's own settings come first, then the cluster's defaults.

import { type ClusterSettings, formatSetting } from "./cluster-settings.ts";
import type { Draft } from "./entry.ts";
import {
  CLUSTER_DEFAULT,
  type LocalRetention,
  OFFLOAD_NAMES,
  type TopicInfo,
  type TopicSettings,
  UNLIMITED,
} from "./topics.ts";

export const NO_STORE = "this node has no object store: set offload-to on all members";

/** Null if a topic with these stored settings does not offload. Not for the topic `default`. */
export function offloadOf(
  settings: Partial<TopicSettings>,
  cluster: ClusterSettings,
): LocalRetention | null {
  // Below feature level 3, only the text that a Kafka client gave was stored.
  const isDeclined = settings["kafka.remote.storage.enable"]?.toLowerCase() === "false";
  const isOn = settings.offload ?? (cluster["topic-offload"] === 1 && !isDeclined);
  if (!isOn || obstacleIn(settings) !== null) return null;
  const localMs = settings.localRetentionMs ?? cluster["topic-local-retention-ms"];
  const localBytes = settings.localRetentionBytes ?? cluster["topic-local-retention-bytes"];
  return {
    localMs: localMs === UNLIMITED ? null : localMs,
    localBytes: localBytes === UNLIMITED ? null : localBytes,
  };
}

/** Why a topic cannot have these stored settings; null if it can. */
export function validateOffload(settings: TopicSettings, hasObjects: boolean): string | null {
  const { offload, localRetentionMs: localMs, retentionMs } = settings;
  const obstacle = obstacleIn(settings);
  if (obstacle !== null && hasObjects) return `a topic with offloaded records cannot ${obstacle}`;
  if (offload !== true) return null;
  if (obstacle !== null) return `a topic that offloads cannot ${obstacle}`;
  if (!localMs || localMs === UNLIMITED || !retentionMs || localMs <= retentionMs) return null;
  const text = (ms: number): string => formatSetting("topic-retention-ms", ms);
  return `the local retention (${text(localMs)}) is longer than the retention (${text(retentionMs)})`;
}

function obstacleIn({ cleanup = "delete", retentionBytes }: Partial<TopicSettings>): string | null {
  if (cleanup !== "delete") return "be compacted, because objects are never rewritten";
  if ((retentionBytes ?? CLUSTER_DEFAULT) === CLUSTER_DEFAULT) return null;
  return "have a retention by size; limit its age, or its local size";
}

/** A topic's settings as clients of Cairn's own API see them, with the local retention that applies. */
export function shownSettingsOf({ settings: all, localRetention }: TopicInfo): TopicSettings {
  const { idempotencyWindowMs, ...rest } = all;
  const settings = idempotencyWindowMs ? all : rest;
  if (localRetention !== undefined) {
    const { localMs, localBytes } = localRetention;
    const limits = {
      localRetentionMs: localMs ?? UNLIMITED,
      localRetentionBytes: localBytes ?? UNLIMITED,
    };
    return { ...settings, offload: true, ...limits };
  }
  const shown = { ...settings };
  for (const name of OFFLOAD_NAMES) if (shown[name] === null) delete shown[name];
  return shown;
}

/** In Cairn's own API a local retention switches offloading on, so that one setting is enough. */
export function withImpliedOffload(settings: Partial<TopicSettings>): Partial<TopicSettings> {
  const hasLimit = Boolean(settings.localRetentionMs || settings.localRetentionBytes);
  return hasLimit && settings.offload === undefined ? { ...settings, offload: true } : settings;
}

export function startsOffloading(control: Draft["control"]): boolean {
  if (control?.kind === "settings") return control.changes["topic-offload"] === 1;
  const change = control?.kind === "topic" ? control.change : null;
  return change !== null && change.kind !== "delete" && change.settings.offload === true;
}

/** Kafka's way to stop a topic's uploads. Its records then stay on the disks until they expire. */
export function isUploadPaused(settings: TopicSettings): boolean {
  return settings["kafka.remote.log.copy.disable"]?.toLowerCase() === "true";
}
