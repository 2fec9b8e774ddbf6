// The leader's duty for transactions, on one node in virtual time.

import { expect, test } from "vitest";
import type { Offset, PartitionId, RequestId, WallMs } from "../../../../src/core/base/ids.ts";
import { controlDraft } from "../../../../src/core/entries/control.ts";
import type { Control } from "../../../../src/core/entries/entry.ts";
import { TOPIC_SETTINGS } from "../../../../src/core/entries/topics.ts";
import type { ProducerChange } from "../../../../src/core/entries/transactions.ts";
import { TRANSACTION_PARTITIONS_MAX } from "../../../../src/core/state/transactions/transactions.ts";
import { runAlone } from "../lone-node.ts";

const own = { id: "a", by: { producerId: 7, epoch: 0 } };
const COMMIT = { ...own, kind: "end", outcome: "commit", raisesEpoch: false, commits: [] } as const;
const TOPICS = ["r", "s", "t"];

/** A node with a producer whose transaction has the first `count` partitions. */
function withTransaction(count: number) {
  const node = runAlone({});
  const append = (control: Control, time = 0) => {
    const answer = node.ask({
      kind: "append",
      draft: controlDraft(control, time as WallMs),
      expectedEndOffset: null,
    });
    return answer.kind === "fault" ? answer.fault.code : answer.kind;
  };
  const change = (asked: ProducerChange) => append({ kind: "transaction", change: asked }, 1);
  const add = (length: number) =>
    change({
      ...own,
      kind: "add",
      partitions: Array.from({ length }, (_, n) => (n + 1) as PartitionId),
    });
  const markers = () => {
    const answer = node.ask({ kind: "read-topics", names: TOPICS });
    const topics = answer.kind === "topics" ? answer.topics : [];
    return topics
      .flatMap(({ partitions }) => partitions)
      .reduce((sum, { endOffset }) => sum + endOffset, 0);
  };
  for (const name of TOPICS)
    append({
      kind: "topic",
      change: { kind: "create", name, partitions: 1000, settings: TOPIC_SETTINGS },
    });
  change({ kind: "init", id: "a", by: null, timeoutMs: 10_000, newProducerId: 7 });
  expect(add(count)).toBe("appended");
  return { ...node, append, change, add, markers };
}

test("markers are committed with their decision, also in a fenced partition", () => {
  const node = withTransaction(3);
  node.append({ kind: "fence", token: "other", partition: 1 as PartitionId });
  node.change(COMMIT);
  expect(node.host.status().recordsAppended).toBe(3);
  expect(node.add(3)).toBe("appended");
});

test("the next leader appends the markers that a large transaction still lacks", () => {
  const node = withTransaction(TRANSACTION_PARTITIONS_MAX);
  expect(node.add(TRANSACTION_PARTITIONS_MAX + 1)).toBe("malformed");
  node.change(COMMIT);
  expect(node.markers()).toBeLessThan(TRANSACTION_PARTITIONS_MAX);
  node.restart();
  node.wait(3000);
  expect(node.change(COMMIT)).toBe("appended");
  expect(node.markers()).toBe(TRANSACTION_PARTITIONS_MAX);
});

test("pending offsets time out although no leader lasts as long as the timeout", () => {
  const node = withTransaction(0);
  const offsets = [{ partition: 1 as PartitionId, offset: 5 as Offset, metadata: "" }];
  node.change({
    ...own,
    kind: "offsets",
    commit: { kind: "commit", group: "g", by: null, offsets },
  });
  const pending = [1, 2, 3].map(() => {
    node.restart();
    node.wait(3000);
    return node.ask({ kind: "read-transactions", ids: null, group: "g" });
  });
  expect(pending).toMatchObject([
    { transactions: [{}] },
    { transactions: [{}] },
    { transactions: [] },
  ]);
  expect(node.change(COMMIT)).toBe("producer-fenced");
  expect(node.ask({ kind: "read-groups", names: null })).toMatchObject({ groups: [] });
});

test("a transaction that times out on a full disk is aborted once there is room", () => {
  const node = withTransaction(2);
  node.disk.fill(0, 0);
  const draft = () => controlDraft({ kind: "fence", token: "x".repeat(255) }, 0 as WallMs);
  for (let n = 1; n < 20_000 && node.host.status().disk.room !== "full"; n++) {
    node.host.offer({
      kind: "append",
      requestId: (1000 + n) as RequestId,
      draft: draft(),
      expectedEndOffset: null,
    });
    if (n % 100 === 0) node.wait(10);
  }
  node.wait(20_000);
  expect([node.host.status().disk.room, node.markers()]).toEqual(["full", 0]);
  node.disk.free();
  node.wait(5000);
  expect([node.markers(), node.change(COMMIT)]).toEqual([2, "producer-fenced"]);
});

test("pending offsets are committed although their group was deleted", () => {
  const node = withTransaction(0);
  const offsets = [{ partition: 1 as PartitionId, offset: 5 as Offset, metadata: "" }];
  const commit = { kind: "commit", group: "g", by: null, offsets } as const;
  node.append({ kind: "group", change: { ...commit, offsets: [] } });
  node.change({ ...own, kind: "offsets", commit });
  expect(node.append({ kind: "group", change: { kind: "delete", group: "g" } })).toBe("appended");
  node.change(COMMIT);
  expect(node.ask({ kind: "read-groups", names: null })).toMatchObject({
    groups: [{ offsets: [{ offset: 5 }] }],
  });
});

test("an abort for one transaction is refused once the next has begun in the same epoch", () => {
  const node = withTransaction(1);
  const findOpen = () => {
    const answer = node.ask({ kind: "read-transactions", ids: ["a"], isOpen: true });
    return answer.kind === "transactions" ? answer.transactions[0] : undefined;
  };
  const abort = (begunAt = 0) => {
    const change = { ...COMMIT, outcome: "abort", raisesEpoch: true } as const;
    const draft = controlDraft({ kind: "transaction", change }, 1 as WallMs);
    const transaction = { id: "a", isImplicit: true, begunAt };
    const answer = node.ask({ kind: "append", draft, expectedEndOffset: null, transaction });
    return answer.kind === "fault" ? answer.fault.code : answer.kind;
  };
  const first = findOpen();
  node.change(COMMIT);
  expect(abort(first?.index)).toBe("transaction-state");
  expect(node.add(1)).toBe("appended");
  const second = findOpen();
  expect(second?.epoch).toBe(first?.epoch);
  expect(abort(first?.index)).toBe("transaction-state");
  expect(findOpen()).toEqual(second);
  expect(abort(second?.index)).toBe("appended");
  expect(findOpen()).toBeUndefined();
});
