// Trims of topics as the leader writes them to the log: clients do not say which entries they keep,
// and all members free their disks by what the entry says.

import { expect, test } from "vitest";
import type { SimDisk } from "../../../../sim/world/sim-disk.ts";
import type { LogIndex, Offset, RequestId, WallMs } from "../../../../src/core/base/ids.ts";
import { controlDraft } from "../../../../src/core/entries/control.ts";
import type { Draft } from "../../../../src/core/entries/entry.ts";
import { draftOf } from "../../../../src/core/entries/record-batch.ts";
import { TOPIC_SETTINGS } from "../../../../src/core/entries/topics.ts";
import type { ClientRequest } from "../../../../src/core/ports/client-requests.ts";
import type { Disk } from "../../../../src/core/ports/disk.ts";
import { State } from "../../../../src/core/state/state.ts";
import { runAlone } from "../lone-node.ts";

const NOW = 5 as WallMs;
const topic = { name: "orders", partition: 0 };
const CREATE = { kind: "create", name: "orders", partitions: 1, settings: TOPIC_SETTINGS } as const;
const trim = (startOffset: number) =>
  controlDraft({ kind: "trim", startOffset: startOffset as Offset }, NOW);
const two = () => draftOf([{ value: new Uint8Array(200) }, { value: new Uint8Array(1) }], NOW);

function startNode(options = {}, wrap = (disk: Disk) => disk) {
  const node = runAlone({ options, wrap });
  let requestId = 0;
  const append = (draft: Draft, place: Pick<ClientRequest & { kind: "append" }, "topic"> = {}) => {
    const id = ++requestId as RequestId;
    const request = { kind: "append", requestId: id, draft, expectedEndOffset: null } as const;
    node.host.offer({ ...request, ...place });
    node.timeline.advanceTo(node.timeline.now + 50_000);
    return node.answers.find((answer) => answer.requestId === id);
  };
  expect(append(controlDraft({ kind: "topic", change: CREATE }, NOW))).toMatchObject({
    kind: "appended",
  });
  return { ...node, append };
}

function keptFrom({ host }: ReturnType<typeof startNode>): LogIndex | null {
  const committed = host.committedState();
  if (committed === null) return null;
  const at = { index: committed.index, term: 1, endOffset: 0, timestamp: 0 } as never;
  return State.restore(8, at, committed.bytes)?.topics.keptFrom ?? null;
}

test("A trim says which entry is the first that its topic still needs", () => {
  const node = startNode();
  const indexes = [0, 1, 2].map(() => {
    const answer = node.append(two(), { topic });
    return answer?.kind === "appended" ? answer.index : 0;
  });
  for (const [before, expected] of [
    [1, indexes[0]],
    [2, indexes[1]],
    [5, indexes[2]],
  ] as const) {
    expect(node.append(trim(before), { topic })).toMatchObject({ kind: "appended" });
    expect(keptFrom(node)).toBe(expected);
  }
  expect(node.append(trim(7), { topic })).toMatchObject({
    fault: { code: "offset-out-of-range", endOffset: 6 },
  });
  expect(node.append(trim(6), { topic })).toMatchObject({ kind: "appended" });
  expect(keptFrom(node)).toBeGreaterThan(indexes[2] ?? 0);
});

test.each([
  ["the log", 0],
  ["a checkpoint", 12],
])("Space is freed after a restart, if the trim is in %s", (_, later) => {
  const node = startNode({ segmentBytesMax: 3072 });
  node.append(two());
  for (let n = 0; n < 30; n++) node.append(two(), { topic });
  node.append(trim(60), { topic });
  for (let n = 0; n < later; n++) node.append(two());
  expect(node.host.log().freedBytes).toBe(0);
  const restarted = node.restart();
  node.wait(300_000);
  expect(restarted.log().freedBytes).toBeGreaterThan(20 * 200);
});

test("An idle node without peers frees the space of trimmed records", () => {
  const node = startNode({ segmentBytesMax: 3072 });
  // This record keeps the files, so only cleaning can free space.
  node.append(two());
  for (let n = 0; n < 30; n++) node.append(two(), { topic });
  expect(node.append(trim(60), { topic })).toMatchObject({ kind: "appended" });
  node.timeline.advanceTo(node.timeline.now + 300_000_000);
  expect(node.host.log().freedBytes).toBeGreaterThan(20 * 200);
  const { cleanPasses } = node.host.log();
  node.timeline.advanceTo(node.timeline.now + 300_000_000);
  expect(node.host.log().cleanPasses).toBe(cleanPasses);
});

test("Records that are trimmed in the active segment leave the disk without further appends", () => {
  const node = startNode({ segmentBytesMax: 8192 });
  const rest = () => node.timeline.advanceTo(node.timeline.now + 300_000_000);
  // This record keeps the files, so only cleaning can free space.
  node.append(two());
  for (let n = 0; n < 4; n++) node.append(two(), { topic });
  expect(node.append(trim(8), { topic })).toMatchObject({ kind: "appended" });
  rest();
  rest();
  const { freedBytes } = node.host.log();
  expect(freedBytes).toBeGreaterThanOrEqual(4 * 200);
});

test("A log with an empty topic drops all files that the default topic does not need", () => {
  const node = startNode({ segmentBytesMax: 3072 });
  for (let n = 1; n <= 60; n++) {
    node.append(two());
    if (n % 3 === 0) node.append(trim(2 * n));
  }
  expect(node.host.status().disk.segments).toBeLessThan(3);
});

test("A log without records drops files although nothing is trimmed any more", () => {
  const node = startNode({ segmentBytesMax: 3072 });
  node.append(two(), { topic });
  node.append(trim(2), { topic });
  node.append(two());
  node.append(trim(2));
  for (let offset = 0; offset < 300; offset++) {
    const cursor = { kind: "cursor", name: "a", offset: offset as Offset, ttlMs: 0 } as const;
    node.append(controlDraft(cursor, NOW));
  }
  expect(node.host.status().disk.segments).toBeLessThan(3);
});

test("A disk that is full of a topic's records has room once all of them are trimmed", () => {
  let disk: SimDisk | null = null;
  const wrap = (simulated: Disk) => {
    disk = simulated as SimDisk;
    return simulated;
  };
  const node = startNode({ segmentBytesMax: 3072, reserveEntriesBytes: 4096 }, wrap);
  const add = () => node.append(two(), { topic });
  for (let n = 0; n < 60; n++) expect(add()).toMatchObject({ kind: "appended" });
  (disk as SimDisk | null)?.fill(2048, 0);
  let count = 120;
  while (count < 1000 && add()?.kind === "appended") count += 2;
  expect(node.host.status().disk.room).toBe("full");
  node.append(trim(count), { topic });
  node.timeline.advanceTo(node.timeline.now + 10_000_000);
  expect(node.host.status().disk.room).not.toBe("full");
  expect(add()).toMatchObject({ kind: "appended" });
});

test("A full disk without room for a checkpoint has room once all records of topics are trimmed", () => {
  let disk: SimDisk | null = null;
  const wrap = (simulated: Disk) => {
    disk = simulated as SimDisk;
    return simulated;
  };
  const sizes = { segmentBytesMax: 3072, indexEntriesMax: 64, reserveEntriesBytes: 4096 };
  const node = startNode(sizes, wrap);
  // With these cursors a checkpoint is larger than the reserve.
  for (let n = 100; n < 300; n++) {
    const name = `${n}`.repeat(80);
    const cursor = { kind: "cursor", name, offset: 0 as Offset, ttlMs: 0 } as const;
    expect(node.append(controlDraft(cursor, NOW))).toMatchObject({ kind: "appended" });
  }
  for (let n = 0; n < 60; n++) node.append(two(), { topic });
  (disk as SimDisk | null)?.fill(2048, 0);
  for (let n = 0; n < 100 && node.append(two())?.kind === "appended"; n++);
  expect(node.host.status().disk.room).toBe("full");
  node.append(trim(120), { topic });
  node.timeline.advanceTo(node.timeline.now + 10_000_000);
  expect(node.host.status().disk).toMatchObject({ room: "plenty", segments: 2 });
  expect(node.append(two())).toMatchObject({ kind: "appended" });
});

/** A node whose reserve was used for a trim that freed nothing. */
function withoutReserve(options = {}) {
  let disk: SimDisk | undefined;
  const wrap = (simulated: Disk) => {
    disk = simulated as SimDisk;
    return simulated;
  };
  const sizes = { segmentBytesMax: 3072, indexEntriesMax: 64, reserveEntriesBytes: 16_384 };
  const node = startNode(Object.assign(options, sizes), wrap);
  for (let n = 0; n < 200; n++) node.append(two(), { topic });
  disk?.fill(0, 0);
  node.append(trim(1), { topic });
  expect(node.host.status().disk.room).toBe("full");
  return { ...node, files: () => disk?.files ?? [] };
}

test("A trim is accepted behind an entry that waits for a new reserve", () => {
  const options = {};
  const node = withoutReserve(options);
  // The gate lets initial settings pass on a full disk.
  Object.assign(options, { firstSettings: { "topic-partitions": 2 } });
  const host = node.restart();
  node.wait(1000);
  const { lastIndex, commitIndex } = host.status();
  expect(lastIndex).toBeGreaterThan(commitIndex);
  const request = { kind: "append", draft: trim(400), topic, expectedEndOffset: null } as const;
  host.offer({ ...request, requestId: 9000 as RequestId });
  node.wait(10_000);
  expect(node.answers.at(-1)).toMatchObject({ kind: "appended", requestId: 9000 });
  expect(host.status().disk.room).toBe("plenty");
});

test("Topic files do not take the room of the reserve from trims", () => {
  const node = withoutReserve();
  const count = (ending: string) => node.files().filter((file) => file.endsWith(ending)).length;
  const [stores, tables] = [count(".store"), count(".topics")];
  for (let n = 0; count(".store") < stores + 2 && n < 100; n++) {
    expect(node.append(trim(1), { topic })).toMatchObject({ kind: "appended" });
  }
  expect(count(".topics")).toBe(tables);
});
