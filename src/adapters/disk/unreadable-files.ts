// Files of the log that exist but cannot be read: wrong permissions, a bad sector, a network disk
// that is not available. The reader gets the system's error. Here the operator gets one notice for
// each file, and the same bytes are read again until that succeeds.

import type { DiskOperation } from "../../core/base/disk.ts";
import type { Telemetry } from "../../core/ports/telemetry.ts";
import { SharedInterval } from "../shared-interval.ts";

export type DiskRead = Extract<DiskOperation, { kind: "read-at" }>;

const POLL_INTERVAL_MS = 5000;
const REMEDY =
  "correct the file's permissions; if the disk fails, keep it, and start with an empty directory on " +
  "a new one only if the other members have a majority without this one";

export class UnreadableFiles {
  readonly #telemetry: Telemetry;
  readonly #read: (read: DiskRead) => Promise<unknown>;
  readonly #files = new Map<string, { readonly read: DiskRead; readonly why: string }>();
  #interval: SharedInterval | null = null;
  #isPolling = false;

  /** `read` rejects with the system's error. */
  constructor(telemetry: Telemetry, read: (read: DiskRead) => Promise<unknown>) {
    this.#telemetry = telemetry;
    this.#read = read;
  }

  /** For the node's status; null if every file was readable that was tried. */
  get trouble(): string | null {
    const [first] = this.#files;
    if (first === undefined) return null;
    const [file, { why }] = first;
    const others = this.#files.size === 1 ? "" : `, and ${this.#files.size - 1} more files`;
    return `${file} cannot be read: ${why}${others}`;
  }

  failed(read: DiskRead, error: unknown): void {
    // It was trimmed meanwhile.
    if (isGone(error) || this.#files.has(read.file)) return;
    const why = error instanceof Error ? error.message : String(error);
    this.#files.set(read.file, { read, why });
    const facts = { file: read.file, why, remedy: REMEDY };
    this.#telemetry.notice({ level: "error", what: "file-unreadable", facts });
    this.#interval ??= new SharedInterval(POLL_INTERVAL_MS, () => void this.poll());
  }

  /** Tries each of them again; does nothing while another attempt is in progress. */
  async poll(): Promise<void> {
    if (this.#isPolling) return;
    this.#isPolling = true;
    for (const [file, { read }] of this.#files) {
      try {
        await this.#read(read);
        this.#telemetry.notice({ level: "info", what: "file-readable", facts: { file } });
        this.#files.delete(file);
      } catch (error) {
        if (isGone(error)) this.#files.delete(file);
      }
    }
    this.#isPolling = false;
    if (this.#files.size === 0) this.close();
  }

  close(): void {
    this.#interval?.stop();
    this.#interval = null;
  }
}

function isGone(error: unknown): boolean {
  return (error as NodeJS.ErrnoException | null)?.code === "ENOENT";
}
