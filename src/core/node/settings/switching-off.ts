// The cluster's retention by size does not apply to a topic that offloads. If it began to apply when
// offloading is switched off, it would delete the records that were waiting for the store.

import type { Fault } from "../../base/faults.ts";
import type { SettingChanges } from "../../entries/cluster-settings.ts";
import { offloadOf } from "../../entries/offload-settings.ts";
import { CLUSTER_DEFAULT, type TopicChange, UNLIMITED } from "../../entries/topics.ts";
import { LATEST } from "../../state/history.ts";
import type { State } from "../../state/state.ts";
import type { TopicEntry } from "../../state/topic.ts";

/** A topic that stops offloading stays without a limit by size, now as a setting of its own. */
export function keepingBacklog(change: TopicChange, state: State): TopicChange {
  const topic = state.topics.latest(change.name);
  if (change.kind !== "configure" || topic === null || !isExempt(topic, state)) return change;
  const settings = { ...topic.settings, ...change.settings };
  const isOff = offloadOf(settings, state.settings.latest) === null;
  if (!isOff || settings.retentionBytes !== CLUSTER_DEFAULT) return change;
  return { ...change, settings: { ...change.settings, retentionBytes: null } };
}

/** One entry cannot do that for all topics, so the operator has to say which limit applies. */
export function validateSwitchingOff(changes: SettingChanges, state: State): Fault | null {
  const { "topic-offload": offload = 1, "topic-retention-bytes": bytes } = changes;
  if (offload === 1 || bytes !== undefined) return null;
  const topic = state.topics.all.find(
    (each) => each.settings.offload !== true && isExempt(each, state),
  );
  if (topic === undefined) return null;
  const what =
    `topic-retention-bytes would then delete records of topics that offload, such as ${topic.name}; ` +
    "switch offloading off for each topic, or set topic-retention-bytes=unlimited in the same change";
  return { code: "change-refused", what };
}

/** Whether offloading spares the topic a limit that the cluster has. */
function isExempt({ settings, createdIndex }: TopicEntry, state: State): boolean {
  const cluster = state.settings.latest;
  if (cluster["topic-retention-bytes"] === UNLIMITED || settings.retentionBytes !== CLUSTER_DEFAULT)
    return false;
  return (
    offloadOf(settings, cluster) !== null &&
    !state.topics.offload.wasCompacted(createdIndex, LATEST)
  );
}
