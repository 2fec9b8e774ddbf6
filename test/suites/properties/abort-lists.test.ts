// Random transactions on a node that lists each aborted range at once, with merges, compaction,
// trims, a deletion and incremental backups in between. A restore to any time must hide every record
// that was not committed then, and either show each of the others or report it as lost. It never hides
// a part of a transaction.

import path from "node:path";
import { expect, test } from "vitest";
import { archivedFrames } from "../../../src/backup/offline/archived-frames.ts";
import { FrameRuns } from "../../../src/backup/offline/base-records.ts";
import { LogFiles } from "../../../src/backup/offline/log-files.ts";
import { newestState } from "../../../src/backup/offline/partition-names.ts";
import { restore } from "../../../src/cli/storage/restore.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { listedSpanOf } from "../../../src/core/entries/abort-list.ts";
import type { EntryHead } from "../../../src/core/entries/entry.ts";
import type { Outcome } from "../../../src/core/entries/transactions.ts";
import type { State } from "../../../src/core/state/state.ts";
import { ArchivedNode, addressOf, clientOf, recordsOf } from "../../backup/archived-node.ts";
import { BUCKET, serveS3 } from "../../backup/s3-server.ts";
import { temporaryFolder } from "../../cli/temporary.ts";

const folder = temporaryFolder();
let serial = 0;
const newPath = () => path.join(folder, `d${++serial}`);

const TOPICS = ["plain", "compacted", "trimmed", "deleted"] as const;
const PRODUCERS = [7, 8, 9];
const SEEDS = Array.from({ length: 2 * Number(process.env.CAIRN_EFFORT ?? 1) }, (_, n) => n);

interface Written {
  readonly topic: string;
  readonly offset: number;
  /** `topic key=1` */
  readonly text: string;
  /** The first key of its transaction. */
  readonly transaction: string;
}

class Story {
  readonly node: ArchivedNode;
  readonly #committed: Written[] = [];
  readonly #prng: Prng;
  readonly #topics = new Set<string>(TOPICS);
  readonly #open = new Map<number, Written[]>();
  readonly #sequences = new Map<string, number>();
  #records = 0;
  #trimmable = 0;
  #trimmedTo = 0;

  constructor(address: string, prng: Prng) {
    const logSizes = { abortedRangesMax: prng.pick([0, 3]), listRangesMax: prng.pick([1, 9]) };
    const options = { logSizes };
    this.#prng = prng;
    this.node = new ArchivedNode(address, undefined, { options });
    this.node.create("padding");
    for (const name of TOPICS)
      this.node.create(name, name === "compacted" ? { cleanup: "compact", compactAfterMs: 0 } : {});
    for (const newProducerId of PRODUCERS) {
      const change = { id: `p${newProducerId}`, by: null, timeoutMs: 900_000, newProducerId };
      this.node.control({ kind: "transaction", change: { kind: "init", ...change } });
    }
  }

  /** The committed records that were neither trimmed nor deleted. */
  get committed(): Written[] {
    return this.#committed.filter(({ topic, offset }) =>
      topic === "trimmed" ? offset >= this.#trimmedTo : this.#topics.has(topic),
    );
  }

  /** As text, also those that were. A restore may bring them back. */
  get everCommitted(): string[] {
    return this.#committed.map(({ text }) => text);
  }

  transact(steps: number): void {
    const prng = this.#prng;
    for (let left = steps; left > 0; left--) {
      const producerId = prng.pick(PRODUCERS);
      if (this.#open.has(producerId) && prng.chance(1, 3))
        this.#end(producerId, prng.pick(["abort", "commit"] as const));
      else this.#write(producerId, prng.pick([...this.#topics]));
      if (prng.chance(1, 8)) this.node.node.wait(300);
    }
  }

  endAll(outcome: Outcome): void {
    for (const producerId of this.#open.keys()) this.#end(producerId, outcome);
  }

  /** Files with enough padding are not merged, and keep their dead frames. */
  age(): void {
    const { node } = this;
    const prng = this.#prng;
    if (prng.chance(1, 2)) node.put("padding", ...Array<string>(4).fill(`k=${"x".repeat(900)}`));
    if (prng.chance(1, 2)) node.put("compacted", "hot=1", "hot=1");
    if (prng.chance(1, 3)) {
      const before = prng.below(this.#trimmable + 1);
      node.trim("trimmed", before);
      this.#trimmedTo = Math.max(this.#trimmedTo, before);
    }
    if (prng.chance(1, 2)) node.churn(6);
  }

  delete(): void {
    this.#topics.delete("deleted");
    this.node.delete("deleted");
  }

  #write(producerId: number, topic: string): void {
    const key = `r${++this.#records}`;
    const sequence = this.#sequences.get(producerId + topic) ?? 0;
    this.#sequences.set(producerId + topic, sequence + 1);
    const offset = this.node.putIn(
      `p${producerId}`,
      { producerId, epoch: 0 },
      sequence,
      topic,
      key,
    );
    this.#open.set(producerId, [
      ...(this.#open.get(producerId) ?? []),
      {
        topic,
        offset,
        text: `${topic} ${key}=1`,
        transaction: this.#open.get(producerId)?.[0]?.transaction ?? key,
      },
    ]);
    if (topic === "trimmed") this.#trimmable++;
  }

  #end(producerId: number, outcome: Outcome): void {
    const by = { producerId, epoch: 0 };
    const change = { id: `p${producerId}`, by, outcome, raisesEpoch: false, commits: [] };
    this.node.control({ kind: "transaction", change: { kind: "end", ...change } });
    if (outcome === "commit") this.#committed.push(...(this.#open.get(producerId) ?? []));
    this.#open.delete(producerId);
  }
}

interface Moment extends Pick<Story, "committed" | "everCommitted"> {
  readonly until?: string;
}

/** Also aborts new records, which take the offsets after the restored ones. */
async function expectRestored({ committed, everCommitted, until }: Moment): Promise<void> {
  const address = await addressOf();
  const { into, missing, doubtful, hidden } = await restore(BUCKET, newPath(), {
    address,
    ...(until && { until }),
  });
  const client = await clientOf(into, address);
  const aborting = client.transaction(async (transaction) => {
    for (const topic of ["plain", "compacted"])
      await transaction.topic(topic).append([{ key: "r0", value: "1" }]);
    throw new Error("rolled back");
  });
  await expect(aborting).rejects.toThrow("rolled back");
  const read = Object.entries(await recordsOf(client))
    .flatMap(([topic, records]) => records.map((record) => `${topic} ${record}`))
    .filter((record) => / r\d/.test(record));
  expect(everCommitted).toEqual(expect.arrayContaining(read));
  const reported = [...missing, ...doubtful, ...hidden];
  const isReported = ({ topic, offset }: Written) =>
    reported.some(
      (gap) => gap.topic === topic && gap.startOffset <= offset && offset < gap.endOffset,
    );
  expect(committed.filter((each) => !read.includes(each.text) && !isReported(each))).toEqual([]);
  const isGone = ({ topic, offset }: Written) =>
    [...missing, ...doubtful].some(
      (gap) => gap.topic === topic && gap.startOffset <= offset && offset < gap.endOffset,
    );
  const shown = new Set(
    committed.filter(({ text }) => read.includes(text)).map((each) => each.transaction),
  );
  const lacking = committed.filter((each) => !read.includes(each.text) && !isGone(each));
  expect(lacking.filter(({ transaction }) => shown.has(transaction))).toEqual([]);
  // This topic keeps all its markers, so it loses records only together with a removed partition.
  if (!hidden.some(({ topic }) => topic === "trimmed" || topic === "deleted"))
    expect(reported.filter(({ topic }) => topic === "plain")).toEqual([]);
}

test.each(SEEDS)(
  "a restore to any time has only what was committed then: seed %i",
  async (seed) => {
    const prng = new Prng(`abort lists ${seed}`);
    const story = new Story(await addressOf(), prng);
    const { node } = story;
    await serveS3(node.store);
    const times: Moment[] = [];
    for (let round = 0; round < 6; round++) {
      story.transact(25);
      if (round % 2 === seed % 2)
        times.push({
          until: node.time(),
          committed: story.committed,
          everCommitted: story.everCommitted,
        });
      if (round === 4) story.delete();
      story.age();
      if (prng.chance(1, 4)) await node.backUp();
    }
    await node.backUp();
    for (const moment of [...times, story]) await expectRestored(moment);
  },
);

test("the state forgets the ranges, and records whose list is lost are trimmed", async () => {
  const story = new Story(await addressOf(), new Prng("lost list"));
  for (let round = 0; round < 4; round++) {
    story.transact(40);
    story.endAll("abort");
    story.node.node.wait(1000);
    story.node.churn();
  }
  const files = await LogFiles.open(story.node.copyTo(newPath()));
  const state = (await newestState(files)) as State;
  const heads: EntryHead[] = [];
  for await (const { entries } of archivedFrames(files)) heads.push(...entries);
  await files.close();
  expect(state.topics.ranges.abortedCount).toBeLessThanOrEqual(3);
  const trimsWithout = (lost?: EntryHead) => {
    const runs = new FrameRuns();
    runs.add(heads.filter((head) => head !== lost));
    return runs.trims(state).map(({ startOffset }) => startOffset);
  };
  expect(trimsWithout()).toEqual([]);
  const lists = heads.filter(({ kind }) => kind === "abort-list");
  expect(lists.length).toBeGreaterThan(8);
  // Compaction may remove all batches of a list, which is then not needed.
  const plain = lists.filter((list) => {
    const span = listedSpanOf(list);
    return span !== null && state.topics.placeOf(span.id)?.topic === "plain";
  });
  expect(plain.length).toBeGreaterThan(1);
  for (const list of plain) {
    const { offset = 0, count = 0 } = list.partition ?? {};
    expect(trimsWithout(list)).toEqual([offset + count]);
  }
});
