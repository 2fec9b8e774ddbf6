// What will go wrong at a cluster's next failure or restart. Each agent derives these findings
// (src/agent/checkup), and `cairn doctor`, the status, the console and the metrics show them.

/** Each code, with its level and its remedy. A warning may be what the operator intends. */
export const FINDINGS = {
  "start-would-fail": [
    "fault",
    "run its command with --check, which names the mistake, and correct that before a restart",
  ],
  "member-unreachable": [
    "fault",
    "start it, check the network and its log, or remove it from the cluster",
  ],
  "rules-differ": [
    "fault",
    "copy the right file to every member (acl-policy-file, acl-model-file), and compare allow-everyone",
  ],
  "users-differ": ["fault", "copy the right file to every member (kafka-users-file)"],
  "authorities-differ": ["fault", "copy the right file to every member (ca.pem)"],
  "listeners-differ": [
    "fault",
    "give every member the same Kafka listeners and the same password-login",
  ],
  "store-differs": ["fault", "set offload-to on every member to the store that has the objects"],
  "offload-keys-differ": [
    "fault",
    "give every member all keys, and remove none that is still needed (offload-key-file)",
  ],
  "backup-keys-differ": [
    "fault",
    "give every member all keys, and remove none that is still needed (backup-key-file)",
  ],
  "gossip-keys-differ": [
    "fault",
    "give every member all keys, and remove none that is still needed (`cairn keys install`)",
  ],
  "address-shared": ["fault", "let each member advertise an address of its own"],
  "address-not-in-certificate": [
    "fault",
    "correct the advertised address, or renew the certificate with its present hosts and this one",
  ],
  "certificate-ends": [
    "fault",
    "find it with `cairn certs show`, and renew it (docs/security.md, Rotation)",
  ],
  "clock-wrong": ["fault", "synchronize the clocks with NTP"],
  "backup-overdue": ["fault", "look for backup-failed and backup-delayed in the members' logs"],
  "access-suspended": [
    "fault",
    "check `cairn access list`, repeat lost changes, and run `cairn access resume`",
  ],
  "two-voters": ["fault", "add a third voter"],
  "one-voter": ["warning", "add two more members, unless a backup is enough"],
  "user-doubled": [
    "warning",
    "compare `cairn users list` with `cairn access list`, and remove the user from the file",
  ],
  "no-backup": [
    "warning",
    "set backup-to and wait for the first backup, unless you run `cairn backup` yourself",
  ],
  "no-retention": [
    "warning",
    "set the cluster's topic-retention-ms, or the retention of each topic; that deletes older records at once",
  ],
  "versions-differ": ["warning", "run the same version on every member (docs/upgrading.md)"],
  "upgrade-unfinished": [
    "warning",
    "once you need no way back, remove any setting feature-level and run `cairn upgrade finish`",
  ],
} as const;

export type FindingCode = keyof typeof FINDINGS;

/** Its code and level may be those of a later release. */
export interface ClusterFinding {
  readonly code: string;
  readonly level: string;
  /** Empty if it concerns the whole cluster. */
  readonly members: readonly string[];
  readonly what: string;
  readonly remedy: string;
}

/** The same for all members that see the finding, although their texts may differ. */
export function keyOfFinding({ code, members }: ClusterFinding): string {
  return `${code} ${members}`;
}

/** The findings of several members, each once, with faults first. */
export function mergeFindings(all: readonly ClusterFinding[]): ClusterFinding[] {
  const distinct = [...new Map(all.map((each) => [keyOfFinding(each), each])).values()];
  return distinct.sort((a, b) => Number(b.level === "fault") - Number(a.level === "fault"));
}
