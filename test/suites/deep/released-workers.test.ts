// Workers of the previous release beside today's: they share a group, its retries and its dead letters.

import path from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import type { CairnClient, Delivery } from "../../../src/client/client.ts";
import { startCluster } from "../../../src/exports/testing.ts";
import { testGroupHelpers } from "../e2e/groups/group-helpers.ts";
import { releasedMain } from "./releases.ts";

const main = releasedMain();
const released = main && (await import(path.join(main, "../../bundle/library/client.js")));

describe.skipIf(main === null)("beside a worker of the previous release", () => {
  testGroupHelpers(released?.connect);

  test("it runs today's retry, and deleting the group removes what it has finished", async () => {
    const cluster = await startCluster({ kafka: false, topics: { jobs: 1 } });
    const { client, addresses } = cluster;
    onTestFinished(() => cluster.stop());
    await using old: CairnClient = released.connect({ addresses });
    await client.topic("jobs").append([{ value: "a" }]);
    const options = { retries: 0, retryDelaysMs: [3_600_000], deadLetter: "dead", onError() {} };
    const [first, second] = [new AbortController(), new AbortController()];
    const failing = client.group("g").work("jobs", () => Promise.reject("no"), {
      ...options,
      isRetryable: () => false,
      signal: first.signal,
    });
    await expect.poll(() => client.group("g").committed("jobs")).toEqual([1]);
    first.abort();
    await failing;
    const to = "g.retry-1s.jobs";
    await client.createTopic(to);
    await client.replayDeadLetters("dead", { to });
    const seen: unknown[] = [];
    const handle = ({ headers }: { headers?: unknown }, { topic }: Delivery) => {
      seen.push([topic, headers]);
      second.abort();
    };
    await old.group("g").work("jobs", handle, { ...options, signal: second.signal });
    expect(seen).toEqual([["jobs", undefined]]);
    await client.group("g").delete();
    expect((await client.topic(to).read().next()).done).toBe(true);
  });
});
