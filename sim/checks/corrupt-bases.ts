// Checks that a leader offers its leadership if a peer needs a checkpoint that is corrupt there.
// Healing restarts such a node, and would hide that the peer waits for ever. Only the first time in
// a life counts, because a leader waits for seconds before it tries again.

import type { DiskOperation, DiskResult } from "../../src/base/disk.ts";
import type { Notice } from "../../src/base/notice.ts";
import type { Computer, Observer, Stage } from "../observe/observer.ts";
import { mayHandOver } from "./full-leaders.ts";

/** A leader takes the first failure for a wrong read. */
const FAILURES_MAX = 4;

export class CorruptBases implements Observer {
  #stage: Stage | null = null;
  /** By place: the terms of the failed reads. Null once the leader may rightly stay. */
  readonly #failures: (number[] | null)[] = [];

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  nodeStarted({ place }: Computer): void {
    this.#failures[place] = [];
  }

  /** An error of the disk does not show that the checkpoint is corrupt. */
  operationCompleted({ place }: Computer, _: DiskOperation, { kind }: DiskResult): void {
    if (kind === "failed") this.#failures[place] = null;
  }

  noticed({ name, place, raft, disk }: Computer, { what, facts }: Notice): void {
    if (what === "hands-over" || what === "replication-read-failed") this.#failures[place] = null;
    const terms = this.#failures[place];
    if (what !== "snapshot-not-sent" || facts["why"] !== "failed" || terms == null) return;
    if (raft === null || !mayHandOver(raft) || disk.hasMisread) {
      this.#failures[place] = null;
      return;
    }
    terms.push(raft.term);
    if (terms.filter((term) => term === raft.term).length <= FAILURES_MAX) return;
    const first = `${name} cannot read the checkpoint that ${facts["peer"]} needs`;
    const both = [first, "it goes on leading, although another voter has all its entries"];
    this.#stage?.report({
      property: "unfit-hands-over",
      facts: both,
      at: this.#stage.now,
      node: name,
    });
  }
}
