// Sequences of damage and recoveries that once cost intact records.

import fs from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { readPartition } from "../../../sim/fuzzers/salvage/audit.ts";
import { copyOf, planFor } from "../../../sim/fuzzers/salvage/command.ts";
import { framesIn } from "../../../sim/fuzzers/salvage/damage.ts";
import { drawOptions, SoleNode } from "../../../sim/fuzzers/salvage/sole-node.ts";
import {
  appendOf,
  type SalvageWriter,
  startWriters,
} from "../../../sim/fuzzers/salvage/workload.ts";
import type { DiskImage } from "../../../sim/world/disk-view.ts";
import { runRecover } from "../../../src/cli/storage/recover.ts";
import { encodeUtf8 } from "../../../src/core/base/encoding/utf8.ts";
import { millis, type Offset, type WallMs } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { NO_CHANGE } from "../../../src/core/entries/access.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import type { Control, EntryKind } from "../../../src/core/entries/entry.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";
import { TOPIC_SETTINGS, type TopicSettings } from "../../../src/core/entries/topics.ts";

const place = { name: "table", partition: 0 };
const OPTIONS = {
  ...drawOptions(new Prng("options")),
  segmentBytesMax: 4096,
  cleanAfter: millis(100),
  logSizes: { compactRecordsMin: 1, abortedRangesMax: 0 },
};

const control = (node: SoleNode, what: Control) =>
  node.get("appended", appendOf(controlDraft(what, node.now)));
const batchOf = (node: SoleNode, key: string) =>
  draftOf([{ key: encodeUtf8(key), value: new Uint8Array(200).fill(65) }], node.now);
const keysIn = (node: SoleNode) => readPartition(node, { place }).records.map(({ key }) => key);

function nodeWithTopic(given: Partial<TopicSettings> = {}): SoleNode {
  const node = new SoleNode(new Prng("node"), OPTIONS);
  const settings = { ...TOPIC_SETTINGS, ...given };
  control(node, {
    kind: "topic",
    change: { kind: "create", name: "table", partitions: 1, settings },
  });
  return node;
}

/** Destroys the header or the body of an entry of this kind, by default the last. */
function without(image: DiskImage, kind: EntryKind, part = "header", at = -1): DiskImage {
  const frames = framesIn(image).filter(({ head }) => head.kind === kind);
  const last = frames.sort((a, b) => a.head.index - b.head.index).at(at);
  if (last === undefined) throw new Error(`the log has no ${kind}`);
  const bytes = Uint8Array.from(image.get(last.file) ?? []);
  const from = last.position + (part === "header" ? 0 : 96);
  return new Map(image).set(last.file, bytes.fill(0xee, from, from + 8));
}

function salvaged(image: DiskImage, nth: number, wallMs: WallMs): DiskImage {
  const plan = planFor(image, null);
  if (typeof plan === "string") throw new Error(`no salvage: ${plan}`);
  return copyOf(plan, nth, wallMs);
}

function transact(node: SoleNode, key: string, outcome: "commit" | "abort"): void {
  const [{ id, by }] = startWriters(node, new Prng(key)) as [SalvageWriter];
  const draft = { ...batchOf(node, key), ...by, sequence: 0, transaction: "records" } as const;
  node.get("appended", { ...appendOf(draft, place), transaction: { id, isImplicit: true } });
  const change = { kind: "end", id, by, outcome, raisesEpoch: false, commits: [] } as const;
  control(node, { kind: "transaction", change });
}

/** Appends to `to`, or to `default`, until compaction has passed all earlier entries. */
function fill(node: SoleNode, to?: typeof place): void {
  for (let left = 40; left > 0; left--) {
    node.get("appended", appendOf(batchOf(node, "later"), to));
    node.wait(millis(200));
  }
}

test("a lost abort list hides no committed transaction whose marker compaction has removed", () => {
  const node = nodeWithTopic({ cleanup: "compact", tombstoneMs: 100 });
  transact(node, "first", "commit");
  transact(node, "second", "commit");
  transact(node, "aborted", "abort");
  fill(node, place);
  const image = node.stop("clean");
  expect(framesIn(image).filter(({ head }) => head.transaction === "commit")).toEqual([]);
  const recovered = salvaged(without(image, "abort-list"), 1, node.now);
  const keys = keysIn(new SoleNode(new Prng("again"), OPTIONS, recovered, node.now));
  expect([...new Set(keys)]).toEqual(["first", "second", "later"]);
});

test("a purged marker proves a commit that came after an earlier recovery", () => {
  const former = nodeWithTopic({ cleanup: "compact", tombstoneMs: 100 });
  const first = salvaged(former.stop("clean"), 1, former.now);
  const node = new SoleNode(new Prng("next"), OPTIONS, first, former.now);
  transact(node, "committed", "commit");
  transact(node, "aborted", "abort");
  node.wait(millis(20));
  node.get("appended", appendOf(batchOf(node, "lost"), place));
  fill(node);
  const image = node.stop("clean");
  expect(framesIn(image).filter(({ head }) => head.transaction === "commit")).toEqual([]);
  const second = salvaged(without(without(image, "topic-records"), "abort-list"), 2, node.now);
  expect(keysIn(new SoleNode(new Prng("again"), OPTIONS, second, node.now))).toEqual(["committed"]);
});

test("a batch that one recovery has hidden stays hidden when the next lacks its abort list", () => {
  const node = nodeWithTopic({ cleanup: "compact", tombstoneMs: 100 });
  node.get("appended", appendOf(batchOf(node, "kept"), place));
  fill(node);
  transact(node, "open", "abort");
  node.wait(millis(20));
  // Without its manifest, the archive may have purged anything.
  const image = [...node.stop("clean")].filter(([name]) => !name.startsWith("archive-"));
  const first = salvaged(without(new Map(image), "topic-records"), 1, node.now);
  const next = new SoleNode(new Prng("next"), OPTIONS, first, node.now);
  fill(next);
  const second = salvaged(without(next.stop("clean"), "abort-list"), 2, next.now);
  expect(keysIn(new SoleNode(new Prng("again"), OPTIONS, second, next.now))).toEqual(["kept"]);
});

test.each(["header", "body"])(
  "a recovered log is salvaged without the %s of its membership",
  (part) => {
    const node = nodeWithTopic();
    node.get("appended", appendOf(batchOf(node, "kept"), place));
    const first = salvaged(node.stop("clean"), 1, node.now);
    const second = salvaged(without(first, "membership", part), 2, node.now);
    expect(keysIn(new SoleNode(new Prng("again"), OPTIONS, second, node.now))).toEqual(["kept"]);
  },
);

test("intact rules are kept if the entry that enabled them is lost with every checkpoint", () => {
  const node = nodeWithTopic();
  const resource = { resourceType: "topic", name: "*", patternType: "literal" } as const;
  const right = { operation: "read", permission: "deny", host: "*" } as const;
  const rules = [{ principal: "User:bob", ...resource, ...right }];
  const { index } = control(node, { kind: "access", change: { ...NO_CHANGE, act: "enable" } });
  control(node, { kind: "access", change: { ...NO_CHANGE, addRules: rules } });
  const image = new Map([...node.stop("clean")].filter(([name]) => !name.endsWith(".checkpoint")));
  const { file = "", position = 0 } =
    framesIn(image).find(({ head }) => head.index === index && head.kind === "access") ?? {};
  image.set(file, Uint8Array.from(image.get(file) ?? []).fill(0xee, position, position + 8));
  const recovered = new SoleNode(
    new Prng("again"),
    OPTIONS,
    salvaged(image, 1, node.now),
    node.now,
  );
  expect(recovered.access).toMatchObject({ mode: "suspended", rules });
});

test("a damaged checkpoint that only backups need counts as damage", () => {
  const node = new SoleNode(new Prng("node"), { ...OPTIONS, cleanAfter: millis(60_000) });
  for (let left = 40; left > 0; left--) node.get("appended", appendOf(batchOf(node, "trimmed")));
  control(node, { kind: "trim", startOffset: 39 as Offset });
  node.wait(millis(1000));
  const image = node.stop("clean");
  expect(planFor(image, null)).toMatchObject({ damagedFiles: [] });
  const [start = ""] = [...image.keys()].filter((name) => name.endsWith(".checkpoint")).sort();
  const damaged = new Map(image).set(start, new Uint8Array(100));
  expect(planFor(damaged, null)).toMatchObject({ damagedFiles: [start], gaps: [] });
  new SoleNode(new Prng("again"), OPTIONS, salvaged(damaged, 1, node.now), node.now).backUp();
});

test("a trimmed log that starts within its oldest segment has no damage", () => {
  const options = { ...OPTIONS, cleanAfter: millis(60_000) };
  const node = new SoleNode(new Prng("node"), options);
  for (let left = 40; left > 0; left--) node.get("appended", appendOf(batchOf(node, "trimmed")));
  const again = new SoleNode(new Prng("again"), options, node.stop("clean"), node.now);
  again.get("appended", appendOf(batchOf(again, "kept")));
  control(again, { kind: "trim", startOffset: 40 as Offset });
  again.wait(millis(1000));
  const image = again.stop("clean");
  const oldest = (suffix: string) =>
    [...image.keys()].filter((name) => name.endsWith(suffix)).sort()[0] ?? "";
  expect(Number.parseInt(oldest(".checkpoint"), 10)).toBeGreaterThanOrEqual(
    Number.parseInt(oldest(".store"), 10),
  );
  expect(planFor(image, null)).toMatchObject({ damagedFiles: [] });

  const damaged = new Map(image);
  damaged.delete(oldest(".checkpoint"));
  expect(planFor(damaged, null)).toMatchObject({ damagedFiles: [expect.any(String)], gaps: [] });
});

test("a directory whose files are half moved is not recovered into another one", async () => {
  const folder = fs.mkdtempSync(path.join(tmpdir(), "cairn-half-moved-"));
  onTestFinished(() => fs.rmSync(folder, { recursive: true }));
  const [data, into] = [path.join(folder, "data"), path.join(folder, "new")];
  fs.mkdirSync(path.join(data, ".replaced"), { recursive: true });
  const node = nodeWithTopic();
  node.get("appended", appendOf(batchOf(node, "kept"), place));
  for (const [name, bytes] of node.stop("clean"))
    fs.writeFileSync(path.join(data, name.endsWith(".store") ? ".replaced" : "", name), bytes);
  await expect(runRecover([data], { into, yes: true })).rejects.toThrow("--in-place");
  expect(fs.existsSync(into)).toBe(false);
});

test.each(["header", "body"])("only the key of a record that lost its %s is forgotten", (part) => {
  const node = nodeWithTopic();
  const keyed = (to: SoleNode, digit: string) => {
    const idempotency = { keyHash: digit.repeat(24), digest: 1, partitions: 1 };
    return to.get("appended", appendOf({ ...batchOf(to, digit), idempotency }, place));
  };
  for (const digit of "123") keyed(node, digit);
  node.get("appended", appendOf(batchOf(node, "later")));
  const damaged = without(node.stop("clean"), "topic-records", part, -2);
  const next = new SoleNode(new Prng("again"), OPTIONS, salvaged(damaged, 1, node.now), node.now);
  expect([..."123"].map((digit) => keyed(next, digit).duplicate)).toEqual([true, false, true]);
  expect(keysIn(next)).toEqual(["1", "3", "2"]);
});
