import { expect, test } from "vitest";
import { DiskSpace } from "../../src/log/disk-space.ts";
import { DiskError, Gate } from "../../src/log/flow.ts";

test.each(["succeeds", "fails"])("no new reserve takes the room of slow work that %s", (end) => {
  const space = new DiskSpace(4096, 4096);
  const full = new DiskError({ code: "disk-full" }, true);
  const slowRead = new Gate();
  const flow = space.withReserve(function* () {
    if (space.reserve.isWhole) throw full;
    yield slowRead;
    if (end === "fails") throw full;
  });
  const resume = () => flow.next([{ kind: "done" }] as never);
  for (let step = resume(); step.value !== slowRead; step = resume()) expect(step.done).toBe(false);

  space.retry();
  expect(space.wantsReserve).toBe(false);
  const finish = () => {
    while (!resume().done);
  };
  if (end === "fails") expect(finish).toThrow(full);
  else finish();
  expect(space.reserve.bytes).toBe(end === "fails" ? 0 : 512);
  space.retry();
  expect(space.wantsReserve).toBe(true);
});
