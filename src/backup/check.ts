// Checks a backup while its files are read or written: every checksum, that entries follow each
// other, the state of the base checkpoint, and finally the manifest against all of it. `cairn
// backup`, `cairn backup verify` and `cairn restore` use it. It keeps one file in memory, and the
// state after the entries so far.

import {
  type BackupContent,
  BackupDamage,
  type BackupOwner,
  BackupReader,
} from "../api/backup-format/files.ts";
import {
  BACKUP_MANIFEST_FILE,
  type BackedUpFile,
  type BackupManifest,
  decodeBackupManifest,
  hexOfCrc,
} from "../api/backup-format/manifest.ts";
import type { FrozenBytes } from "../core/base/encoding/bytes.ts";
import { crc32c } from "../core/base/encoding/crc32c.ts";
import { decodeUtf8 } from "../core/base/encoding/utf8.ts";
import { Failure } from "../core/base/failure.ts";
import { LOG_START, type LogPoint, partitionOf } from "../core/entries/entry.ts";
import { PRODUCERS_MAX } from "../core/state/producers.ts";
import { State } from "../core/state/state.ts";
import {
  describeTrims,
  FrameRuns,
  outstanding,
  type TopicTrim,
  trimsOfAll,
} from "./offline/base-records.ts";

/**
 * The largest file that is accepted, because it is checked in memory. Backups have smaller ones.
 */
export const FILE_BYTES_MAX = 2 * 1024 * 1024 * 1024;

export class BackupCheck {
  readonly #sha256Of: (bytes: Uint8Array) => string;
  readonly #producersMax: number;
  readonly #reader: BackupReader;
  readonly #files: BackedUpFile[] = [];
  #state: State;
  #base: LogPoint = LOG_START;
  #baseTrims: readonly TopicTrim[] = [];
  readonly #runs = new FrameRuns();
  #entries = 0;
  #bytes = 0;

  /** `owner` is null if it is not known yet whose backup it is. */
  constructor(
    owner: BackupOwner | null,
    sha256Of: (bytes: Uint8Array) => string,
    producersMax = PRODUCERS_MAX,
  ) {
    this.#sha256Of = sha256Of;
    this.#producersMax = producersMax;
    this.#state = State.empty(producersMax);
    this.#reader = new BackupReader(owner);
  }

  /** In order. */
  get files(): readonly BackedUpFile[] {
    return this.#files;
  }

  get entries(): number {
    return this.#entries;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get point(): LogPoint {
    return this.#reader.point;
  }

  /** The state after all entries so far, without a user's state machine. */
  get state(): State {
    return this.#state;
  }

  /** Trims that remove the records before the base that the backup lacks. */
  get baseTrims(): readonly TopicTrim[] {
    return this.#baseTrims;
  }

  /** Checks the next file; throws a Failure that names the wrong byte. */
  file(name: string, bytes: FrozenBytes): BackupContent {
    const content = explained(() => this.#reader.read(name, bytes));
    if ("checkpoint" in content) {
      const { at, state } = content.checkpoint;
      const restored = State.restore(this.#producersMax, at, state);
      if (restored === null) throw new Failure(`${name}: its state cannot be read`);
      // The base follows the earlier ones.
      this.#state = restored;
      this.#base = at;
      this.#baseTrims = trimsOfAll(restored);
    } else if (content.kind === "frames") {
      this.#runs.add(content.entries);
      this.#entries += content.entries.length;
      if (!this.#reader.lacksFrames) this.#baseTrims = this.#runs.trims(this.#state);
    } else if (content.kind === "entries") {
      for (const entry of content.entries) {
        this.#state.append(entry);
        this.#state.commit(entry.index, () => undefined);
      }
      this.#state.release(this.#state.committed.index);
      this.#entries += content.entries.length;
    }
    this.#bytes += bytes.length;
    const sha256 = this.#sha256Of(bytes);
    this.#files.push({ name, bytes: bytes.length, crc32c: hexOfCrc(crc32c(bytes)), sha256 });
    return content;
  }

  /** Takes the last file, the manifest, which must agree with the others. */
  end(bytes: Uint8Array): BackupManifest {
    const manifest = manifestIn(bytes);
    const { lastIndex, lastTerm, endOffset, baseIndex, files, startOffset } = manifest;
    const { index, term, endOffset: end } = this.point;
    const { clusterId, instanceId } = this.#reader.owner ?? manifest;
    const claims: readonly (readonly [string, unknown, unknown])[] = [
      ["cluster", manifest.clusterId, clusterId],
      ["instance", manifest.instanceId, instanceId],
      ["number of files", files.length, this.#files.length],
      ["base", baseIndex, this.#base.index],
      ["last entry", lastIndex, index],
      ["last term", lastTerm, term],
      ["end offset", endOffset, end],
      ["start offset", startOffset, this.#state.startOffset],
    ];
    for (const [what, claimed, found] of claims) {
      if (claimed !== found) throw contradicted(`${what} ${claimed}, but the files have ${found}`);
    }
    if (this.#reader.lacksFrames) throw contradicted("nothing of the last archived frames");
    for (const [nth, claimed] of files.entries()) {
      const found = this.#files[nth];
      for (const part of ["name", "bytes", "crc32c", "sha256"] as const) {
        if (found?.[part] === claimed[part]) continue;
        throw contradicted(
          `${claimed.name}: ${part} ${claimed[part]}, but it has ${found?.[part]}`,
        );
      }
    }
    return manifest;
  }

  /**
   * Records that readers should have and that are missing from the backup, as text for people; null
   * if none are. Then the node had lost its oldest files.
   */
  get missing(): string | null {
    return this.missingIn(() => true);
  }

  /** Like `missing`, for some topics. */
  missingIn(isWanted: (topic: string | undefined) => boolean): string | null {
    const { topics } = this.#state;
    const trims = this.trims.filter((control) =>
      isWanted(topics.placeOf(partitionOf({ control }))?.topic),
    );
    const lost = describeTrims(trims, this.#state);
    if (lost.length === 0) return null;
    return `records ${lost.join(", ")} are missing: the node had lost its oldest files`;
  }

  /** Trims that let the partitions of topics begin after their missing records. */
  get trims(): readonly TopicTrim[] {
    return outstanding(this.#baseTrims, this.#state);
  }
}

export function manifestIn(bytes: Uint8Array): BackupManifest {
  return explained(() => decodeBackupManifest(decodeUtf8(bytes) ?? ""));
}

function explained<Result>(read: () => Result): Result {
  try {
    return read();
  } catch (error) {
    throw error instanceof BackupDamage ? new Failure(error.message) : error;
  }
}

function contradicted(what: string): Failure {
  return new Failure(`${BACKUP_MANIFEST_FILE} says ${what}`);
}
