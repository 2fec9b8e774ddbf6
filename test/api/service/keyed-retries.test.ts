// An append that names a key instead of a partition, repeated after the topic has grown.

import { expect, test } from "vitest";
import { Caller } from "../../../src/api/service/caller.ts";
import { partitionOfKey } from "../../../src/core/base/partitioner.ts";
import { loneService } from "./lone-service.ts";

test("a retry finds its original, and another batch with its sequence is new", async () => {
  const { service, run } = loneService();
  const root = new Caller("root");
  const key = [..."abcdefghijk"]
    .map((each) => Buffer.from(each))
    .find((each) => partitionOfKey(each, 4) === 3) as Buffer;
  const append = (value: string) =>
    run(
      service.appends.append(root, {
        topic: { name: "t", partition: null },
        records: [{ key, value: Buffer.from(value) }],
        producerId: 7,
        epoch: 0,
        sequence: 0,
        gzip: null,
        expectedEndOffset: null,
        fencingToken: null,
      }),
    );
  await run(service.topics.create(root, { name: "t", partitions: 2, settings: {} }));
  expect(await append("a")).toMatchObject({ partition: 1, duplicate: false });
  await run(service.topics.configure(root, { name: "t", partitions: 4, settings: {} }));
  expect(await append("a")).toMatchObject({ partition: 1, duplicate: true });
  expect(await append("b")).toMatchObject({ partition: 3, duplicate: false });
  expect(await append("a")).toMatchObject({ partition: 1, duplicate: true });
});
