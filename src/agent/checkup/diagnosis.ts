// Derives a cluster's problems (src/core/base/problems.ts) from what one member knows. It is a pure function.

import { LIST_RIGHTS, type Need, topicNeed } from "../../api/service/access.ts";
import { FEATURE_LEVEL_MAX } from "../../core/base/features.ts";
import { parseKafkaAddresses } from "../../core/base/kafka-addresses.ts";
import type { ReportedSetup } from "../../core/base/member-setup.ts";
import {
  type ClusterFinding,
  findingOf,
  isProblem,
  type ProblemCode,
} from "../../core/base/problems.ts";
import { describeSpan, SET_SINCE_MS } from "../../core/node/clocks.ts";
import type { Survey } from "../../core/node/health/setups.ts";
import type { MemberInfo } from "../../core/ports/client-requests.ts";
import { isLoopbackAddress } from "../config/member-names.ts";

export interface UserSurvey {
  readonly isSuspended: boolean;
  /** In both the log and this member's users file. */
  readonly doubled: readonly string[];
  /** With two credentials that are not known to be one password. */
  readonly separate: readonly string[];
  /** The subjects of rules that are no users. */
  readonly passwordless: readonly string[];
  /** Those of them that have shown this member a certificate. */
  readonly certified: readonly string[];
}

export interface DiagnosedCluster
  extends Pick<
    Survey,
    | "unlimitedTopics"
    | "heldRetention"
    | "logTimeMs"
    | "missingTopics"
    | "declaredTopics"
    | "heldSettings"
    | "unfinishedTopics"
    | "strays"
    | "outsiders"
    | "diskError"
  > {
  readonly isServing: boolean;
  /** Whether the reader of the findings has a right. */
  readonly allows: (need: Need) => boolean;
  readonly users: UserSurvey;
  readonly self: string;
  readonly nowMs: number;
  readonly featureLevel: number;
  readonly members: readonly Pick<
    MemberInfo,
    "id" | "address" | "standing" | "isUp" | "kafkaAddress"
  >[];
  /** Of this member, and of those that it has heard from. */
  readonly setups: readonly ReportedSetup[];
}

/** Each member finds these for itself, but they are no fault of that member. */
const OF_THE_STORES: readonly ProblemCode[] = [
  "backup-damaged",
  "backups-expire",
  "offloaded-objects-missing",
];
const NAMES_MAX = 100;
/** One setting usually fixes all topics without a retention, so a few examples are enough. */
const EXAMPLES_MAX = 5;
/** Far more than a report takes to arrive. */
const CLOCKS_APART_MS_MAX = 10_000;
/** A node whose clock is further behind refuses the records of Kafka's producers as too new. */
const BEHIND_LOG_MS_MAX = 3_600_000;
/** A backup may take this long beyond its next turn. */
const BACKUP_SLACK_MS = 600_000;

type Findings = Generator<ClusterFinding>;

export function diagnose(given: DiagnosedCluster): ClusterFinding[] {
  const view = { ...given, setups: given.setups.toSorted((a, b) => (a.name < b.name ? -1 : 1)) };
  const { self, isServing, members, setups, diskError } = view;
  // A node that has failed or was removed has no links and an old state, so it speaks only of itself.
  if (!isServing || !members.some(({ id }) => id === self)) {
    const own = [...ofMembers({ ...view, setups: setups.filter(({ name }) => name === self) })];
    return diskError === null ? own : [findingOf("disk-failed", [self], diskError), ...own];
  }
  return [
    ofStrays,
    ofPeers,
    ofMembers,
    ofDifferences,
    ofUsers,
    ofVoters,
    ofAddresses,
    ofClocks,
    ofBackups,
    ofTopics,
    ofVersions,
  ].flatMap((check) => [...check(view)]);
}

function* ofMembers({ setups }: DiagnosedCluster): Findings {
  for (const { name, problems } of setups)
    for (const [code, detail] of Object.entries(problems))
      if (isProblem(code))
        yield findingOf(code, OF_THE_STORES.includes(code) ? [] : [name], detail);
}

function* ofStrays({ self, strays, outsiders }: DiagnosedCluster): Findings {
  const old = strays.flatMap(({ kind, name, address }) =>
    kind === "ancestor" ? `${name} at ${address}` : [],
  );
  if (old.length > 0)
    yield findingOf(
      "clusters-differ",
      [],
      `the older one still runs on ${old.sort().join(", ")}, and ${self} was restored or recovered since`,
    );
  for (const { kind, name, address } of strays)
    if (kind === "clone")
      yield findingOf("member-runs-twice", [name], `the later one connects from ${address}`);
  for (const name of outsiders) yield findingOf("not-a-member", [name]);
}

/** A list may lack a member, as after the cluster has grown. */
function* ofPeers({ members, setups }: DiagnosedCluster): Findings {
  const differences = members.flatMap(({ id }) => {
    const sides = [...grouped(setups.map(({ name, peers }) => [name, peers[id]]))];
    const each = sides.map(([address, names]) => `${id}=${address} on ${names.join(", ")}`);
    return sides.length > 1 ? each.join(" versus ") : [];
  });
  if (differences.length > 0) yield findingOf("peers-differ", [], differences.join("; "));
}

/** Every client may read findings, so they only count the names that it may not see. */
function* naming(
  code: ProblemCode,
  names: readonly string[],
  maySee: (name: string) => boolean,
  ending = "",
  namesMax = NAMES_MAX,
): Findings {
  const shown = names.slice(0, namesMax).filter(maySee);
  if (shown.length < names.length) shown.push(`${names.length - shown.length} not named here`);
  if (names.length > 0) yield findingOf(code, [], shown.join(", ") + ending);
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
function* ofDifferences({ setups }: DiagnosedCluster): Findings {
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

function* ofUsers({ users, setups, allows }: DiagnosedCluster): Findings {
  if (users.isSuspended) yield findingOf("access-suspended", []);
  yield* naming("user-doubled", users.doubled, () => allows(LIST_RIGHTS));
  yield* naming("passwords-separate", users.separate, () => allows(LIST_RIGHTS));
  const certified = new Set([users, ...setups].flatMap((each) => each.certified));
  const unknown = users.passwordless.filter((name) => !certified.has(name));
  yield* naming("rules-without-user", unknown, () => allows(LIST_RIGHTS));
}

function* ofVoters({ self, members }: DiagnosedCluster): Findings {
  for (const { id, isUp, standing } of members)
    if (!isUp && id !== self && standing !== "none")
      yield findingOf("member-unreachable", [id], `${self} has no link to it`);
  const voters = members.filter(({ standing }) => standing === "voter").length;
  const learners = members
    .flatMap(({ id, standing }) => (standing === "learner" ? `${id} is a learner` : []))
    .join(", ");
  if (voters === 1) yield findingOf("one-voter", [], learners);
  if (voters === 2) yield findingOf("two-voters", [], learners);
}

function* ofAddresses({ members }: DiagnosedCluster): Findings {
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

/** A clock is wrong unless it was set, and most of the set clocks agree with it. */
function* ofClocks({ setups, nowMs, logTimeMs }: DiagnosedCluster): Findings {
  const clocks: ReportedSetup[] = [];
  // A member that has not examined itself yet reports no clock.
  for (const setup of setups.filter(({ startedMs }) => startedMs > 0)) {
    const timeMs = nowMs + setup.clockAheadMs;
    if (timeMs >= SET_SINCE_MS) clocks.push(setup);
    else
      yield findingOf(
        "clock-wrong",
        [setup.name],
        `it shows the year ${new Date(timeMs).getUTCFullYear()}`,
      );
    if (logTimeMs - timeMs > BEHIND_LOG_MS_MAX)
      yield findingOf("clock-behind-log", [setup.name], `by ${describeSpan(logTimeMs - timeMs)}`);
  }
  for (const { name, clockAheadMs } of clocks) {
    const gaps = clocks
      .map((other) => Math.abs(other.clockAheadMs - clockAheadMs))
      .filter((ms) => ms > CLOCKS_APART_MS_MAX);
    if (2 * gaps.length < clocks.length) continue;
    const seconds = Math.round(Math.min(...gaps) / 1000);
    yield findingOf("clock-wrong", [name], `it differs from most others by ${seconds} s`);
  }
}

function* ofBackups({ setups, nowMs }: DiagnosedCluster): Findings {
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

function* ofTopics({
  unlimitedTopics,
  heldRetention,
  missingTopics,
  declaredTopics,
  heldSettings,
  unfinishedTopics,
  allows,
}: DiagnosedCluster): Findings {
  const maySee = (name: string): boolean => allows(topicNeed(name, "describe"));
  yield* naming("no-retention", unlimitedTopics, maySee, "", EXAMPLES_MAX);
  const { topics, leftMs } = heldRetention;
  yield* naming(
    "retention-held",
    topics,
    maySee,
    `, for up to ${describeSpan(leftMs)} more of uptime`,
  );
  yield* naming("topics-missing", missingTopics, maySee);
  const withOtherPolicy = declaredTopics.flatMap(({ name, ofPolicy }) => (ofPolicy ? name : []));
  yield* naming("topic-policy-differs", withOtherPolicy, maySee);
  const deletingSooner = declaredTopics.flatMap(({ name, ofRetention }) =>
    ofRetention ? name : [],
  );
  yield* naming("topic-deletes-sooner", deletingSooner, maySee);
  const holds = heldSettings.map(({ what }) => what);
  const shown = heldSettings.filter(({ topic }) => topic === null || maySee(topic));
  yield* naming("setting-held", holds, (hold) => shown.some(({ what }) => what === hold));
  const hidden = unfinishedTopics.flatMap(({ name }) => (maySee(name) ? [] : name));
  const restores = unfinishedTopics.flatMap(({ name, restore }) =>
    maySee(name) ? `${name} (restore-topic ${restore})` : [],
  );
  yield* naming("restore-unfinished", [...restores, ...hidden], (each) => restores.includes(each));
}

function* ofVersions({ setups, members, featureLevel }: DiagnosedCluster): Findings {
  const versions = [...grouped(setups.map(({ name, version }) => [name, version]))];
  const each = versions.map(([version, names]) => `${version} on ${names.join(", ")}`).join("; ");
  const isFounded = members.some(({ standing }) => standing === "voter");
  if (versions.length > 1) yield findingOf("versions-differ", [], each);
  else if (isFounded && featureLevel < FEATURE_LEVEL_MAX)
    yield findingOf("upgrade-unfinished", [], `${featureLevel} of ${FEATURE_LEVEL_MAX}`);
}
