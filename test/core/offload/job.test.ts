// What a job of offloading reports when a round meets a problem.

import { expect, test } from "vitest";
import type { Instant } from "../../../src/core/base/ids.ts";
import { OffloadJob } from "../../../src/core/node/offload/job.ts";
import { Problem } from "../../../src/core/node/offload/problem.ts";

test.each([
  [null, ["offload-held"]],
  ["n1/a", []],
])("a round fails while the leadership goes to %s", (transferTo, warnings) => {
  const events: string[] = [];
  const now = 5 as Instant;
  const context = {
    options: { electionTimeoutMax: 1000 },
    output: { notice: (_: string, what: string) => events.push(what) },
    replica: { raft: { status: () => ({ transferTo }) } },
    duties: { wake: () => undefined },
    now: () => now,
  };
  const job = new OffloadJob(context as never, "uploads", () => {
    throw new Problem("the log takes no entries now");
  });
  job.schedule(now);
  job.advance(now);
  expect(events).toEqual(warnings);
  expect(job.deadline).toBe(1005);
});
