// Crashes the archive's fuzzer after every disk operation that changes something, as a killed
// process and as a power loss. Each image must open, and have every record.

import { expect, test } from "vitest";
import { ArchiveRun } from "../../../sim/fuzzers/archive/archive-run.ts";
import { Copy } from "../../../sim/fuzzers/archive/copy.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { digestOf } from "../../core/log/fake-disk.ts";

test("no crash during an adoption, merge, snapshot or repair loses a record", () => {
  const prng = new Prng("46");
  const run = new ArchiveRun(prng.fork("run"));
  const trial = new Copy(run.history, prng.fork("trial"));
  const seen = new Set<string>();
  for (const copy of run.copies) {
    const { disk } = copy.host;
    copy.host.afterChange = () => {
      for (const image of [disk.writtenImage(), disk.durableImage()]) {
        const digest = digestOf(image);
        if (seen.has(digest)) continue;
        seen.add(digest);
        trial.host.disk.crash("power");
        trial.host.disk.replace(image);
        trial.promised = copy.promised;
        trial.isHarmed = copy.isHarmed;
        trial.open();
        trial.checkAll();
      }
    };
  }
  for (let step = 0; step < 2000 && run.reached.size < 6; step++) run.step();
  run.end();
  expect([...run.reached].sort()).toEqual([
    "damaged-pack",
    "merge",
    "repair",
    "resumed",
    "snapshot",
    "whole-snapshot",
  ]);
  expect(seen.size).toBeGreaterThan(500);
}, 300_000);
