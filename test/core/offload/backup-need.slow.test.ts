// Expired objects stay as long as any member's backups need them, unless an operator has chosen a time.

import { expect, test } from "vitest";
import { type Instant, millis } from "../../../src/core/base/ids.ts";
import type { SettingChanges } from "../../../src/core/entries/cluster-settings.ts";
import type { Draft } from "../../../src/core/entries/entry.ts";
import { ProposalGate } from "../../../src/core/node/gate.ts";
import { ObjectKeep } from "../../../src/core/node/settings/object-keep.ts";
import { Cluster, type Member } from "./cluster.ts";

const DAY_MS = 86_400_000;
const KEEP = "offload-keep-ms";

function restart(cluster: Cluster, member: Member, days: number | null): void {
  member.options = days === null ? {} : { backupNeedMs: days * DAY_MS };
  cluster.restart([member]);
  cluster.wait(10_000);
}

function keptDays(cluster: Cluster): number {
  return (cluster.leader.host.survey?.()?.settings[KEEP] ?? 7 * DAY_MS) / DAY_MS;
}

test("the need of one follower reaches the log, and outlasts that member and the leader", () => {
  const cluster = new Cluster();
  const [follower] = cluster.followers as [Member];
  restart(cluster, follower, 3);
  expect(keptDays(cluster)).toBe(7);
  restart(cluster, follower, 32);
  expect(keptDays(cluster)).toBe(32);
  cluster.crash(follower);
  restart(cluster, cluster.leader, null);
  expect(keptDays(cluster)).toBe(32);
});

test("an operator's value stays until it is undone", () => {
  const cluster = new Cluster(1, { backupNeedMs: 32 * DAY_MS });
  cluster.wait(1000);
  cluster.control({ kind: "settings", changes: { [KEEP]: 2 * DAY_MS } });
  restart(cluster, cluster.leader, 90);
  expect(keptDays(cluster)).toBe(2);
  cluster.control({ kind: "settings", changes: { [KEEP]: null } });
  cluster.wait(1000);
  expect(keptDays(cluster)).toBe(90);
});

test("an initial value counts as an operator's", () => {
  const cluster = new Cluster(3, { backupNeedMs: 32 * DAY_MS, firstSettings: { [KEEP]: DAY_MS } });
  cluster.wait(10_000);
  expect(keptDays(cluster)).toBe(1);
});

test("a lower need applies after two days, and no need changes nothing", () => {
  const proposed: SettingChanges[] = [];
  const changes = { [KEEP]: 90 * DAY_MS, "offload-keep-ms-for-backups": 90 * DAY_MS };
  const replica = {
    raft: { role: "leader" },
    log: { room: "plenty" },
    state: { latestFeatureLevel: 6, settings: { latest: changes, changesAt: () => changes } },
    settleEvents: () => undefined,
    propose: (_: unknown, { control }: Draft) => proposed.push(Object(control).changes),
  };
  const options = { offloadTo: "store", electionTimeoutMax: millis(300) };
  let needMs: number | null = null;
  const gate = new ProposalGate(replica as never);
  const context = { replica, gate, options, output: { notice: () => undefined } };
  const duty = new ObjectKeep(context as never, { highest: () => needMs } as never);
  const advance = (days: number, needDays: number | null) => {
    needMs = needDays && needDays * DAY_MS;
    duty.advance(millis(days * DAY_MS) as number as Instant);
  };
  // A mistake on day 3 is undone on day 4.
  for (const [days, needDays] of [
    [0, null],
    [3, 12],
    [4, 90],
    [5, 12],
    [6.9, 12],
  ] as const)
    advance(days, needDays);
  expect(proposed).toEqual([]);
  advance(7, 12);
  expect(proposed).toMatchObject([{ [KEEP]: 12 * DAY_MS }]);
});
