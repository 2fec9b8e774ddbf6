// What a restore to a time makes of frames from which lists, markers or records are missing.

import { expect, test } from "vitest";
import { RewoundAborts } from "../../src/backup/rewind/rewound-aborts.ts";
import type { Offset, PartitionId } from "../../src/core/base/ids.ts";
import { abortListDraft } from "../../src/core/entries/abort-list.ts";
import type { Entry } from "../../src/core/entries/entry.ts";
import { State } from "../../src/core/state/state.ts";

const id = 1 as PartitionId;
const producerId = 7;
const PARTS = { r: "records", A: "abort", C: "commit", x: undefined } as const;

function entryOf(word: string): Entry {
  const [letter = "", ...numbers] = word.split(":");
  const [offset = 0, end = 0, firstOffset, endOffset] = numbers.map(Number) as Offset[];
  if (letter !== "list") {
    const transaction = PARTS[letter as keyof typeof PARTS];
    const partition = { id, offset, count: 1 };
    return { kind: "topic-records", partition, producerId, transaction } as Entry;
  }
  const ranges = firstOffset === undefined ? [] : [{ producerId, firstOffset, endOffset }];
  const draft = abortListDraft({ id, offset, count: end - offset, ranges } as never);
  return { ...draft, frame: draft.bytes, bodyLength: draft.rawLength } as unknown as Entry;
}

// r:N is a record of a transaction at offset N, A and C are its markers, and x is another record.
// list:FROM:TO may have one aborted range. | is the cut. The topic was deleted since.
test.each([
  ["a list before the cut stays", "r:0 A:1 list:0:2:0:1 |", 2, ""],
  ["a list after it returns to the state", "r:0 A:1 | list:0:2:0:1", 0, "0-1"],
  ["without the ranges whose records are gone", "x:2 | list:0:3:0:1", 0, ""],
  ["a list proves a commit whose marker is gone", "r:0 x:2 | list:0:3", 0, ""],
  ["markers stand in for a lost list", "r:0 A:1 r:2 C:3 x:4 list:4:5 |", 0, "0-1"],
  ["a record without either is hidden", "r:0 r:2 C:3 |", 0, "0-2"],
  ["no list stays that reaches beyond the last record", "r:0 C:1 list:0:4:2:3 | x:4", 0, ""],
])("%s", (_, frames, listedTo, aborted) => {
  const aborts = new RewoundAborts(State.empty(1));
  for (const [side, words] of frames.split("|").entries())
    for (const word of words.match(/\S+/g) ?? []) aborts.take(entryOf(word), side === 1);
  const found = aborts.end(id, []);
  const ranges = found.aborted.map(({ firstOffset, endOffset }) => `${firstOffset}-${endOffset}`);
  expect([found.listedTo, ranges.join()]).toEqual([listedTo, aborted]);
});
