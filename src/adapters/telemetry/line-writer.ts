// Buffers log lines that cannot be written at once. When the buffer is full, lines are dropped and
// counted. line-outlet.ts writes the bytes.

import type { LineOutlet } from "./line-outlet.ts";

export interface LineWriterOptions {
  /** Size of the buffer. Errors may use a quarter more, and a fatal line always fits. */
  readonly waitingBytesMax?: number;
  /** Called when writing works again, with the number of lines dropped since the last call. */
  readonly onDropped?: (lines: number) => void;
  /** Blocks the thread. Tests replace it. */
  readonly pause?: (ms: number) => void;
}

const WAITING_BYTES_MAX = 1024 * 1024;
/** The most bytes per write, except for one longer line. */
const WRITE_BYTES_MAX = 64 * 1024;
const RETRY_MS = 50;
/** At exit: stop waiting for a reader that takes nothing for this long. */
const EXIT_IDLE_MS_MAX = 1000;
/** At exit: the total time to wait, however slow the reader is. */
const EXIT_MS_MAX = 5000;
const EXIT_RETRY_MS = 5;
const ERROR_LEVEL = 50;
const FATAL_LEVEL = 60;
const NEWLINE = 10;

export class LineWriter {
  readonly #outlet: LineOutlet;
  readonly #options: Required<LineWriterOptions>;
  /** Complete lines, oldest first. */
  readonly #waiting: Buffer[] = [];
  #waitingBytes = 0;
  /** What is left of the current write. */
  #batch: Buffer | null = null;
  /** The system has the batch. How much of it has been written is not known. */
  #isWriting = false;
  #isPausing = false;
  /** The output ends in the middle of a line. */
  #isInLine = false;
  #dropped = 0;
  #unreported = 0;
  #exitMsLeft = EXIT_MS_MAX;

  constructor(outlet: LineOutlet, options: LineWriterOptions = {}) {
    this.#outlet = outlet;
    const defaults = { waitingBytesMax: WAITING_BYTES_MAX, onDropped: () => undefined, pause };
    this.#options = { ...defaults, ...options };
  }

  /** Lines that found no room or could not be written, since the process started. */
  get dropped(): number {
    return this.#dropped;
  }

  /** Takes one line with its newline, and its level as pino's number. Never waits. */
  write(line: string, level: number): void {
    const bytes = Buffer.from(line);
    const waitingBytes = this.#waitingBytes + (this.#batch?.length ?? 0);
    if (waitingBytes + bytes.length > this.#roomFor(level)) {
      this.#drop(1);
      return;
    }
    this.#waiting.push(bytes);
    this.#waitingBytes += bytes.length;
    this.#writeNext();
  }

  /**
   * Call this before the process ends. Writes the buffer for as long as the reader takes it. The
   * system completes a write that it already has.
   */
  flushSync(): void {
    if (this.#isWriting) this.#batch = null;
    for (let idleMs = 0; idleMs < EXIT_IDLE_MS_MAX && this.#exitMsLeft > 0;) {
      this.#batch ??= this.#nextBatch();
      if (this.#batch === null) return;
      try {
        const written = this.#outlet.writeNow(this.#batch);
        this.#hasWritten(written);
        if (written > 0) {
          idleMs = 0;
          continue;
        }
      } catch {
        // The reader is gone, or the disk is full.
        return;
      }
      this.#options.pause(EXIT_RETRY_MS);
      idleMs += EXIT_RETRY_MS;
      this.#exitMsLeft -= EXIT_RETRY_MS;
    }
  }

  #roomFor(level: number): number {
    const { waitingBytesMax } = this.#options;
    if (level >= FATAL_LEVEL) return Number.POSITIVE_INFINITY;
    return level >= ERROR_LEVEL ? waitingBytesMax * 1.25 : waitingBytesMax;
  }

  #writeNext(): void {
    if (this.#isWriting || this.#isPausing) return;
    this.#batch ??= this.#nextBatch();
    if (this.#batch === null) return;
    const batch = this.#batch;
    this.#isWriting = true;
    this.#outlet.write(batch, (error, written) => {
      this.#isWriting = false;
      // flushSync left this batch to the system and went on.
      if (this.#batch !== batch) this.#writeNext();
      else this.#written(error, written);
    });
  }

  #written(error: Error | null, written: number): void {
    if (error !== null) this.#dropBatch();
    else if (written === 0) this.#pause();
    else {
      this.#hasWritten(written);
      if (this.#batch === null && this.#waiting.length === 0) this.#reportDropped();
    }
    this.#writeNext();
  }

  #pause(): void {
    this.#isPausing = true;
    const timer = setTimeout(() => {
      this.#isPausing = false;
      this.#writeNext();
    }, RETRY_MS);
    timer.unref();
  }

  #nextBatch(): Buffer | null {
    if (this.#waiting.length === 0) return null;
    // Starts a new line after one that was cut.
    const lines: Buffer[] = this.#isInLine ? [Buffer.of(NEWLINE)] : [];
    let bytes = 0;
    let count = 0;
    for (const line of this.#waiting) {
      if (count > 0 && bytes + line.length > WRITE_BYTES_MAX) break;
      lines.push(line);
      bytes += line.length;
      count++;
    }
    this.#waiting.splice(0, count);
    this.#waitingBytes -= bytes;
    return lines.length === 1 ? (lines[0] ?? null) : Buffer.concat(lines);
  }

  #hasWritten(bytes: number): void {
    if (this.#batch === null || bytes === 0) return;
    this.#isInLine = this.#batch[bytes - 1] !== NEWLINE;
    this.#batch = bytes === this.#batch.length ? null : this.#batch.subarray(bytes);
  }

  #dropBatch(): void {
    // A newline at the start belongs to the line before.
    const isEnd = (byte: number, at: number) => byte === NEWLINE && at > 0;
    const lines = this.#batch?.filter(isEnd).length ?? 0;
    this.#batch = null;
    this.#drop(lines);
  }

  #drop(lines: number): void {
    this.#dropped += lines;
    this.#unreported += lines;
  }

  #reportDropped(): void {
    const lines = this.#unreported;
    if (lines === 0) return;
    this.#unreported = 0;
    this.#options.onDropped(lines);
  }
}

function pause(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}
