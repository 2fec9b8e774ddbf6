// The first two entries of a cluster that was restored from a backup or recovered from another
// cluster's log: an entry that says where the log is from, and a membership with the one node that
// has it.

import { crc32c } from "../../base/encoding/crc32c.ts";
import { encodeUtf8 } from "../../base/encoding/utf8.ts";
import type { LogIndex, Term, WallMs } from "../../base/ids.ts";
import { memberId, membershipOf } from "../../entries/cluster-members.ts";
import { controlDraft } from "../../entries/control.ts";
import {
  type Draft,
  type Entry,
  FRAME_HEADER_BYTES,
  headOf,
  type LogPoint,
  pointAfter,
} from "../../entries/entry.ts";
import type { Founding } from "../../entries/founding.ts";
import { sealFrame } from "../../log/format/frame.ts";
import type { Identity } from "../../log/protocol.ts";

export interface Refounding {
  /** Above all terms of the old cluster. */
  readonly term: Term;
  /** host:port where that node serves. */
  readonly address: string;
  /** What was done, as JSON. */
  readonly record: object;
  /** The new cluster's identity; it names the old one (Founding.madeOf). */
  readonly founding: Founding;
}

/** The cluster that these entries belong to; `before` is that of the entries before them. */
export function foundingAfter(
  entries: readonly Entry[],
  before: Founding | undefined,
): Founding | undefined {
  let founding = before;
  for (const { control } of entries) {
    if (control?.kind === "membership") founding = control.membership.founding;
  }
  return founding;
}

/** The entries after `last`: what was done, and the new membership. */
export function refoundingEntries(
  last: LogPoint,
  { nodeName, instanceId }: Pick<Identity, "nodeName" | "instanceId">,
  { term, address, record, founding }: Refounding,
): Entry[] {
  const self = { id: memberId(nodeName, instanceId), address };
  const membership = membershipOf([self], [], founding);
  const drafts = [noteOf(record), controlDraft({ kind: "membership", membership }, 0 as WallMs)];
  const entries: Entry[] = [];
  let before = last;
  for (const draft of drafts) {
    const head = headOf(draft, (before.index + 1) as LogIndex, term, before);
    entries.push({ ...head, frame: sealFrame(head, draft.bytes) });
    before = pointAfter(head);
  }
  return entries;
}

function noteOf(record: unknown): Draft {
  const body = encodeUtf8(JSON.stringify(record));
  const bytes = new Uint8Array(FRAME_HEADER_BYTES + body.length);
  bytes.set(body, FRAME_HEADER_BYTES);
  const numbers = { codec: 0, count: 0, producerId: 0, epoch: 0, sequence: 0 } as const;
  const sums = { bodyCrc: crc32c(body), rawLength: body.length };
  // A release that does not know this kind can ignore it.
  return { kind: "recovered", critical: false, timestamp: 0 as WallMs, ...numbers, ...sums, bytes };
}
