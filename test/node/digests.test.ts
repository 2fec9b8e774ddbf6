// A leader proposes the digest of a sealed segment again if Raft has refused it.

import { expect, test } from "vitest";
import type { Draft } from "../../src/base/entry.ts";
import { type Instant, type LogIndex, NEVER } from "../../src/base/ids.ts";
import { OutputDraft } from "../../src/node/output.ts";
import type { NodeOptions } from "../../src/node/protocol.ts";
import { LogProtection } from "../../src/node/repair/log-protection.ts";
import type { Then } from "../../src/node/replica/pending.ts";
import type { Replica } from "../../src/node/replica.ts";
import { SETTINGS } from "./node-options.ts";

const at = (ms: number) => (ms * 1000) as Instant;

function setUp() {
  const proposed: LogIndex[] = [];
  const replica = {
    raft: { role: "leader" },
    room: "plenty",
    verdict: "refused",
    consult: () => undefined,
    segmentDigest: (last: number) => ({ firstIndex: last, lastIndex: last, digest: 7 }),
    propose: (now: Instant, { control }: Draft, then: Then<unknown>) => {
      if (control?.kind === "digest") proposed.push(control.lastIndex);
      then({ kind: replica.verdict }, now);
    },
  };
  const options = SETTINGS as NodeOptions;
  const protection = new LogProtection(options, replica as unknown as Replica, new OutputDraft());
  const report = (what: object) => {
    const nothing = { rolled: null, room: null, persisted: null, bases: [], refilled: null };
    protection.afterLogOutput(at(0), { ...nothing, ...what } as never);
  };
  return { proposed, replica, protection, report };
}

test.each(["committed", "unknown"])("a refused digest is proposed until it is %s", (verdict) => {
  const { proposed, replica, protection, report } = setUp();
  report({ rolled: { index: 9 } });
  protection.alarm(at(249));
  expect([proposed, protection.deadline]).toEqual([[9], at(250)]);
  protection.alarm(at(250));
  expect([proposed, protection.deadline]).toEqual([[9, 9], at(500)]);
  replica.verdict = verdict;
  protection.alarm(at(500));
  expect([proposed, protection.deadline]).toEqual([[9, 9, 9], NEVER]);
});

test("a node that no longer leads forgets a refused digest", () => {
  const { proposed, replica, protection, report } = setUp();
  report({ rolled: { index: 9 } });
  replica.raft.role = "follower";
  protection.alarm(at(250));
  expect([proposed, protection.deadline]).toEqual([[9], NEVER]);
});

test("on a full disk a refused digest waits for room without a timer", () => {
  const { proposed, replica, protection, report } = setUp();
  report({ rolled: { index: 9 } });
  replica.room = "full";
  protection.alarm(at(250));
  expect([proposed, protection.deadline]).toEqual([[9], NEVER]);
  replica.room = "plenty";
  report({ room: "plenty" });
  expect(proposed).toEqual([9, 9]);
});

test("at most 64 refused digests are kept", () => {
  const { proposed, protection, report } = setUp();
  for (let index = 1; index <= 100; index++) report({ rolled: { index } });
  proposed.length = 0;
  protection.alarm(at(250));
  expect(proposed).toHaveLength(64);
});
