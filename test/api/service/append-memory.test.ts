// What stays in memory of an append that waits for the disks: its entry, and not the request.

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";

import { REAL_PACKING } from "../../../src/adapters/packing.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import { LogService } from "../../../src/api/service/log-service.ts";
import type { Instant, WallMs } from "../../../src/core/base/ids.ts";
import type { NodeHost } from "../../../src/core/node/ports.ts";
import { SERVICE_OPTIONS } from "./service-options.ts";

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc") as () => void;

const service = new LogService(SERVICE_OPTIONS, {
  authorizer: { allows: () => true },
  clock: { now: () => 0 as Instant, wall: () => 0 as WallMs },
  packing: REAL_PACKING,
  telemetry: { notice: () => undefined },
});
service.attach({
  offer: () => true,
  status: () => null,
  partition: () => ({}),
} as unknown as NodeHost);

/** Begins an append that is never answered. */
function append(): WeakRef<object> {
  const records = [{ value: new Uint8Array(10) }];
  const producer = { producerId: 0, epoch: 0, sequence: 0 };
  const rest = { gzip: null, expectedEndOffset: null, fencingToken: null };
  void service.appends.append(new Caller("root"), { records, ...producer, ...rest });
  return new WeakRef(records);
}

test("the decoded records of a waiting append are garbage", async () => {
  const records = append();
  await new Promise((resolve) => setImmediate(resolve));
  collectGarbage();
  expect(service.inFlight).toBe(1);
  expect(records.deref()).toBeUndefined();
});
