// The log fuzzer accepts the refusal of a read only if the log's queue of reads was full.

import { expect, test } from "vitest";
import { FuzzedReads } from "../../sim/fuzzers/log/log-reads.ts";
import type { LogIndex } from "../../src/core/base/ids.ts";
import { LOG_START } from "../../src/core/entries/entry.ts";

const WAITING_MAX = 2;

function refuseAfter(openCount: number): void {
  const reads = new FuzzedReads({ entries: [] } as never, LOG_START);
  const ask = () => reads.all({ kind: "index", index: 1 as LogIndex });
  for (let nth = 0; nth < openCount; nth++) ask();
  const fault = { code: "overloaded", what: "log reads", retryAfterMs: 50 } as const;
  reads.answered({ kind: "failed", readId: ask().readId, fault }, false, WAITING_MAX);
}

test("a read may be refused if one runs and the queue is full, but not earlier", () => {
  refuseAfter(WAITING_MAX + 1);
  expect(() => refuseAfter(WAITING_MAX)).toThrow("only a read of trimmed entries fails");
});
