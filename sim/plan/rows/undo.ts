// Takes back what the other rows of a plan have built, while a client goes on writing to `default`.
// The cluster then looks new, but its files and tables still have the history.

import type { PlanDraft } from "../plan.ts";
import type { Script } from "../script.ts";
import { LARGE } from "./parts.ts";

export function undo(s: Script, operations: PlanDraft["operations"]): void {
  const topics = new Set(
    operations.flatMap((each) => (each.kind === "create-topic" ? each.topic : [])),
  );
  const settings = operations.flatMap((each) =>
    each.kind === "change-settings" ? Object.keys(each.changes) : [],
  );
  for (const topic of topics) s.send(0, { kind: "delete-topic", topic, times: 3, everyMs: 300 });
  const changes = Object.fromEntries(settings.map((name) => [name, null]));
  if (settings.length > 0) s.send(0, { kind: "change-settings", changes });
  s.forMs = 1200;
  s.send(0, { ...LARGE, ...s.spread(16) });
  // What `default` keeps is now all that users can observe of the files.
  if (s.allows("trims") && s.options.retentionBytes === null && !s.oneIn(4))
    s.tune({ retentionBytes: s.options.segmentBytesMax * s.pick(1, 2) });
}
