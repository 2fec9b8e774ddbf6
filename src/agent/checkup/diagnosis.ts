// Derives a cluster's problems (src/base/problems.ts) from what one member knows. It is a pure function.

import { FEATURE_LEVEL_MAX } from "../../base/features.ts";
import { parseKafkaAddresses } from "../../base/kafka-addresses.ts";
import type { ReportedSetup } from "../../base/member-setup.ts";
import {
  type ClusterFinding,
  findingOf,
  isProblem,
  type ProblemCode,
} from "../../base/problems.ts";
import type { MemberInfo } from "../../ports/client-requests.ts";
import { LIST_RIGHTS, type Need, topicNeed } from "../../service/access.ts";
import { isLoopbackAddress } from "../config/member-names.ts";

export interface UserSurvey {
  readonly isSuspended: boolean;
  /** In both the log and this member's users file. */
  readonly doubled: readonly string[];
  /** With two credentials that are not known to be one password. */
  readonly separate: readonly string[];
}

export interface ClusterView {
  /** Whether the reader of the findings has a right. */
  readonly allows: (need: Need) => boolean;
  readonly users: UserSurvey;
  readonly self: string;
  readonly nowMs: number;
  readonly featureLevel: number;
  readonly unlimitedTopics: readonly string[];
  readonly members: readonly Pick<
    MemberInfo,
    "id" | "address" | "standing" | "isUp" | "kafkaAddress"
  >[];
  /** Of this member, and of those that it has heard from. */
  readonly setups: readonly ReportedSetup[];
}

const NAMES_MAX = 100;
/** Far more than a report takes to arrive. */
const CLOCKS_APART_MS_MAX = 10_000;
/** A backup may take this long beyond its next turn. */
const BACKUP_SLACK_MS = 600_000;

type Findings = Generator<ClusterFinding>;

export function diagnose(given: ClusterView): ClusterFinding[] {
  const view = { ...given, setups: given.setups.toSorted((a, b) => (a.name < b.name ? -1 : 1)) };
  return [
    ofMembers,
    ofDifferences,
    ofUsers,
    ofVoters,
    ofAddresses,
    ofClocks,
    ofBackups,
    ofRetention,
    ofVersions,
  ].flatMap((check) => [...check(view)]);
}

function* ofMembers({ setups }: ClusterView): Findings {
  for (const { name, problems } of setups)
    for (const [code, detail] of Object.entries(problems))
      if (isProblem(code)) yield findingOf(code, [name], detail);
}

/** Every client may read findings, so they only count the names that it may not see. */
function* naming(
  code: ProblemCode,
  names: readonly string[],
  maySee: (name: string) => boolean,
): Findings {
  const shown = names.slice(0, NAMES_MAX).filter(maySee);
  if (shown.length < names.length) shown.push(`${names.length - shown.length} not named here`);
  if (names.length > 0) yield findingOf(code, [], shown.join(", "));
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

/** A difference blames nobody: the one member that differs may have the only right file. */
function* ofDifferences({ setups }: ClusterView): Findings {
  const codes = new Set(
    setups.flatMap(({ digests, nextDigests }) => Object.keys({ ...digests, ...nextDigests })),
  );
  for (const code of [...codes].filter(isProblem)) {
    const sidesBy = (digestOf: (setup: ReportedSetup) => string | undefined): string[] =>
      [...grouped(setups.map((setup) => [setup.name, digestOf(setup)])).values()].map((names) =>
        names.join(", "),
      );
    const now = sidesBy(({ digests }) => digests[code]);
    const next = sidesBy(({ digests, nextDigests }) => nextDigests[code] ?? digests[code]);
    if (now.length > 1) yield findingOf(code, [], now.join(" versus "));
    else if (next.length > 1)
      yield findingOf(
        code,
        [],
        `${next.join(" versus ")}, once they have read their changed files`,
      );
  }
}

function* ofUsers({ users, allows }: ClusterView): Findings {
  if (users.isSuspended) yield findingOf("access-suspended", []);
  yield* naming("user-doubled", users.doubled, () => allows(LIST_RIGHTS));
  yield* naming("passwords-separate", users.separate, () => allows(LIST_RIGHTS));
}

function* ofVoters({ self, members }: ClusterView): Findings {
  for (const { id, isUp, standing } of members)
    if (!isUp && id !== self && standing !== "none")
      yield findingOf("member-unreachable", [id], `${self} has no link to it`);
  const voters = members.filter(({ standing }) => standing === "voter").length;
  if (voters === 1) yield findingOf("one-voter", []);
  if (voters === 2) yield findingOf("two-voters", []);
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
    if (names.length > 1) yield findingOf("address-shared", names, address);
  const listeners = members.flatMap(({ id, kafkaAddress }) =>
    parseKafkaAddresses(kafkaAddress).map((listener) => ({ ...listener, id })),
  );
  const remote = new Set(
    listeners.flatMap(({ name, address }) => (isLoopbackAddress(address) ? [] : name)),
  );
  for (const { id, name, address } of listeners)
    if (remote.has(name) && isLoopbackAddress(address))
      yield findingOf("address-is-loopback", [id], address);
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
    yield findingOf("clock-wrong", [name], `by ${Math.round(Math.min(...gaps) / 1000)} s`);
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
  const age =
    newestMs === 0
      ? "none is known"
      : `the newest is ${((nowMs - newestMs) / 3_600_000).toFixed(1)} hours old`;
  if (isOverdue) yield findingOf("backup-overdue", [], age);
  else if (newestMs === 0) yield findingOf("no-backup", []);
}

function ofRetention({ unlimitedTopics, allows }: ClusterView): Findings {
  return naming("no-retention", unlimitedTopics, (name) => allows(topicNeed(name, "describe")));
}

function* ofVersions({ setups, members, featureLevel }: ClusterView): Findings {
  const versions = [...grouped(setups.map(({ name, version }) => [name, version]))];
  const each = versions.map(([version, names]) => `${version} on ${names.join(", ")}`).join("; ");
  const isFounded = members.some(({ standing }) => standing === "voter");
  if (versions.length > 1) yield findingOf("versions-differ", [], each);
  else if (isFounded && featureLevel < FEATURE_LEVEL_MAX)
    yield findingOf("upgrade-unfinished", [], `${featureLevel} of ${FEATURE_LEVEL_MAX}`);
}
