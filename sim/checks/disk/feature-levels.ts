// Checks that a downgrade is either possible or refused: no disk gets a new format before every
// member accepts it, or before its hard state makes an older release refuse the directory.

import type { DiskOperation } from "../../../src/core/base/disk.ts";
import { concat, readU32 } from "../../../src/core/base/encoding/bytes.ts";
import { ARCHIVE_LEVEL, PACKS_LEVEL } from "../../../src/core/base/features.ts";
import type { EntryHead } from "../../../src/core/entries/entry.ts";
import { decodeCopy, filesOf } from "../../../src/core/log/archive/manifest.ts";
import { ARCHIVE_MANIFESTS, HARD_STATE_FILE } from "../../../src/core/log/format/file-names.ts";
import { decodeHardState } from "../../../src/core/log/format/hard-state.ts";
import { splitSections } from "../../../src/core/state/sections.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";
import type { GroundTruth } from "../ground-truth.ts";
import { isArchiveFile } from "./archived-frames.ts";

export class FeatureLevels extends Checker {
  readonly #truth: GroundTruth;
  /** Nodes that last started before their upgrade. */
  readonly #old = new Set<Computer>();

  constructor(truth: GroundTruth) {
    super();
    this.#truth = truth;
    truth.listen((node) => ({
      wrote: (head) => this.#wrote(node, head),
      checkpointed: ({ state }, isInstall) => {
        if (isInstall) this.#checkMarked(node, splitSections(state).featureLevel, "a snapshot");
      },
    }));
  }

  nodeStarted(node: Computer): void {
    if (this.stage.now < (this.stage.plan.upgradeAtMs?.[node.place] ?? 0) * 1000)
      this.#old.add(node);
    else this.#old.delete(node);
  }

  operationSubmitted(node: Computer, operation: DiskOperation): void {
    if (operation.kind === "rename" && isArchiveFile(operation.to))
      this.#checkMarked(node, ARCHIVE_LEVEL, operation.to);
    if (operation.kind === "write-at" && operation.file === ARCHIVE_MANIFESTS[0])
      this.#checkPacks(node, concat(operation.parts));
  }

  /** Packs wait for their level, and the manifest that lists them makes an older release refuse it. */
  #checkPacks(node: Computer, bytes: Uint8Array): void {
    const manifest = decodeCopy(bytes);
    const hasPacks = manifest && filesOf(manifest).some((file) => file.packedBytes !== undefined);
    const [first, version] = [`${node.name} writes packs`, readU32(bytes, 8)];
    if (version !== (hasPacks ? 2 : 1))
      this.fail("level-agreed", node, hasPacks ? first : "no packs", `archive version ${version}`);
    const { featureLevelMax = 0 } = this.stage.plan.options;
    if (hasPacks && (featureLevelMax < PACKS_LEVEL || this.#old.size > 0))
      this.fail("level-agreed", node, first, "a member does not accept their feature level");
  }

  #wrote(node: Computer, { control, index }: EntryHead): void {
    if (control?.kind !== "feature-level") return;
    this.#checkMarked(node, control.level, `entry ${index}`);
    for (const { name } of this.#old)
      this.fail("level-agreed", node, `entry ${index} raises the level`, `${name} is not upgraded`);
  }

  #checkMarked(node: Computer, level: number, what: string): void {
    const { featureLevel = 0 } = this.#truth.diskOf(node.name).noted ?? {};
    // The disk of a node that is down is being read again, in any order.
    if (featureLevel >= level || node.raft === null) return;
    // So is the disk of a node that has just joined one of several clusters.
    const stored = decodeHardState(
      node.disk.writtenImage().get(HARD_STATE_FILE) ?? new Uint8Array(),
    );
    if ("state" in stored && (stored.state.featureLevel ?? 0) >= level) return;
    const first = `${node.name} writes ${what}, which needs feature level ${level}`;
    this.fail("level-agreed", node, first, `its hard state has level ${featureLevel}`);
  }
}
