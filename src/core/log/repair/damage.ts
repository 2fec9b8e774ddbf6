// Handles damage that is found in the segments of an open log. Corrupt bodies are listed, so that
// peers can send them again (corrupt-entries.ts). Any other damage makes the log refuse its
// directory. In both cases the disk is changed first, so that the next opening finds the damage too.

import { assert } from "../../base/assert.ts";
import type { Damage, Fault } from "../../base/faults.ts";
import type { Sees } from "../context.ts";
import type { Flow } from "../flow.ts";
import type { Catalogue } from "../format/catalogue.ts";
import { MANIFEST_FILE } from "../format/file-names.ts";
import { type DifferingRange, describeDifference, encodeManifest } from "../format/manifest.ts";
import type { LogEvent, OpenRefusal } from "../protocol.ts";
import { replaceFile } from "../replace-file.ts";
import type { Segment } from "../segment.ts";
import { isFrameOf, keepSubstitute, restoreEntry } from "./corrupt-entries.ts";

interface DamageParts
  extends Sees<
    "lifecycle" | "bounds" | "segments" | "corruptEntries" | "hardState" | "space" | "mutex"
  > {
  readonly catalogue: Pick<Catalogue, "invalidateSeal">;
}

export class DamageHandler {
  readonly #parts: DamageParts;
  #hasDifference = false;

  constructor(parts: DamageParts) {
    this.#parts = parts;
  }

  /** A sealed segment cannot be read. It loses its seal, so that the next opening scans it. */
  inSealed(segment: Segment, fault: Fault): void {
    const { lifecycle, options, corruptEntries, segments, reports } = this.#parts;
    if (fault.code !== "damaged" || !lifecycle.isOpen) return;
    if (corruptEntries.isBeingSearched(segment)) return;
    const { file, position, what } = fault;
    const damage: Damage = { file, position, what, index: segment.baseIndex };
    const hasPeers = options.mayRepairOnline?.() === true;
    this.#refuseUnless({ kind: "damaged", damage }, function* () {
      const isRepairable =
        hasPeers && (yield* corruptEntries.search(segment, segments, options.identity));
      reports.next.hasFoundCorrupt = true;
      const isStillInLog = yield* this.#invalidateSeal(segment);
      return isRepairable || !isStillInLog;
    });
  }

  /**
   * A segment that no checkpoint covers has more damage than corrupt bodies. The hard state records
   * how far the log is durable; otherwise the next opening could take the damage for a torn write.
   */
  inRecent(segment: Segment, found: Omit<Damage, "index">): void {
    const { lifecycle, hardState, bounds } = this.#parts;
    if (!lifecycle.isOpen) return;
    const damage = { ...found, index: segment.baseIndex };
    this.#refuseUnless({ kind: "damaged", damage }, function* () {
      yield* hardState.put((current) => ({ ...current, durableIndex: bounds.durableIndex }));
      if (segment.isSealed) yield* this.#invalidateSeal(segment);
      return false;
    });
  }

  /** These entries are readable but wrong. The manifest is marked, so no opening accepts it again. */
  differs(differs: DifferingRange): void {
    const { lifecycle, options, segments, space } = this.#parts;
    // Two marks would share one temporary file.
    if (!lifecycle.isOpen || this.#hasDifference) return;
    this.#hasDifference = true;
    const { first: index } = differs;
    const { store: file } = index < segments.first.baseIndex ? segments.first : segments.of(index);
    const damage: Damage = { file, position: 0, what: describeDifference(differs), index };
    const marked = encodeManifest({ identity: options.identity, cleanStop: null, differs });
    this.#refuseUnless({ kind: "damaged", damage, remedy: "replace" }, function* () {
      yield* space.withReserve(() => replaceFile(MANIFEST_FILE, [marked]));
      return false;
    });
  }

  /** Writes a peer's frame over a corrupt entry. */
  fill({ index, frame }: Extract<LogEvent, { kind: "fill" }>): void {
    const { corruptEntries, runner, mutex, failed } = this.#parts;
    const corrupt = corruptEntries.at(index);
    if (corrupt === null) return;
    if (!isFrameOf(corrupt.head, frame)) {
      // The peer has compacted the entry, so its frame has another length and cannot replace this
      // one on the disk. Reads use it from memory until the segment is archived and repaired there.
      keepSubstitute(corrupt, frame);
      return;
    }
    // The lock keeps a trim from removing the segment while it is written to.
    const flow = function* (): Flow<void> {
      yield* mutex.lock();
      const still = corruptEntries.at(index);
      if (still !== null) {
        assert(
          isFrameOf(still.head, frame),
          "a corrupt entry is restored with its own frame",
          index,
        );
        if (yield* restoreEntry(still, frame)) corruptEntries.forget((filled) => filled === index);
      }
      mutex.unlock();
    };
    runner.start(flow(), failed);
  }

  /** Runs `work`, and then refuses the directory, unless `work` returns that the log can go on. */
  #refuseUnless(refusal: OpenRefusal, work: (this: DamageHandler) => Flow<boolean>): void {
    const { lifecycle, runner, failed } = this.#parts;
    const refuse = () => {
      if (lifecycle.isOpen) lifecycle.refuse(refusal);
    };
    const flow = function* (mayGoOn: Flow<boolean>): Flow<void> {
      if (!(yield* mayGoOn)) refuse();
    };
    runner.start(flow(work.call(this)), (error) => {
      refuse();
      failed(error);
    });
  }

  /** Removes the segment's seal durably. False if the segment has left the log. */
  #invalidateSeal(segment: Segment): Flow<boolean> {
    const { segments, catalogue, mutex } = this.#parts;
    // Without the lock, a trim could remove the seal again, and take the error for a failing disk.
    return mutex.around(function* () {
      if (!segments.has(segment)) return false;
      yield* catalogue.invalidateSeal(segment);
      return true;
    });
  }
}
