// Undoes each removal by hand in a plan with scheduled backups, as the runbook does: restores the next
// backup to the moment before it. All records of that moment must come back. Nothing is excused, so such
// a plan takes a backup only while the disks have room and the wait has not run out.

import type { LogIndex, RequestId } from "../../../src/core/base/ids.ts";
import type { Control } from "../../../src/core/entries/entry.ts";
import type { ShortAnswer, ShortRequest } from "../../cluster/requests.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";
import type { GroundTruth } from "../ground-truth.ts";
import { violated } from "../violation.ts";
import { findUnrestored } from "./restores.ts";

export class UndoneRemovals extends Checker {
  readonly #truth: GroundTruth;
  readonly #asked = new Map<RequestId, Control>();
  /** The changes that clients have made, by their entries. */
  readonly #changes = new Map<LogIndex, Control>();

  constructor(truth: GroundTruth) {
    super();
    this.#truth = truth;
  }

  offered(_node: Computer, request: ShortRequest): void {
    const control = request.kind === "append" ? request.draft.control : undefined;
    if (control !== undefined) this.#asked.set(request.requestId, control);
  }

  answered(_node: Computer, answer: ShortAnswer): void {
    const control = this.#asked.get(answer.requestId);
    if (control !== undefined && answer.kind === "appended")
      this.#changes.set(answer.index, control);
  }

  atEnd(): void {
    const { heads: committed } = this.#truth.committed;
    const { producersMax } = this.stage.plan.options;
    const context = { committed, producersMax, store: this.stage.store ?? null };
    for (const [index, control] of this.#changes) {
      const head = committed[index - 1];
      if (head === undefined || !this.#removesRecords(index, control)) continue;
      const lack = findUnrestored(this.stage.history.calls, head.timestamp - 1, context);
      if (lack === null) continue;
      const removal = `a client has removed records by the ${control.kind} entry ${index}`;
      this.report(violated("removal-can-be-undone", removal, lack));
      return;
    }
  }

  #removesRecords(index: LogIndex, control: Control): boolean {
    if (control.kind !== "topic") return control.kind === "trim";
    const [before, after] = [index - 1, index].map(
      (at) => this.#truth.topics.topicAt(control.change.name, at)?.settings,
    );
    if (before === undefined || after === undefined) return before !== undefined;
    return (["retentionMs", "retentionBytes"] as const).some(
      (name) => (after[name] ?? Infinity) < (before[name] ?? Infinity),
    );
  }
}
