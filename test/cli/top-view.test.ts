// The screen of `cairn top`: it fits the terminal and shows what matters.

import { describe, expect, test } from "vitest";

import { drawTop, sparkline, type TopMember } from "../../src/cli/top-view.ts";

const member = (name: string, rest: Partial<TopMember> = {}): TopMember => ({
  name,
  address: `${name}:8400`,
  state: "serving",
  answers: true,
  role: "follower",
  term: 7,
  startOffset: 100,
  endOffset: 1_234_567,
  unsynced: 0,
  recordsPerSecond: 8_000,
  ms: 12,
  ...rest,
});

const draw = (members: readonly TopMember[], stream = {}) =>
  drawTop({ members, history: [0, 4_000, 8_000], at: new Date(2026, 0, 2, 3, 4, 5) }, stream);

describe("the screen", () => {
  test("shows the leader, the bounds of the log, and the state of each member", () => {
    const behind = member("n3", { endOffset: 1_234_000, unsynced: 12 });
    expect(draw([behind, member("n1", { role: "leader" }), member("n2")])).toEqual([
      "cairn top  03:04:05  3 members, n1 leads term 7",
      "log        100 .. 1,234,567",
      "offsets/s      8,000  ▁▅█",
      "",
      "member          role  term         end  behind unsynced   offs/s  answer",
      "n1            leader     7   1,234,567       0        0    8,000   12 ms",
      "n2          follower     7   1,234,567       0        0    8,000   12 ms",
      "n3          follower     7   1,234,000     567       12    8,000   12 ms",
      "",
      "q quits",
    ]);
  });

  test("shows which members do not answer, and that there is no leader", () => {
    const silent = member("n2", { answers: false, state: "does not answer", role: "leader" });
    const lines = draw([member("n1"), silent, member("n3", { state: "opening" })]);
    expect(lines[0]).toBe("cairn top  03:04:05  3 members, 2 answer, no leader");
    expect(lines[6]).toBe("n2         does not answer");
    expect(lines[7]).toMatch(/^n3 +opening +7 /);
  });

  test("shows the leader with the later term if two members claim to lead", () => {
    const old = member("n1", { role: "leader", term: 6 });
    expect(draw([old, member("n2", { role: "leader" })])[0]).toContain("n2 leads term 7");
  });

  test.each([60, 80, 200])(
    "is no wider than %d columns, and no higher than its rows",
    (columns) => {
      const names = Array.from({ length: 50 }, (_, at) => `a-rather-long-name-${at}`);
      const members = names.map((name) => member(name, { endOffset: 987_654_321 }));
      const long = { members, history: Array.from({ length: 300 }, (_, at) => at), at: new Date() };
      const lines = drawTop(long, { columns, rows: 20 });
      expect(lines.length).toBeLessThanOrEqual(20);
      for (const line of lines) expect(line.length, line).toBeLessThanOrEqual(columns);
    },
  );
});

test("a line of bars shows its highest sample in full, and an idle log without a bar", () => {
  expect(sparkline([0, 5, 10], 10)).toBe("▁▅█");
  expect(sparkline([0, 0], 10)).toBe("▁▁");
  expect(sparkline([1, 2, 3, 4], 2)).toBe("▇█");
});

test("topics and groups share the rest of the screen", () => {
  const topics = Array.from({ length: 10_000 }, (_, n) => ({
    name: `t${n}`,
    partitions: 3,
    records: 5000,
    recordsPerSecond: 7,
  }));
  const groups = [{ name: "billing\u001b", members: 2, lag: 1234 }];
  const lines = drawTop(
    { members: [], history: [], at: new Date(), topics, groups },
    { columns: 80, rows: 24 },
  );
  expect(lines).toHaveLength(23);
  expect(lines.join("\n")).toMatch(/11 of 10,000.*t0 +3 +5,000 +7\n.*billing\\u001b +2 +1,234/s);
});
