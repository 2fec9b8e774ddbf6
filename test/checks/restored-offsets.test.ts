// The checker of restores must notice a group that was moved.

import { expect, test } from "vitest";
import { findMisplacedGroup } from "../../sim/checks/clusters/restored-offsets.ts";

/** The backup has the group at offset 4, and the restore leaves it at `offset`. */
function judge(offset: number) {
  const truth = {
    committed: { heads: [{ kind: "recovered", index: 1 }, { kind: "group" }] },
    topics: { topicsAt: () => [{ partitions: [{ id: 1 }] }] },
    groups: {
      allAt: () => [{ name: "g", offsets: new Map([[1, 4]]) }],
      at: () => ({ offsets: new Map([[1, offset]]) }),
    },
  };
  return findMisplacedGroup(truth as never, 2 as never)?.property;
}

test("a restore must leave a group at its offset", () => {
  expect(judge(4)).toBeUndefined();
  expect(judge(5)).toBe("restore-keeps-groups");
});
