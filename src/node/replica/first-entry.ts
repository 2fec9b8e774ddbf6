// The entry with which a cluster is bootstrapped. No leader writes it.

import type { LogIndex, Term, WallMs } from "../../base/ids.ts";
import type { Membership } from "../../entries/cluster-members.ts";
import { controlDraft } from "../../entries/control.ts";
import { type Entry, headOf, LOG_START } from "../../entries/entry.ts";
import { sealFrame } from "../../log/format/frame.ts";

/** The term of the first entry; every election has a later one. */
export const FOUNDING_TERM = 1 as Term;

/** The first entry of a log. Its time is 0, because log time never runs backwards. */
export function foundingEntry(membership: Membership): Entry {
  const draft = controlDraft({ kind: "membership", membership }, 0 as WallMs);
  const head = headOf(draft, 1 as LogIndex, FOUNDING_TERM, LOG_START);
  return { ...head, frame: sealFrame(head, draft.bytes) };
}
