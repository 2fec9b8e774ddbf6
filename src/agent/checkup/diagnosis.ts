// Derives the findings of src/base/findings.ts from what one member knows. It is a pure function.

import { FEATURE_LEVEL_MAX } from "../../base/features.ts";
import { type ClusterFinding, FINDINGS, type FindingCode } from "../../base/findings.ts";
import { parseKafkaAddresses } from "../../base/kafka-addresses.ts";
import type { ReportedSetup } from "../../base/member-setup.ts";
import type { MemberInfo } from "../../ports/client-requests.ts";

export interface AccessView {
  readonly isSuspended: boolean;
  /** Whether the log and this member's users file share a name. */
  readonly hasDoubledUser: boolean;
}

export interface ClusterView {
  readonly access?: AccessView | undefined;
  readonly self: string;
  readonly nowMs: number;
  readonly featureLevel: number;
  /** Whether anything deletes, compacts or offloads records. */
  readonly hasRetention: boolean;
  readonly members: readonly Pick<
    MemberInfo,
    "id" | "address" | "standing" | "isUp" | "kafkaAddress"
  >[];
  /** Of this member, and of those that it has heard from. */
  readonly setups: readonly ReportedSetup[];
}

const COMPARED = {
  "rules-differ": "access rules",
  "users-differ": "users or passwords",
  "authorities-differ": "certificate authorities",
  "listeners-differ": "ways for clients to connect",
  "store-differs": "object stores",
  "offload-keys-differ": "keys for offloaded records",
  "backup-keys-differ": "keys for backups",
  "gossip-keys-differ": "keys for gossip",
} as const;

export type Compared = keyof typeof COMPARED;

/** Far more than a report takes to arrive. */
const CLOCKS_APART_MS_MAX = 10_000;
/** A backup may take this long beyond its next turn. */
const BACKUP_SLACK_MS = 600_000;

type Findings = Generator<ClusterFinding>;

export function diagnose(given: ClusterView): ClusterFinding[] {
  const view = { ...given, setups: given.setups.toSorted((a, b) => (a.name < b.name ? -1 : 1)) };
  return [
    ofFiles,
    ofDifferences,
    ofAccess,
    ofVoters,
    ofAddresses,
    ofClocks,
    ofBackups,
    ofRetention,
    ofVersions,
  ].flatMap((check) => [...check(view)]);
}

function finding(code: FindingCode, members: readonly string[], what: string): ClusterFinding {
  const [level, remedy] = FINDINGS[code];
  return { code, level, members, what, remedy };
}

function* ofFiles({ setups }: ClusterView): Findings {
  for (const { name, unusable, uncertified, certificateEnd } of setups) {
    if (unusable.length > 0)
      yield finding(
        "start-would-fail",
        [name],
        `${name} would not start again, because of its ${unusable.join(", ")}`,
      );
    if (uncertified.length > 0)
      yield finding(
        "address-not-in-certificate",
        [name],
        `${name} sends clients to ${uncertified.join(", ")}, which its certificate lacks`,
      );
    if (certificateEnd !== "")
      yield finding(
        "certificate-ends",
        [name],
        `a certificate or authority of ${name} is valid only until ${certificateEnd}`,
      );
  }
}

/** The names that have each value. */
function grouped(
  pairs: readonly (readonly [name: string, value: string | undefined])[],
): Map<string, string[]> {
  const groups = new Map<string, string[]>();
  for (const [name, value] of pairs)
    if (value) groups.set(value, [...new Set(groups.get(value)).add(name)].sort());
  return groups;
}

/** It blames nobody: the one member that differs may have the only right file. */
function* ofDifferences({ setups }: ClusterView): Findings {
  for (const [code, things] of Object.entries(COMPARED)) {
    const groups = [...grouped(setups.map(({ name, digests }) => [name, digests[code]])).values()];
    const sides = groups.map((names) => names.join(", ")).join(" versus ");
    if (groups.length > 1)
      yield finding(code as Compared, [], `members have different ${things}: ${sides}`);
  }
}

/** It names no user, because every client may read findings. */
function* ofAccess({ access }: ClusterView): Findings {
  if (access?.isSuspended)
    yield finding(
      "access-suspended",
      [],
      "the log's users and rules are suspended since a restore",
    );
  if (access?.hasDoubledUser)
    yield finding(
      "user-doubled",
      [],
      "a user is in both the log and the users file, and only the file's password counts",
    );
}

function* ofVoters({ self, members }: ClusterView): Findings {
  for (const { id, isUp, standing } of members)
    if (!isUp && id !== self && standing !== "none")
      yield finding("member-unreachable", [id], `${self} cannot reach ${id}`);
  const voters = members.filter(({ standing }) => standing === "voter").length;
  if (voters === 1) yield finding("one-voter", [], "the cluster stops if its only voter fails");
  if (voters === 2)
    yield finding("two-voters", [], "the cluster stops if either of its two voters fails");
}

function* ofAddresses({ members }: ClusterView): Findings {
  const advertised = members
    .filter(({ isUp }) => isUp)
    .flatMap((member) =>
      [member, ...parseKafkaAddresses(member.kafkaAddress)].map(
        ({ address }) => [member.id, address] as const,
      ),
    );
  for (const [address, names] of grouped(advertised))
    if (names.length > 1)
      yield finding(
        "address-shared",
        names,
        `${names.join(", ")} advertise the same address, ${address}`,
      );
}

/** A clock is wrong unless most clocks agree with it. */
function* ofClocks({ setups }: ClusterView): Findings {
  // COMPAT 0.2: its setup is only assumed, and has no clock.
  const clocks = setups.filter(({ startedMs }) => startedMs > 0);
  for (const { name, clockAheadMs } of clocks) {
    const gaps = clocks
      .map((other) => Math.abs(other.clockAheadMs - clockAheadMs))
      .filter((ms) => ms > CLOCKS_APART_MS_MAX);
    if (2 * gaps.length < clocks.length) continue;
    yield finding(
      "clock-wrong",
      [name],
      `the clock of ${name} differs from others by ${Math.round(Math.min(...gaps) / 1000)} s`,
    );
  }
}

function* ofBackups({ setups, nowMs }: ClusterView): Findings {
  const takers = setups.filter(({ backupEveryMs }) => backupEveryMs > 0);
  const newestMs = Math.max(0, ...takers.map(({ backupMs }) => backupMs));
  const isOverdue = takers.some(
    ({ backupEveryMs, backupFailedMs, startedMs }) =>
      backupFailedMs >= newestMs + backupEveryMs ||
      nowMs - (newestMs || startedMs) > 2 * backupEveryMs + BACKUP_SLACK_MS,
  );
  const what =
    newestMs === 0
      ? "no member knows of a backup"
      : `the newest backup is ${((nowMs - newestMs) / 3_600_000).toFixed(1)} hours old`;
  if (isOverdue) yield finding("backup-overdue", [], what);
  else if (newestMs === 0) yield finding("no-backup", [], what);
}

function* ofRetention({ hasRetention }: ClusterView): Findings {
  if (!hasRetention)
    yield finding(
      "no-retention",
      [],
      "nothing deletes, compacts or offloads records, so the disks will fill up",
    );
}

function* ofVersions({ setups, members, featureLevel }: ClusterView): Findings {
  const versions = [...grouped(setups.map(({ name, version }) => [name, version]))];
  const each = versions.map(([version, names]) => `${version} on ${names.join(", ")}`).join("; ");
  const isFounded = members.some(({ standing }) => standing === "voter");
  if (versions.length > 1)
    yield finding("versions-differ", [], `members run different versions: ${each}`);
  else if (isFounded && featureLevel < FEATURE_LEVEL_MAX)
    yield finding(
      "upgrade-unfinished",
      [],
      `the feature level is ${featureLevel}, and this version has ${FEATURE_LEVEL_MAX}`,
    );
}
