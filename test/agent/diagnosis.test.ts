// Each finding, from a healthy cluster with one thing changed.

import { expect, test } from "vitest";
import { type DiagnosedCluster, diagnose } from "../../src/agent/checkup/diagnosis.ts";
import { FEATURE_LEVEL_MAX } from "../../src/core/base/features.ts";
import type { NodeId } from "../../src/core/base/ids.ts";
import { EMPTY_SETUP, type ReportedSetup, setupOf } from "../../src/core/base/member-setup.ts";
import { keyOfFinding } from "../../src/core/base/problems.ts";

const HOUR = 3_600_000;
const nowMs = Date.UTC(2026, 0);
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
const NO_USERS = { isSuspended: false, doubled: [], separate: [], passwordless: [], certified: [] };

type Change = Partial<ReportedSetup & DiagnosedCluster["members"][number]>;
type Changes = Partial<Record<"all" | "n1" | "n2" | "n3", Change> & DiagnosedCluster>;

test.each<[Changes, string]>([
  [{}, ""],
  [{ n2: { digests: { "rules-differ": "b" } } }, "rules-differ"],
  [{ n2: { digests: { "backup-keys-differ": "b" } } }, ""],
  [{ n2: { nextDigests: { "rules-differ": "b" } } }, "rules-differ"],
  [{ all: { nextDigests: { "rules-differ": "b" } } }, ""],
  [
    { n2: { problems: { "start-would-fail": "config-file", "of-a-later-release": "" } } },
    "start-would-fail n2",
  ],
  [
    { n1: { kafkaAddress: "A://a:1" }, n2: { kafkaAddress: "A://localhost:1" } },
    "address-is-loopback n2",
  ],
  [
    {
      n1: { kafkaAddress: "A://a:1,B://localhost:1" },
      n2: { kafkaAddress: "A://b:1,B://localhost:2" },
    },
    "",
  ],
  [
    { n2: { kafkaAddress: "A://a:1" }, n3: { kafkaAddress: "A://b:1,B://a:1" } },
    "address-shared n2,n3",
  ],
  [{ n2: { kafkaAddress: "A://a:1,B://a:1" } }, ""],
  [{ n2: { clockAheadMs: 3000 } }, ""],
  [{ n2: { clockAheadMs: -30_000 } }, "clock-wrong n2"],
  [{ n2: { clockAheadMs: 30_000 }, n3: { clockAheadMs: 31_000 } }, "clock-wrong n1"],
  [{ n2: { clockAheadMs: 30_000 }, n3: EMPTY_SETUP }, "clock-wrong n1; clock-wrong n2"],
  [{ n2: { clockAheadMs: -nowMs }, n3: EMPTY_SETUP }, "clock-wrong n2"],
  [{ n1: { clockAheadMs: -nowMs }, n2: EMPTY_SETUP, n3: EMPTY_SETUP }, "clock-wrong n1"],
  [{ logTimeMs: nowMs + HOUR / 2 }, ""],
  [{ logTimeMs: nowMs + 2 * HOUR, n2: EMPTY_SETUP, n3: EMPTY_SETUP }, "clock-behind-log n1"],
  [{ heldRetention: { topics: ["orders"], leftMs: HOUR } }, "retention-held"],
  [{ n2: { isUp: false } }, "member-unreachable n2"],
  [{ n3: { standing: "learner" } }, "two-voters"],
  [{ n2: { standing: "learner" }, n3: { standing: "learner" } }, "one-voter"],
  [{ all: { backupEveryMs: 0 } }, "no-backup"],
  [{ all: { backupMs: 0, startedMs: nowMs } }, "no-backup"],
  [{ all: { backupMs: 0 } }, "backup-overdue"],
  [{ all: { backupMs: nowMs - 3 * HOUR, startedMs: nowMs } }, "backup-overdue"],
  [{ n2: { backupFailedMs: nowMs } }, "backup-overdue"],
  [{ n2: { backupMs: 0, backupFailedMs: nowMs - 2 * HOUR } }, ""],
  [
    { users: { ...NO_USERS, isSuspended: true, separate: ["ann"] } },
    "access-suspended ; passwords-separate",
  ],
  [{ users: { ...NO_USERS, passwordless: ["ann"] } }, "rules-without-user"],
  [{ users: { ...NO_USERS, passwordless: ["ann"] }, n3: { certified: ["ann"] } }, ""],
  [{ n1: { peers: { n3: "a:1" } }, n2: { peers: { n3: "a:2" } } }, "peers-differ"],
  [{ n1: { peers: { n3: "a:1", gone: "b:1" } }, n2: { peers: { gone: "b:2" } } }, ""],
  [{ isServing: false, diskError: "EIO", all: { isUp: false } }, "disk-failed n1"],
  [{ self: "removed", all: { isUp: false } }, ""],
  [{ missingTopics: ["orders"] }, "topics-missing"],
  [
    { declaredTopics: [{ name: "prices", ofPolicy: "delete", ofRetention: null, ofRest: null }] },
    "topic-policy-differs",
  ],
  [{ unfinishedTopics: [{ name: "orders", restore: "orders" }] }, "restore-unfinished"],
  [{ unlimitedTopics: ["orders"] }, "no-retention"],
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
    unlimitedTopics: [],
    heldRetention: { topics: [], leftMs: 0 },
    logTimeMs: 0,
    users: NO_USERS,
    isServing: true,
    missingTopics: [],
    declaredTopics: [],
    heldSettings: [],
    unfinishedTopics: [],
    strays: [],
    outsiders: [],
    diskError: null,
    allows: () => false,
    members,
    setups: members,
    ...changes,
  });
  expect(findings.map(keyOfFinding).join("; ").trim()).toBe(expected);
  // This reader may see no topic and no user.
  expect(JSON.stringify(findings)).not.toMatch(/\b(orders|ann)\b/);
});

test("a setup of another release keeps the fields that fit", () => {
  const given = {
    version: "9",
    digests: null,
    problems: { a: {} },
    nextDigests: [],
    backupMs: "1",
    more: 1,
  };
  expect(setupOf(given)).toEqual({ ...EMPTY_SETUP, version: "9" });
});
