// When a member that has installed a snapshot withholds a compacted partition. The sender has
// dropped no tombstone in these cases, but another member may have.
import { expect, test } from "vitest";
import { installedAt } from "../../../../src/core/log/archive/manifest.ts";
import { EMPTY_SUMMARY } from "../../../../src/core/log/archive/summary.ts";
import { StaleKeys } from "../../../../src/core/node/replica/stale-keys.ts";

const HOUR = 3_600_000;
const topic = { name: "users", partitions: [1], settings: { tombstoneMs: 24 * HOUR } };
const cleanTo = (index: number) => ({
  ...EMPTY_SUMMARY,
  marks: [{ id: 1, cleanTo: index, purgedTo: 0 }],
});
const membership = (...ids: string[]) => ({ members: ids.map((id) => ({ id })) });

/** The member a, which has archived 100 entries and compacted 50. */
function member() {
  const state = {
    committed: { index: 100, timestamp: 100 * HOUR },
    committedMembership: membership("a", "b", "c"),
    topics: {
      compacted: [topic],
      get: () => topic,
      placeOf: () => ({ topic: topic.name }),
      committedRecords: () => ({ startOffset: 0, endOffset: 9, keptFrom: 1, changedIndex: 150 }),
    },
  };
  const log = { end: state.committed, summary: cleanTo(50), files: [] };
  const stepLog = (_now: number, { absence }: { absence?: object }) =>
    Object.assign(log, { absence });
  const start = () => {
    const started = new StaleKeys({ self: "a", state, log, stepLog } as never);
    started.start();
    return started;
  };
  let keys = start();
  return {
    install({ hours = 1, keepsFiles = true, members = ["a", "b", "c"] }) {
      const { index, timestamp } = state.committed;
      const at = { index: index + 100, timestamp: timestamp + hours * HOUR };
      const range = { at, after: keepsFiles ? index : 0, through: at.index };
      const staged = { ...range, cluster: "c1", summary: cleanTo(120), files: [] };
      Object.assign(log, installedAt({ ...log, staged } as never, at as never));
      Object.assign(state, { committed: at, committedMembership: membership(...members) });
      keys.onSnapshot();
    },
    restart() {
      keys = start();
    },
    endRound: () => keys.review(0 as never),
    compact: () => keys.caughtUp(1 as never),
    withheld: () => keys.firstTopic,
  };
}

test.each([
  ["that skips too little time for a tombstone to expire", {}, null],
  ["that replaces all files", { hours: 48, keepsFiles: false }, null],
  ["that skips enough time to hide a removal", { hours: 48 }, "users"],
  ["after which log time is much earlier", { hours: -48 }, "users"],
  ["that does not list the member", { members: ["b", "c"] }, "users"],
])("a snapshot %s", (_, snapshot, withheld) => {
  const node = member();
  node.install(snapshot);
  expect(node.withheld()).toBe(withheld);
  node.compact();
  expect(node.withheld()).toBeNull();
});

test("the partition stays withheld after a restart, and after a second, short absence", () => {
  const node = member();
  node.install({ hours: 48 });
  node.endRound();
  node.install({});
  expect(node.withheld()).toBe("users");
  node.restart();
  expect(node.withheld()).toBe("users");
});

test("short absences that have ended do not add up", () => {
  const node = member();
  for (let nth = 0; nth < 5; nth++) {
    node.install({ hours: 8 });
    expect(node.withheld()).toBeNull();
    node.endRound();
  }
  node.restart();
  expect(node.withheld()).toBeNull();
});
