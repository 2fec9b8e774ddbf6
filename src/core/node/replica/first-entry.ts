// The entries with which a cluster is bootstrapped. No leader writes them.

import type { LogIndex, Term, WallMs } from "../../base/ids.ts";
import type { Membership } from "../../entries/cluster-members.ts";
import type { SettingChanges } from "../../entries/cluster-settings.ts";
import { controlDraft } from "../../entries/control.ts";
import {
  type Control,
  type Entry,
  headOf,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../../entries/entry.ts";
import { sealFrame } from "../../log/format/frame.ts";

/** The term of the first entries; every election has a later one. */
export const BOOTSTRAP_TERM = 1 as Term;

/** The first entries of a log: its members, and the feature level that all of them accept. */
export function bootstrapEntries(
  membership: Membership,
  level: number,
  settings: SettingChanges | null = null,
): Entry[] {
  const first = entryAfter(LOG_START, { kind: "membership", membership });
  if (level === 0) return [first];
  const second = entryAfter(pointAfter(first), { kind: "feature-level", level });
  if (settings === null) return [first, second];
  return [first, second, entryAfter(pointAfter(second), { kind: "settings", changes: settings })];
}

/** The entry's time is 0, because log time never runs backwards. */
function entryAfter(end: LogPoint, control: Control): Entry {
  const draft = controlDraft(control, 0 as WallMs);
  const head = headOf(draft, (end.index + 1) as LogIndex, BOOTSTRAP_TERM, end);
  return { ...head, frame: sealFrame(head, draft.bytes) };
}
