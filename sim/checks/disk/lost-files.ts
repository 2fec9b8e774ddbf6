// Checks that a node reports a store that an operator deleted, and has its records again at the
// end.

import type { Notice } from "../../../src/base/notice.ts";
import type { LostStore } from "../../cluster/named-files.ts";
import type { Computer, Observer, Stage } from "../../observe/observer.ts";
import type { Property } from "../violation.ts";

/** Events with which a node reports an incomplete log, or refuses to start on it. */
const REPORTS: ReadonlySet<string> = new Set([
  "log-lacks-start",
  "log-lost-entries",
  "log-has-holes",
  "log-refused",
]);

export class LostFiles implements Observer {
  #stage: Stage | null = null;
  /** Nodes that have not reported their loss yet. */
  readonly #unreported = new Map<Computer, LostStore>();
  readonly #lost = new Map<Computer, LostStore>();

  #isExcused = false;

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  storeLost(node: Computer, lost: LostStore): void {
    if (lost.startOffset === lost.endOffset) return;
    this.#unreported.set(node, lost);
    this.#lost.set(node, lost);
  }

  diskReplaced(node: Computer): void {
    this.#unreported.delete(node);
    this.#lost.delete(node);
  }

  diskLost(node: Computer): void {
    this.diskReplaced(node);
  }

  noticed(node: Computer, { what }: Notice): void {
    if (REPORTS.has(what)) this.#unreported.delete(node);
  }

  /** Without a leader no node knows which records it may give to others. */
  excused(): void {
    this.#isExcused = true;
  }

  atEnd(): void {
    for (const [node, lost] of this.#unreported) {
      if (node.host === null || node.isOutside || !this.#isWanted(lost)) continue;
      this.#found("loss-reported", node, describe(node, lost), "it never reports this");
    }
    if (this.#isExcused) return;
    for (const [node, lost] of this.#lost) {
      const { host, isOutside } = node;
      if (host === null || isOutside || host.status().state !== "serving") continue;
      // Other nodes send nothing to a removed node, which may not know that it was removed.
      if (!this.#isMember(node)) continue;
      const { startOffset } = host.log();
      if (startOffset <= Math.max(lost.startOffset, host.status().startOffset)) continue;
      const second = `at the end its log begins at offset ${startOffset}`;
      this.#found("loss-refilled", node, describe(node, lost), second);
    }
  }

  /** Whether the node with the latest committed entry regards this one as a member. */
  #isMember({ raft }: Computer): boolean {
    const known = this.#stage?.nodes.flatMap((node) => node.raft ?? []) ?? [];
    const [latest] = known.toSorted((a, b) => b.commitIndex - a.commitIndex);
    return latest?.committedMembership.members.some(({ id }) => id === raft?.self) ?? true;
  }

  /** Whether a client may still read the lost records. */
  #isWanted({ endOffset }: LostStore): boolean {
    const starts = this.#stage?.nodes.map(({ host }) => host?.status().startOffset ?? 0) ?? [];
    return endOffset > Math.max(0, ...starts);
  }

  #found(property: Property, node: Computer, first: string, second: string): void {
    const stage = this.#stage;
    stage?.report({ property, facts: [first, second], node: node.name, at: stage.now });
  }
}

function describe({ name }: Computer, { file, startOffset, endOffset }: LostStore): string {
  return `${name} lost ${file} with the records ${startOffset} to ${endOffset - 1}`;
}
