// The disk of a simulated computer as observers see it, and what a crash does to it.

/** The files of a disk by name. */
export type DiskImage = ReadonlyMap<string, Uint8Array>;

/** The state of a simulated disk. All answers hold only for the current event. */
export interface DiskView {
  /** Counts the crashes of the computer. A crash may change earlier answers. */
  readonly crashes: number;
  /** Something that the node needs cannot be read as it was written. */
  readonly isDamaged: boolean;
  /** Whether no file was deleted, cut short or forged, and no write was lost. Bits may have flipped. */
  readonly hasOnlyRot: boolean;
  /** The disk has acknowledged an operation that it did not do. */
  readonly hasLied: boolean;
  /** The disk has held bytes with valid checksums that were not written there. */
  readonly hasForeignBytes?: boolean;
  /** A read has returned a wrong byte since the node last started. */
  readonly hasMisread: boolean;
  readonly errors?: {
    /** Injected errors and wrong reads. A missing file or a lack of space is none. */
    readonly metEver: number;
    /** Failed and wrong reads since the node last started. */
    readonly badReads: number;
  };
  /** Operations have been submitted and are not complete. */
  readonly isBusy: boolean;
  /** The disk is small, or other programs have filled it. */
  readonly isBounded?: boolean;
  /**
   * Whether the file exists. After a power loss, a file whose name the disk had confirmed and lost
   * counts as existing until a node starts.
   */
  has(file: string): boolean;
  /** The names of all files that a node would see now. */
  readonly files: readonly string[];
  /** Whether a power loss now would leave bytes [start, end) of the file as they are. */
  survivesPowerLoss(file: string, start: number, end: number): boolean;
  /** What a node that starts now would read. Copies all files. */
  readImage(): DiskImage;
  /** What the worst possible power loss would leave. Copies all files. */
  durableImage(): ReadonlyMap<string, Uint8Array>;
  /** Everything that was written, durable or not, readable or not. Copies all files. */
  writtenImage(): ReadonlyMap<string, Uint8Array>;
}

/**
 * "process": the process ends and its disk completes what was submitted. "power": the disk loses
 * what is not durable.
 */
export type CrashKind = "process" | "power";

/** What a disk lost in a crash. */
export interface CrashLoss {
  /** Bytes of writes that can no longer be read. */
  readonly lostBytes: number;
  /** Writes of which only some sectors survived. */
  readonly tornWrites: number;
  /** Creates, renames and unlinks that were undone. */
  readonly lostNames: number;
}
