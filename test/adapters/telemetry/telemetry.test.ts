// Notices as log lines, and how often repeated ones are logged.

import { pino } from "pino";
import { describe, expect, test } from "vitest";

import { RefusalLog } from "../../../src/adapters/sockets/refusal-log.ts";
import { RepeatedNotices } from "../../../src/adapters/telemetry/repeated-notices.ts";
import { PinoTelemetry } from "../../../src/adapters/telemetry/telemetry-pino.ts";
import type { Notice } from "../../../src/core/base/notice.ts";

describe("telemetry through pino", () => {
  const linesOf = (...notices: Notice[]): Record<string, unknown>[] => {
    const lines: Record<string, unknown>[] = [];
    const destination = { write: (line: string) => void lines.push(JSON.parse(line)) };
    const telemetry = new PinoTelemetry(pino({ level: "info" }, destination).child({ node: "a" }));
    for (const notice of notices) telemetry.notice(notice);
    return lines;
  };

  test("writes one line per notice, with its facts", () => {
    const facts = { term: 3, leader: null, clean: true };
    const lines = linesOf({ level: "warn", what: "leader-lost", facts });
    expect(lines).toHaveLength(1);
    expect(lines[0]).toMatchObject({ level: 40, node: "a", msg: "leader-lost", ...facts });
  });

  test("is silent below the logger's level", () => {
    expect(linesOf({ level: "debug", what: "tick", facts: {} })).toEqual([]);
  });

  test("renames a fact that has the name of one of pino's keys", () => {
    const lines = linesOf({ level: "info", what: "odd", facts: { level: "x", time: 1 } });
    expect(lines[0]).toMatchObject({ level: 30, level_: "x", time_: 1, msg: "odd" });
  });
});

describe("refusals", () => {
  test("that continue are logged less and less often, down to once a minute", () => {
    let nowMs = 10;
    const reported: unknown[] = [];
    const notice = ({ facts }: Notice) => void reported.push(facts["untold"]);
    const refusals = new RefusalLog({ notice }, () => nowMs);
    for (let tenths = 0; tenths < 6000; tenths++, nowMs += 100) {
      refusals.warn("stranger", { why: "no certificate" });
    }
    expect(reported.slice(0, 5)).toEqual([0, 9, 19, 39, 79]);
    expect(reported).toHaveLength(15);
    nowMs += 100_000;
    refusals.warn("stranger", { why: "expired" });
    expect(reported.at(-1)).toBe(0);
  });

  test("are logged once a second for each reason, with the count of those left out", () => {
    let nowMs = 10;
    const reported: Notice[] = [];
    let counted = 0;
    const refusals = new RefusalLog(
      { notice: (notice) => void reported.push(notice), count: () => counted++ },
      () => nowMs,
    );
    for (let knock = 0; knock < 50; knock++) refusals.warn("stranger", { remote: `r${knock}` });
    refusals.warn("another", { remote: "s" });
    nowMs += 1001;
    refusals.warn("stranger", { remote: "late" });
    expect(reported.map(({ what, facts }) => [what, facts])).toEqual([
      ["stranger", { remote: "r0", untold: 0 }],
      ["another", { remote: "s", untold: 0 }],
      ["stranger", { remote: "late", untold: 49 }],
    ]);
    expect(counted).toBe(49);
  });
});

describe("notices of one kind", () => {
  const reported: Notice[] = [];
  const notices = new RepeatedNotices({ notice: (notice) => void reported.push(notice) });
  const tell = (what: string, subject: string, times: number) => {
    for (let time = 1; time <= times; time++) {
      notices.notice({ level: "warn", what, facts: { subject, time } });
    }
  };

  test("are logged twenty times, then the last of them with the count of those left out", () => {
    tell("denied", "ann", 500);
    tell("denied", "bob", 20);
    tell("admin-act", "root", 50);
    expect(reported).toHaveLength(20 + 20 + 50);
    reported.length = 0;
    notices.endWindow();
    const facts = { subject: "ann", time: 500, untold: 479 };
    expect(reported).toEqual([{ level: "warn", what: "denied", facts }]);
    reported.length = 0;
    tell("denied", "ann", 1);
    notices.close();
    expect(reported).toHaveLength(1);
  });

  test("with ever new subjects are finally counted together", () => {
    reported.length = 0;
    for (let subject = 0; subject < 10_000; subject++) tell("denied", `s${subject}`, 1);
    expect(reported).toHaveLength(256 + 20);
  });
});
