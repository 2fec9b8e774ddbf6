// A trim frees space only up to a checkpoint, and a checkpoint holds the user's state machine. So
// neither a machine that waits nor a large one may keep checkpoints from being written.

import { expect, test } from "vitest";
import type { SimDisk } from "../../../sim/world/sim-disk.ts";
import type { Offset, RequestId, WallMs } from "../../../src/core/base/ids.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import type { Draft } from "../../../src/core/entries/entry.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";
import type { Disk } from "../../../src/core/ports/disk.ts";
import type { StateMachine } from "../../../src/core/state/state-machine.ts";
import { runAlone } from "./lone-node.ts";

const NOW = 5 as WallMs;
const SIZES = { segmentBytesMax: 3072, indexEntriesMax: 64, reserveEntriesBytes: 4096 };

function startNode(stateBytes: number, cacheBytesMax: number) {
  const seen = { disk: null as unknown as SimDisk, records: 0 };
  const machine: StateMachine = {
    apply: ({ count }) => {
      seen.records += count;
    },
    snapshot: () => new Uint8Array(stateBytes),
    restore: () => undefined,
  };
  const wrap = (disk: Disk): Disk => {
    seen.disk = disk as SimDisk;
    return disk;
  };
  const node = runAlone({ options: { ...SIZES, cacheBytesMax }, wrap, machine });
  const wait = (ms: number) => node.timeline.advanceTo(node.timeline.now + 1000 * ms);
  let requestId = 0;
  const offer = (draft: Draft) => {
    const id = ++requestId as RequestId;
    node.host.offer({ kind: "append", requestId: id, draft, expectedEndOffset: null });
    wait(50);
    return node.answers.find((answer) => answer.requestId === id)?.kind === "appended";
  };
  const append = () => offer(draftOf([{ value: new Uint8Array(200) }], NOW));
  const trimAll = () => {
    const startOffset = node.host.status().endOffset as Offset;
    offer(controlDraft({ kind: "trim", startOffset }, NOW));
    wait(10_000);
  };
  return { ...node, seen, wait, append, trimAll };
}

test("A trim frees all of a full disk although a checkpoint is larger than the reserve", () => {
  const node = startNode(40_000, 1 << 20);
  for (let n = 0; n < 30; n++) node.append();
  node.seen.disk.fill(30_000, 0);
  for (let round = 0; round < 3; round++) {
    for (let n = 0; n < 1000 && node.append(); n++);
    expect(node.host.status().disk.room).toBe("full");
    node.trimAll();
    expect(node.host.status().disk.room).toBe("plenty");
    expect(node.host.status().disk.segments).toBeLessThan(3);
  }
});

test("A machine goes on after its entries could not be read, and so do trims", () => {
  const node = startNode(1, 1);
  node.append();
  const spell = { error: "read", failPerMille: 1000 } as const;
  node.seen.disk.errors.begin(spell);
  node.append();
  node.wait(3000);
  expect(node.seen.records).toBe(1);
  node.seen.disk.errors.end(spell);
  node.wait(1000);
  expect(node.seen.records).toBe(2);
  const events = node.notices.map(({ what }) => what).filter((what) => what.startsWith("machine"));
  expect(events).toEqual(["machine-waits", "machine-goes-on"]);
  for (let n = 0; n < 60; n++) node.append();
  node.trimAll();
  expect(node.host.status().disk.segments).toBeLessThan(3);
});
