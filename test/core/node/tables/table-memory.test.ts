// The tables of the state stay within `table-bytes`, on one node in virtual time.

import { expect, test } from "vitest";
import { statusOf } from "../../../../src/api/service/fault-status.ts";
import type { Offset, PartitionId } from "../../../../src/core/base/ids.ts";
import { NO_CHANGE } from "../../../../src/core/entries/access.ts";
import { controlDraft } from "../../../../src/core/entries/control.ts";
import type { Control, Draft } from "../../../../src/core/entries/entry.ts";
import { draftOf } from "../../../../src/core/entries/record-batch.ts";
import { TOPIC_SETTINGS } from "../../../../src/core/entries/topics.ts";
import { runAlone } from "../lone-node.ts";

const [MINUTE, DAY] = [60_000, 86_400_000];
const KAFKA = 2 ** 52;
const BYTES_MAX = 200_000;

function start(tableBytesMax = BYTES_MAX) {
  const options = { tableBytesMax };
  const node = runAlone({ options });
  let { host } = node;
  /** "ok", "duplicate", or the message of a refusal. */
  const send = (draft: Draft, more = {}) => {
    const answer = node.ask({ kind: "append", draft, expectedEndOffset: null, ...more });
    if (answer.kind === "fault") return statusOf(answer.fault).message;
    return answer.kind === "appended" && answer.duplicate ? "duplicate" : "ok";
  };
  const control = (entry: Control) => send(controlDraft(entry, node.wall.now));
  const create = (name: string, partitions = 1) =>
    control({
      kind: "topic",
      change: { kind: "create", name, partitions, settings: TOPIC_SETTINGS },
    });
  const produce = (producerId: number, sequence = 0, id: string | null = null) => {
    const stamp = { producerId, epoch: 0, sequence };
    const draft = draftOf([{ value: Uint8Array.of(1) }], node.wall.now, stamp);
    const topic = { name: "t", partition: 0 };
    if (id === null) return send(draft, { topic });
    const transaction = { id, isImplicit: true };
    return send({ ...draft, transaction: "records" }, { topic, transaction });
  };
  const init = (id: string, newProducerId: number) =>
    control({
      kind: "transaction",
      change: { kind: "init", id, by: null, timeoutMs: MINUTE, newProducerId },
    });
  const commit = (group: string, metadata = "") => {
    const offsets = [{ partition: 1 as PartitionId, offset: 0 as Offset, metadata }];
    return control({ kind: "group", change: { kind: "commit", group, by: null, offsets } });
  };
  const usage = (name = "table-bytes") => {
    const found = host.limits().find((limit) => limit.name === name);
    if (found === undefined) throw new Error(`there is no limit ${name}`);
    return found;
  };
  const restart = (bytes = options.tableBytesMax) => {
    options.tableBytesMax = bytes;
    host = node.restart();
    node.wait(2000);
  };
  create("t");
  return { ...node, control, create, produce, init, commit, usage, restart };
}

type Node = ReturnType<typeof start>;

/** Adds rows until one is refused. Returns the refusal. */
function fill(add: (nth: number) => string): string {
  for (let nth = 1; nth < 2000; nth++) {
    const answer = add(nth);
    if (answer !== "ok") return answer;
  }
  return "never refused";
}

const ADD: Record<string, (node: Node, nth: number) => string> = {
  producers: ({ produce }, nth) => produce(KAFKA + nth),
  "transactional ids": ({ init }, nth) => init(`id-${nth}`, nth),
  groups: ({ commit }, nth) => commit(`group-${nth}`),
  metadata: ({ commit }, nth) => commit(`large-${nth}`, "m".repeat(1000)),
  topics: ({ create }, nth) => create(`topic-${nth}`, 3),
  cursors: ({ control }, nth) =>
    control({ kind: "cursor", name: `cursor-${nth}`, offset: 0 as Offset, ttlMs: 0 }),
};

test.each(Object.entries(ADD))("%s fill the memory, are warned of, and then refused", (_, add) => {
  const node = start();
  expect(fill((nth) => add(node, nth))).toContain("table-bytes");
  const { size, max } = node.usage();
  expect([max, size <= max, size > 0.95 * max]).toEqual([BYTES_MAX, true, true]);
  const [warning] = node.notices.filter(({ what }) => what === "limit-near");
  expect(warning?.facts).toMatchObject({ limit: "table-bytes", max: BYTES_MAX });
  node.restart();
  expect(node.usage().size).toBe(size);
});

test("full tables leave a little to each of the others, and take what adds no row", () => {
  const node = start();
  fill((nth) => node.commit(`job-${nth}`));
  const accepted = [
    node.produce(42),
    node.init("id", 7),
    node.create("more"),
    node.commit("job-1"),
  ];
  expect(accepted).toEqual(["ok", "ok", "ok", "ok"]);
  for (const add of Object.values(ADD)) fill((nth) => add(node, nth + 100));
  expect(node.usage().size).toBeLessThan(1.3 * BYTES_MAX);
  expect([node.produce(42, 1), node.produce(42, 1)]).toEqual(["ok", "duplicate"]);
  expect(node.commit("job-1", "m".repeat(1000))).toContain("table-bytes");
  const rule = { principal: "User:eve", resourceType: "topic", name: "t", host: "*" } as const;
  const denial = {
    ...rule,
    patternType: "literal",
    operation: "read",
    permission: "deny",
  } as const;
  const change = { ...NO_CHANGE, act: "enable", addRules: [denial] } as const;
  expect(node.control({ kind: "access", change })).toBe("ok");
});

test("idle producers make room for a topic, but those with chosen ids only for producers", () => {
  const node = start();
  for (let id = 1; id <= 70; id++) node.produce(id);
  fill((nth) => node.produce(KAFKA + nth));
  expect(node.create("wide", 100)).toContain("table-bytes");
  node.wait(70 * MINUTE);
  expect(node.usage().inUse).toBeLessThan(0.6 * BYTES_MAX);
  expect(node.create("wide", 100)).toBe("ok");
  fill((nth) => node.create(`topic-${nth}`));
  expect([node.usage("producers").size, node.produce(1)]).toEqual([70, "duplicate"]);
  expect([node.produce(500), node.produce(70)]).toEqual(["ok", "duplicate"]);
  expect(node.usage("producers").size).toBeLessThan(70);
});

test("a node with less memory opens larger tables, and removes no offsets", () => {
  const node = start(10 * BYTES_MAX);
  for (let nth = 0; nth < 300; nth++) node.commit(`job-${nth}`);
  node.control({ kind: "settings", changes: { "idle-grace-ms": 1000 } });
  node.restart(BYTES_MAX);
  for (let hour = 0; hour < 9 * 24; hour++) {
    node.wall.step(DAY / 24);
    node.produce(KAFKA, hour);
  }
  expect([node.commit("new"), node.commit("job-0")]).toEqual([
    expect.stringContaining("table-bytes"),
    "ok",
  ]);
  const excess = Math.ceil((node.usage().size + 40_700 - BYTES_MAX) / 1000);
  expect(node.create("wide", 100)).toContain(`exceed table-bytes by ${excess} KB`);
  expect(node.usage("group-offsets")).toMatchObject({ size: 300, inUse: 1 });
  node.restart(10 * BYTES_MAX);
  expect(node.commit("new")).toBe("ok");
});

test("an id that is removed to make room for its own transaction gets a refusal", () => {
  const node = start();
  node.init("oldest", 7);
  node.produce(7, 0, "oldest");
  node.wait(2 * MINUTE);
  node.init("idle", 8);
  fill((nth) => node.init(`id-${nth}`, 100 + nth));
  for (let nth = 0; nth < 20; nth++) node.produce(nth + 1000);
  node.wait(10 * MINUTE);
  expect(node.produce(8, 0, "idle")).toContain("idle");
  expect([node.init("idle", 9), node.produce(9, 0, "idle")]).toEqual(["ok", "ok"]);
});

test("deletions give back all that their rows took", () => {
  const node = start();
  const { size } = node.usage();
  node.create("other", 20);
  node.commit("group", "metadata");
  node.control({ kind: "group", change: { kind: "delete", group: "group" } });
  node.control({ kind: "topic", change: { kind: "delete", name: "other" } });
  expect(node.usage().size).toBe(size);
});
