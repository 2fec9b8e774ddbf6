// Every problem that Cairn reports to an operator, with its level, meaning and remedy. The agent's start,
// `agent --check`, `status`, `doctor`, the console, the metrics and the reference all read this table.
// Its three parts differ only in who notices the problem.

interface Problem {
  /** A warning may be what the operator intends. */
  readonly level: "fault" | "warning";
  readonly meaning: string;
  readonly remedy: string;
}

const fault = (meaning: string, remedy: string): Problem => ({ level: "fault", meaning, remedy });
const warning = (meaning: string, remedy: string): Problem => ({
  level: "warning",
  meaning,
  remedy,
});

export const RENEW_NODE =
  "run `cairn init --renew` in the cluster's folder and unpack the new bundles, or without init `cairn certs node NAME --renew`";

/** A running member cannot do all its work. Members tell each other, and choose their leader by it. */
const CONDITIONS = {
  "disk-hung": fault("its disk does not complete operations", "check the volume"),
  "log-incomplete": fault(
    "its log lacks entries, or is a copy",
    "keep the other members up until it has caught up",
  ),
  "disk-full": fault("writes wait for room on its disk", "add space"),
  "withholds-records": fault(
    "it cannot serve some records until it has repaired or compacted them",
    "wait, and read its log if this lasts",
  ),
  "disk-nearly-full": fault(
    "its disk has little or no room left for records",
    "add space, or delete a topic, trim one or lower its retention (`cairn topics list --sizes`)",
  ),
  "snapshot-unreadable": fault("it cannot read what a lagging member needs", "check its disk"),
  "wrong-store": fault(
    "it cannot read the offloaded records",
    "compare its offload settings and keys with those of the others",
  ),
  "commit-stalled": fault(
    "entries wait, and its commit index stands still",
    "check the disks, and the MTU between the members",
  ),
  "not-a-member": fault(
    "it runs, but was removed from the cluster or has not been added",
    "stop and disable its agent, or add it with `cairn admin add`",
  ),
  "memory-low": fault("it uses nearly all its memory", "give it more, or lower its limits"),
  restarting: fault(
    "it has crashed or was killed three times within an hour",
    "read the end of its previous log, and check whether it ran out of memory",
  ),
};

/** Agents find these in their own setup and in those of the others (src/agent/checkup). */
export const AGENT_PROBLEMS = {
  "start-would-fail": fault(
    "it would not start again",
    "run its command with --check, which names the mistake, and correct that before a restart",
  ),
  "member-unreachable": fault(
    "it cannot be reached",
    "start it, or check its log and the network; if its machine is lost, see docs/operate/runbooks.md",
  ),
  "disk-failed": fault(
    "its disk has failed, and it acknowledges nothing",
    "keep the other members up, repair the disk and restart this agent; keep its directory (docs/operate/runbooks.md#a-disk-has-failed)",
  ),
  "no-inodes": fault(
    "its file system has free space, but almost no inodes for new files",
    "delete files of other programs there (`df -i` counts them), or grow the file system",
  ),
  "clusters-differ": fault(
    "the members belong to different clusters",
    "after a restore or recovery, stop and disable the agents of the older cluster now, and keep their directories (docs/operate/runbooks.md#old-machines-have-returned); if the newer one is only a trial, stop that instead; otherwise check the addresses",
  ),
  "member-runs-twice": fault(
    "two processes run on copies of its data directory",
    "stop the clone and leave the original running; start the clone only with its own name and an empty directory",
  ),
  "rules-differ": fault(
    "members have different access rules",
    "copy the right file to every member (acl-policy-file, acl-model-file), and compare allow-everyone",
  ),
  "users-differ": fault(
    "members have different users or passwords",
    "copy the right file to every member (kafka-users-file)",
  ),
  "authorities-differ": fault(
    "members have different certificate authorities or revoked certificates",
    "copy the right file to every member (ca.pem)",
  ),
  "listeners-differ": fault(
    "members have different ways for clients to connect",
    "give every member the same Kafka listeners and the same password-login",
  ),
  "record-limits-differ": fault(
    "members have different limits for records",
    "give every member the same retention-ms, retention-bytes and record-bytes-max",
  ),
  "store-differs": fault(
    "members have different object stores",
    "set offload-to on every member to the store that has the objects",
  ),
  "backup-paths-differ": fault(
    "members back up to different paths",
    "give every member the same backup-to",
  ),
  "offload-keys-differ": fault(
    "members have different keys for offloaded records",
    "give every member all keys, and remove none that is still needed (offload-key-file)",
  ),
  "backup-keys-differ": fault(
    "members have different keys for backups",
    "give every member all keys, and remove none that is still needed (backup-key-file)",
  ),
  "gossip-keys-differ": fault(
    "members have different keys for gossip",
    "give every member all keys, and remove none that is still needed (`cairn keys install`)",
  ),
  "address-shared": fault(
    "they advertise the same address",
    "let each member advertise an address of its own",
  ),
  "address-is-loopback": fault(
    "it sends Kafka clients to their own machine, and other members do not",
    "correct its kafka-advertised-listeners",
  ),
  "address-not-in-certificate": fault(
    "it sends clients to a host that its certificate lacks",
    "correct the advertised address, or add the host with `cairn init NAME=ADDRESS,HOST`; without init, renew the certificate with its present hosts and this one",
  ),
  "certificate-ends": fault(
    "its certificate or authority ends soon, or has ended",
    `${RENEW_NODE}; \`cairn certs show\` tells whether it is the authority (docs/operate/security.md#rotation)`,
  ),
  "clock-wrong": fault("its clock is wrong", "synchronize the clocks with NTP"),
  "clock-behind-log": warning(
    "its clock is behind the time of the newest entry",
    "synchronize it with NTP; if it is right, an earlier clock was ahead (docs/reference/failure-model.md#clocks)",
  ),
  "backup-overdue": fault(
    "a backup that was due has failed or is late",
    "if the machine was off or asleep, a backup begins within two minutes; otherwise look for backup-failed and backup-delayed in the members' logs",
  ),
  "backup-path-unreadable": fault(
    "it cannot read the path of its backups",
    "check its s3-endpoint and credentials, and the bucket",
  ),
  "backup-path-taken": fault(
    "its backup-to has the backups of an unrelated cluster",
    "set backup-to to a new path on every member, and restart them one at a time",
  ),
  "backup-not-production": fault(
    "its backup-to marks another cluster as production, so a restore would not take this one's backups",
    "if this cluster is production, run `cairn backup --production` with its --config-file; otherwise give it its own backup-to",
  ),
  "backup-damaged": fault(
    "the newest backup cannot be restored",
    "take a backup now with `cairn backup`, which uploads what is missing, and find out what deletes objects",
  ),
  "backups-expire": fault(
    "a lifecycle rule of the bucket will delete objects that newer backups still need",
    "let that rule expire only old versions, and delete old backups with backup-keep",
  ),
  "lifecycle-unknown": warning(
    "it cannot read the lifecycle rules of the bucket for offloading, so a rule may delete records unnoticed",
    "give its key s3:GetLifecycleConfiguration, or make sure that no rule expires current objects",
  ),
  "offloaded-objects-missing": fault(
    "the store lacks objects of offloaded records, which readers and the newest backup need",
    "list them with `cairn backup verify`, and put them back from the bucket's versions or replica",
  ),
  "backup-key-missing": fault(
    "it lacks a key that the newest backup needs",
    "put that key back into backup-key-file, below the new one; if it is lost, take a backup now with `cairn backup`",
  ),
  "access-suspended": fault(
    "the log's users and rules are suspended since a restore",
    "check `cairn access list`, repeat lost changes, and run `cairn access resume`",
  ),
  "two-voters": fault(
    "the cluster stops if either of its two voters fails",
    "add a third voter, or make a learner one with `cairn admin promote`",
  ),
  "one-voter": warning(
    "the cluster stops if its only voter fails",
    "add or promote two more members, unless a backup is enough",
  ),
  "user-doubled": warning(
    "users are in both the log and the users file, and only the file's password counts",
    "compare `cairn users list` with `cairn access list`, and remove the user from the file",
  ),
  "passwords-separate": warning(
    "users have two SCRAM credentials, and changing one through Kafka's API leaves the other valid",
    "set each password again with `cairn access add-user NAME --replace`; clients go on if it is the same",
  ),
  "no-backup": warning(
    "no member knows of a backup",
    "set backup-to and wait for the first backup, unless you run `cairn backup` yourself",
  ),
  "backup-failed": warning(
    "its last attempt at a backup failed",
    "look for backup-failed in its log",
  ),
  "no-retention": warning(
    "topics grow without a limit",
    "set the cluster's topic-retention-ms, or the retention of each topic (for `default`, the agents' retention-ms); that deletes older records at once",
  ),
  "retention-held": warning(
    "records stay longer: the cluster was down for over a day, or its clocks jumped, and retention does not count that time yet",
    "check the clock; to free space now, use `cairn topics configure NAME --retention-bytes SIZE` or `cairn admin trim`",
  ),
  "retention-only-default": warning(
    "its retention applies only to the topic `default`",
    "if it is meant for all topics, use topic-retention-ms or topic-retention-bytes instead; that deletes older records at once",
  ),
  "backup-keep-short": warning(
    "its backup-keep is shorter than backup-every",
    "raise backup-keep, or only the newest backup stays",
  ),
  "offload-keep-short": warning(
    "older backups will lack their offloaded records, because offload-keep-ms is shorter than backup-keep",
    "run `cairn settings set offload-keep-ms=default`, which follows backup-keep, or lower backup-keep",
  ),
  "limit-near": warning(
    "a limit of the cluster's tables is four fifths used, or reached; at the limit, newcomers are refused",
    "see `cairn status --limits`; the event limit-near in the leader's log names the largest users and the remedy. For table-bytes, delete unused topics or groups, or raise memory-bytes on every voter",
  ),
  "objects-kept": warning(
    "the bucket keeps growing: expired objects stay for ever, because backups by hand, or without backup-keep, may need them",
    "run `cairn settings set offload-keep-ms=TIME` with the age of your oldest backup; if you keep only scheduled ones, set backup-keep and `offload-keep-ms=default`",
  ),
  "objects-shared": warning(
    "the bucket keeps growing: all voters were started from copies, so no object is deleted that their original may need",
    "run `cairn offload adopt --copy`, or `cairn offload adopt --moved` if the original is gone for good",
  ),
  "keys-readable": warning(
    "every user of its machine may read files with private keys",
    "run `chmod o=` on them, and make sure that the agent's user or group owns them",
  ),
  "peers-differ": warning(
    "members have different addresses for one member in peers",
    "give every member the same peers",
  ),
  "rules-without-user": warning(
    "rules name subjects that have no password, and whose certificate no running member has seen",
    "look for a mistyped name in `cairn access list`, or add the user; for a certificate, this ends when its client connects",
  ),
  "topics-missing": warning(
    "topics in the setting topics do not exist",
    "create them with `cairn topics create`, or take them out of the setting",
  ),
  "topic-deletes-sooner": warning(
    "topics delete records sooner than the setting topics declares",
    "change them with `cairn topics configure`, or correct the setting",
  ),
  "topic-policy-differs": fault(
    "topics have another cleanup policy than the setting topics declares, and may lose records by it",
    "change it with `cairn topics configure NAME --cleanup POLICY`, or correct the setting",
  ),
  "restore-unfinished": fault(
    "clients cannot use topics whose restore has not finished",
    "unless `cairn backup restore-topic` still runs, repeat it with its options and these arguments, or give up with `cairn topics delete NAME`",
  ),
  "topics-differ": warning(
    "members declare different topics, and only the leader's list counts",
    "give every member the same setting topics, and compare it with `cairn topics list`",
  ),
  "reserve-too-small": warning(
    "topics allow larger records than its reserve holds, so one could block deletions on a full disk",
    "let no other program write to the disks, or start every member with that size as topic-message-bytes, which also allows it in all topics",
  ),
  "versions-differ": warning(
    "members run different versions",
    "run the same version on every member (docs/operate/upgrading.md)",
  ),
  "upgrade-unfinished": warning(
    "the feature level is lower than this version allows",
    "once you need no way back, remove any setting feature-level and run `cairn upgrade finish`",
  ),
  "restart-needed": warning(
    "its configuration file has changes that count only after a restart",
    "restart it, or undo them",
  ),
  "setting-pending": warning(
    "its configuration has a setting of the cluster that does not apply yet",
    "apply it with `cairn settings set`, give it to all voters, or remove it and restart the agent",
  ),
  "setting-held": warning(
    "a configuration keeps more than the cluster did, and applies because the log does not say which is newer",
    "choose a value with one of these commands",
  ),
  "setting-ignored": warning(
    "its configuration has other values than the cluster, whose values count",
    "change the cluster's with `cairn settings set`, or correct the configuration",
  ),
  "authority-key-on-node": warning(
    "it has the key of the certificate authority, with which a thief can be anyone",
    "move ca-key.pem to a safe place off the members",
  ),
  "data-dir-temporary": warning(
    "its data directory is where the system deletes files at a restart or after days",
    "stop the node, move the directory to a lasting place, and set data-dir to it",
  ),
  "address-not-reachable": warning(
    "others cannot connect to the address that it advertises",
    "set advertise-addr to an address of this node",
  ),
  "limits-exceed-memory": warning(
    "it may run out of memory under load",
    "give it more memory, or lower memory-bytes, its limits or the allowed size of messages",
  ),
  "few-descriptors": warning(
    "it has too few file descriptors for all its connections",
    "raise the limit of open files (ulimit -n, LimitNOFILE), or lower connections in limits",
  ),
  "everyone-allowed": warning(
    "every client may read, change and delete everything",
    "unless this is for development, remove allow-everyone, or run `cairn agent` instead of kafka-start",
  ),
  "no-transport-security": warning(
    "without certificates no client of gRPC or REST can prove who it is, and every call is refused",
    "set certs-dir",
  ),
  "kafka-variables-ignored": warning(
    "it ignores the variables of a Kafka broker",
    "replace them with Cairn's settings (docs/reference/settings.md#variables-of-kafkas-images), or run `cairn kafka-start`",
  ),
  "controller-listener-closed": warning(
    "it does not open the listener of Kafka's controller, which Cairn does not need",
    "take it out of kafka-listeners, or rename it if it is meant for clients",
  ),
  "kafka-without-tls": warning(
    "others on the network can read and change the records and PLAIN passwords of a listener",
    "use SSL or SASL_SSL, or keep that network private",
  ),
  "access-rules-doubtful": warning(
    "its policy is empty, or part of it has no effect",
    "correct the lines that its log and --check name",
  ),
  recording: warning(
    "it records every event, in a file that grows fast",
    "remove the setting record",
  ),
};

/** Commands and the console see these in a member's answer, or from where they run. */
const CLIENT_PROBLEMS = {
  "not-serving": fault("it does not serve", "read its log"),
  "no-leader": fault("it knows no leader", "start a majority of the voters, and check the network"),
  "majority-lost": fault(
    "the cluster has no majority without these voters, and takes no writes",
    "bring them back with their directories, or repair the network, and nothing is lost; only if their disks are gone for good, use `cairn recover` (docs/operate/runbooks.md#the-majority-is-lost)",
  ),
  "link-down": fault(
    "they answer, but have no link to each other",
    "check the network between them, their peers, and the refusals in their logs",
  ),
  "certificate-refused": fault(
    "it closes the connection for a certificate that other members accept",
    "check its machine's clock, and its ca.pem; its log has the reason; behind a proxy, check first that it runs",
  ),
  "member-wiped": fault(
    "it answers with an empty or another data directory",
    "check that its volume is mounted; otherwise wait until the leader has replaced it (docs/operate/members.md)",
  ),
  "address-unused": warning(
    "this command was given an address that does not answer, and that no member advertises",
    "correct the profile or --addr",
  ),
  "log-trouble": fault("its log needs attention", "see docs/operate/disks.md#disk-damage"),
  "offload-trouble": fault(
    "offloading or a read of offloaded records is held up",
    "see docs/operate/offloading.md",
  ),
  "permission-denied": fault(
    "it denies this command",
    "compare its rules with those of the others",
  ),
  unauthenticated: fault(
    "it refuses this command's login",
    "compare its users with those of the others",
  ),
  "listener-unreachable": fault(
    "its Kafka listener cannot be reached from here, although that of another member can",
    "check its firewall and its advertised address",
  ),
  "listener-not-examined": warning(
    "neither its Kafka listener nor that of another member can be reached from here",
    "check the firewall and the advertised addresses, or run this where the clients are",
  ),
  "group-stuck": warning(
    "a group with records to process is stuck",
    "see `cairn groups describe NAME`; fix the cause of the error, resume the worker, or end the transaction with `cairn transactions abort`",
  ),
  "offsets-expired": warning(
    "records were deleted before these groups read them, so their consumers fail or skip them",
    "see `cairn groups describe NAME`, and reset or delete the group; raise the retention if it is too short",
  ),
  "groups-not-examined": warning(
    "the groups could not be listed, so it is unknown whether records were deleted before they read them",
    "try again, or look at each with `cairn groups describe NAME`",
  ),
  "client-certificate-ends": warning(
    "the certificate of this command ends soon",
    "run `cairn init --renew` for root's in the cluster's folder, or else `cairn certs client NAME --renew`",
  ),
  "backup-unchecked": warning(
    "its check of the newest backup has not finished",
    "find out why the bucket is slow, and check the backup with `cairn backup verify`",
  ),
  "not-examined": warning(
    "it is embedded in a program, or has not reported yet",
    "compare its files yourself",
  ),
};

export const PROBLEMS = { ...CONDITIONS, ...AGENT_PROBLEMS, ...CLIENT_PROBLEMS };

export type ProblemCode = keyof typeof PROBLEMS;
export type Condition = keyof typeof CONDITIONS;

interface Consequences {
  /** At the members that have the cause. */
  readonly there?: readonly ProblemCode[];
  /** At any member. */
  readonly anywhere?: readonly ProblemCode[];
}

const CUT_OFF = ["link-down", "no-leader", "commit-stalled"] as const;

/**
 * The problems of an outage, and what each causes. The doctor prints them first, in this order.
 * So a row may cause only later rows, and problems without a row.
 */
export const CAUSES: ReadonlyMap<string, Consequences> = new Map<ProblemCode, Consequences>([
  ["clusters-differ", { anywhere: ["link-down"] }],
  ["member-runs-twice", { there: [...CUT_OFF, "log-incomplete", "log-trouble"] }],
  ["disk-failed", { there: [...CUT_OFF, "not-serving", "log-trouble", "listener-unreachable"] }],
  ["no-inodes", { there: ["disk-full", "disk-nearly-full"], anywhere: ["commit-stalled"] }],
  ["disk-full", { there: ["disk-nearly-full"], anywhere: ["commit-stalled"] }],
  ["disk-hung", { there: ["no-leader"], anywhere: ["commit-stalled"] }],
  [
    "clock-wrong",
    { there: ["certificate-refused", "certificate-ends", "link-down", "clock-behind-log"] },
  ],
  ["certificate-refused", { there: CUT_OFF }],
  ["not-serving", { there: CUT_OFF }],
  [
    "majority-lost",
    {
      there: ["member-unreachable", "member-wiped"],
      anywhere: ["no-leader", "commit-stalled", "log-trouble", "backup-overdue", "two-voters"],
    },
  ],
  ["member-unreachable", {}],
  ["member-wiped", { there: CUT_OFF }],
  ["link-down", { there: ["no-leader", "commit-stalled"] }],
  ["log-trouble", { there: ["log-incomplete", "withholds-records", "no-leader"] }],
  ["disk-nearly-full", {}],
  ["commit-stalled", {}],
  ["no-leader", {}],
  ["not-a-member", {}],
  ["wrong-store", { anywhere: ["offloaded-objects-missing"] }],
  ["backup-path-unreadable", { anywhere: ["backup-overdue", "no-backup"] }],
  ["backup-path-taken", { anywhere: ["backup-overdue", "no-backup"] }],
]);

export const CONDITION_CODES = Object.keys(CONDITIONS) as readonly Condition[];

export function isCondition(code: unknown): code is Condition {
  return CONDITION_CODES.includes(code as Condition);
}

export function isProblem(code: string): code is ProblemCode {
  return Object.hasOwn(PROBLEMS, code);
}

/** The meaning and the remedy in one line. */
export function explainProblem(code: ProblemCode, detail = ""): string {
  const { meaning, remedy } = PROBLEMS[code];
  return `${meaning}${detail && ` (${detail})`}: ${remedy}`;
}

/** A problem that a cluster has now. Its code and level may be those of a later release. */
export interface ClusterFinding {
  readonly code: string;
  readonly level: string;
  /** Empty if it concerns the whole cluster. */
  readonly members: readonly string[];
  readonly what: string;
  readonly remedy: string;
}

export function findingOf(
  code: ProblemCode,
  members: readonly string[],
  detail = "",
): ClusterFinding {
  const { level, meaning, remedy } = PROBLEMS[code];
  const what = [members.join(", "), meaning, detail].filter(Boolean).join(": ");
  return { code, level, members, what, remedy };
}

/** A key that is equal for all members that see the finding, although their texts may differ. */
export function keyOfFinding({ code, members }: ClusterFinding): string {
  return `${code} ${members}`;
}

/** The findings of several members, each once, with faults first. */
export function mergeFindings(all: readonly ClusterFinding[]): ClusterFinding[] {
  const distinct = [...new Map(all.map((each) => [keyOfFinding(each), each])).values()];
  return distinct.sort((a, b) => Number(b.level === "fault") - Number(a.level === "fault"));
}
