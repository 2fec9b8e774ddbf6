// Notices a file system without inodes. It refuses new files with the error of a full one.

import { statfs } from "node:fs/promises";

/** A new segment, a checkpoint and a merge need about this many files. */
const INODES_MIN = 16;
/** XFS and ZFS make inodes of free space, so they report none when they are merely full. */
const FREE_BYTES_MIN = 4 * 1024 * 1024;

export class InodeWatch {
  isExhausted = false;
  readonly #directory: string;
  /** Only one call runs at a time, because the disk may hang. */
  #isPolling = false;

  constructor(directory: string) {
    this.#directory = directory;
  }

  async poll(): Promise<void> {
    if (this.#isPolling) return;
    this.#isPolling = true;
    const found = await statfs(this.#directory).catch(() => null);
    this.#isPolling = false;
    // btrfs has no limit, and reports 0 of 0.
    this.isExhausted =
      found !== null &&
      found.files > 0 &&
      found.ffree < INODES_MIN &&
      found.bavail * found.bsize >= FREE_BYTES_MIN;
  }
}
