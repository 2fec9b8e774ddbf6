// What the checkers learn about a store that is gone after a crash.

import { expect, test } from "vitest";
import { DiskWatch } from "../../../sim/checks/disk/disk-watch.ts";
import { planOf } from "../../../sim/plan/plan.ts";
import type { DiskView } from "../../../sim/world/disk-view.ts";
import { World } from "../../../sim/world.ts";
import type { LogIndex } from "../../../src/core/base/ids.ts";
import { archiveFile, storeFile } from "../../../src/core/log/format/file-names.ts";

const FIRST = storeFile(1 as LogIndex);

/** The first store of a real log disappears. The crash leaves `keptBytes` of it as an archive file. */
function crash(keptBytes: (store: Uint8Array) => number): { left: number; destroyed: number } {
  const operations = [{ kind: "append", client: 0, atMs: 100, times: 5, bytes: 200 }];
  const draft = { format: 1, seed: "1", nodes: 1, operations, mishaps: [], healAtMs: 500 };
  const world = new World(planOf({ ...draft, options: { preallocateBytes: 0 } }), []);
  world.run();
  const image = new Map(world.nodes[0]?.disk.writtenImage());
  const view = { writtenImage: () => image, survivesPowerLoss: () => true, has: () => true };
  const counts = { left: 0, destroyed: 0 };
  const watch = new DiskWatch(view as unknown as DiskView, {
    leaves: () => void counts.left++,
    destroyed: () => void counts.destroyed++,
  });
  watch.reload();
  const store = image.get(FIRST) as Uint8Array;
  image.delete(FIRST);
  image.set(archiveFile(1), store.subarray(0, keptBytes(store)));
  watch.reload();
  return counts;
}

test("entries that a crash has moved to the archive are kept, and all others are destroyed", () => {
  const whole = crash(({ length }) => length);
  expect(whole.destroyed).toBe(0);
  expect(whole.left).toBeGreaterThanOrEqual(5);
  expect(crash(() => 0)).toEqual({ left: 0, destroyed: whole.left });
  const cut = crash(({ length }) => length - 100);
  expect(cut).toEqual({ left: whole.left - 1, destroyed: 1 });
});
