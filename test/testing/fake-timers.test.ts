// Real nodes under a test's fake timers fail with an error that names them, and do not hang.

import "../built.ts";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { createNode } from "../../src/exports/node.ts";
import { startCluster } from "../../src/exports/testing.ts";

afterEach(() => void vi.useRealTimers());

test("no node starts under fake timers", async () => {
  vi.useFakeTimers();
  await expect(startCluster()).rejects.toThrow("startCluster: fake timers are on");
  const address = "127.0.0.1:1";
  const options = { name: "n1", dataDir: "never-created", address, peers: { n1: address } };
  await expect(createNode(options)).rejects.toThrow("createNode: fake timers are on");
});

test.each([{ toFake: ["Date" as const] }, { shouldAdvanceTime: true }])(
  "a cluster works under %j",
  async (options) => {
    vi.useFakeTimers(options);
    await using cluster = await startCluster();
    expect(await cluster.client.append([{ value: "a" }])).toMatchObject({ offset: 0 });
  },
);

const SINON = `(await import("@sinonjs/fake-timers")).install({ toNotFake: ["nextTick", "queueMicrotask"] });`;
const NODE_TEST = `(await import("node:test")).mock.timers.enable();`;

test.each([
  ["Sinon after the start", "", SINON, "the test cluster has stopped"],
  ["node:test after the start", "", NODE_TEST, "the test cluster has stopped"],
  ["node:test before the start", NODE_TEST, "", "startCluster"],
])("the timers of %s end a test with an error", (_, before, after, subject) => {
  const source = `
    import { startCluster } from "cairnlog/testing";
    ${before}
    const cluster = await startCluster();
    ${after}
    for (;;) await cluster.client.append([{ value: "a" }]);`;
  // The process ends before the cluster has removed its data.
  const env = { TMPDIR: mkdtempSync(path.join(tmpdir(), "cairn-")) };
  onTestFinished(() => rmSync(env.TMPDIR, { recursive: true }));
  const words = ["--input-type=module", "-e", source];
  const { status, stderr } = spawnSync(process.execPath, words, {
    env,
    encoding: "utf8",
    timeout: 50_000,
  });
  expect(stderr).toContain(`Error: ${subject}: fake timers are on`);
  expect(status).toBe(1);
});
