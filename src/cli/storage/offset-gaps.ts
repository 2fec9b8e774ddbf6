// What `cairn restore` and `cairn recover` read and say about the gaps in the offsets of a new cluster.

import {
  GAP_OFFSETS_MAX,
  type GapSizes,
  type OffsetGaps,
} from "../../backup/offline/offset-gaps.ts";
import type { LostOffsets } from "../../backup/rewind/losses.ts";
import { grouped } from "../../core/base/encoding/counts.ts";
import type { State } from "../../core/state/state.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { wholeNumber } from "../hints.ts";

const INT32_MAX = 2 ** 31 - 1;

export interface GapFlags {
  readonly offsetGap?: string;
}

export function parseGapSizes({ offsetGap }: GapFlags): GapSizes {
  if (offsetGap === undefined) return {};
  const fixed = wholeNumber("--offset-gap", offsetGap);
  if (fixed <= GAP_OFFSETS_MAX) return { fixed };
  throw new CommandError(`--offset-gap: expected at most ${GAP_OFFSETS_MAX}`, EXIT.usage);
}

export interface GapReport {
  readonly facts: { readonly offsetGaps: readonly LostOffsets[] };
  readonly lines: readonly string[];
}

/** For a new cluster that may lack records. `state` is its state before the gaps. */
export function describeGaps({ spans }: OffsetGaps, state: State): GapReport {
  const offsetGaps = spans.flatMap(({ id, offset, count }) => {
    const place = state.topics.placeOf(id);
    return place === null ? [] : { ...place, startOffset: offset, endOffset: offset + count };
  });
  const ofDefault =
    `The topic default can have no gap: its new records get the offsets of lost ones, from ${grouped(state.committed.endOffset)} on. ` +
    "Check programs that store its offsets.";
  const named = state.topics.partitionCount > 0 ? describeNamed(offsetGaps) : [];
  return { facts: { offsetGaps }, lines: [...named, ofDefault] };
}

function describeNamed(gaps: readonly LostOffsets[]): string[] {
  if (gaps.length === 0)
    return ["With --offset-gap 0, new records of every topic may get the offsets of lost ones."];
  const widest = gaps.reduce((most, gap) => Math.max(most, gap.endOffset - gap.startOffset), 0);
  const lines = [
    `Each named partition skips up to ${grouped(widest)} offsets, so that no new record gets the offset of a lost one.`,
  ];
  if (gaps.some(({ startOffset, endOffset }) => startOffset <= INT32_MAX && endOffset > INT32_MAX))
    lines.push(
      "Offsets no longer fit 32 bits. If your programs need that, repeat this with a smaller --offset-gap.",
    );
  return lines;
}
