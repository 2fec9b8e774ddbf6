// Checks that a leader which ignores the age limit, because the clocks may be wrong, applies it
// again when the records are old enough either way.

import type { Notice } from "../../src/base/notice.ts";
import type { Computer, Observer, Stage } from "../observe/observer.ts";
import type { PlannedMishap } from "../plan/plan.ts";

/** The clock of a node may be slow. */
const SLOW_CLOCK = 1.2;
/** A leader looks at ages once a second at most. */
const LATENESS_MS = 1100;
/** A longer time between two turns of a leader is a pause of its process. */
const TURN_GAP_MS_MAX = 100;

interface Hold {
  readonly term: number;
  /** How long the leader has had nothing else to wait for. */
  idleMs: number;
  lastTurnAtMs: number;
}

export class RetentionHolds implements Observer {
  #stage: Stage | null = null;
  readonly #holds = new Map<Computer, Hold>();
  /** A clock was set so late, or a node has such a limit, that a hold may begin again unnoticed. */
  #isOver = false;

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  mishapBegan({ kind }: PlannedMishap): void {
    if (kind === "wall-step") this.#holds.clear();
    this.#isOver ||= kind === "shorten-retention";
  }

  noticed(node: Computer, { what }: Notice): void {
    if (what === "retention-resumed") this.#holds.delete(node);
    if (what !== "retention-held" || node.raft === null) return;
    const lastTurnAtMs = (this.#stage?.now ?? 0) / 1000;
    this.#holds.set(node, { term: node.raft.term, idleMs: 0, lastTurnAtMs });
  }

  afterTurn(node: Computer): void {
    const hold = this.#holds.size === 0 ? undefined : this.#holds.get(node);
    const stage = this.#stage;
    if (hold === undefined || stage === null || this.#isOver) return;
    const { raft, name } = node;
    if (raft?.role !== "leader" || raft.term !== hold.term) {
      this.#holds.delete(node);
      return;
    }
    const nowMs = stage.now / 1000;
    if (raft.commitIndex === raft.lastIndex)
      hold.idleMs += Math.min(nowMs - hold.lastTurnAtMs, TURN_GAP_MS_MAX);
    hold.lastTurnAtMs = nowMs;
    const { retentionMs } = stage.plan.options;
    if (retentionMs === null || hold.idleMs <= (retentionMs + LATENESS_MS) * SLOW_CLOCK) return;
    const first = `${name} may ignore its age limit for ${retentionMs} ms`;
    const facts = [first, `it still does after ${Math.round(hold.idleMs)} ms`];
    stage.report({ property: "retention-applied", facts, at: stage.now, node: name });
  }
}
