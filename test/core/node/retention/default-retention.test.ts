// The sweep of retention includes `default` once files can be merged.

import { expect, test } from "vitest";
import {
  DEFAULT_PARTITION,
  type Instant,
  type LogIndex,
  type Offset,
  type Term,
  type WallMs,
} from "../../../../src/core/base/ids.ts";
import { controlDraft } from "../../../../src/core/entries/control.ts";
import { type Draft, headOf } from "../../../../src/core/entries/entry.ts";
import { draftOf } from "../../../../src/core/entries/record-batch.ts";
import type { PartitionExcess } from "../../../../src/core/log/retention/retention.ts";
import type { Then } from "../../../../src/core/node/replica/pending.ts";
import { TopicRetention } from "../../../../src/core/node/retention/topic-retention.ts";
import { State } from "../../../../src/core/state/state.ts";
import { gateOf } from "../fake-gate.ts";

test("the node's age limit is applied to archived records of default", () => {
  const [now, time, term] = [0 as Instant, 0 as WallMs, 1 as Term];
  const state = State.empty(1);
  const searches: { partitions: unknown; answer: Then<readonly PartitionExcess[]> }[] = [];
  const append = (draft: Draft) => {
    state.append(headOf(draft, (state.end.index + 1) as LogIndex, term, state.end));
    state.commit(state.end.index, () => undefined);
  };
  const retention = new TopicRetention(
    {
      state,
      findExcess: (_now, partitions, _time, answer) => void searches.push({ partitions, answer }),
    },
    gateOf({
      state,
      raft: { role: "leader", term },
      propose: (_: Instant, draft: Draft) => append(draft),
    }),
    { ageMsMax: 5000, bytesMax: null },
  );
  append(controlDraft({ kind: "feature-level", level: 5 }, time));
  append(draftOf([{ value: Uint8Array.of(1) }], time));
  retention.advance(now, true, time, (ms) => ms);
  expect(searches).toMatchObject([
    { partitions: [{ partition: 0, ageMsMax: 5000, bytesMax: null }] },
  ]);
  searches[0]?.answer(
    [{ partition: DEFAULT_PARTITION, startOffset: 1 as Offset, keptFrom: state.end.index }],
    now,
  );
  expect(state.startOffset).toBe(1);
});
