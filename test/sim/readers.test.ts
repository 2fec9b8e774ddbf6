// How soon followers learn of a commit that no further entry follows: soon if clients read there,
// later if not.

import { expect, test } from "vitest";
import type { ShortAnswer } from "../../sim/cluster/requests.ts";
import type { Computer, Observer, Stage } from "../../sim/observe/observer.ts";
import { type PlanDraft, planOf } from "../../sim/plan/plan.ts";
import { runPlan } from "../../sim/run.ts";

/** Appends that come alone, and longer apart than a node remembers a reader that has left. */
const APPENDS = { kind: "append", client: 0, atMs: 1000, times: 8, everyMs: 1300 } as const;
const NOTICE_MICROS = 2000;
/** Both ways of every message, and the turns. */
const WAY_MICROS = 1000;

function planWith(readers: PlanDraft["operations"]) {
  return planOf({
    format: 1,
    seed: "readers",
    nodes: 3,
    options: {
      electionTimeoutMinMs: 500,
      electionTimeoutMaxMs: 1000,
      heartbeatIntervalMs: 190,
      commitNoticeMicros: NOTICE_MICROS,
    },
    network: { delayMinMicros: 200, delayMeanMicros: 0 },
    disk: { operationMeanMicros: 0, syncMeanMicros: 0 },
    operations: [APPENDS, ...readers],
    mishaps: [],
    healAtMs: 11_000,
  });
}

/** The time from a commit at the leader to each follower's knowledge of it, while appends last. */
class Lags implements Observer {
  readonly micros: number[] = [];
  readonly #committedAt = new Map<number, number>();
  readonly #known = new Map<Computer, number>();
  #stage: Stage | null = null;

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  afterTurn(node: Computer): void {
    const { now = 0 } = this.#stage ?? {};
    const { raft } = node;
    if (raft === null || raft.commitIndex === this.#known.get(node)) return;
    this.#known.set(node, raft.commitIndex);
    const committedAt = this.#committedAt.get(raft.commitIndex);
    if (raft.role === "leader") this.#committedAt.set(raft.commitIndex, now);
    else if (committedAt !== undefined && now > 2_000_000 && now < 11_000_000) {
      this.micros.push(now - committedAt);
    }
  }
}

function lagsWith(readers: PlanDraft["operations"]): number[] {
  const lags = new Lags();
  expect(runPlan(planWith(readers), [lags]).verdict).toBe("pass");
  expect(lags.micros.length).toBeGreaterThan(10);
  return lags.micros;
}

test("a client that waits at a follower's end gets a record as soon as its commit may be sent", () => {
  const streams = [0, 1, 2].map((node) => {
    return { kind: "stream", client: 1 + node, atMs: 1100, node } as const;
  });
  expect(Math.max(...lagsWith(streams))).toBeLessThan(NOTICE_MICROS + WAY_MICROS);
});

test("without readers, the next append or heartbeat brings the commit, or it comes late", () => {
  const late = lagsWith([]).filter((lag) => lag > 5 * NOTICE_MICROS);
  expect(late.length).toBeGreaterThan(5);
});

/** When a snapshot took the place of n2's log, and when a read there was first answered after. */
class Installed implements Observer {
  installedAt = Number.POSITIVE_INFINITY;
  readonly #answeredAt: number[] = [];
  #commitIndex = 0;
  #stage: Stage | null = null;

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  afterTurn({ name, raft }: Computer): void {
    if (name !== "n2" || raft === null) return;
    const isJump = raft.commitIndex > this.#commitIndex + 20 && this.#commitIndex > 0;
    if (isJump) this.installedAt = Math.min(this.installedAt, this.#stage?.now ?? 0);
    this.#commitIndex = raft.commitIndex;
  }

  answered({ name }: Computer, { kind }: ShortAnswer): void {
    const isRead = name === "n2" && (kind === "fetched" || kind === "fault");
    if (isRead) this.#answeredAt.push(this.#stage?.now ?? 0);
  }

  get answeredAt(): number {
    return Math.min(...this.#answeredAt.filter((at) => at >= this.installedAt));
  }
}

test("a client that waits at a follower's end is answered when a snapshot replaces the log", () => {
  const installed = new Installed();
  // The snapshot gets through, and none of the entries behind it: they would wake readers, too.
  const entries = { from: null, to: [2], message: "append-request", verdict: "drop" } as const;
  const plan = planOf({
    format: 1,
    seed: "woken",
    nodes: 3,
    options: { segmentBytesMax: 2048, preallocateBytes: 0 },
    operations: [
      { kind: "append", client: 0, atMs: 700, times: 100, everyMs: 20, bytes: 300 },
      { kind: "stream", client: 1, atMs: 900, node: 2 },
      { kind: "trim", client: 200, atMs: 2900, keep: 0 },
    ],
    mishaps: [
      { kind: "partition", side: [2], atMs: 1500, forMs: 1700 },
      { kind: "rule", ...entries, atMs: 1600, forMs: 6000 },
    ],
    healAtMs: 7000,
  });
  expect(runPlan(plan, [installed]).verdict).toBe("pass");
  expect(installed.installedAt).toBeLessThan(6_000_000);
  expect(installed.answeredAt - installed.installedAt).toBeLessThan(20_000);
});
