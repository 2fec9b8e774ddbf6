// Crash images of drawn workloads, in every order of files, stopped at every effect, as in
// test/suites/properties/log-crashes.test.ts. Each run draws new workloads; CRASH_SEED repeats one.
import { randomInt } from "node:crypto";
import { expect, test } from "vitest";

import { Prng } from "../../../src/core/base/prng.ts";
import type { LogOptions } from "../../../src/core/log/protocol.ts";
import { OPTIONS } from "../../core/log/driver.ts";
import { Enumeration } from "../../core/log/recovery/crash-enumeration.ts";
import { REPORTED_BY_STATE } from "../../core/log/recovery/crash-model.ts";
import { drawnSteps, Workload } from "../../core/log/recovery/crash-workload.ts";
import { cases } from "../../effort.ts";

const IMAGES = cases(10_000);
const FIRST_SEED = Number(process.env["CRASH_SEED"] ?? randomInt(1e9));

test(
  "each crash image opens to a log that was asked for",
  () => {
    let images = 0;
    let nested = 0;
    let seed = FIRST_SEED;
    for (; images < IMAGES; seed++) {
      const prng = new Prng(`crash ${seed}`);
      const options: LogOptions = {
        ...OPTIONS,
        ...REPORTED_BY_STATE,
        segmentBytesMax: prng.pick([1400, 2500]),
        indexEntriesMax: prng.pick([5, 9]),
        preallocateBytes: prng.pick([0, 600]),
      };
      const enumeration = new Enumeration(`images ${seed}`, options, { everyMax: 16, drawn: 4 });
      const pick = (waiting: readonly string[]) => prng.pick(waiting);
      const steps = drawnSteps(prng.fork("steps"), 8);
      try {
        new Workload(options, pick, enumeration, prng.fork("losses")).run(steps);
      } catch (error) {
        throw new Error(`CRASH_SEED=${seed}: ${JSON.stringify(steps)}`, { cause: error });
      }
      images += enumeration.images;
      nested += enumeration.nested;
    }
    const said = `${images} crash images of the seeds ${FIRST_SEED} to ${seed - 1}, ${nested} recoveries crashed`;
    process.stdout.write(`${said}\n`);
    expect(images).toBeGreaterThanOrEqual(IMAGES);
  },
  cases(360_000),
);
