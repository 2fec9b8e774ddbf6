// The scrubber. A disk can corrupt data that nobody reads, and if that happens on each member in turn,
// the entry is lost. So sealed segments are read again and again, a little at a time, which finds
// corruption while a peer still has a good copy. The host decides how much is read and when.
// Segments that can still be truncated are not read.

import type { LogIndex } from "../../base/ids.ts";
import type { Archive } from "../archive/archive.ts";
import { ArchiveScrub } from "../archive/scrub.ts";
import type { Sees } from "../context.ts";
import { DiskError, type Flow, perform, readAt, sizesOf } from "../flow.ts";
import { digestAfter, NO_DIGEST } from "../format/digest.ts";
import { paddedLength } from "../format/frame.ts";
import { workOfFrame } from "../pace.ts";
import type { ScrubStatus } from "../protocol.ts";
import { StoreScan } from "../recovery/store-scan.ts";
import type { Segment } from "../segment.ts";
import { readSealedHeader } from "../segment-files.ts";
import type { DamageHandler } from "./damage.ts";

/** Files whose sizes are requested at once. */
const SIZES_AT_ONCE = 64;
/** A chunk is verified in one step. Even the smallest frames make this one a short step. */
const CHUNK_BYTES = 128 * 1024;

interface ScrubParts extends Sees<"segments" | "corruptEntries" | "pace"> {
  readonly archive: Archive;
  readonly damage: Pick<DamageHandler, "inSealed" | "differs">;
}

/** The segment that is being read. */
interface Work {
  readonly segment: Segment;
  readonly scan: StoreScan;
  digest: number;
}

export class Scrub {
  readonly #parts: ScrubParts;
  #work: Work | null = null;
  /** Continue with the first segment that begins here or later. */
  #nextBase = 1 as LogIndex;
  /** The segment seemed damaged, and is read a second time to rule out a passing read error. */
  #isRereading = false;
  /** The disk has failed to read the segment once. */
  #isSecondTry = false;
  /** A call of `advance` is in progress. */
  #isRunning = false;
  /** A call of `recheckArchive` is in progress. */
  #isRechecking = false;
  readonly #archived: ArchiveScrub;
  /** A pass reads the segments first, so it misses none that is adopted meanwhile. */
  #isInArchive = false;
  /** This pass has skipped files, so it does not count. */
  #isPartial = false;
  #passes = 0;
  #bytes = 0;

  constructor(parts: ScrubParts) {
    this.#parts = parts;
    this.#archived = new ArchiveScrub(parts.archive, parts.pace);
  }

  get passes(): number {
    return this.#passes;
  }

  get status(): ScrubStatus {
    const work = this.#work;
    return {
      passes: this.#passes,
      bytes: this.#bytes,
      baseIndex: work?.segment.baseIndex ?? this.#nextBase,
      position: work?.scan.end ?? 0,
    };
  }

  /** Goes on after this share of the files. */
  skip(share: number): void {
    const { segments, archive } = this.#parts;
    const { released } = segments;
    const nth = Math.floor(share * (released.length + archive.files.length));
    const [segment, file] = [released[nth], archive.files[nth - released.length]];
    this.#isPartial = nth > 0;
    this.#isInArchive = file !== undefined;
    if (segment !== undefined) this.#nextBase = segment.baseIndex;
    if (file !== undefined) this.#archived.skipTo(file);
  }

  #endPass(): void {
    if (!this.#isPartial) this.#passes++;
    this.#isPartial = false;
  }

  /** Reads the damaged archive files again; ignored while the last call is in progress. */
  recheckArchive(): void {
    if (this.#isRechecking) return;
    this.#isRechecking = true;
    this.#parts.runner.start(this.#recheckArchive(), () => {
      this.#isRechecking = false;
    });
  }

  *#recheckArchive(): Flow<void> {
    const { archive, pace } = this.#parts;
    // Scrubs each damaged file to its end, even if its first hole is repaired meanwhile, because it may
    // have more.
    const ids = new Set(archive.reader.damage.map(({ file }) => file.id));
    const damaged = new ArchiveScrub(archive, pace, ({ id }) => ids.has(id));
    while ((yield* damaged.advance()) !== null) if (pace.spend(0)) yield* pace.rest();
    this.#isRechecking = false;
  }

  /** Checks that the stores are as long as when they were sealed, which takes little time. */
  checkSizes(): void {
    const { runner, segments } = this.#parts;
    runner.start(this.#checkSizes(segments.released), () => undefined);
  }

  *#checkSizes(segments: readonly Segment[]): Flow<void> {
    yield* this.#archived.checkSizes();
    const [listed] = yield* perform({ kind: "list" });
    const files = new Set(listed?.kind === "listed" ? listed.files : []);
    const { filesAtOnce = SIZES_AT_ONCE } = this.#parts.options.sizes ?? {};
    for (let n = 0; n < segments.length; n += filesAtOnce) {
      const some = segments.slice(n, n + filesAtOnce);
      const there = some.map(({ store }) => store).filter((store) => files.has(store));
      const sizes = yield* sizesOf(...there);
      for (const segment of some) {
        const position = sizes[there.indexOf(segment.store)] ?? 0;
        const isShort = yield* this.#isCutShort(segment, position);
        if (!isShort || !this.#parts.segments.has(segment)) continue;
        const what = `the file ends here, but had ${segment.end} bytes when it was sealed`;
        this.#parts.damage.inSealed(segment, {
          code: "damaged",
          file: segment.store,
          position,
          what,
        });
      }
    }
  }

  /**
   * A partial write may have left out the padding of the last frame, which is no damage. Only the
   * frames show whether more is missing. They are read twice, because a disk may return a wrong
   * byte now and then.
   */
  *#isCutShort(segment: Segment, fileBytes: number): Flow<boolean> {
    if (fileBytes >= segment.end) return false;
    if (paddedLength(fileBytes) < segment.end) return true;
    try {
      return (yield* this.#lacksFrame(segment)) && (yield* this.#lacksFrame(segment));
    } catch (thrown) {
      if (!(thrown instanceof DiskError)) throw thrown;
      // A trim has removed the store, or it cannot be read now. The next check tries again.
      return false;
    }
  }

  /** Whether the frames end before the segment does. Wrong bodies do not matter here. */
  *#lacksFrame(segment: Segment): Flow<boolean> {
    const { identity, sizes } = this.#parts.options;
    const chunkBytes = sizes?.scanChunkBytes;
    const scan = new StoreScan({
      header: { ...identity, before: segment.before },
      chunkBytes,
      truncateFrom: null,
      mayBeCorrupt: () => true,
      visit: () => undefined,
    });
    for (let wanted = scan.wanted; wanted !== null; wanted = scan.wanted) {
      scan.take(yield* readAt(segment.store, wanted.position, wanted.length));
    }
    return scan.end < segment.end;
  }

  /**
   * Reads about `bytesMax` more bytes, at least one chunk; ignored while the last call is in
   * progress.
   */
  advance(bytesMax: number): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#parts.runner.start(this.#advance(bytesMax), () => this.#giveUp());
  }

  /** A segment that cannot be read is tried once more, and then skipped in favour of the others. */
  #giveUp(): void {
    const segment = this.#work?.segment ?? this.#parts.segments.releasedFrom(this.#nextBase);
    this.#work = null;
    this.#isRunning = false;
    if (this.#isSecondTry && segment !== null) this.#goOn(segment);
    else this.#isSecondTry = true;
  }

  *#advance(bytesMax: number): Flow<void> {
    for (let left = bytesMax; left > 0;) {
      if (this.#isInArchive) {
        const read = yield* this.#archived.advance();
        if (read === null) {
          this.#isInArchive = false;
          this.#endPass();
          break;
        }
        left -= read;
        this.#bytes += read;
        continue;
      }
      this.#work ??= yield* this.#begin();
      const work = this.#work;
      if (this.#isInArchive) continue;
      if (work === null) break;
      const wanted = work.scan.wanted;
      if (wanted === null) {
        this.#judge(work);
        continue;
      }
      const bytes = yield* readAt(work.segment.store, wanted.position, wanted.length);
      left -= Math.max(bytes.length, 1);
      this.#bytes += bytes.length;
      if (this.#parts.segments.has(work.segment)) work.scan.take(bytes);
      else this.#work = null;
      if (this.#parts.pace.spend(0)) yield* this.#parts.pace.rest();
    }
    this.#isRunning = false;
  }

  /** The next sealed segment; null if there is none, or if a pass has just ended. */
  *#begin(): Flow<Work | null> {
    const segment = this.#parts.segments.releasedFrom(this.#nextBase);
    if (this.#nextBase === 1) yield* this.#checkSizes(this.#parts.segments.released);
    if (segment === null) {
      this.#isInArchive = this.#parts.archive.files.length > 0;
      if (this.#nextBase > 1 && !this.#isInArchive) this.#endPass();
      this.#nextBase = 1 as LogIndex;
      return null;
    }
    const header = yield* readSealedHeader(segment, this.#parts.options.identity);
    if (typeof header === "string") {
      this.#suspect(segment, 0, header);
      return null;
    }
    const work: Work = {
      segment,
      digest: NO_DIGEST,
      scan: new StoreScan({
        header,
        chunkBytes: this.#parts.options.sizes?.scanChunkBytes ?? CHUNK_BYTES,
        truncateFrom: (segment.lastIndex + 1) as LogIndex,
        mayBeCorrupt: ({ index }) => this.#parts.corruptEntries.at(index) !== null,
        visit: (entry) => {
          work.digest = digestAfter(work.digest, entry);
          this.#parts.pace.spend(workOfFrame(entry));
        },
      }),
    };
    return work;
  }

  #judge({ segment, scan, digest }: Work): void {
    this.#work = null;
    if (scan.point.index < segment.lastIndex) {
      this.#suspect(segment, scan.end, `entry ${scan.point.index + 1} cannot be read`);
    } else if (digest !== segment.digest) {
      this.#suspect(segment, 0, null);
    } else this.#goOn(segment);
  }

  /**
   * `what` is null if the entries are not those that were sealed. Reported only the second time,
   * because a disk may return a wrong byte now and then.
   */
  #suspect(segment: Segment, position: number, what: string | null): void {
    this.#work = null;
    if (!this.#isRereading) {
      this.#isRereading = true;
      this.#nextBase = segment.baseIndex;
      return;
    }
    if (what === null)
      this.#parts.damage.differs({ first: segment.baseIndex, last: segment.lastIndex });
    else
      this.#parts.damage.inSealed(segment, {
        code: "damaged",
        file: segment.store,
        position,
        what,
      });
    this.#goOn(segment);
  }

  #goOn(segment: Segment): void {
    this.#isRereading = false;
    this.#isSecondTry = false;
    this.#nextBase = (segment.lastIndex + 1) as LogIndex;
  }
}
