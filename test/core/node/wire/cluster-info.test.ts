// Which nodes may exchange messages, for every pair of cases.

import { describe, expect, test } from "vitest";
import type { NodeId, WallMs } from "../../../../src/core/base/ids.ts";
import type { Founding } from "../../../../src/core/entries/founding.ts";
import { type ClusterInfo, clusterMismatch } from "../../../../src/core/node/wire/cluster-info.ts";
import { emptyNodeOf } from "./empty-node.ts";

const [LABEL, OTHER_LABEL] = ["1".repeat(32), "2".repeat(32)];
const name = "a" as NodeId;

function founding(digit: string, rest: Partial<Founding> = {}): Founding {
  const at = Date.UTC(2026, 11, 24, 9) as WallMs;
  return { id: digit.repeat(32), at, clusterId: LABEL, isNamedLater: false, madeOf: null, ...rest };
}

function side(rest: Partial<ClusterInfo> = {}): ClusterInfo {
  const members = rest.hasLog === false ? [] : [name];
  return { ...emptyNodeOf(LABEL), members, hasLog: true, ...rest };
}

const empty = side({ hasLog: false });
const old = side();
const ours = side({ founding: founding("a") });
const theirs = side({ founding: founding("b") });
const named = side({ founding: founding("c", { isNamedLater: true }) });

const apart: [string, ClusterInfo, ClusterInfo][] = [
  ["members of two foundings with one cluster id", ours, theirs],
  ["a member of a new cluster and one of a log without an identity", ours, old],
  ["logs without identities and with two cluster ids", old, side({ clusterId: OTHER_LABEL })],
  ["a named log and one that has another cluster id", named, side({ clusterId: OTHER_LABEL })],
  [
    "an empty node that is meant for another cluster",
    ours,
    side({ hasLog: false, clusterId: OTHER_LABEL, isClusterIdGiven: true }),
  ],
  [
    "an empty node and a log whose members may know it by its cluster id alone",
    old,
    side({ hasLog: false, clusterId: OTHER_LABEL }),
  ],
];

describe("nothing is exchanged between", () => {
  test.each(apart)("%s", (_, one, other) => {
    expect(clusterMismatch(one, other)).not.toBeNull();
    expect(clusterMismatch(other, one)).not.toBeNull();
  });
});

const together: [string, ClusterInfo, ClusterInfo][] = [
  [
    "members of one founding, whatever their cluster ids",
    ours,
    { ...ours, clusterId: OTHER_LABEL },
  ],
  [
    "a member and an empty node with another list of members",
    ours,
    { ...empty, clusterId: OTHER_LABEL },
  ],
  ["two empty nodes", empty, { ...empty, clusterId: OTHER_LABEL }],
  ["a log without an identity and one that has got it", old, named],
];

describe("everything is exchanged between", () => {
  test.each(together)("%s", (_, one, other) => {
    expect(clusterMismatch(one, other)).toBeNull();
    expect(clusterMismatch(other, one)).toBeNull();
  });
});

test("a node that accepts less than level 6 is refused even by an old log, with the way on", () => {
  const held = { ...ours, levels: { committed: 5, accepted: 5 } };
  const upgraded = { ...ours, levels: { committed: 5, accepted: 6 } };
  expect(clusterMismatch(upgraded, held)).toContain("upgrade it, or remove its setting");
  expect(clusterMismatch(upgraded, upgraded)).toBeNull();
});

test("a refusal names both clusters, when they were founded and their members", () => {
  const why = clusterMismatch(ours, theirs);
  for (const { founding } of [ours, theirs]) expect(why).toContain(founding?.id);
  expect(why).toContain("founded 2026-12-24T09:00:00Z, members a");
});
