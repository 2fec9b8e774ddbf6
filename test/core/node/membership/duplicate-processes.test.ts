// Two processes on copies of one data directory, as seen by the nodes that they contact.

import { describe, expect, test } from "vitest";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import { memberId } from "../../../../src/core/entries/cluster-members.ts";
import { DuplicateProcesses } from "../../../../src/core/node/links/duplicate-processes.ts";

const member = memberId("n3" as NodeId, "0123456789abcdef0123456789abcdef");
const run = (start: number) => ({ start, from: `10.0.0.${start}:5000` });
const always = () => true;

describe("a member that says hello", () => {
  test("as two processes in turn is detected, and the later one is refused", () => {
    const doubles = new DuplicateProcesses();
    const verdicts = Array.from({ length: 12 }, (_, turn) => {
      return doubles.judge(member, run(turn % 2 === 0 ? 1 : 2), always);
    });
    const refused = verdicts.flatMap((double, turn) => (double === null ? [] : [turn]));
    expect(refused).toEqual([5, 7, 9, 11]);
    expect(verdicts[5]).toEqual({ first: run(1), copy: run(2) });
  });

  test("after any number of restarts is accepted, also when an old hello comes late", () => {
    const doubles = new DuplicateProcesses();
    for (let start = 1; start < 100; start++) {
      const greetings = [start, start, start - 1, start - 1, start].filter((each) => each > 0);
      for (const each of greetings) expect(doubles.judge(member, run(each), always)).toBeNull();
    }
  });

  test("as the copy alone is accepted once the original has gone", () => {
    const doubles = new DuplicateProcesses();
    for (let turn = 0; turn < 7; turn++) doubles.judge(member, run(1 + (turn % 2)), always);
    expect(doubles.judge(member, run(2), always)).not.toBeNull();
    expect(doubles.judge(member, run(2), () => false)).toBeNull();
    expect(doubles.judge(member, run(2), always)).toBeNull();
  });

  test("of a release that draws no start number is always accepted", () => {
    const doubles = new DuplicateProcesses();
    for (let turn = 0; turn < 20; turn++) {
      expect(doubles.judge(member, run(turn % 2 === 0 ? 0 : 7), always)).toBeNull();
    }
  });
});
