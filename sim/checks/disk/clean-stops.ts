// Checks that a clean stop records the commit index. That keeps a leader with a rolled-back disk from
// replacing the committed entries, which is too rare for other checkers to notice its absence.

import type { LogIndex } from "../../../src/core/base/ids.ts";
import { MANIFEST_FILE } from "../../../src/core/log/format/file-names.ts";
import { decodeManifest } from "../../../src/core/log/format/manifest.ts";
import type { Stopped } from "../../../src/core/node/protocol.ts";
import type { RaftStatus } from "../../../src/core/raft/protocol.ts";
import { hardStateIn, newestCheckpointIn } from "../../cluster/node-files.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";

export class CleanStops extends Checker {
  /** What each running node knows to be committed. */
  readonly #commits = new Map<Computer, LogIndex>();

  nodeStarted(node: Computer): void {
    this.#commits.delete(node);
  }

  raftChanged(node: Computer, { commitIndex }: RaftStatus): void {
    this.#commits.set(node, commitIndex);
  }

  nodeStopped(node: Computer, { kind }: Stopped): void {
    if (kind !== "clean" || node.disk.isDamaged || node.disk.hasLied) return;
    const image = node.disk.writtenImage();
    const decoded = decodeManifest(image.get(MANIFEST_FILE) ?? new Uint8Array());
    // A full disk may have no room to record the stop.
    const stop = decoded.kind === "manifest" ? decoded.manifest.cleanStop : null;
    const known = Math.min(this.#commits.get(node) ?? 0, stop?.endIndex ?? 0);
    const recorded = Math.max(
      hardStateIn(image)?.committed?.index ?? 0,
      newestCheckpointIn(image)?.at.index ?? 0,
    );
    if (recorded >= known) return;
    const first = `${node.name} stops cleanly, and knows that entry ${known} is committed`;
    this.fail("stop-keeps-commits", node, first, `its disk shows that only for entry ${recorded}`);
  }
}
