// Which directory of a lost cluster has the most complete log, which nodes would be a quorum, and
// which records may be lost.
import { describe, expect, test } from "vitest";
import {
  areQuorum,
  canElectLeader,
  type DirectorySurvey,
  greatest,
  laterTerm,
  possibleLoss,
} from "../../../src/backup/offline/recover/survey.ts";
import type { LogIndex, MemberId, NodeId, Offset } from "../../../src/core/base/ids.ts";
import { memberId, membershipOf } from "../../../src/core/entries/cluster-members.ts";
import type { EntryHead, LogPoint } from "../../../src/core/entries/entry.ts";

const instance = "ab".repeat(16);
const idOf = (name: string) => memberId(name as NodeId, instance);
const membersOf = (names: string) =>
  names.split("").map((name) => ({ id: idOf(name), address: "" }));
const has = (names: string) => (id: MemberId) => names.split("").map(idOf).includes(id);

function surveyOf(
  name: string,
  index: number,
  of: number,
  voters = "abc",
  term = of,
): DirectorySurvey {
  const nodeName = name as NodeId;
  return {
    directory: name,
    identity: { clusterId: "cd".repeat(16), nodeName, instanceId: instance },
    member: idOf(name),
    term: term as DirectorySurvey["term"],
    end: { index, term: of, endOffset: index - 1, timestamp: 0 } as LogPoint,
    membership: membershipOf(membersOf(voters)),
    startOffset: 0 as Offset,
    corruptEntries: [],
    lost: null,
    missing: null,
  };
}

describe("a quorum", () => {
  test.each([
    ["a", "a", true],
    ["ab", "a", false],
    ["abc", "ab", true],
    ["abc", "c", false],
    ["abcd", "ab", false],
    ["abcde", "ade", true],
  ])("of %s is available with %s: %s", (voters, atHand, isOne) => {
    expect(areQuorum(membershipOf(membersOf(voters)), has(atHand))).toBe(isOne);
  });

  test("of a joint membership is one in both halves", () => {
    const joint = {
      ...membershipOf(membersOf("abcde")),
      outgoing: membersOf("abc").map((m) => m.id),
    };
    const voters = { ...joint, voters: membersOf("cde").map(({ id }) => id) };
    expect(areQuorum(voters, has("cde"))).toBe(false);
    expect(areQuorum(voters, has("acd"))).toBe(true);
  });

  test("counts no learner", () => {
    const membership = membershipOf(membersOf("abc"), membersOf("xyz"));
    expect(areQuorum(membership, has("axyz"))).toBe(false);
  });
});

describe("the available nodes can continue without help", () => {
  const nobody = () => false;
  const abc = membershipOf(membersOf("abc"));
  const [a, b] = [surveyOf("a", 9, 2), surveyOf("b", 8, 2)];
  const corruptEntries = [{ index: 3 } as EntryHead];
  const lost = { file: "f", position: 0, what: "rot", index: 5 as LogIndex };

  test("when a quorum votes for one that lacks nothing", () => {
    expect(canElectLeader(abc, [a, b], nobody)).toBe(true);
    expect(canElectLeader(abc, [a], nobody)).toBe(false);
    expect(canElectLeader(abc, [a], has("c"))).toBe(true);
  });

  test("but not if the only log that could win has corrupt entries", () => {
    expect(canElectLeader(abc, [{ ...a, corruptEntries }, b], nobody)).toBe(false);
    expect(canElectLeader(abc, [a, { ...b, corruptEntries }], nobody)).toBe(true);
    const alone = surveyOf("a", 9, 2, "a");
    expect(canElectLeader(alone.membership, [{ ...alone, corruptEntries }], nobody)).toBe(false);
  });

  test("does not count a node that has lost the end of its log", () => {
    expect(canElectLeader(abc, [a, { ...b, lost }], nobody)).toBe(false);
  });
});

describe("the most complete log", () => {
  test("ends in the latest term, and is the longest of those (5.4.1)", () => {
    const [long, late, later] = [surveyOf("a", 9, 1), surveyOf("b", 3, 2), surveyOf("c", 4, 2)];
    expect(greatest([long, late]).directory).toBe("b");
    expect(greatest([late, long]).directory).toBe("b");
    expect(greatest([long, late, later]).directory).toBe("c");
  });

  test("is incomplete if a later term was seen", () => {
    expect(laterTerm([surveyOf("a", 9, 1, "abc", 7), surveyOf("b", 3, 2)])).toBe(8);
  });
});

describe("what may be lost", () => {
  test("is what only the others can have acknowledged", () => {
    const only = surveyOf("c", 5, 2);
    expect(possibleLoss(only, [only])).toEqual([
      expect.stringMatching(/offset 4\b.* a .* b /),
      "changes of the membership that only they have",
    ]);
  });

  test("is also what a log that has lost its end had acknowledged itself", () => {
    const lost = { file: "f", position: 0, what: "rot", index: 6 as LogIndex };
    const only = { ...surveyOf("a", 5, 2, "a"), lost };
    expect(possibleLoss(only, [only])[0]).toMatch(
      /any topic .*default, from offset 4 on\), if a acknowledged any/,
    );
  });

  test("is nothing if every quorum includes one of the given nodes (5.4.3)", () => {
    const half = [surveyOf("a", 5, 2, "abcd"), surveyOf("b", 4, 2, "abcd")] as const;
    expect(possibleLoss(half[0], half)).toEqual([]);
  });
});
