// The check of trims by the limits of topics, with committed entries made by hand.

import { expect, test } from "vitest";
import { CommittedLog } from "../../sim/checks/raft/committed-log.ts";
import { TopicRetentionModel } from "../../sim/checks/retention/topic-retention.ts";
import { TopicModel } from "../../sim/checks/state/topic-model.ts";
import type { ShortRequest } from "../../sim/cluster/requests.ts";
import { planOf } from "../../sim/plan/plan.ts";
import { nameOf } from "../../sim/world/server.ts";
import type { Instant, LogIndex, Offset, PartitionId, Term } from "../../src/core/base/ids.ts";
import { memberId, membershipOf } from "../../src/core/entries/cluster-members.ts";
import type { EntryHead } from "../../src/core/entries/entry.ts";
import { TOPIC_SETTINGS, type TopicSettings } from "../../src/core/entries/topics.ts";
import { headsOf, NODE } from "./entries.ts";

const SECOND = 1_000_000;
const plan = planOf({
  format: 1,
  seed: "limits",
  nodes: 5,
  operations: [],
  healAtMs: 9000,
  mishaps: [
    { kind: "wall-step", node: 1, atMs: 100, byMs: -600_000 },
    { kind: "wall-step", node: 2, atMs: 100, byMs: 600_000 },
  ],
  options: { segmentBytesMax: 3072 },
});
const P1 = 1 as PartitionId;

/** Ten records of 1000 bytes in a topic with these limits, one each second, and then a trim. */
function trimmed(
  limits: Partial<TopicSettings>,
  startOffset: number | null,
  isRequested = false,
  voters = [0, 1, 2],
) {
  const committed = new CommittedLog(() => undefined);
  const retention = new TopicRetentionModel(
    new TopicModel(committed, () => undefined),
    committed,
    plan,
  );
  const heads = headsOf(...Array.from({ length: 13 }, (_, at) => ({ time: at + 1 })));
  const settings = { ...TOPIC_SETTINGS, ...limits };
  const change = { kind: "create", name: "t", partitions: 1, settings } as const;
  const add = (head: EntryHead | undefined, part: Partial<EntryHead>, now: number) => {
    const entry = { ...(head as EntryHead), ...part };
    retention.seen(entry, now as Instant);
    committed.extend(entry, NODE, 1 as Term);
  };
  add(heads[0], { kind: "topic", control: { kind: "topic", change } }, 0);
  const topic = { name: "t", partition: 0 };
  for (let offset = 0; offset < 10; offset++) {
    const draft = { kind: "records", bodyCrc: offset + 1 };
    const request = { kind: "append", topic, draft } as unknown as ShortRequest;
    retention.offered(request, (offset * SECOND) as Instant, () => [voters, 3]);
    const partition = { id: P1, offset: offset as Offset, count: 1 };
    const records = { kind: "topic-records", partition, bodyLength: 904, bodyCrc: offset + 1 };
    add(heads[offset + 1], records as Partial<EntryHead>, offset * SECOND);
  }
  if (startOffset !== null) {
    const partition = { id: P1, keptFrom: 1 as LogIndex };
    const control = { kind: "trim", startOffset: startOffset as Offset, partition } as const;
    const request = { kind: "append", topic, draft: { kind: "trim", control } };
    if (isRequested) retention.offered(request as unknown as ShortRequest, 0 as Instant);
    const members = voters.map((n) => ({ id: memberId(nameOf(n), "0".repeat(32)), address: "" }));
    const membership = membershipOf(members);
    add(heads[11], { kind: "membership", control: { kind: "membership", membership } }, 9 * SECOND);
    add(heads[12], { kind: "trim", control }, 10 * SECOND);
  }
  return retention;
}

test("Retention by size leaves at least as much as the limit says", () => {
  expect(trimmed({ retentionBytes: 3000 }, 7).findEarlyTrim()).toBeNull();
  const found = trimmed({ retentionBytes: 3001 }, 7).findEarlyTrim();
  expect(found?.property).toBe("topic-retention-keeps");
  expect(trimmed({ retentionBytes: 3001 }, 7, true).findEarlyTrim()).toBeNull();
});

test("A clock that is ahead excuses an early trim only if most voters have one", () => {
  const found = (voters: number[]) =>
    trimmed({ retentionMs: 5000 }, 9, false, voters).findEarlyTrim();
  expect(found([2])).toBeNull();
  expect(found([0, 2])?.property).toBe("topic-retention-keeps");
});
