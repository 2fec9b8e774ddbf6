// The node fills in what a change of a topic leaves to the cluster's settings.

import { AGEING_LEVEL } from "../../../src/core/base/features.ts";
import type { Draft, EntryHead } from "../../../src/core/entries/entry.ts";
import { CLUSTER_DEFAULT, OFFLOAD_NAMES } from "../../../src/core/entries/topics.ts";

/** Whether the entry is the draft's change, apart from values for which the draft asks the cluster. */
export function isCompleted(
  { control: asked }: Draft,
  { control: stored, index }: EntryHead,
  log: readonly EntryHead[] = [],
): boolean {
  if (asked?.kind !== "topic" || stored?.kind !== "topic") return false;
  const [wanted, got] = [fieldsOf(asked.change), fieldsOf(stored.change)];
  return Object.keys({ ...wanted, ...got }).every((name) => {
    if (wanted[name] === got[name]) return true;
    // Below feature level 3 no topic has these settings, so there is nothing to reset.
    if (wanted[name] === null && OFFLOAD_NAMES.some((each) => each === name))
      return got[name] === undefined && levelAfter(log.slice(0, index)) < AGEING_LEVEL;
    // A topic that stops offloading stays without a limit by size.
    const mayStop = wanted["offload"] === false || (wanted["cleanup"] ?? "delete") !== "delete";
    if (name === "retentionBytes" && wanted[name] === undefined)
      return mayStop && got[name] === null;
    // Below feature level 3 the cluster has no retention.
    const isFilled = name === "partitions" || (name.startsWith("retention") && got[name] === null);
    return wanted[name] === CLUSTER_DEFAULT && isFilled;
  });
}

function levelAfter(log: readonly EntryHead[]): number {
  const { control } = log.findLast((head) => head.control?.kind === "feature-level") ?? {};
  return control?.kind === "feature-level" ? control.level : 0;
}

function fieldsOf(change: {
  readonly name: string;
  readonly settings?: object;
}): Record<string, unknown> {
  const { settings, ...rest } = change;
  return { ...rest, ...settings };
}
