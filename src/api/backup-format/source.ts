// A backup as its readers see it, whether it comes from a tar file, a bucket or a node.

import type { FrozenBytes } from "../../core/base/encoding/bytes.ts";
import type { BackupManifest } from "./manifest.ts";

export interface ArchivedFile {
  readonly name: string;
  readonly bytes: FrozenBytes;
}

export interface BackupSource {
  /** In order, the manifest last. */
  readonly files: Iterable<ArchivedFile> | AsyncIterable<ArchivedFile>;
  /** The size of all files; null if it is not known in advance. */
  readonly bytes: number | null;
  /** Null if it is read last. */
  readonly manifest: BackupManifest | null;
}
