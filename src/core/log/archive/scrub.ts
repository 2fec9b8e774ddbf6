// The archive's part of a scrub: reads every table and frame again, a little at a time. The reader
// records the damage, and rebuilds a wrong table.

import { NO_INDEX } from "../../base/ids.ts";
import { attempt, type Flow, listFiles } from "../flow.ts";
import { archiveFile } from "../format/file-names.ts";
import { paddedLength } from "../format/frame.ts";
import type { Pace } from "../pace.ts";
import type { Archive } from "./archive.ts";
import { type ArchiveDamage, ifReadable } from "./file-reader.ts";
import { type ArchiveFile, storedBytesOf } from "./manifest.ts";

/** The file that is being read. */
interface Work {
  readonly file: ArchiveFile;
  /** Damage that was known before. It is forgotten if the file turns out to be intact. */
  readonly suspected: readonly ArchiveDamage[];
  block: number;
  through: ArchiveFile["after"];
  isIntact: boolean;
}

export class ArchiveScrub {
  readonly #archive: Archive;
  readonly #pace: Pace;
  readonly #isWanted: (file: ArchiveFile) => boolean;
  /** This pass has read the files up to here. */
  #doneTo = NO_INDEX;
  #work: Work | null = null;

  constructor(archive: Archive, pace: Pace, isWanted: (file: ArchiveFile) => boolean = () => true) {
    this.#isWanted = isWanted;
    this.#pace = pace;
    this.#archive = archive;
  }

  skipTo({ after }: ArchiveFile): void {
    this.#doneTo = after;
  }

  /** Reads one more piece and returns its length; null at the end of a pass. */
  *advance(): Flow<number | null> {
    const archive = this.#archive;
    const file = archive.files.find(
      (each) => each.last.index > this.#doneTo && this.#isWanted(each),
    );
    if (file === undefined) {
      this.#doneTo = NO_INDEX;
      return null;
    }
    if (this.#work?.file.id !== file.id) {
      const suspected = archive.reader.damage.filter((damage) => damage.file.id === file.id);
      this.#work = { file, suspected, block: 0, through: NO_INDEX, isIntact: true };
    }
    const bytes = yield* ifReadable(this.#read(this.#work));
    if (bytes !== null) return bytes;
    this.#doneTo = file.last.index;
    this.#work = null;
    return 0;
  }

  /** Null at the end of the file. */
  *#read(work: Work): Flow<number | null> {
    const { reader } = this.#archive;
    const { file } = work;
    if (work.block * reader.blockSlots < file.extents + file.rows + file.runs)
      return (yield* reader.readBlock(file, work.block++)).length;
    const run = yield* reader.runAfter(file, work.through);
    if (run === null) {
      const isCleared = work.isIntact && work.suspected.length > 0;
      if (isCleared && (yield* this.#hasItsSize(file, yield* listFiles())))
        reader.forgetDamage((damage) => work.suspected.includes(damage));
      return null;
    }
    if (!(yield* reader.examine(file, run, this.#pace)).isIntact) work.isIntact = false;
    work.through = run.lastIndex;
    // The work depends on the frames, however small their packs are.
    return Math.ceil((run.length * file.bytes) / storedBytesOf(file));
  }

  /** Finds files that were deleted or cut short. A deleted file that is open can still be read. */
  *checkSizes(): Flow<void> {
    const { files, reader } = this.#archive;
    if (files.length === 0) return;
    const names = yield* listFiles();
    for (const file of files) yield* this.#hasItsSize(file, names);
    for (const { file, hole } of reader.damage) if (hole === null) yield* reader.readContents(file);
  }

  /** Checks that the file exists and is not truncated, and records the damage otherwise. */
  *#hasItsSize(file: ArchiveFile, names: ReadonlySet<string>): Flow<boolean> {
    const { reader } = this.#archive;
    const name = archiveFile(file.id);
    if (!names.has(name)) {
      reader.noteLost(file, 0);
      return false;
    }
    const size = yield* attempt({ kind: "size", file: name });
    if (size.kind !== "sized" || paddedLength(size.bytes) >= storedBytesOf(file)) return true;
    reader.noteUnsound(file, size.bytes);
    return false;
  }
}
