// Checks nodes that report corrupt entries or lost files. Until they have recovered everything,
// they neither request votes nor become leader, because followers get entries only from their
// leader. The turn in which a running node finds the damage does not count: Raft learns of it
// after the events of that turn, as if it had been found a moment later.

import type { MemberId, NodeId } from "../../src/base/ids.ts";
import type { Notice } from "../../src/base/notice.ts";
import type { RaftMessage, RaftStatus } from "../../src/raft/protocol.ts";
import type { Report } from "./violation.ts";

export class IncompleteLogs {
  readonly #report: Report;
  readonly #incomplete = new Set<NodeId>();
  /** Nodes that lack files at the start of their logs. */
  readonly #lacking = new Set<NodeId>();
  /** Nodes that led when they were last checked. */
  readonly #leading = new Set<NodeId>();
  /** Nodes that were running, with a complete log, at the end of their last turn. */
  readonly #wereComplete = new Set<NodeId>();

  constructor(report: Report) {
    this.#report = report;
  }

  noticed(node: NodeId, { what }: Notice): void {
    if (what === "log-has-holes") this.#incomplete.add(node);
    else if (what === "holes-filled") this.#incomplete.delete(node);
    else if (what === "log-lacks-start") this.#lacking.add(node);
    else if (what === "log-refilled") this.#lacking.delete(node);
  }

  wentDown(node: NodeId): void {
    this.#incomplete.delete(node);
    this.#lacking.delete(node);
    this.#leading.delete(node);
    this.#wereComplete.delete(node);
  }

  afterTurn(node: NodeId, raft: RaftStatus | null): void {
    if (raft?.role !== "leader") this.#leading.delete(node);
    else if (!this.#leading.has(node)) {
      this.#leading.add(node);
      if (this.#mustFollow(node)) this.#found(node, `it begins to lead in term ${raft.term}`);
    }
    if (raft === null || this.#isIncomplete(node)) this.#wereComplete.delete(node);
    else this.#wereComplete.add(node);
  }

  sent(node: NodeId, to: NodeId | MemberId, message: RaftMessage): void {
    if (message.kind !== "vote-request" || !this.#mustFollow(node)) return;
    this.#found(node, `it asks ${to} for its vote in term ${message.term}`);
  }

  #mustFollow(node: NodeId): boolean {
    return this.#isIncomplete(node) && !this.#wereComplete.has(node);
  }

  #isIncomplete(node: NodeId): boolean {
    return this.#incomplete.has(node) || this.#lacking.has(node);
  }

  #found(node: NodeId, second: string): void {
    const first = `${node} reports corrupt entries in its log, and not that it has recovered them`;
    this.#report({ property: "holed-follows", facts: [first, second], node });
  }
}
