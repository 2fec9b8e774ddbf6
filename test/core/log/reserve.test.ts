import { expect, test } from "vitest";
import { Copy } from "../../../sim/fuzzers/archive/copy.ts";
import { ArchiveHistory } from "../../../sim/fuzzers/archive/history.ts";
import { pointAt } from "../../../sim/fuzzers/log/log-model.ts";
import { NO_INDEX, type WallMs } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { DiskSpace } from "../../../src/core/log/disk-space.ts";
import { DiskError, FlowGate } from "../../../src/core/log/flow.ts";

test.each(["succeeds", "fails"])("no new reserve takes the room of slow work that %s", (end) => {
  const space = new DiskSpace(4096, 4096);
  const full = new DiskError({ code: "disk-full" }, true);
  const slowRead = new FlowGate();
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
  expect(space.reserve.bytes).toBe(end === "fails" ? 0 : 4096 - 4096 / 128);
  space.retry();
  expect(space.wantsReserve).toBe(true);
});

test.each([
  ["uses the reserve if readers wait for it after an absence", true],
  ["otherwise leaves the reserve to trims", false],
])("on a full disk, the compaction of mostly live files %s", (_, wasAbsent) => {
  // This history has no sparse file, whose merge would make room for the others.
  const [history, prng] = [new ArchiveHistory(), new Prng("4")];
  while (history.entries.length < 60) history.extend(prng);
  const copy = new Copy(history, prng);
  const { host } = copy;
  host.overrides = { ...host.overrides, reserveBytes: 65_536, startsIn: () => () => 0 as never };
  const run = (event: Parameters<typeof host.step>[0]) => {
    host.step(event);
    host.drain();
  };
  copy.open();
  copy.write({ entries: history.entries });
  host.settle();
  const index = copy.end;
  run({ kind: "checkpoint", at: pointAt(history.entries, index), state: history.stateAt(index) });
  run({ kind: "adopt", upTo: index });
  if (wasAbsent) run({ kind: "absence", absence: { index, hasSummary: false } });
  const { start, merges } = copy.log;
  expect(start.index).toBeGreaterThan(0);

  host.fill(0);
  const compaction = history.compactionUpTo(start.index, NO_INDEX);
  run({ kind: "merge", generation: 0, compaction, time: 1 as WallMs, deadMsMax: 1e9 });
  expect(merges.compactedTo).toBe(wasAbsent ? start.index : NO_INDEX);
  if (!wasAbsent) expect(copy.log.status().isReserved).toBe(true);
});
