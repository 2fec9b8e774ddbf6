// A log without a node, for commands that read a data directory or create one. It runs the same
// machine as a node, and turns its events into tasks and promises. The caller must hold the
// directory's lock (data-lock.ts).

import { freeze } from "../../core/base/encoding/bytes.ts";
import { crc32c } from "../../core/base/encoding/crc32c.ts";
import type { Instant, LogIndex, WriteId } from "../../core/base/ids.ts";
import type { Membership } from "../../core/entries/cluster-members.ts";
import type { Entry, EntryHead, LogWrite } from "../../core/entries/entry.ts";
import type { Codecs } from "../../core/entries/kafka-batch.ts";
import type { ArchiveLoss } from "../../core/log/archive/file-reader.ts";
import type { ArchiveGap, Hole } from "../../core/log/archive/gaps.ts";
import type { ArchiveSummary, StartOf } from "../../core/log/archive/summary.ts";
import type { Checkpoint } from "../../core/log/format/checkpoint.ts";
import { Log } from "../../core/log/log.ts";
import type {
  Identity,
  LogBase,
  LogEvent,
  LogOpened,
  LogOptions,
  LogOutput,
  LogRead,
  LogReceived,
  LogStatus,
  OpenRefusal,
  ReadFrom,
} from "../../core/log/protocol.ts";
import { describeRefusal } from "../../core/node/explanations.ts";
import type { Disk } from "../../core/ports/disk.ts";
import { keptFromIn, startOffsetIn } from "../../core/state/checkpoint.ts";
import { packPolicyIn } from "../../core/state/pack-policy.ts";
import { PRODUCERS_MAX } from "../../core/state/producers.ts";
import { keptFromAfter } from "../../core/state/replay.ts";
import { finish, type Procedure } from "./procedure.ts";

const MIB = 1024 * 1024;

/** Bytes of entries per read. */
export const READ_BYTES_MAX = MIB;

/** An agent's default sizes; a directory created with them can be opened with any others. */
export function optionsWith(identity: Identity, codecs: Codecs): LogOptions {
  const segmentBytesMax = 64 * MIB;
  const indexEntriesMax = segmentBytesMax / 1024;
  const sizes = { segmentBytesMax, indexEntriesMax, preallocateBytes: MIB, cacheBytesMax: MIB };
  return {
    identity,
    ...sizes,
    codecs,
    startOffsetIn,
    keptFromIn,
    keptFromAfter: (left) => keptFromAfter(PRODUCERS_MAX, left),
  };
}

/** What is wrong with the directory or its disk, as text for people. */
export class OfflineLogError extends Error {
  override readonly name = "OfflineLogError";
  /** Set if the directory cannot be used as it is. */
  readonly refusal: OpenRefusal | null;

  constructor(what: string, refusal: OpenRefusal | null = null) {
    super(what);
    this.refusal = refusal;
  }
}

export interface KeptFrames {
  readonly entries: readonly Entry[];
  readonly through: LogIndex;
  readonly holes: readonly Hole[];
}

export interface OpenedLog {
  readonly log: OfflineLog;
  readonly opened: LogOpened;
}

type Waiting = (output: LogOutput) => boolean;

export class OfflineLog {
  readonly #log: Log;
  readonly #disk: Disk;
  /** Whether an output ends the wait of the current task; null if no task waits. */
  #waiting: Waiting | null = null;
  #trouble: OfflineLogError | null = null;
  #wake: () => void = () => undefined;
  #ids = 0;

  private constructor(disk: Disk, options: LogOptions) {
    this.#disk = disk;
    this.#log = new Log(options);
    disk.attach({
      diskDone: (opId, result) => this.#step({ kind: "disk-done", opId, result }),
    });
  }

  static open(disk: Disk, options: LogOptions): Promise<OpenedLog> {
    return finish(OfflineLog.opening(disk, options));
  }

  /** Opens an existing directory, or initializes an empty one. Throws OfflineLogError. */
  static *opening(disk: Disk, options: LogOptions): Procedure<OpenedLog> {
    const log = new OfflineLog(disk, options);
    let opened: LogOpened | null = null;
    yield* log.#until({ kind: "open" }, (output) => {
      opened = output.opened;
      return opened !== null;
    });
    if (opened === null) throw new OfflineLogError("the log was not opened");
    return { log, opened };
  }

  /** Entries whose bodies are corrupt, ascending; none unless the options allow them. */
  get corruptEntries(): readonly EntryHead[] {
    return this.#log.corruptEntries.map(({ head }) => head);
  }

  /** The entries from `from` to `last`: as many as fit into READ_BYTES_MAX, at least one. */
  async entries(from: LogIndex, last: LogIndex): Promise<readonly Entry[]> {
    return (await finish(this.reading({ kind: "index", index: from }, last))).entries;
  }

  /** Reads the next archived frames of a range; the rest follow `through`. It skips holes, and lists them. */
  async frames({ after, last, only }: ArchiveGap, startOf?: StartOf): Promise<KeptFrames> {
    const from = { kind: "kept", after, startOf, only, passesHoles: true } as const;
    const { entries, through = last, holes = [] } = await finish(this.reading(from, last));
    return { entries, through, holes };
  }

  /** What the archive is known to lack. */
  get archiveGaps(): readonly ArchiveGap[] {
    return this.#log.archiveGaps;
  }

  get archiveLosses(): readonly ArchiveLoss[] {
    return this.#log.archiveLosses;
  }

  get summary(): ArchiveSummary {
    return this.#log.summary;
  }

  get status(): LogStatus {
    return this.#log.status();
  }

  /** Returns the index after which the log wants frames; null if it has all up to the checkpoint. */
  beginFrames(summary: ArchiveSummary, { at, state }: Checkpoint): Procedure<LogIndex | null> {
    const target = { kind: "snapshot", at, packPolicy: packPolicyIn(state) } as const;
    return this.#wanted((readId) => ({ kind: "begin-frames", readId, summary, target }));
  }

  /** Returns the same. */
  addFrames(
    after: LogIndex,
    through: LogIndex,
    entries: readonly Entry[],
  ): Procedure<LogIndex | null> {
    return this.#wanted((readId) => ({ kind: "frames", readId, after, through, entries }));
  }

  *#wanted(event: (readId: number) => LogEvent): Procedure<LogIndex | null> {
    const answer = yield* this.#baseRead(event);
    if (answer.kind !== "frames") throw failed("writing the archive", answer);
    return answer.wanted?.after ?? null;
  }

  *reading(place: ReadFrom, last: LogIndex): Procedure<Extract<LogRead, { kind: "entries" }>> {
    const readId = ++this.#ids;
    let read: LogRead | undefined;
    yield* this.#until(
      { kind: "read", readId, from: place, lastIndex: last, bytesMax: READ_BYTES_MAX },
      ({ reads }) => {
        read = reads.find((each) => each.readId === readId);
        return read !== undefined;
      },
    );
    if (read === undefined || read.kind === "failed")
      throw failed(`reading up to entry ${last}`, read);
    return read;
  }

  /** The checkpoint with which the log begins; null if it begins with its first entry. */
  base(): Promise<Checkpoint | null> {
    return finish(this.#base());
  }

  *#base(): Procedure<Checkpoint | null> {
    const named = yield* this.#baseRead((readId) => ({ kind: "read-base", readId }));
    if (named.kind === "none") return null;
    if (named.kind !== "base") throw failed("reading the base", named);
    const { at, stateBytes, stateCrc } = named.base;
    const state = new Uint8Array(stateBytes);
    for (let position = 0; position < stateBytes; position += READ_BYTES_MAX) {
      const { index } = at;
      const part = yield* this.#baseRead((readId) => {
        return { kind: "read-base-part", readId, index, position, length: READ_BYTES_MAX };
      });
      if (part.kind !== "part") throw failed("reading the base", part);
      state.set(part.bytes, position);
    }
    if (crc32c(state) !== stateCrc) throw new OfflineLogError("the base checkpoint is damaged");
    return { at, state: freeze(state) };
  }

  *#baseRead(event: (readId: number) => LogEvent): Procedure<LogBase> {
    const readId = ++this.#ids;
    let base: LogBase | undefined;
    yield* this.#until(event(readId), ({ bases }) => {
      base = bases.find((each) => each.readId === readId);
      return base !== undefined;
    });
    if (base === undefined) throw failed("reading the base", base);
    return base;
  }

  /**
   * Replaces the whole log, which then begins with this checkpoint; `membership` is that of its
   * state.
   */
  *installing({ at, state }: Checkpoint, membership: Membership): Procedure {
    const base = { at, stateBytes: state.length, stateCrc: crc32c(state) };
    for (let position = 0, isWhole = false; !isWhole; position += READ_BYTES_MAX) {
      const bytes = freeze(state.subarray(position, position + READ_BYTES_MAX));
      isWhole = position + bytes.length === state.length;
      yield* this.#receive({ kind: "receive-base", base, position, bytes }, isWhole);
    }
    const install = { at, state, membership };
    yield* this.writing({ hardState: null, install, truncateFrom: null, entries: [] });
  }

  /**
   * Returns when the bytes are written; with `isLast` when all of them are durable and verified.
   */
  *#receive(event: LogEvent, isLast: boolean): Procedure {
    let answer: LogReceived | undefined;
    yield* this.#until(event, ({ received }) => {
      answer = received.find(({ kind }) => !isLast || kind !== "part");
      return answer !== undefined;
    });
    if (answer?.kind === "broken") throw new OfflineLogError("the base cannot be written");
  }

  write(write: Omit<LogWrite, "writeId">): Promise<void> {
    return finish(this.writing(write));
  }

  /** Returns when the write is durable. */
  *writing(write: Omit<LogWrite, "writeId">): Procedure {
    const writeId = ++this.#ids as WriteId;
    const event: LogEvent = { kind: "write", write: { ...write, writeId } };
    yield* this.#until(event, ({ persisted }) => persisted !== null && persisted >= writeId);
  }

  /** Written before `close` resolves, so that the next opening has less to read. */
  checkpoint({ at, state }: Checkpoint): void {
    this.#step({ kind: "checkpoint", at, state });
  }

  close(): Promise<void> {
    return finish(this.closing());
  }

  /** Closes the directory as a clean stop does. */
  *closing(): Procedure {
    yield* this.#until({ kind: "close" }, ({ closed }) => closed);
  }

  *#until(event: LogEvent, isIt: Waiting): Procedure {
    this.#waiting = isIt;
    this.#trouble = null;
    this.#step(event);
    const woken = () =>
      new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    while (this.#waiting !== null) yield woken;
    if (this.#trouble !== null) throw this.#trouble;
  }

  #step(event: LogEvent): void {
    // Time never passes here: a full disk is an error, and is not tried again.
    this.#log.step(0 as Instant, event);
    for (let output = this.#log.takeOutput(); output !== null; output = this.#log.takeOutput()) {
      const trouble = errorIn(output);
      if (this.#waiting !== null && (trouble !== null || this.#waiting(output))) {
        this.#waiting = null;
        this.#trouble = trouble;
        this.#wake();
      }
      for (const operation of output.operations) this.#disk.submit(operation);
    }
  }
}

function errorIn({ refused, poisoned, room }: LogOutput): OfflineLogError | null {
  const refusal = poisoned === null ? refused : ({ kind: "disk-failed", fault: poisoned } as const);
  if (refusal !== null) return new OfflineLogError(describeRefusal(refusal), refusal);
  return room === "full" ? new OfflineLogError("the disk is full") : null;
}

function failed(what: string, answer: LogRead | LogBase | undefined): OfflineLogError {
  const why = answer?.kind === "failed" ? JSON.stringify(answer.fault) : "no answer";
  return new OfflineLogError(`${what}: ${why}`);
}
