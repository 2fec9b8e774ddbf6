// The node fills in what a change of a topic leaves to the cluster's settings.

import type { Draft, EntryHead } from "../../../src/entries/entry.ts";
import { CLUSTER_DEFAULT } from "../../../src/entries/topics.ts";

/** Whether the entry is the draft's change, apart from values for which the draft asks the cluster. */
export function isCompleted({ control: asked }: Draft, { control: stored }: EntryHead): boolean {
  if (asked?.kind !== "topic" || stored?.kind !== "topic") return false;
  const [wanted, got] = [fieldsOf(asked.change), fieldsOf(stored.change)];
  return Object.keys({ ...wanted, ...got }).every((name) => {
    if (wanted[name] === got[name]) return true;
    // A topic that stops offloading stays without a limit by size.
    const mayStop = wanted["offload"] === false || (wanted["cleanup"] ?? "delete") !== "delete";
    if (name === "retentionBytes" && wanted[name] === undefined)
      return mayStop && got[name] === null;
    // Below feature level 3 the cluster has no retention.
    const isFilled = name === "partitions" || (name.startsWith("retention") && got[name] === null);
    return wanted[name] === CLUSTER_DEFAULT && isFilled;
  });
}

function fieldsOf(change: {
  readonly name: string;
  readonly settings?: object;
}): Record<string, unknown> {
  const { settings, ...rest } = change;
  return { ...rest, ...settings };
}
