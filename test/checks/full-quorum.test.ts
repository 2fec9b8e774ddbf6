// A full member excuses a cluster only if no trim can be committed without it, or with it.

import { expect, test } from "vitest";

import { proveTooFull } from "../../sim/checks/full-quorum.ts";
import type { Computer } from "../../sim/observe/observer.ts";
import { concat } from "../../src/base/bytes.ts";
import { LOG_START } from "../../src/base/entry.ts";
import type { LogIndex } from "../../src/base/ids.ts";
import { storeFile } from "../../src/log/file-names.ts";
import { encodeSegmentHeader } from "../../src/log/segment-header.ts";
import { entry, first, N1 } from "./cluster.ts";
import { FRAME_BYTES, frameOf } from "./frames.ts";

const RESERVE = 1000;
const IDENTITY = { clusterId: "0".repeat(32), instanceId: "1".repeat(32), nodeName: N1 };

function proofWith({
  backlogBytes = 2000,
  durableIndex = 5,
  isGone = true,
  full = 1,
  image = new Map<string, Uint8Array>(),
}) {
  const nodes = [0, 1, 2].map((place) => {
    const isFull = place >= 3 - full;
    return {
      name: `n${place}`,
      isLost: false,
      isOutside: isGone && place === 0,
      raft: {
        role: place === 1 ? "leader" : "follower",
        commitIndex: 9,
        lastIndex: durableIndex,
        durableIndex: isFull ? durableIndex : 9,
      },
      disk: { writtenImage: () => image },
      host: { log: () => ({ room: isFull ? "full" : "plenty", backlogBytes }) },
    } as unknown as Computer;
  });
  return proveTooFull(nodes, RESERVE, (counts) => nodes.filter(counts).length >= 2);
}

test("a needed member that is full and far behind is an excuse", () => {
  expect(proofWith({})).toMatch(/^a quorum needs n2,/);
});

test("committed entries that the member has not been sent count, too", () => {
  const header = encodeSegmentHeader({ ...IDENTITY, before: LOG_START });
  const frames = [first(1, 3, 0), entry(2, 3), entry(3, 3)].map(frameOf);
  const image = new Map([[storeFile(1 as LogIndex), concat([header, ...frames])]]);
  const proofAt = (backlogBytes: number) => proofWith({ backlogBytes, durableIndex: 1, image });
  expect(proofAt(RESERVE - 2 * FRAME_BYTES)).toBeNull();
  expect(proofAt(RESERVE - 2 * FRAME_BYTES + 1)).toMatch(/^a quorum needs n2,/);
});

test.each([
  ["its reserve has room for what waits", { backlogBytes: RESERVE }],
  ["it has all committed entries", { durableIndex: 9 }],
  ["the others are a quorum", { isGone: false }],
  ["most disks are full while all nodes are there", { isGone: false, full: 2 }],
])("it is none if %s", (_, differs) => {
  expect(proofWith(differs)).toBeNull();
});
