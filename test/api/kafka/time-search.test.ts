// Searches by the records' own times, compared with a look at every record.

import path from "node:path";
import { expect, test, vi } from "vitest";
import { TimeIndexer } from "../../../src/adapters/kafka/time-indexer.ts";
import { REAL_PACKING } from "../../../src/adapters/packing.ts";
import { PartitionTimes, TimeIndex } from "../../../src/api/kafka/broker/records/time-index.ts";
import { TimeSearch } from "../../../src/api/kafka/broker/records/time-search.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import type { PartitionInfo } from "../../../src/core/entries/topics.ts";
import { Servers } from "../../client/servers.ts";
import { useFolder } from "../../suites/e2e/program.ts";
import { until } from "../../until.ts";

const servers = new Servers();
const file = path.join(useFolder(), "time-index");
const place = { name: "times", partition: 0 };
/** Rising, in no exact order, and one is years ahead of its append. */
const TIMES = Array.from({ length: 120 }, (_, nth) =>
  nth === 90 ? 4e12 : 10 * nth + ((nth * 7919) % 200),
);

/** Eight blocks, in batches of three records. */
async function filled() {
  const { service } = await servers.start("n1");
  const client = servers.client();
  await client.createTopic(place.name);
  const records = TIMES.map((createdMs) => ({ createdMs, value: new Uint8Array(70_000) }));
  while (records.length > 0) await client.topic(place.name).append(records.splice(0, 3));
  const context = {
    service,
    caller: new Caller(null),
    packing: REAL_PACKING,
    times: new TimeIndex(),
  };
  return { context, info: service.node.partition(place) as PartitionInfo };
}

test("searches are exact while the index grows and records are trimmed", async () => {
  const { context, info } = await filled();
  for (const startOffset of [1, 44, 91, 119]) {
    const trimmed = { ...info, startOffset } as PartitionInfo;
    context.times.keepOnly([trimmed]);
    const search = new TimeSearch(context, place, trimmed);
    const first = (wanted: number) => ({
      offset: TIMES.findIndex((time, nth) => nth >= startOffset && time >= wanted),
    });
    for (const time of TIMES) expect(await search.first(time)).toMatchObject(first(time));
    expect(await search.latest()).toMatchObject(first(Math.max(...TIMES.slice(startOffset))));
  }
});

test("the index is built in the background, and spares reads after a restart", async () => {
  const { context, info } = await filled();
  const { service } = context;
  vi.spyOn(service, "status").mockReturnValue({ commitIndex: 1, founding: { id: "a" } } as never);
  const failed = vi.fn();
  const times = new TimeIndex();
  // The second indexer has only the file.
  for (const [each, everyMs] of [
    [context.times, 1],
    [times, 1e9],
  ] as const) {
    const indexer = new TimeIndexer({ ...context, times: each }, file, failed, everyMs);
    await until(() => each.nextOffsetOf(info) === TIMES.length);
    await indexer.close();
  }
  const reads = vi.spyOn(service.node, "read");
  expect(await new TimeSearch({ ...context, times }, place, info).first(3e12)).toMatchObject({
    offset: 90,
  });
  expect(reads).toHaveBeenCalledOnce();
  expect(failed).not.toHaveBeenCalled();
});

test("an index that is corrupt, cut off or of another cluster is ignored", () => {
  const [saved, loaded] = [new TimeIndex(), new TimeIndex()];
  saved.of(1).add(5, 7, 1);
  const bytes = saved.encode("a");
  for (const wrong of [bytes.with(20, 1), bytes.slice(0, -8), bytes.slice(0, 2), saved.encode("b")])
    loaded.load(wrong, "a");
  expect(loaded.progress).toBe(0);
});

test("the blocks of a long partition are joined, and skip no record", () => {
  const times = new PartitionTimes();
  for (let nth = 0; nth < 20_000; nth++) times.add(nth + 1, nth, 1 << 20);
  expect(times.blocks).toHaveLength(2500);
  expect([0, 7, 8, 19_999, 20_000].map((time) => times.skipEarlier(0, time))).toEqual([
    0, 0, 8, 19_992, 20_000,
  ]);
});
