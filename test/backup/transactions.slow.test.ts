// Transactions in backups, restores, recoveries and dumps. Each transaction writes its name to two
// topics, and a commit moves a group by one. Every step of the story is a time to restore.

import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { describe, expect, test, vi } from "vitest";
import { runDump } from "../../src/cli/storage/log-dump.ts";
import { recover } from "../../src/cli/storage/recover.ts";
import { restore } from "../../src/cli/storage/restore.ts";
import type { Offset, PartitionId } from "../../src/core/base/ids.ts";
import type { Outcome } from "../../src/core/entries/transactions.ts";
import { Output } from "../../src/terminal/terminal.ts";
import { temporaryFolder } from "../cli/temporary.ts";
import { ArchivedNode, addressOf, clientOf, recordsOf } from "./archived-node.ts";
import { BUCKET, serveS3 } from "./s3-server.ts";

// Each dump listens to it.
process.stdout.setMaxListeners(0);
const folder = temporaryFolder();
let serial = 0;
const newPath = () => path.join(folder, `d${++serial}`);

/** Both producers keep their epoch, so only markers separate their transactions. */
const STEPS = [
  ["a left t1", "a right t1", "b left t2", "a commit"],
  ["b right t2", "b abort", "a left t3"],
  ["b left t4", "b right t4", "a right t3", "b commit"],
  ["a commit", "b left t5", "b right t5"],
];

/** The aborted range is in the state, or moves into an abort list at once. */
const PLACES = {
  "the state": {},
  "an abort list": { logSizes: { abortedRangesMax: 0 } },
};

async function story(between: (node: ArchivedNode, step: number) => unknown, options = {}) {
  const address = await addressOf();
  const node = new ArchivedNode(address, undefined, { options });
  await serveS3(node.store);
  for (const topic of ["input", "left", "right"]) node.create(topic);
  node.put("input", "a=intact", "b=1", "c=1");
  const byOf = (id: string) => ({ producerId: id === "a" ? 7 : 8, epoch: 0 });
  for (const id of ["a", "b"]) {
    const change = {
      kind: "init",
      id,
      by: null,
      timeoutMs: 900_000,
      newProducerId: byOf(id).producerId,
    } as const;
    node.control({ kind: "transaction", change });
  }
  const sequences = new Map<string, number>();
  const open = new Map<string, string>();
  const committed: string[] = [];
  const act = ([id = "", what = "", name]: string[]) => {
    if (name !== undefined) {
      const sequence = sequences.get(id + what) ?? 0;
      sequences.set(id + what, sequence + 1);
      open.set(id, name);
      node.putIn(id, byOf(id), sequence, what, name);
      return;
    }
    if (what === "commit") committed.push(open.get(id) as string);
    const offsets = [
      { partition: 1 as PartitionId, offset: committed.length as Offset, metadata: "" },
    ];
    const commits = [{ kind: "commit", group: "g", by: null, offsets }] as const;
    const outcome = what as Outcome;
    node.control({
      kind: "transaction",
      change: { kind: "end", id, by: byOf(id), outcome, raisesEpoch: false, commits },
    });
  };
  const times = [];
  for (const [nth, step] of STEPS.entries()) {
    for (const action of step) act(action.split(" "));
    times.push({ until: node.time(), committed: committed.toSorted() });
    await between(node, nth);
  }
  return { node, address, times, committed: committed.toSorted() };
}

/** The outcome of each record of a topic, as `cairn log dump` prints it. */
async function outcomesIn(directory: string, name: string): Promise<string[]> {
  let text = "";
  const write = vi.spyOn(Output.prototype, "write").mockImplementation(async (written) => {
    text += written;
  });
  await runDump(directory, { values: true, json: true }).finally(() => write.mockRestore());
  const entries = text
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  return entries
    .filter(({ topic, records }) => topic === name && records !== undefined)
    .map(({ records, transaction }) => `${records[0].key} ${transaction}`);
}

/** Returns the group's offset. */
async function expectOnly(committed: readonly string[], directory: string, address: string) {
  for (const topic of ["left", "right"]) {
    const kept = (await outcomesIn(directory, topic)).filter((each) => !each.endsWith("aborted"));
    expect(kept.sort()).toEqual(committed.map((name) => `${name} committed`));
  }
  const client = await clientOf(directory, address);
  // A transaction that stayed open would hide these records.
  for (const topic of ["left", "right"])
    await client.topic(topic).append([{ key: "z", value: "1" }]);
  const { left, right } = await recordsOf(client);
  const all = [...committed, "z"].map((name) => `${name}=1`);
  expect([left?.sort(), right?.sort()]).toEqual([all, all]);
  return (await client.group("g").committed("input"))[0] ?? 0;
}

describe("a restore to any time has exactly the transactions that were committed then", () => {
  const deleteLeft = (node: ArchivedNode) => {
    // These records keep the files from being merged.
    node.put("input", ...Array<string>(6).fill(`k=${"x".repeat(900)}`));
    node.node.wait(2000);
    node.delete("left");
    node.node.wait(110);
  };
  const pad = (node: ArchivedNode) =>
    node.put("input", ...Array<string>(4).fill(`k=${"x".repeat(900)}`));

  test.each<[string, (node: ArchivedNode, step: number) => unknown]>([
    ["from the log", () => undefined],
    ["from merged files", (node) => node.churn()],
    ["from two backups", (node, step) => (step === 0 ? node.backUp() : node.churn())],
    [
      "also in a topic that was deleted since",
      (node, step) => (step === 3 ? deleteLeft(node) : pad(node)),
    ],
  ])("%s", async (_, between) => {
    const { node, times } = await story(between);
    await node.backUp(undefined, 0);
    for (const { until, committed } of times) {
      const address = await addressOf();
      const { into, rewound } = await restore(BUCKET, newPath(), { until, address });
      const offset = await expectOnly(committed, into, address);
      if (rewound.length === 0) expect(offset).toBe(committed.length);
      else expect(offset).toBeLessThanOrEqual(committed.length);
    }
  });
});

test.each(Object.entries(PLACES))(
  "a restore and a recovery abort what is open, and a dump names each outcome: from %s",
  async (_, options) => {
    const { node, address, committed } = await story(
      (each, step) => step === 1 && each.churn(),
      options,
    );
    await node.backUp();
    const other = await addressOf();
    const restored = await restore(BUCKET, newPath(), { address: other });
    expect(await expectOnly(committed, restored.into, other)).toBe(3);
    const directory = node.copyTo(newPath());
    // An intact cluster of one is not recovered.
    const damaged = node.copyTo(newPath());
    for (const file of readdirSync(damaged).map((name) => path.join(damaged, name)))
      writeFileSync(file, readFileSync(file, "latin1").replace("intact", "broken"), "latin1");
    const recovered = await recover([damaged], { yes: true }, () => undefined);
    expect(await expectOnly(committed, recovered.into, address)).toBe(3);

    expect(await outcomesIn(directory, "left")).toEqual([
      "t1 committed",
      "t2 aborted",
      "t3 committed",
      "t4 committed",
      "t5 open",
    ]);
  },
);
