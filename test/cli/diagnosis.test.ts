// Each finding, from a healthy cluster with one thing changed.

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { type ClusterView, diagnose } from "../../src/agent/checkup/diagnosis.ts";
import { FEATURE_LEVEL_MAX } from "../../src/base/features.ts";
import { FINDINGS, keyOfFinding } from "../../src/base/findings.ts";
import type { NodeId } from "../../src/base/ids.ts";
import { EMPTY_SETUP, type ReportedSetup, setupOf } from "../../src/base/member-setup.ts";

const HOUR = 3_600_000;
const nowMs = 1000 * HOUR;
const NAMES = ["n1", "n2", "n3"] as NodeId[];
const HEALTHY = {
  ...EMPTY_SETUP,
  version: "1",
  digests: { "rules-differ": "a" },
  clockAheadMs: 0,
  startedMs: HOUR,
  backupEveryMs: HOUR,
  backupMs: nowMs - HOUR,
};

type Change = Partial<ReportedSetup & ClusterView["members"][number]>;
type Changes = Partial<Record<"all" | "n1" | "n2" | "n3", Change> & ClusterView>;

test.each<[Changes, string]>([
  [{}, ""],
  [{ n2: { digests: { "rules-differ": "b" } } }, "rules-differ"],
  [{ n2: { digests: { "backup-keys-differ": "b" } } }, ""],
  [{ n2: { unusable: ["config-file"] } }, "start-would-fail n2"],
  [{ n2: { uncertified: ["example.org"] } }, "address-not-in-certificate n2"],
  [{ n2: { certificateEnd: "2030-01-01" } }, "certificate-ends n2"],
  [
    { n2: { kafkaAddress: "A://a:1" }, n3: { kafkaAddress: "A://b:1,B://a:1" } },
    "address-shared n2,n3",
  ],
  [{ n2: { kafkaAddress: "A://a:1,B://a:1" } }, ""],
  [{ n2: { clockAheadMs: 3000 } }, ""],
  [{ n2: { clockAheadMs: -30_000 } }, "clock-wrong n2"],
  [{ n2: { clockAheadMs: 30_000 }, n3: { clockAheadMs: 31_000 } }, "clock-wrong n1"],
  [{ n2: { clockAheadMs: 30_000 }, n3: EMPTY_SETUP }, "clock-wrong n1; clock-wrong n2"],
  [{ n2: { isUp: false } }, "member-unreachable n2"],
  [{ n3: { standing: "learner" } }, "two-voters"],
  [{ n2: { standing: "learner" }, n3: { standing: "learner" } }, "one-voter"],
  [{ all: { backupEveryMs: 0 } }, "no-backup"],
  [{ all: { backupMs: 0, startedMs: nowMs } }, "no-backup"],
  [{ all: { backupMs: 0 } }, "backup-overdue"],
  [{ all: { backupMs: nowMs - 3 * HOUR, startedMs: nowMs } }, "backup-overdue"],
  [{ n2: { backupFailedMs: nowMs } }, "backup-overdue"],
  [{ n2: { backupMs: 0, backupFailedMs: nowMs - 2 * HOUR } }, ""],
  [{ access: { isSuspended: true, hasDoubledUser: false } }, "access-suspended"],
  [{ hasRetention: false }, "no-retention"],
  [{ n3: { version: "2" }, featureLevel: 1 }, "versions-differ"],
  [{ featureLevel: FEATURE_LEVEL_MAX - 1 }, "upgrade-unfinished"],
])("%j gives %j", (changes, expected) => {
  const members = NAMES.map((id) => ({
    ...HEALTHY,
    id,
    name: id,
    address: `${id}:1`,
    standing: "voter" as const,
    isUp: true,
    ...changes.all,
    ...changes[id as "n1"],
  }));
  const findings = diagnose({
    self: "n1",
    nowMs,
    featureLevel: FEATURE_LEVEL_MAX,
    hasRetention: true,
    members,
    setups: members,
    ...changes,
  });
  expect(findings.map(keyOfFinding).join("; ").trim()).toBe(expected);
});

test("a setup of another release keeps the fields that fit", () => {
  const given = {
    version: "9",
    digests: null,
    unusable: [{}],
    uncertified: {},
    backupMs: "1",
    more: 1,
  };
  expect(setupOf(given)).toEqual({ ...EMPTY_SETUP, version: "9" });
});

test("the manual has every finding", () => {
  const page = readFileSync("docs/operate.md", "utf8");
  expect(Object.keys(FINDINGS).filter((code) => !page.includes(`\`${code}\``))).toEqual([]);
});
