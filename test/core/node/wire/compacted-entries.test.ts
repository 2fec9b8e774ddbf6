// Which messages of a peer have an entry from which records were removed.

import { expect, test } from "vitest";
import type { LogIndex, Offset, PartitionId, Term, WallMs } from "../../../../src/core/base/ids.ts";
import { type Entry, headOf, LOG_START } from "../../../../src/core/entries/entry.ts";
import { draftOf } from "../../../../src/core/entries/record-batch.ts";
import { compactedFrame, sealFrame } from "../../../../src/core/log/format/frame.ts";
import { hasCompactedEntry } from "../../../../src/core/node/wire/compacted-entries.ts";
import type { PeerPayload } from "../../../../src/core/node/wire/wire.ts";

const partition = { id: 1 as PartitionId, offset: 0 as Offset, count: 1 };
const records = draftOf([{ value: new Uint8Array(9) }], 5 as WallMs);
const draft = { ...records, kind: "topic-records", count: 0, partition } as const;
const head = headOf(draft, 1 as LogIndex, 1 as Term, LOG_START);
const whole: Entry = { ...head, frame: sealFrame(head, draft.bytes) };
const compacted: Entry = { ...head, isCompacted: true, frame: compactedFrame(whole.frame, 0) };

test.each([
  ["raft", "append-request"],
  ["refill", "entries-reply"],
  ["frame", "frame-reply"],
])("a message of %s has one only if its entry is compacted", (kind, messageKind) => {
  const has = (entry: Entry) => {
    const message = { kind: messageKind, entries: [whole, entry], frame: entry.frame };
    return hasCompactedEntry({ kind, message } as unknown as PeerPayload);
  };
  expect([has(whole), has(compacted)]).toEqual([false, true]);
});
