// Finds the expected events of partitions: who leads, and whether the cluster serves meanwhile.

import type { HistoryCall } from "../clients/history.ts";
import type { Computer, Observer, Stage } from "../observe/observer.ts";
import type { ExpectedEventLog } from "./event-log.ts";

const STALLED_TIMEOUTS = 5;
/** The leader before a cut and its successor are enough. */
const LEADERS_MAX = 2;

export class CutEvents implements Observer {
  readonly #log: ExpectedEventLog;
  #stage: Stage | null = null;
  #cuts = 0;
  #termAtCut = 0;
  /** The terms with a leader since no path was cut. */
  readonly #termsLed = new Set<number>();
  /** The time of the first cut, or of the last acknowledgement since. */
  #since = 0;

  constructor(log: ExpectedEventLog) {
    this.#log = log;
  }

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  pathsCut(): void {
    const nodes = (this.#stage?.nodes ?? []).toSorted(
      (one, other) => (other.raft?.term ?? 0) - (one.raft?.term ?? 0),
    );
    const leader = nodes.find(({ raft }) => raft?.role === "leader");
    this.#log.add(leader, "cuts");
    this.#termAtCut = nodes[0]?.raft?.term ?? 0;
    if (this.#cuts++ > 0) return;
    this.#since = this.#stage?.now ?? 0;
    this.#termsLed.clear();
  }

  pathsMended(): void {
    this.#checkStall();
    this.#cuts--;
    this.#log.add(null, "heals");
  }

  afterTurn(node: Computer): void {
    const { raft } = node;
    if (this.#cuts === 0 || raft === null) return;
    if (raft.term > this.#termAtCut) this.#log.addOnce(node, "raises-term-cut", raft.term);
    if (raft.role !== "leader" || this.#termsLed.has(raft.term)) return;
    if (this.#termsLed.add(raft.term).size > LEADERS_MAX) this.#log.add(node, "flaps-cut");
  }

  returned({ question, outcome }: HistoryCall): void {
    if (question.kind !== "append" || outcome !== "ok") return;
    if (this.#cuts > 0) this.#checkStall();
    this.#log.add(null, "acknowledges");
    if (this.#cuts > 0) this.#log.add(null, "acknowledges-cut");
    this.#since = this.#stage?.now ?? 0;
  }

  #checkStall(): void {
    const { now, plan } = this.#stage as Stage;
    if (now - this.#since >= STALLED_TIMEOUTS * plan.options.electionTimeoutMaxMs * 1000)
      this.#log.add(null, "stalls-cut");
  }
}
