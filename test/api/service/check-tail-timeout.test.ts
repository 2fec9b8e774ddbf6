// CheckTail waits until the client's deadline, or else for the timeout of the service. The test
// controls the clock, and the node never answers.

import { expect, test } from "vitest";
import { REAL_PACKING } from "../../../src/adapters/packing.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import { LogService } from "../../../src/api/service/log-service.ts";
import { type Instant, type Micros, millis, type WallMs } from "../../../src/core/base/ids.ts";
import { MemoryCluster, MemoryNode } from "./memory-node.ts";
import { SERVICE_OPTIONS } from "./service-options.ts";

/** Asks for the end of the log, or for a transfer, with so much timeout; `pass` moves the clock. */
function ask(timeout: Micros | null, isTransfer = false) {
  let now = 0;
  const clock = { now: () => now as Instant, wall: () => 0 as WallMs };
  const authorizer = { allows: () => true };
  const telemetry = { notice: () => undefined };
  const ports = { authorizer, clock, packing: REAL_PACKING, telemetry };
  const service = new LogService(SERVICE_OPTIONS, ports);
  const node = new MemoryNode(new MemoryCluster(), "n1", service);
  node.mishaps.push("lose-request");
  service.attach(node);
  const caller = new Caller("root", undefined, timeout);
  const answer = isTransfer ? service.admin.transfer(caller, "n2") : service.checkTail(caller);
  const pass = (to: number) => {
    now = to;
    service.expire();
  };
  return { service, answer, pass, asked: node.offered.at(-1) };
}

test.each([
  ["sooner than the service would", millis(200), millis(200)],
  ["later than the service would", millis(30_000), millis(30_000)],
  ["when the service does, who says nothing", null, millis(10_000)],
  ["after ten minutes, who would wait for days", millis(1e9), millis(600_000)],
])("a call fails at its deadline: %s", async (_, timeout, within) => {
  const { service, answer, pass, asked } = ask(timeout);
  expect(asked).toMatchObject({ kind: "check-tail", within });
  pass(within - 1);
  expect(service.inFlight).toBe(1);
  pass(within);
  expect(await answer).toMatchObject({ code: "deadline-exceeded" });
});

test("a change of the members or of the leader may take an hour", async () => {
  const { service, answer, pass } = ask(null, true);
  pass(millis(3_599_000));
  expect(service.inFlight).toBe(1);
  pass(millis(3_600_000));
  expect(await answer).toMatchObject({ code: expect.any(String) });
});
