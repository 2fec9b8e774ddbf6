// A leader proposes the digest of a sealed segment again if Raft has refused it.

import { expect, test } from "vitest";
import { type Instant, type LogIndex, NEVER } from "../../../../src/core/base/ids.ts";
import type { Draft } from "../../../../src/core/entries/entry.ts";
import { OutputDraft } from "../../../../src/core/node/output.ts";
import type { NodeOptions } from "../../../../src/core/node/protocol.ts";
import { LogComparison } from "../../../../src/core/node/repair/log-comparison.ts";
import type { Then } from "../../../../src/core/node/replica/pending.ts";
import { gateOf } from "../fake-gate.ts";
import { SETTINGS } from "../node-options.ts";

const at = (ms: number) => (ms * 1000) as Instant;

function setUp() {
  const proposed: LogIndex[] = [];
  const replica = {
    raft: { role: "leader" },
    get log() {
      return this;
    },
    room: "plenty",
    verdict: "refused",
    consult: () => undefined,
    segmentDigest: (last: number) => ({ firstIndex: last, lastIndex: last, digest: 7 }),
    propose: (now: Instant, { control }: Draft, then: Then<unknown>) => {
      if (control?.kind === "digest") proposed.push(control.lastIndex);
      then({ kind: replica.verdict }, now);
      return replica.verdict !== "refused";
    },
  };
  const options = SETTINGS as NodeOptions;
  const comparison = new LogComparison(
    { options, replica, gate: gateOf(replica), output: new OutputDraft() } as never,
    {} as never,
  );
  const report = (what: object) => {
    const nothing = { rolled: null, room: null, persisted: null, bases: [], refilled: null };
    comparison.onLogOutput(at(0), { ...nothing, ...what } as never);
  };
  return { proposed, replica, comparison, report };
}

test.each(["committed", "unknown"])("a refused digest is proposed until it is %s", (verdict) => {
  const { proposed, replica, comparison, report } = setUp();
  report({ rolled: { index: 9 } });
  comparison.alarm(at(249));
  expect([proposed, comparison.deadline]).toEqual([[9], at(250)]);
  comparison.alarm(at(250));
  expect([proposed, comparison.deadline]).toEqual([[9, 9], at(500)]);
  replica.verdict = verdict;
  comparison.alarm(at(500));
  expect([proposed, comparison.deadline]).toEqual([[9, 9, 9], NEVER]);
});

test("a node that no longer leads forgets a refused digest", () => {
  const { proposed, replica, comparison, report } = setUp();
  report({ rolled: { index: 9 } });
  replica.raft.role = "follower";
  comparison.alarm(at(250));
  expect([proposed, comparison.deadline]).toEqual([[9], NEVER]);
});

test("on a full disk a refused digest waits for room without a timer", () => {
  const { proposed, replica, comparison, report } = setUp();
  report({ rolled: { index: 9 } });
  replica.room = "full";
  comparison.alarm(at(250));
  expect([proposed, comparison.deadline]).toEqual([[9], NEVER]);
  replica.room = "plenty";
  report({ room: "plenty" });
  expect(proposed).toEqual([9, 9]);
});

test("at most 64 refused digests are kept", () => {
  const { proposed, comparison, report } = setUp();
  for (let index = 1; index <= 100; index++) report({ rolled: { index } });
  proposed.length = 0;
  comparison.alarm(at(250));
  expect(proposed).toHaveLength(64);
});
