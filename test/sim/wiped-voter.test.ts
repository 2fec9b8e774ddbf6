// A voter with an empty disk returns as a learner, and gets its vote back. The log has this claim,
// so it is kept even if all nodes that replaced the voter are down.

import { expect, test } from "vitest";
import type { Computer, Observer, Stage } from "../../sim/observe/observer.ts";
import { planOf } from "../../sim/plan/plan.ts";
import { runPlan } from "../../sim/run.ts";

/** Whether all were down at once while a vote was owed, and who voted at last. */
class Claims implements Observer {
  #stage: Stage | null = null;
  #isOwed = false;
  isOwedInTheDark = false;
  /** When a vote was first and last seen to be owed. */
  owedMs: [number, number] | null = null;
  voters = 0;

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  afterTurn({ raft }: Computer): void {
    if (raft === null || raft.commitIndex < raft.lastIndex) return;
    const { members, voters } = raft.committedMembership;
    this.#isOwed = members.some(({ isOwedVote }) => isOwedVote);
    this.voters = voters.length;
    const nowMs = (this.#stage?.now ?? 0) / 1000;
    if (this.#isOwed) this.owedMs = [this.owedMs?.[0] ?? nowMs, nowMs];
  }

  nodeCrashed(): void {
    const isDark = this.#stage?.nodes.every(({ host }) => host === null);
    if (isDark && this.#isOwed) this.isOwedInTheDark = true;
  }
}

function run(darkAtMs: number) {
  const claims = new Claims();
  const crash = { kind: "crash", how: "power", atMs: darkAtMs, downMs: 300 } as const;
  const plan = planOf({
    format: 1,
    seed: "a claim outlives all who saw it",
    nodes: 3,
    operations: [{ kind: "append", client: 0, atMs: 600, times: 60, everyMs: 50 }],
    mishaps: [
      { kind: "wipe", node: 2, atMs: 900, downMs: 100, returns: true },
      ...[0, 1, 2].map((node) => ({ ...crash, node })),
    ],
    healAtMs: 4000,
  });
  const report = runPlan(plan, [claims]);
  return { violation: report.violation, ...claims, voters: claims.voters };
}

test.each([0.1, 0.3, 0.5, 0.7, 0.9])(
  "a wiped voter gets its vote back even if all lose their power at %f of its wait",
  (share) => {
    const [from, to] = run(3500).owedMs as [number, number];
    const outcome = run(Math.round(from + share * (to - from)));
    expect(outcome).toMatchObject({ violation: null, isOwedInTheDark: true, voters: 3 });
  },
);

test("a voter that comes back by a snapshot accepts every node of its own cluster", () => {
  const notices: string[] = [];
  const { violation } = runPlan(
    planOf({
      format: 1,
      seed: "back by a snapshot",
      nodes: 3,
      options: { segmentBytesMax: 8192, indexEntriesMax: 64 },
      operations: [
        { kind: "append", client: 0, atMs: 600, times: 100, everyMs: 20, bytes: 250 },
        { kind: "trim", client: 2, atMs: 2200, keep: 5 },
      ],
      mishaps: [{ kind: "wipe", node: 2, atMs: 3000, downMs: 100, returns: true }],
      healAtMs: 5000,
    }),
    [{ noticed: (_, { what }) => void notices.push(what) }],
  );
  expect(violation).toBeNull();
  expect(notices).toContain("snapshot-received");
  expect(notices).not.toContain("peer-link-refused");
});
