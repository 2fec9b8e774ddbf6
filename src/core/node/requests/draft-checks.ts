// What happens to a client's draft before it is admitted or forwarded: all members must be able to read
// its entry, and a new topic gets the cluster's defaults.

import type { Fault } from "../../base/faults.ts";
import { ACCESS_LEVEL, AGEING_LEVEL, KAFKA_LEVEL } from "../../base/features.ts";
import type { Instant } from "../../base/ids.ts";
import { withDefaults } from "../../entries/cluster-settings.ts";
import { controlDraft } from "../../entries/control.ts";
import type { Control, Draft } from "../../entries/entry.ts";
import { startsOffloading } from "../../entries/offload-settings.ts";
import { hasKafkaSettings } from "../../entries/topics.ts";
import type { Offloading } from "../offload/offloading.ts";
import { keepingBacklog, validateSwitchingOff } from "../offload/switching-off.ts";
import type { Replica } from "../replica.ts";
import type { AppendRequest } from "./appends/admission.ts";
import type { ConsumerGroups } from "./consumer-groups.ts";
import type { Standing } from "./standing.ts";

interface CheckParts {
  readonly standing: Standing;
  readonly replica: Replica;
  readonly groups: Pick<ConsumerGroups, "refusalOf">;
  readonly offloading: Pick<Offloading, "storeFailureToFault">;
}

/** Why the draft is refused before the log is asked; null if it may go on. */
export function validateDraft(parts: CheckParts, now: Instant, draft: Draft): Fault | null {
  const { standing, replica, offloading } = parts;
  const { control, featureLevel } = draft;
  // COMPAT 0.1c: a follower checks this too, because a leader with that build would not.
  if (startsOffloading(control)) {
    const fault = standing.featureFault(AGEING_LEVEL) ?? offloading.storeFailureToFault;
    if (fault !== null) return fault;
  }
  if (replica.raft?.role !== "leader") return null;
  if (featureLevel !== undefined) return standing.featureFault(featureLevel);
  return control === undefined ? null : validateChange(parts, now, control);
}

function validateChange(parts: CheckParts, now: Instant, control: Control): Fault | null {
  const { standing, replica, groups } = parts;
  switch (control.kind) {
    case "feature-level":
      return standing.raisingFault(control.level);
    case "settings":
      return (
        standing.featureFault(AGEING_LEVEL) ?? validateSwitchingOff(control.changes, replica.state)
      );
    case "access":
      return standing.featureFault(ACCESS_LEVEL);
    case "transaction":
      return standing.featureFault(KAFKA_LEVEL);
    case "topic":
      return (
        topicsFault(standing) ??
        (hasKafkaSettings(control.change) ? standing.featureFault(KAFKA_LEVEL) : null)
      );
    case "group":
      // A member that commits offsets is alive, and a member that was removed is refused at once.
      return (
        topicsFault(standing) ??
        (control.change.kind === "commit" ? groups.refusalOf(now, control.change) : null)
      );
    default:
      return null;
  }
}

/** COMPAT 0.1a: it refuses a log with topics. So the first one waits until every member can read it. */
function topicsFault(standing: Standing): Fault | null {
  const nodes = standing.withoutTopics();
  return nodes.length > 0 ? { code: "topics-unsupported", nodes: nodes.join(", ") } : null;
}

/**
 * The leader fills in the partitions of a new topic. COMPAT 0.1c: below feature level 3 every
 * member fills in all defaults, because that build cannot read CLUSTER_DEFAULT.
 */
export function withTopicDefaults(replica: Replica, request: AppendRequest): AppendRequest {
  const { control, timestamp } = request.draft;
  if (control?.kind !== "topic") return request;
  replica.settleEvents();
  const isOld = replica.state.latestFeatureLevel < AGEING_LEVEL;
  if (!isOld && replica.raft?.role !== "leader") return request;
  const change = withDefaults(
    keepingBacklog(control.change, replica.state),
    replica.state.settings.latest,
    isOld,
  );
  return { ...request, draft: controlDraft({ kind: "topic", change }, timestamp) };
}
