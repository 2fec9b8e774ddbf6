// Receives frames from another copy of the log, for a snapshot or to repair the archive. They go
// into new files, and nothing old is removed before all of them are durable. The manifest lists the
// finished files of a snapshot as staged, so that a restart of either side loses one file at most.
// The frames of a single hole go to mender.ts instead.

import { assert } from "../../base/assert.ts";
import { equalBytes } from "../../base/encoding/bytes.ts";
import { isFault } from "../../base/faults.ts";
import { type LogIndex, NO_INDEX } from "../../base/ids.ts";
import type { LogPoint } from "../../entries/entry.ts";
import type { Sees } from "../context.ts";
import { isFull } from "../disk-space.ts";
import { type Flow, Mutex } from "../flow.ts";
import { UNPACED } from "../pace.ts";
import type { Packer } from "../packs/packer.ts";
import type { FramesTarget, LogEvent } from "../protocol.ts";
import type { Refill } from "../repair/refill.ts";
import { mayDrop } from "../retention/trimmed.ts";
import { type Archive, ifRoom } from "./archive.ts";
import { type FileWriter, removeFiles } from "./file-writer.ts";
import type { ArchiveGap } from "./gaps.ts";
import { type ArchiveFile, filesOf } from "./manifest.ts";
import { type HoleTransfer, type Mender, NOT_NOW, type TransferAnswer } from "./mender.ts";
import type { Merger } from "./merger.ts";
import { isLive } from "./runs.ts";
import { type ArchiveSummary, encodeSummary, type IndexRange, joined, mayJoin } from "./summary.ts";
import { PACKED_FILE_BYTES_MAX } from "./table.ts";

interface ReceptionParts extends Sees<"bounds" | "space"> {
  readonly archive: Archive;
  readonly merger: Pick<Merger, "adopt">;
  readonly mender: Pick<Mender, "begin" | "rest" | "take">;
  readonly refill: Pick<Refill, "giveUp">;
}

type Begin = Extract<LogEvent, { kind: "begin-frames" }>;
type Piece = Extract<LogEvent, { kind: "frames" }>;

/** What is asked of the sender. */
interface Plan extends IndexRange {
  /** The snapshot; null for a repair. */
  readonly at: LogPoint | null;
  readonly cluster?: string | undefined;
  readonly summary: ArchiveSummary;
  /** The frames up to here are left out, because this log has already trimmed them. */
  readonly trimmedTo?: LogIndex;
  readonly packer?: Packer | null;
}

interface Transfer extends Plan {
  through: LogIndex;
  files: readonly ArchiveFile[];
  writer: FileWriter | null;
}

export class Reception {
  readonly #parts: ReceptionParts;
  /** Keeps the events in order. */
  readonly #queue = new Mutex();
  #transfer: Transfer | null = null;
  /** Set while the incoming frames are for a hole. A transfer of whole files keeps its progress meanwhile. */
  #ofHole: HoleTransfer | null = null;

  constructor(parts: ReceptionParts) {
    this.#parts = parts;
  }

  step(event: Begin | Piece): void {
    this.#enqueue(() => this.#answer(event));
  }

  /** Drops what is no longer needed, now that the log has the committed entries up to `index`. */
  tidy(index: LogIndex): void {
    const { archive, space, bounds } = this.#parts;
    if ((space.stalledSnapshot ?? NO_INDEX) <= index) space.stalledSnapshot = null;
    const isObsolete = () => {
      const at = this.#transfer === null ? archive.manifest.staged?.at : this.#transfer.at;
      if (at === undefined || bounds.isInstalling) return false;
      return at === null ? archive.gaps.length === 0 : at.index <= index;
    };
    if (!isObsolete()) return;
    const discard = () => ifRoom(this.#discard());
    this.#enqueue(function* () {
      if (isObsolete()) yield* discard();
    });
  }

  #setTransfer(transfer: Transfer | null): void {
    this.#transfer = transfer;
    this.#parts.archive.repairEnd = transfer?.at === null ? transfer.last : null;
  }

  #enqueue(work: () => Flow<void>): void {
    this.#parts.runner.start(this.#queue.around(work), this.#parts.failed);
  }

  *#answer(event: Begin | Piece): Flow<void> {
    const { reports, space, bounds } = this.#parts;
    let answer: TransferAnswer = NOT_NOW;
    try {
      if (event.kind === "begin-frames") answer = yield* this.#begin(event);
      else answer = yield* this.#take(event);
    } catch (thrown) {
      if (!isFull(thrown)) throw thrown;
      const at = this.#snapshotPointOf(event);
      // The log now counts as full, so the leader tells it of the trims that it lacks.
      if (at !== null && !bounds.isInstalling) space.stalledSnapshot = at.index;
      yield* this.#abandon();
      answer = { code: "disk-full" };
    }
    const { readId } = event;
    if (answer !== null && isFault(answer))
      reports.next.bases.push({ kind: "failed", readId, fault: answer });
    else reports.next.bases.push({ kind: "frames", readId, wanted: answer });
  }

  #snapshotPointOf(event: Begin | Piece): LogPoint | null {
    if (this.#ofHole !== null) return null;
    if (event.kind === "frames") return this.#transfer?.at ?? null;
    return event.target.kind === "snapshot" ? event.target.at : null;
  }

  *#begin({ target, summary }: Begin): Flow<TransferAnswer> {
    const { archive, merger, mender, bounds } = this.#parts;
    this.#ofHole = null;
    if (target.kind === "repair" && target.range.only !== undefined) {
      this.#ofHole = mender.begin(target.range, summary, target.commitIndex);
      return this.#ofHole === null ? NOT_NOW : mender.rest(this.#ofHole);
    }
    // What this log has need not be sent, nor be on this disk twice.
    if (target.kind === "snapshot") yield* merger.adopt((target.at.index - 1) as LogIndex);
    yield* archive.preparing.lock();
    try {
      const plan =
        target.kind === "snapshot"
          ? this.#planSnapshot(target, summary)
          : this.#planRepair(target, summary);
      if (plan === null || bounds.isInstalling) return NOT_NOW;
      let transfer = this.#resumed(plan);
      if (transfer === null) {
        yield* this.#discard();
        transfer = { ...plan, through: plan.trimmedTo ?? plan.after, files: [], writer: null };
        // From here on the archive's end stays where it is.
        if (plan.at !== null && !(yield* this.#stage(transfer))) return NOT_NOW;
      }
      this.#setTransfer(transfer);
      return yield* this.#advance(transfer);
    } finally {
      archive.preparing.unlock();
    }
  }

  #planSnapshot(
    { at, cluster, packPolicy = null }: Extract<FramesTarget, { kind: "snapshot" }>,
    summary: ArchiveSummary,
  ): Plan | null {
    const { archive, space, bounds } = this.#parts;
    const { origin } = archive;
    const range = { after: archive.manifest.end.index, last: at.index };
    // A restore has the later entries that explain missing records. A member may never get them.
    if (range.after >= range.last || (cluster !== undefined && summary.asOf > at.index))
      return null;
    const isUseful = range.after > Math.max(origin.index, summary.origin.index);
    const isKept = isUseful && mayJoin(archive.summary, summary, range);
    // The sender also leaves out what its checkpoint has trimmed.
    const sent = cluster === undefined ? summary : { ...summary, asOf: at.index };
    const plan = { at, cluster, summary: sent, packer: archive.packer(packPolicy), ...range };
    if (isKept) return plan;
    // The sender may still have records that this member has deleted. They would fill this disk again.
    const isAhead = origin.index > summary.origin.index && mayDrop(bounds.trimmed, origin);
    if (space.stalledSnapshot === null || !isAhead) return { ...plan, after: NO_INDEX };
    return { ...plan, after: NO_INDEX, summary: { ...sent, origin }, trimmedTo: origin.index };
  }

  #planRepair(
    { range, commitIndex }: Extract<FramesTarget, { kind: "repair" }>,
    theirs: ArchiveSummary,
  ): Plan | null {
    const { archive, bounds } = this.#parts;
    const isGap = ({ after, last, only }: ArchiveGap) =>
      after === range.after && last === range.last && only === undefined;
    if (!archive.gaps.some(isGap)) return null;
    // The sender may lack records because of entries that do not count here yet.
    if (theirs.asOf > commitIndex || archive.isFrozen) return null;
    const { after, last } = mayJoin(archive.summary, theirs, range)
      ? range
      : { after: NO_INDEX, last: bounds.start.index };
    const summary = archive.summaryOfRepair(theirs, { after, last });
    return summary && { after, last, at: null, packer: archive.packer(), summary };
  }

  /** The transfer that is under way or staged, if this sender can continue it. */
  #resumed(plan: Plan): Transfer | null {
    const { staged } = this.#parts.archive.manifest;
    const old = this.#transfer ?? (staged && { ...staged, last: staged.at.index, writer: null });
    if (old === null || old.after !== plan.after || old.through > plan.last) return null;
    const isSameKind =
      plan.at === null
        ? old.at === null && old.last === plan.last
        : old.at !== null && staged !== null;
    if (!isSameKind || old.cluster !== plan.cluster) return null;
    if (plan.at !== null && old.summary.asOf > plan.last) return null;
    if (old.summary.origin.index < (plan.trimmedTo ?? NO_INDEX)) return null;
    const { through, files, writer } = old;
    const asOf = Math.max(old.summary.asOf, plan.summary.asOf) as LogIndex;
    const isSame =
      through === old.after ||
      equalBytes(encodeSummary({ ...old.summary, asOf }), encodeSummary(plan.summary));
    if (isSame) return { ...plan, through, files, writer };
    if (!mayJoin(old.summary, plan.summary, { after: through, last: plan.last })) return null;
    return { ...plan, through, files, writer, summary: joined(old.summary, plan.summary) };
  }

  *#take(piece: Piece): Flow<TransferAnswer> {
    const { archive, mender, space } = this.#parts;
    const { through, entries } = piece;
    if (this.#ofHole !== null) {
      const refusal = refusalOf(piece, mender.rest(this.#ofHole));
      return refusal ?? (yield* mender.take(this.#ofHole, through, entries));
    }
    const transfer = this.#transfer;
    if (transfer === null) {
      const index = archive.manifest.staged?.at.index ?? NO_INDEX;
      return archive.hasFramesFor(index) ? null : NOT_NOW;
    }
    const refusal = refusalOf(piece, { after: transfer.through, last: transfer.last });
    if (refusal !== null) return refusal;
    const { at, packer = null } = transfer;
    const reserve = at === null ? undefined : space;
    transfer.writer ??= yield* archive.newWriter({ pace: UNPACED, reserve, packer });
    yield* transfer.writer.add(entries.filter((entry) => isLive(entry, undefined)));
    transfer.through = through;
    return yield* this.#advance(transfer);
  }

  /** Ends the current file if it is full or the last one, and the transfer if it is complete. */
  *#advance(transfer: Transfer): Flow<TransferAnswer> {
    const { archive, options, space } = this.#parts;
    const { through, last, writer, at } = transfer;
    const wanted = through < last ? { after: through, last } : null;
    // A staged file would keep the room of the reserve even if the rest does not fit.
    const bytesMax = space.lacksReserve ? PACKED_FILE_BYTES_MAX : options.segmentBytesMax;
    if (wanted !== null && (writer?.bytes ?? 0) < bytesMax) return wanted;
    if (writer !== null) transfer.files = [...transfer.files, ...(yield* writer.finish())];
    transfer.writer = null;
    if (at === null && wanted !== null) return wanted;
    const isCommitted = yield* at === null
      ? archive.locked(() => this.#replace(transfer))
      : this.#stage(transfer);
    if (!isCommitted || wanted === null) yield* this.#abandon();
    return isCommitted ? wanted : NOT_NOW;
  }

  /** False if another snapshot was installed meanwhile. */
  #stage(transfer: Transfer): Flow<boolean> {
    const { archive, space, bounds } = this.#parts;
    const { at, cluster, after, through, summary, files } = transfer;
    const isBegun = this.#transfer === transfer;
    assert(transfer.writer === null, "only durable frames are staged", through);
    return archive.locked(function* () {
      const { staged, end } = archive.manifest;
      if (at === null || bounds.isInstalling || (isBegun && staged === null)) return false;
      if (after !== NO_INDEX && after !== end.index) return false;
      yield* space.withReserve(() =>
        archive.commit({ staged: { at, cluster, after, through, summary, files } }),
      );
      return true;
    });
  }

  /** Puts the files of a repair in place; false if the archive has changed too much meanwhile. */
  *#replace(transfer: Transfer): Flow<boolean> {
    const { archive, bounds, refill } = this.#parts;
    const { after, through, last, summary: theirs } = transfer;
    const isWanted = archive.gaps.some((gap) => gap.after >= after && gap.last <= last);
    const isAcross = (index: LogIndex) =>
      archive.files.some((file) => file.after < index && index < file.last.index);
    if (archive.isFrozen || !isWanted || isAcross(after) || isAcross(last)) return false;
    const isOfStart = last > archive.manifest.end.index;
    if ((isOfStart && !bounds.lacksStart) || !mayJoin(archive.summary, theirs, transfer))
      return false;
    const files = [
      ...archive.files.filter((file) => file.last.index <= after),
      ...transfer.files,
      ...archive.files.filter((file) => file.after >= last),
    ];
    const end = isOfStart ? bounds.start : archive.manifest.end;
    assert(through === last, "a repair has all its frames before it replaces files", through, last);
    const summary = joined(archive.summary, theirs);
    yield* archive.commitRepair({ files, end, summary }, { kind: "repaired", after, through });
    if (isOfStart) refill.giveUp();
    return true;
  }

  /** Ends the transfer, and removes those of its files that the manifest does not list. */
  *#abandon(): Flow<void> {
    const { files = [], writer = null } = this.#transfer ?? {};
    this.#setTransfer(null);
    const listed = new Set(filesOf(this.#parts.archive.manifest).map(({ id }) => id));
    yield* removeFiles(
      [...files, ...(writer === null ? [] : [writer])].filter(({ id }) => !listed.has(id)),
    );
  }

  /** Removes the staged files, too. */
  *#discard(): Flow<void> {
    const { archive, bounds } = this.#parts;
    yield* this.#abandon();
    if (archive.manifest.staged === null) return;
    yield* archive.locked(function* () {
      if (!bounds.isInstalling) yield* archive.commit({ staged: null });
    });
  }
}

/**
 * Checks that a piece continues the wanted range, in order. Returns null if so, else the answer to
 * its sender.
 */
function refusalOf({ after, through, entries }: Piece, wanted: IndexRange): TransferAnswer {
  if (after !== wanted.after) return wanted;
  const isInOrder = entries.every(
    ({ index }, nth) => index > (entries[nth - 1]?.index ?? after) && index <= through,
  );
  const isWithin = through >= after && through <= wanted.last;
  return isInOrder && isWithin ? null : { code: "malformed", what: "frames are out of order" };
}
