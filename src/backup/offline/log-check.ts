// Checks the directory of a stopped node: every frame, that entries and segments follow each other,
// every index, seal and checkpoint, and what an opening would report and change. Returns its
// findings with their severity; prints and changes nothing.

import { Failure } from "../../core/base/failure.ts";
import type { LogIndex, Position } from "../../core/base/ids.ts";
import {
  type EntryHead,
  isSamePoint,
  type LogPoint,
  pointAfter,
} from "../../core/entries/entry.ts";
import { decodeCatalogue, type Seals } from "../../core/log/format/catalogue.ts";
import { decodeCheckpoint } from "../../core/log/format/checkpoint.ts";
import { digestAfter, NO_DIGEST } from "../../core/log/format/digest.ts";
import {
  ARCHIVE_MANIFESTS,
  baseOfSeal,
  baseOfTopics,
  CATALOGUE_FILE,
  checkpointFile,
  HARD_STATE_FILE,
  indexFile,
  indexOfCheckpoint,
  MANIFEST_FILE,
  sealFile,
  storeFile,
} from "../../core/log/format/file-names.ts";
import { decodeHardState, HARD_STATE_FILE_BYTES } from "../../core/log/format/hard-state.ts";
import { IndexTable } from "../../core/log/format/index-file.ts";
import { describeDifference, type Manifest } from "../../core/log/format/manifest.ts";
import { decodeSeal, type Seal } from "../../core/log/format/seal.ts";
import type { StoreScan } from "../../core/log/recovery/store-scan.ts";
import { describeRefusal } from "../../core/node/explanations.ts";
import { describeOffsets } from "../../core/state/placed-spans.ts";
import { archivedFrames, describeRange } from "./archived-frames.ts";
import type { LogFiles } from "./log-files.ts";
import type { OfflineLog } from "./offline-log.ts";
import { tryOpening } from "./trial-opening.ts";

export interface LogFinding {
  /**
   * "note": normal after a crash, the next start corrects it. "repair": wrong, but rebuilt from
   * intact data. "hole": the body of an entry is corrupt, and everything else is intact, so that a
   * peer can restore it. "damage": acknowledged entries are lost or wrong in this directory.
   */
  readonly level: "note" | "repair" | "hole" | "damage";
  readonly file: string;
  readonly position: number;
  readonly what: string;
}

export interface Checked {
  readonly manifest: Manifest | null;
  readonly findings: readonly LogFinding[];
  readonly segments: number;
  /** What lies before the first segment. */
  readonly archive: { readonly files: number; readonly bytes: number; readonly entries: number };
  readonly entries: number;
  readonly bytes: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** Files that the next start would change. */
  readonly opening: readonly string[];
}

export async function checkLog(
  files: LogFiles,
  advance: (bytes: number) => void,
): Promise<Checked> {
  const check = new Check(files, advance);
  return await check.run();
}

class Check {
  readonly #files: LogFiles;
  readonly #advance: (bytes: number) => void;
  readonly #findings: LogFinding[] = [];
  /** Log positions of the checkpoints whose entries were not read yet. */
  readonly #checkpoints = new Map<number, LogPoint>();
  #point: LogPoint | null = null;
  #entries = 0;
  #bytes = 0;
  #truncateFrom: LogIndex | null = null;
  #catalogue: Seals = new Map();

  constructor(files: LogFiles, advance: (bytes: number) => void) {
    this.#files = files;
    this.#advance = advance;
  }

  async run(): Promise<Checked> {
    const manifest = await this.#manifest();
    await this.#hardState();
    await this.#readCheckpoints();
    if (manifest !== null) await this.#readCatalogue(manifest);
    const archive = { ...this.#files.archive, entries: await this.#archive() };
    const { bases } = this.#files;
    for (const [at, base] of bases.entries()) {
      await this.#segment(base, manifest, bases[at + 1] ?? null);
    }
    const lastIndex = this.#point?.index ?? 0;
    for (const [index] of this.#checkpoints) {
      // Checkpoints before the first segment are kept for a restore to their time.
      if (index <= lastIndex || index < (bases[0] ?? 1)) continue;
      const what = "the checkpoint's entry is not in the log";
      this.#find("note", checkpointFile(index as LogIndex), 0, what);
    }
    const opening = manifest === null ? [] : await this.#rehearse(manifest);
    return {
      manifest,
      findings: this.#findings,
      segments: bases.length,
      archive,
      entries: this.#entries,
      bytes: this.#bytes,
      firstIndex: bases[0] ?? 0,
      lastIndex,
      opening,
    };
  }

  #find(level: LogFinding["level"], file: string, position: number, what: string): void {
    // The opening stops at the first damage, which the scan has usually found already.
    const isKnown = this.#findings.some((found) => found.file === file && found.level === level);
    if (!isKnown || level !== "damage") this.#findings.push({ level, file, position, what });
  }

  async #manifest(): Promise<Manifest | null> {
    const manifest = await this.#files.manifest();
    if (manifest === null) {
      this.#find(
        "damage",
        MANIFEST_FILE,
        0,
        "is missing or cannot be read: it says to which node the log belongs",
      );
    } else if (manifest.differs !== undefined) {
      this.#find("damage", MANIFEST_FILE, 400, describeDifference(manifest.differs));
    }
    return manifest;
  }

  async #hardState(): Promise<void> {
    const file = HARD_STATE_FILE;
    if (!this.#files.sizes.has(file)) {
      this.#find("damage", file, 0, "is missing: it records this node's votes");
      return;
    }
    const decoded = decodeHardState(await this.#files.read(file, 0, HARD_STATE_FILE_BYTES));
    if (decoded.kind === "hard-state") this.#truncateFrom = decoded.state.truncateFrom;
    else this.#find("damage", file, 0, "cannot be read: it records this node's votes");
  }

  async #readCheckpoints(): Promise<void> {
    for (const file of this.#files.sizes.keys()) {
      const index = indexOfCheckpoint(file);
      if (index === null) continue;
      const checkpoint = decodeCheckpoint(await this.#files.readWhole(file));
      if (checkpoint?.at.index === index) this.#checkpoints.set(index, checkpoint.at);
      else this.#find("repair", file, 0, "the checkpoint cannot be read: an older one is used");
    }
  }

  async #readCatalogue({ identity }: Manifest): Promise<void> {
    const file = CATALOGUE_FILE;
    if (!this.#files.sizes.has(file)) return;
    const { seals, end } = decodeCatalogue(await this.#files.readWhole(file), identity);
    this.#catalogue = seals;
    if (end === null) this.#find("repair", file, 0, "the catalogue cannot be read to its end");
  }

  /** Returns the number of intact entries. */
  async #archive(): Promise<number> {
    let [count, bytes] = [0, 0];
    const report = ({ archiveLosses }: OfflineLog) => {
      for (const { file, position, range } of archiveLosses)
        this.#find("hole", file, position, `the archive lacks ${describeRange(range)}`);
    };
    try {
      for await (const { entries } of archivedFrames(this.#files, 1, report)) {
        count += entries.length;
        for (const { frame } of entries) bytes += frame.length;
        this.#advance(bytes);
      }
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      this.#find("damage", ARCHIVE_MANIFESTS[0], 0, error.message);
    }
    return count;
  }

  async #segment(base: LogIndex, manifest: Manifest | null, next: LogIndex | null): Promise<void> {
    const file = storeFile(base);
    const header = await this.#files.header(base);
    if (header === null) {
      const what = "its header cannot be read";
      this.#find(next === null && this.#point !== null ? "note" : "damage", file, 0, what);
      return;
    }
    const { before } = header;
    const id = manifest?.identity;
    if (id !== undefined && header.clusterId !== id.clusterId) {
      this.#find("damage", file, 32, "it is a segment of another cluster");
    }
    if (this.#point !== null && !isSamePoint(before, this.#point)) {
      const what = `it does not continue after entry ${this.#point.index}`;
      this.#find("damage", file, 0, what);
    }
    const table = new IndexTable();
    let digest = NO_DIGEST;
    const visit = (head: EntryHead, position: Position, isCorrupt: boolean) => {
      if (isCorrupt) this.#find("hole", file, position, describeCorrupt(head));
      table.append(head.offset - before.endOffset, position);
      digest = digestAfter(digest, head);
      this.#passCheckpoint(head);
      this.#entries++;
    };
    const archived = this.#files.archive.bytes;
    const passed = async (bytes: number) => this.#advance(archived + this.#bytes + bytes);
    const truncateFrom = this.#truncateFrom;
    const scan = await this.#files.scan(base, header, { truncateFrom, visit, passed });
    this.#bytes += this.#files.sizes.get(file) ?? 0;
    this.#point = scan.point;
    this.#judge(file, scan, next);
    await this.#index(base, table, manifest?.cleanStop != null);
    if (this.#files.sizes.has(sealFile(base))) await this.#seal(base, scan, digest);
  }

  #judge(file: string, { verdict, end, point }: StoreScan, next: LogIndex | null): void {
    if (verdict.kind === "clean") return;
    const isLast = next === null;
    if (verdict.kind === "torn-tail" && next === point.index + 1) {
      this.#find(
        "note",
        file,
        end,
        "the bytes after its last entry are not an entry, and are never read",
      );
      return;
    }
    if (verdict.kind === "torn-tail" && (isLast || this.#truncateFrom !== null)) {
      const bytes = verdict.tornEnd - end;
      const what = `${bytes} bytes of a write that was never acknowledged: ${verdict.what}`;
      this.#find("note", file, end, what);
    } else this.#find("damage", file, end, verdict.what);
  }

  async #index(base: LogIndex, table: IndexTable, wasClean: boolean): Promise<void> {
    const file = indexFile(base);
    if (!this.#files.sizes.has(file)) {
      this.#find("note", file, 0, "the index is missing: it is rebuilt");
      return;
    }
    const expected = table.used;
    const found = await this.#files.read(file, 0, expected.length);
    const at = expected.findIndex((byte, place) => byte !== found[place]);
    if (at < 0) return;
    const slot = Math.floor(at / 12);
    const what = `entry ${base + slot} is not where the index says`;
    // The active segment's index may contain anything after a crash.
    const isActive = base === this.#files.bases.at(-1);
    this.#find(isActive && !wasClean ? "note" : "repair", file, slot * 12, what);
  }

  async #seal(base: LogIndex, scan: StoreScan, digest: number): Promise<void> {
    const file = sealFile(base);
    const isRight = ({ last, end, digest: sealed }: Seal) =>
      isSamePoint(last, scan.point) && end === scan.end && sealed === digest;
    const seal = decodeSeal(await this.#files.readWhole(file));
    if (seal === null) this.#find("repair", file, 0, "the seal cannot be read");
    else if (!isRight(seal)) {
      this.#find("repair", file, 0, "the seal does not match the entries in the store");
    }
    const catalogued = this.#catalogue.get(base);
    if (catalogued !== undefined && !isRight(catalogued)) {
      const what = `its seal of segment ${base} does not match the entries in the store`;
      this.#find("repair", CATALOGUE_FILE, 0, what);
    }
  }

  #passCheckpoint(head: EntryHead): void {
    const at = this.#checkpoints.get(head.index);
    if (at === undefined) return;
    this.#checkpoints.delete(head.index);
    if (isSamePoint(at, pointAfter(head))) return;
    const what = "the checkpoint does not match its entry in the log";
    this.#find("damage", checkpointFile(head.index), 0, what);
  }

  /** What the log machine itself reports on opening; new problems are findings, too. */
  async #rehearse({ identity }: Manifest): Promise<readonly string[]> {
    const { refused, changed } = await tryOpening(this.#files, identity);
    if (refused?.kind === "damaged") {
      const { file, position, what } = refused.damage;
      this.#find("damage", file, position, what);
    } else if (refused !== null) this.#find("damage", MANIFEST_FILE, 0, describeRefusal(refused));
    return refused === null ? changed.filter((file) => !isRoutine(file)) : [];
  }
}

function describeCorrupt({ index, kind, offset, count }: EntryHead): string {
  const whose = count === 0 ? kind : describeOffsets(offset, offset + count);
  return `the body of entry ${index} (${whose}) does not match its checksum`;
}

/** Every start writes these files. */
function isRoutine(file: string): boolean {
  const isOfEach =
    [HARD_STATE_FILE, ...ARCHIVE_MANIFESTS].includes(file) || file.startsWith(MANIFEST_FILE);
  const isCache = file.startsWith(CATALOGUE_FILE) || baseOfTopics(file) !== null;
  return isOfEach || isCache || baseOfSeal(file) !== null;
}
