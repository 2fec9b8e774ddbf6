import { beforeEach, expect, test } from "vitest";
import { Readiness } from "../../../src/api/service/readiness.ts";
import type { NodeId } from "../../../src/core/base/ids.ts";
import type { NodeStatus } from "../../../src/core/ports/client-requests.ts";

const leader = "n1" as NodeId;
let status: Pick<NodeStatus, "state" | "leader"> | null;
let attempts: ((hasCaughtUp: boolean) => void)[];
let readiness: Readiness;

beforeEach(() => {
  status = { state: "serving", leader };
  attempts = [];
  readiness = new Readiness({
    status: () => status,
    catchUp: () => new Promise((resolve) => attempts.push(resolve)),
  });
});

async function end(hasCaughtUp: boolean): Promise<void> {
  attempts.shift()?.(hasCaughtUp);
  await Promise.resolve();
}

test("a node is ready once it has caught up", async () => {
  expect([readiness.poll(), readiness.poll()]).toEqual([false, false]);
  expect(attempts).toHaveLength(1);
  await end(true);
  expect([readiness.poll(), attempts.length]).toEqual([true, 0]);
});

test("a node that did not catch up in time tries again", async () => {
  readiness.poll();
  await end(false);
  expect([readiness.poll(), attempts.length]).toEqual([false, 1]);
  await end(true);
  expect(readiness.poll()).toBe(true);
});

test.each([
  ["has lost its leader", { state: "serving", leader: null }],
  ["stops", { state: "stopping", leader }],
  ["does not exist yet", null],
] as const)("a node that %s is not ready, and has to catch up again", async (_what, later) => {
  readiness.poll();
  await end(true);
  status = later;
  expect([readiness.poll(), attempts.length]).toEqual([false, 0]);
  status = { state: "serving", leader };
  expect([readiness.poll(), attempts.length]).toEqual([false, 1]);
});
