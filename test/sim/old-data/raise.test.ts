// The first leader raises the log of an earlier build to the base level, whatever happens meanwhile.
// The checkers know the old history, so each run also shows that nothing of it is lost.

import { expect, test } from "vitest";
import type { ShortAnswer } from "../../../sim/cluster/requests.ts";
import type { Computer, Observer, Stage } from "../../../sim/observe/observer.ts";
import type { OldClusterName } from "../../../sim/plan/old-clusters.ts";
import { type PlanDraft, planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";
import { runScript } from "../../../sim/scripts/run-script.ts";
import type { DiskOperation } from "../../../src/core/base/disk.ts";
import { BASE_LEVEL } from "../../../src/core/base/features.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import type { RaftMessage, RaftStatus } from "../../../src/core/raft/protocol.ts";
import { situation, trySeeds } from "../../seeds.ts";
import { startFrom } from "../../suites/old-data/stored.ts";

const BELOW_BASE = ["0.1a", "0.1b", "0.1c-level-1", "0.1c", "0.2", "0.3"] as const;
const PLACES = [0, 1, 2];

/** Notes what happens on each node until it has committed the raise. */
class Raise implements Observer {
  /** By place: the last index with which the node opened its log. */
  readonly tails: number[] = [];
  /** By index: the kinds of the entries that new leaders have sent, up to the raise. */
  readonly kinds = new Map<number, string>();
  readonly events: string[] = [];
  readonly raised = new Set<string>();
  electedAtMs: number | null = null;
  #stage: Stage | null = null;

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  raftChanged(node: Computer, { role, lastIndex }: RaftStatus): void {
    this.tails[node.place] ??= lastIndex;
    if (role !== "leader") return;
    this.electedAtMs ??= Math.floor((this.#stage?.now ?? 0) / 1000);
    this.#note(node, `${node.name} leads`);
  }

  frameSent(...[from, , , , message]: [Computer, unknown, unknown, unknown, RaftMessage | null]) {
    if (message?.kind !== "append-request" || this.raised.has(from.name)) return;
    for (const { index, term, kind } of message.entries) {
      if (term !== message.term || this.kinds.get(index) === kind) continue;
      this.kinds.set(index, kind);
      if (kind === "trim" && ![...this.kinds.values()].includes("feature-level"))
        this.events.push("a trim goes first");
      if (kind === "feature-level" && message.commitIndex >= index - 1)
        this.events.push("the raise waits");
    }
  }

  operationCompleted(node: Computer, operation: DiskOperation): void {
    if (operation.kind === "rename" && operation.to.endsWith(".archive"))
      this.#note(node, node.raft?.role === "leader" ? "a leader archives" : "a follower archives");
  }

  answered(node: Computer, answer: ShortAnswer): void {
    if (answer.kind === "fault") this.#note(node, answer.fault.code);
  }

  nodeCrashed(node: Computer): void {
    this.#note(node, `${node.name} crashes`);
  }

  noticed(node: Computer, { what, facts }: Notice): void {
    if (what === "feature-level-raised" && facts["featureLevel"] === BASE_LEVEL)
      this.raised.add(node.name);
    else this.#note(node, what);
  }

  atEnd(): void {
    const levels = this.#stage?.nodes.map(({ host }) => host?.status().featureLevel);
    this.events.push(`ends at ${levels}`);
  }

  /** The kinds of the new entries before the raise. */
  get before(): string[] {
    const kinds = [...this.kinds].sort(([a], [b]) => a - b).map(([, kind]) => kind);
    return kinds.slice(0, kinds.indexOf("feature-level"));
  }

  #note({ name }: Computer, event: string): void {
    if (!this.raised.has(name)) this.events.push(event);
  }
}

/** A client appends from the start on. The run must pass, and all members must end at the base level. */
function run(name: OldClusterName, seed: string, draft: Partial<PlanDraft> = {}): Raise {
  const [raise, start] = [new Raise(), startFrom(name)];
  const appends = { kind: "append", client: 0, atMs: 0, times: 8, everyMs: 100 } as const;
  const plan = planOf({
    ...{ format: 1, seed, nodes: 3, mishaps: [], healAtMs: 1000, endsAfterAudit: true },
    ...start,
    ...draft,
    options: { ...start.options, ...draft.options },
    operations: [appends, ...(draft.operations ?? [])],
  });
  const { verdict, violation, isExcused } = runPlan(plan, [raise]);
  expect({ verdict, violation, isExcused }).toEqual({
    verdict: "pass",
    violation: null,
    isExcused: false,
  });
  expect(raise.events.at(-1)).toBe(`ends at ${PLACES.map(() => BASE_LEVEL)}`);
  return raise;
}

/** No member reaches another one for this long. */
const apart = (forMs: number): PlanDraft["mishaps"] =>
  [0, 1].map((node) => ({ kind: "partition", side: [node], atMs: 0, forMs }));

test.each(BELOW_BASE)("two members of %s raise it while the third is down", (name) => {
  for (const node of PLACES) {
    const down = { kind: "crash", node, how: "process", atMs: 0, downMs: 900 } as const;
    const { tails, before, raised } = run(name, `${name} ${node}`, { mishaps: [down] });
    const [n0 = 0, n1 = 0, n2 = 0] = tails;
    expect(n0 > n1 && n1 > n2, `${tails}`).toBe(true);
    expect(new Set(before)).toEqual(new Set(["noop"]));
    expect(raised.size).toBeGreaterThanOrEqual(2);
  }
});

test.each(PLACES)("n%i loses its power after each step of its disk during the raise", (node) => {
  const atMs = run("0.1b", "steps").electedAtMs ?? 0;
  const crashesBeforeRaise = (nth: number): boolean => {
    const effect = { nth, of: "any", edge: "after" } as const;
    const crash = { kind: "crash", node, how: "power", atMs, effect, downMs: 100 } as const;
    return run("0.1b", "steps", { mishaps: [crash] }).events.includes(`n${node} crashes`);
  };
  let steps = 0;
  while (crashesBeforeRaise(steps + 1)) steps++;
  expect(steps).toBeGreaterThan(3);
});

test("all lose their power while the raise is on its way", async () => {
  await trySeeds("blackout", (seed) => {
    const atMs = (run("0.1c", seed).electedAtMs ?? 0) + 2;
    const { events } = run("0.1c", seed, {
      mishaps: PLACES.map((node) => ({ kind: "crash", node, how: "power", atMs, downMs: 50 })),
    });
    const crashes = PLACES.map((node) => `n${node} crashes`);
    situation(() => expect(events).toEqual(expect.arrayContaining(crashes)));
  });
});

test("a leader with more uncommitted bytes than it may have raises once they are committed", async () => {
  await trySeeds("uncommitted", (seed) => {
    const { events } = run("0.1c-level-1", seed, {
      options: { uncommittedBytesMax: 2000 },
      // The duty that applies this setting enters the gate in each step of a turn.
      givenMs: PLACES.map(() => 86_400_000),
    });
    situation(() => expect(events).toContain("the raise waits"));
  });
});

test.each([
  ["0.3", "disk-full", 4_194_304],
  ["0.1c-level-1", "a trim goes first", 2000],
] as const)("full disks of %s take the raise: %s", async (name, event, uncommittedBytesMax) => {
  const sizes = { segmentBytesMax: 16_384, indexEntriesMax: 64, preallocateBytes: 0 };
  const fill = { kind: "disk-filled", roomBytes: 0, atMs: 2990 } as const;
  await trySeeds(`full ${name}`, (seed) => {
    const { events, before } = run(name, seed, {
      options: { ...sizes, uncommittedBytesMax },
      disk: { isCopyOnWrite: true },
      mishaps: [...apart(3000), ...PLACES.map((node) => ({ ...fill, node }))],
      operations: [{ kind: "trim", client: 1, atMs: 3000, times: 10, everyMs: 100, keep: 0 }],
      healAtMs: 5000,
    });
    expect(before.filter((kind) => kind !== "noop" && kind !== "trim")).toEqual([]);
    situation(() => expect(events).toEqual(expect.arrayContaining(["archive-lacks-room", event])));
  });
});

test.each(["0.1b", "0.1c-level-1"] as const)("followers of %s archive before the raise", (name) => {
  const { events } = run(name, name, { mishaps: apart(6000), healAtMs: 6500 });
  const elected = events.findIndex((event) => event.endsWith(" leads"));
  expect(events.slice(0, elected)).toContain("a follower archives");
});

test("a member that was removed below level 2 is added again only with an empty directory", async () => {
  const plan = { ...startFrom("0.1b", ["n0", "n1", "n2", "n3"]), nodes: 4, founders: 3 };
  const refusals: string[] = [];
  const answered = (_: Computer, answer: ShortAnswer) => {
    if (answer.kind === "fault" && answer.fault.code === "change-refused")
      refusals.push(answer.fault.what);
  };
  await runScript(
    { seed: "removed", ...plan },
    async ({ cluster, send, strike, until, node }) => {
      const leader = await cluster.leader();
      const oldEnd = cluster.status("n3").lastIndex;
      expect(oldEnd).toBeGreaterThan(0);
      await send({ kind: "append" }, { kind: "add-member", node: 3 });
      expect(refusals).toContain("n3 has an old log: start it with an empty directory");
      expect(cluster.status("n3").lastIndex).toBe(oldEnd);
      strike({ kind: "wipe", node: 3, downMs: 10, returns: true });
      await until(() => node("n3").life > 1 && node("n3").hasOpened);
      // The leader takes a while to notice that its link to the former node is dead.
      while (cluster.status("n3").lastIndex === 0)
        await send(
          { kind: "check-tail", times: 2, everyMs: 1000 },
          { kind: "add-member", node: 3 },
        );
      await until(() => cluster.status("n3").commitIndex >= cluster.status(leader).commitIndex);
    },
    [{ answered }],
  );
});
