// Damage that a node cannot notice when it starts: of the last group, or if both slots of the hard
// state are older. It refuses to start with any other damage.

import { describe, expect, test } from "vitest";
import { forgottenIn } from "../../sim/checks/disk-memory.ts";
import type { DiskImage } from "../../sim/world/disk-view.ts";
import { LOG_START, pointAfter } from "../../src/base/entry.ts";
import { encodeSegmentHeader, SEGMENT_HEADER_BYTES } from "../../src/log/segment-header.ts";
import { entriesAfter, hardStateOf, openedLog } from "../log/driver.ts";

const STORE = "00000000000000000001.store";
const ID = "1".repeat(32);

const driver = openedLog();
const older = driver.disk.killImage().get("hard-state") as Uint8Array;
const first = entriesAfter(LOG_START, 1, 3);
driver.write({ entries: first });
const groupAt = driver.log.status().storeBytes;
const second = entriesAfter(pointAfter(first[2] as (typeof first)[number]), 1, 2);
driver.write({ entries: second });
driver.write({ hardState: hardStateOf(4, "n2") });
const written = driver.disk.killImage();

function damaged(file: string, change: (bytes: Uint8Array) => void): DiskImage {
  const bytes = (written.get(file) as Uint8Array).slice();
  change(bytes);
  return new Map(written).set(file, bytes);
}

describe("a node that starts on a damaged disk", () => {
  test("has lost nothing if everything reads as it was written", () => {
    expect(forgottenIn(written, written)).toBeNull();
  });

  test("has lost the last group if that is corrupt or never reached the disk", () => {
    const rotten = damaged(STORE, (bytes) => bytes.fill(0xff, groupAt + 100, groupAt + 101));
    expect(forgottenIn(rotten, written)).toBe("its entries 4 to 5");
    const phantom = damaged(STORE, (bytes) => bytes.fill(0, groupAt));
    expect(forgottenIn(phantom, written)).toBe("its entries 4 to 5");
  });

  test("has also forgotten the last group after a corrupt entry (seed 65126)", () => {
    const both = damaged(STORE, (bytes) => {
      bytes.fill(0xa5, groupAt - 10, groupAt - 9);
      bytes.fill(0, groupAt + 100);
    });
    expect(forgottenIn(both, written)).toBe("its entries 4 to 5");
  });

  test("has lost a new store whose first write has landed on its header (seed 1404595)", () => {
    const before = pointAfter(second[1] as (typeof second)[number]);
    const header = encodeSegmentHeader({ before, clusterId: ID, instanceId: ID });
    const { frame } = entriesAfter(before, 1, 1)[0] as (typeof second)[number];
    const withStore = (atStart: Uint8Array, afterHeader: ArrayLike<number>): DiskImage => {
      const bytes = new Uint8Array(4096);
      bytes.set(header);
      bytes.set(atStart);
      bytes.set(afterHeader, SEGMENT_HEADER_BYTES);
      return new Map(written).set("00000000000000000006.store", bytes);
    };
    const rolled = withStore(header, frame);
    expect(forgottenIn(withStore(frame, []), rolled)).toBe("its entries 6 to 6");
    // The node notices a bad header before entries, and one in its only store.
    expect(forgottenIn(withStore(frame, frame), rolled)).toBeNull();
    const only = damaged(STORE, (bytes) => bytes.fill(0, SEGMENT_HEADER_BYTES).set(frame));
    expect(forgottenIn(only, written)).toBeNull();
  });

  test("notices damage before the last group, and refuses to start", () => {
    for (const position of [20, 600, groupAt - 10])
      expect(
        forgottenIn(
          damaged(STORE, (bytes) => bytes.fill(0xa5, position, position + 1)),
          written,
        ),
      ).toBeNull();
  });

  test("has lost its vote if both slots are older, and not if one is", () => {
    const both = damaged("hard-state", (bytes) => bytes.set(older));
    expect(forgottenIn(both, written)).toBe("its hard state of term 4, vote n2");
    const one = damaged("hard-state", (bytes) => bytes.set(older.subarray(0, 512)));
    expect(forgottenIn(one, written)).toBeNull();
  });

  test("has lost the removal of a store that exists again", () => {
    const ghost = new Map([...written, ["00000000000000000099.store", new Uint8Array(512)]]);
    expect(forgottenIn(ghost, written)).toBe("the removal of its file 00000000000000000099.store");
  });
});
