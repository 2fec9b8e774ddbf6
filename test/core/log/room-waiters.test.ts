// Several flows of a log share one disk. The log tries those that wait for room again only while
// the disk counts as full.

import { expect, test } from "vitest";

import { DiskSpace } from "../../../src/core/log/disk-space.ts";
import { type Flow, FlowRunner, perform } from "../../../src/core/log/flow.ts";

test("a disk stays full while a flow waits for room, although another one has found some", () => {
  const [space, runner] = [new DiskSpace(0, 0), new FlowRunner()];
  const succeeds = function* (): Flow<void> {
    yield* space.retryUntilRoom(() => perform());
  };
  runner.start(space.wait(), () => undefined);
  runner.start(succeeds(), () => undefined);
  expect(space.isFull).toBe(true);
  space.retry();
  expect(space.isFull).toBe(false);
});
