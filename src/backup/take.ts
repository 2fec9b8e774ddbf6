// Assembles the files of a backup from the pieces that a node sends, checks each one, and ends
// with the manifest.

import { type BackupContent, type BackupPiece, versionOf } from "../api/backup-format/files.ts";
import {
  BACKUP_MANIFEST_FILE,
  type BackupManifest,
  encodeBackupManifest,
} from "../api/backup-format/manifest.ts";
import type { ArchivedFile } from "../api/backup-format/source.ts";
import type { BackupHead } from "../api/proto/generated/messages.ts";
import { concat, freeze } from "../core/base/encoding/bytes.ts";
import { exactUtcText } from "../core/base/encoding/utc.ts";
import { encodeUtf8 } from "../core/base/encoding/utf8.ts";
import { Failure } from "../core/base/failure.ts";
import { type BackupCheck, FILE_BYTES_MAX } from "./check.ts";

export class BackupCopy {
  readonly #head: BackupHead;
  readonly #check: BackupCheck;
  #parts: Uint8Array[] = [];
  #waiting = 0;

  constructor(head: BackupHead, check: BackupCheck) {
    this.#head = head;
    this.#check = check;
  }

  /** Returns the file that this piece completes. Throws a Failure if it is damaged. */
  take(piece: BackupPiece): (ArchivedFile & { readonly content: BackupContent }) | null {
    if (piece.kind === "bytes") {
      this.#parts.push(piece.bytes);
      this.#waiting += piece.bytes.length;
      if (this.#waiting <= FILE_BYTES_MAX) return null;
      throw new Failure("the node sent a file over the size limit");
    }
    const [{ name }, bytes] = [piece.file, freeze(concat(this.#parts))];
    this.#parts = [];
    this.#waiting = 0;
    return { name, bytes, content: this.#check.file(name, bytes) };
  }

  /** Returns the last file. `cairn` is the version of this build. */
  end(cairn: string, begunMs: number): ArchivedFile & { readonly manifest: BackupManifest } {
    const check = this.#check;
    const { node: nodeName, clusterId, instanceId, address, term, hasMachine } = this.#head;
    const { baseIndex, lastIndex, lastTerm, startOffset, endOffset } = this.#head;
    const text = encodeBackupManifest({
      version: versionOf(check.files),
      cairn,
      time: exactUtcText(begunMs),
      clusterId,
      nodeName,
      instanceId,
      address,
      term,
      hasMachine,
      baseIndex,
      lastIndex,
      lastTerm,
      startOffset,
      endOffset,
      files: [...check.files],
    });
    const bytes = encodeUtf8(text);
    const manifest = check.end(bytes);
    if (check.missing !== null)
      throw new Failure(`${check.missing}; back up another member instead`);
    return { name: BACKUP_MANIFEST_FILE, bytes: freeze(bytes), manifest };
  }
}
