// A sole voter has no peer from which to get its state back. So once its log no longer begins with the
// first entry, its disk has two checkpoints from which the log can be replayed (disk/sole-voter.ts).
// The no-op that it may append for this must not repeat, which idle-work.ts checks.

import { indexOfCheckpoint } from "../../../src/core/log/format/file-names.ts";
import { type CheckFinding, violated } from "../violation.ts";
import { OutcomeChecker } from "./outcome.ts";

export class SecondCheckpoint extends OutcomeChecker {
  outstanding(): CheckFinding | null {
    const [voter, ...others] = this.truth.safety.memberships.committed?.voters ?? [];
    const node = this.truth.members.find(({ raft }) => raft?.self === voter);
    if (others.length > 0 || node?.host == null) return null;
    const { startIndex, room } = node.host.log();
    const base = startIndex - 1;
    const hasMachine = node.host.memory()?.appliedIndex !== null;
    if (base === 0 || room !== "plenty" || hasMachine) return null;
    const usable = node.disk.files.filter((file) => (indexOfCheckpoint(file) ?? -1) >= base);
    if (usable.length >= 2) return null;
    const first = `${node.name} is the only voter, and its log begins after entry ${base}`;
    return violated(
      "second-checkpoint",
      first,
      `it has only ${usable.length} checkpoint from there on`,
      node.name,
    );
  }
}
