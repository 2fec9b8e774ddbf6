// The list of committed entries with entries that no correct node writes.

import { expect, test } from "vitest";
import { CommittedLog } from "../../sim/checks/raft/committed-log.ts";
import type { Finding } from "../../sim/checks/violation.ts";
import type { EntryHead } from "../../src/base/entry.ts";
import type { LogIndex, NodeId, Offset, Term, WallMs } from "../../src/base/ids.ts";

function control(index: number, timestamp: number, kind: "noop" | "clock" = "noop"): EntryHead {
  return {
    kind,
    codec: 0,
    critical: true,
    index: index as LogIndex,
    term: 1 as Term,
    prevTerm: (index === 1 ? 0 : 1) as Term,
    offset: 0 as Offset,
    count: 0,
    timestamp: timestamp as WallMs,
    bodyLength: 0,
    bodyCrc: 0,
    rawLength: 0,
    producerId: 0,
    epoch: 0,
    sequence: 0,
  };
}

test.each([
  [[5, 5, 6], null],
  [[5, 4], "log-time-monotonic"],
  [[5, "clock", 5], null],
  [[5, "clock", 2], "log-time-monotonic"],
] as const)("a committed log with the times %j shows %s", (times, property) => {
  const findings: Finding[] = [];
  const log = new CommittedLog((finding) => findings.push(finding));
  for (const [at, time] of times.entries()) {
    const head = time === "clock" ? control(at + 1, 3, time) : control(at + 1, time);
    log.extend(head, "n1" as NodeId, 1 as Term);
  }
  expect(findings[0]?.property ?? null).toBe(property);
});
