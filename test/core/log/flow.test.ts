// Flows of disk operations: when they continue, and when a failure ends them.

import { expect, test } from "vitest";

import { type Instant, NEVER, type OpId, type Position } from "../../../src/core/base/ids.ts";
import { type Flow, FlowRunner, perform } from "../../../src/core/log/flow.ts";

const [write, sync] = [1 as OpId, 2 as OpId];

function start() {
  const runner = new FlowRunner();
  const ends: string[] = [];
  const parts = [new Uint8Array(8)];
  function* flow(): Flow<void> {
    yield* perform(
      { kind: "write-at", file: "f", position: 0 as Position, parts },
      { kind: "sync", file: "f" },
    );
    ends.push("done");
  }
  runner.start(flow(), ({ fault }) => ends.push(fault.code));
  return { runner, ends };
}

test("a flow continues when the last operation of its batch is done", () => {
  const { runner, ends } = start();
  expect(runner.take().map(({ opId }) => opId)).toEqual([write, sync]);
  runner.done(write, { kind: "done" });
  expect(ends).toEqual([]);
  runner.done(sync, { kind: "done" });
  expect(ends).toEqual(["done"]);
});

test("a failure ends a flow at once, although another operation may never complete", () => {
  const { runner, ends } = start();
  runner.done(write, { kind: "failed", code: "EIO", message: "refused" });
  expect(ends).toEqual(["disk-failed"]);
  expect(runner.busy).toBe(true);
});

test("operations that complete after their flow has failed change nothing", () => {
  const { runner, ends } = start();
  runner.done(write, { kind: "failed", code: "EIO", message: "refused" });
  runner.done(sync, { kind: "failed", code: "EIO", message: "refused" });
  expect(ends).toEqual(["disk-failed"]);
  expect(runner.busy).toBe(false);
});

test("a flow waits until all operations of its batch are complete", () => {
  const { runner } = start();
  expect(runner.isAwaited([write])).toBe(false);
  expect(runner.isAwaited([write, sync])).toBe(true);
  runner.done(write, { kind: "done" });
  expect(runner.isAwaited([sync])).toBe(true);
});

test("the rest of the batch of a failed flow is awaited, because the log may be closing", () => {
  const { runner } = start();
  runner.done(write, { kind: "failed", code: "EIO", message: "refused" });
  expect(runner.isAwaited([sync])).toBe(true);
});

test("the disk is silent since its last result, or since it was asked after an idle time", () => {
  const runner = new FlowRunner();
  function* flow(): Flow<void> {
    yield* perform({ kind: "sync", file: "f" });
  }
  const at = (now: number, change: () => void) => {
    runner.now = now as Instant;
    change();
    return runner.waitingSince;
  };
  const ask = () => runner.start(flow(), () => {});
  const answer = (opId: number) => () => runner.done(opId as OpId, { kind: "done" });
  expect(runner.waitingSince).toBe(NEVER);
  expect(at(10, ask)).toBe(10);
  expect(at(20, ask)).toBe(10);
  expect(at(30, answer(1))).toBe(30);
  expect(at(40, answer(2))).toBe(NEVER);
  expect(at(5000, ask)).toBe(5000);
});
