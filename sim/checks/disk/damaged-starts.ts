// Checks how a node starts on a damaged disk: it reports a lost store, and it does not refuse a log
// that its peers can repair. A run gives up a node that refuses its disk, so nothing else notices.

import type { LogIndex } from "../../../src/core/base/ids.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import { storeFile } from "../../../src/core/log/format/file-names.ts";
import type { Stopped } from "../../../src/core/node/protocol.ts";
import type { RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { LostStore } from "../../cluster/named-files.ts";
import type { Computer } from "../../observe/observer.ts";
import type { PlannedFault } from "../../plan/plan.ts";
import { Checker } from "../checker.ts";

/** Events with which a node reports an incomplete log, or refuses to start on it. */
const REPORTS = ["log-lacks-start", "log-lost-entries", "log-has-holes", "log-refused"];
/** Bit rot in these places leaves everything that a node needs to start. */
const REPAIRABLE = ["records", "topic-records", "last-header"];

export class DamagedStarts extends Checker {
  readonly #unreported = new Map<Computer, LostStore>();
  /** Whether every fault so far has left logs that peers can repair. */
  #isRepairable = true;

  storeLost(node: Computer, lost: LostStore): void {
    if (lost.startOffset < lost.endOffset) this.#unreported.set(node, lost);
  }

  diskReplaced(node: Computer): void {
    this.#unreported.delete(node);
  }

  noticed(node: Computer, { what }: Notice): void {
    if (REPORTS.includes(what)) this.#unreported.delete(node);
  }

  atEnd(): void {
    const start = Math.max(...this.stage.nodes.map(({ host }) => host?.status().startOffset ?? 0));
    for (const [node, { file, endOffset }] of this.#unreported) {
      if (node.host === null || node.isOutside || endOffset <= start) continue;
      const first = `${node.name} lost ${file}, with records up to offset ${endOffset}`;
      this.fail("loss-reported", node, first, "it never reports this");
    }
  }

  mishapBegan(fault: PlannedFault): void {
    if (fault.kind === "bit-rot") this.#isRepairable &&= REPAIRABLE.includes(fault.file);
    else if (fault.kind === "disk-error") this.#isRepairable &&= fault.error === "full";
    else if (["lose-file", "lost-write", "copied-disk"].includes(fault.kind))
      this.#isRepairable = false;
  }

  /** What is left of a log may name so few voters that they need every one. */
  raftChanged(_node: Computer, { role, membership }: RaftStatus): void {
    if (role === "leader" && membership.voters.length < 3) this.#isRepairable = false;
  }

  nodeStopped(node: Computer, how: Stopped): void {
    if (how.kind !== "failed" || how.reason !== "log-damaged" || !this.#isRepairable) return;
    // A running node may stop for damage that only a start can repair. And the checkpoint with
    // which a trimmed log begins may be behind the damage.
    if (node.hasOpened || !node.disk.has(storeFile(1 as LogIndex))) return;
    const first = "only records are damaged, and peers have them";
    this.fail("repair-when-safe", node, first, `${node.name} does not start: ${how.why}`);
  }
}
