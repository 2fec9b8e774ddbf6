// The fuzzer of `cairn recover` for a single node (src/backup/offline/salvage). A real node serves a
// workload, and stops or crashes. Its files are damaged and salvaged, and a new node must serve all
// that was intact. That node then goes on with the workload, so later salvages get salvaged logs.

import type { ArchivedFile } from "../../../src/api/backup-format/source.ts";
import { freeze } from "../../../src/core/base/encoding/bytes.ts";
import { plural } from "../../../src/core/base/encoding/counts.ts";
import { millis, NO_INDEX, type WallMs } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { FRAME_HEADER_BYTES, spanOf } from "../../../src/core/entries/entry.ts";
import { decodeCheckpoint } from "../../../src/core/log/format/checkpoint.ts";
import { storeFile } from "../../../src/core/log/format/file-names.ts";
import { paddedLength } from "../../../src/core/log/format/frame.ts";
import { SEGMENT_HEADER_BYTES } from "../../../src/core/log/format/segment-header.ts";
import type { NodeOptions } from "../../../src/core/node/protocol.ts";
import type { DiskImage } from "../../world/disk-view.ts";
import { demand } from "../expectations.ts";
import { Audit, type SalvageReport } from "./audit.ts";
import { copyOf, fillingOf, isRefused, planFor } from "./command.ts";
import { DamagedImage, framesIn, type PlacedFrame } from "./damage.ts";
import { Model } from "./model.ts";
import type { SalvageSituation } from "./situations.ts";
import { drawOptions, SoleNode } from "./sole-node.ts";
import { Survivors, type Wreck } from "./survivors.ts";
import { SalvageWorkload, startWriters } from "./workload.ts";

/** The mean number of steps between two recoveries, and between two backups. */
const RECOVER_EVERY = 60;
const BACK_UP_EVERY = 100;

const STOP_WORDS = {
  clean: "the node stopped cleanly",
  process: "the process crashed",
  power: "the node lost its power",
} as const;

export class SalvageRun {
  readonly #prng: Prng;
  readonly #reached: Set<SalvageSituation>;
  readonly #options: NodeOptions;
  #model = new Model();
  #node: SoleNode;
  #workload: SalvageWorkload;
  #backup: readonly ArchivedFile[] | null = null;
  /** Counts the starts of a node, and the recoveries of this log. */
  #starts = 0;
  #life = 0;
  #baseIndex = 0;

  /** The run adds its situations to `reached`. */
  constructor(prng: Prng, reached: Set<SalvageSituation> = new Set()) {
    this.#prng = prng;
    this.#reached = reached;
    this.#options = drawOptions(prng);
    this.#node = this.#start();
    this.#workload = new SalvageWorkload(prng, this.#node, this.#model, 0);
  }

  step(): void {
    if (this.#prng.chance(1, RECOVER_EVERY)) this.end();
    else if (this.#prng.chance(1, BACK_UP_EVERY)) this.#backup = this.#node.backUp();
    else this.#workload.step();
  }

  end(): void {
    const prng = this.#prng;
    const how = prng.pick(["clean", "process", "power"] as const);
    if (this.#workload.hasOpenTransaction) this.#reached.add("a transaction is open at the stop");
    if (how !== "clean" && prng.chance(1, 2)) this.#workload.produceUnanswered();
    const before = this.#node.stop(how);
    const frames = framesIn(before);
    this.#findUnanswered(frames);
    const { image: after, story } = new DamagedImage(prng, before, frames, this.#reached);
    checkUndamaged(before);
    try {
      this.#recover({ before, after, frames, isCleanStop: how === "clean" });
    } catch (error) {
      const steps = [
        ...(this.#life === 0 ? [] : [`the log had been recovered ${plural(this.#life, "time")}`]),
        ...(this.#backup === null ? [] : ["a backup was taken"]),
        STOP_WORDS[how],
        ...story,
      ];
      (error as Error).message += steps.map((step) => `\nbefore the recovery: ${step}`).join("");
      throw error;
    }
    this.#backup = null;
  }

  #recover(wreck: Omit<Wreck, "backupIndex" | "baseIndex">): void {
    // The salvage refuses a backup that it cannot match to the log. The user then goes on without it.
    const { knowsOwner } = new Survivors({ ...wreck, backupIndex: 0, baseIndex: this.#baseIndex });
    const backup = knowsOwner ? this.#backup && fillingOf(this.#backup) : null;
    const backupIndex = backup?.state.end.index ?? 0;
    const plan = planFor(wreck.after, backup);
    const isSalvaged =
      typeof plan === "string" || plan.damagedFiles.length > 0 || isRefused(wreck.after);
    const survivors = new Survivors({
      ...wreck,
      backupIndex: isSalvaged ? backupIndex : 0,
      baseIndex: this.#baseIndex,
    });
    this.#noteLosses(survivors);
    if (typeof plan === "string") {
      demand(!survivors.mustSalvage, "a log with a checkpoint is salvaged", { plan });
      this.#beginAgain();
      return;
    }
    const wallMs = (this.#node.now + 1000) as WallMs;
    this.#node = this.#start(isSalvaged ? copyOf(plan, this.#starts, wallMs) : wreck.after, wallMs);
    if (isSalvaged) this.#workload.checkFenced(this.#node);
    else startWriters(this.#node, this.#prng);
    // The markers of open transactions are still due.
    this.#node.wait(millis(50));
    const lastIndex = plan.base.at.index;
    const silent = { gaps: [], hidden: [], notes: [], lastIndex };
    const { endOffset } = plan.base.at;
    const earlyEnd = endOffset < plan.defaultEndOffset ? endOffset : undefined;
    const report: SalvageReport = isSalvaged ? { ...plan, lastIndex, earlyEnd } : silent;
    if (!isSalvaged) this.#reached.add("a node starts without a salvage");
    else if (this.#baseIndex > 0) this.#reached.add("a salvaged log is salvaged again");
    if (isSalvaged) this.#baseIndex = lastIndex;
    new Audit(this.#node, survivors, report, this.#reached).run(this.#model);
    this.#node.backUp();
    this.#workload = new SalvageWorkload(this.#prng, this.#node, this.#model, ++this.#life);
  }

  #start(image?: DiskImage, wallMs?: number): SoleNode {
    return new SoleNode(this.#prng.fork(`start ${this.#starts++}`), this.#options, image, wallMs);
  }

  #beginAgain(): void {
    [this.#model, this.#life, this.#baseIndex] = [new Model(), 0, 0];
    this.#node = this.#start();
    this.#workload = new SalvageWorkload(this.#prng, this.#node, this.#model, 0);
  }

  /** A batch without an answer may be on the disk. */
  #findUnanswered(frames: readonly PlacedFrame[]): void {
    for (const partition of [...this.#model.partitions, this.#model.default]) {
      const batch = partition.sent.at(-1);
      if (batch?.first !== null) continue;
      const { producerId, sequence } = batch.draft;
      for (const { head } of frames) {
        const isSame = head.producerId === producerId && head.sequence === sequence;
        const span = spanOf(head);
        if (!isSame || span?.id !== partition.id) continue;
        const first = { index: head.index, offset: span.offset, isUnanswered: true };
        batch.first = partition.add(first, batch.records);
      }
    }
  }

  #noteLosses({ lost, doubtIndex, tornIndex }: Survivors): void {
    if (lost.some(({ kind }) => kind === "abort-list")) this.#reached.add("an abort list is lost");
    if (doubtIndex < tornIndex) this.#reached.add("an entry after the checkpoint is lost");
    if (tornIndex < Infinity) this.#reached.add("the end looks torn");
  }
}

/** A crash can end the newest store in a torn write. Nothing tells that from a shortened file. */
export function checkUndamaged(image: DiskImage): void {
  const plan = planFor(image, null);
  if (typeof plan === "string") return;
  const newest = storeFile(plan.directory.bases.at(-1) ?? NO_INDEX);
  const files = plan.damagedFiles.filter((name) => {
    // Damage that has needed no salvage may still be there.
    const bytes = name.endsWith(".checkpoint") ? image.get(name) : undefined;
    if (bytes !== undefined) return decodeCheckpoint(freeze(bytes)) !== null;
    return name !== newest || !isTorn(image, name);
  });
  demand(files.length === 0, "a log without damage is not replaced", { files });
}

/**
 * Whether the last write to a store is incomplete: the frames that follow the last marker without a
 * gap end before the written bytes do. A power loss can drop any sector of that write, also the one
 * with its own marker.
 */
function isTorn(image: DiskImage, file: string): boolean {
  const bytes = image.get(file) ?? new Uint8Array();
  let end = SEGMENT_HEADER_BYTES;
  for (const { position, head } of framesIn(new Map([[file, bytes]]))) {
    const frameEnd = position + FRAME_HEADER_BYTES + head.bodyLength;
    const follows = head.kind === "marker" || position === paddedLength(end);
    if (follows && frameEnd <= bytes.length) end = frameEnd;
  }
  return bytes.subarray(end).some((byte) => byte !== 0);
}
