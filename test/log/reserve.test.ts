import { expect, test } from "vitest";
import { DiskSpace } from "../../src/log/disk-space.ts";
import { DiskError, Gate } from "../../src/log/flow.ts";

test.each(["succeeds", "fails"])("no new reserve takes the room of slow work that %s", (end) => {
  const space = new DiskSpace(4096, true);
  const full = new DiskError({ code: "disk-full" }, true);
  const slowRead = new Gate();
  const flow = space.withReserve(function* () {
    if (space.isReserved) throw full;
    yield slowRead;
    if (end === "fails") throw full;
  });
  const resume = () => flow.next([{ kind: "done" }] as never);
  for (let step = resume(); step.value !== slowRead; step = resume()) expect(step.done).toBe(false);

  space.retry();
  expect(space.wantsReserve).toBe(false);
  if (end === "fails") expect(resume).toThrow(full);
  else expect(resume().done).toBe(true);
  expect(space.wantsReserve).toBe(true);
});
