// Creates a data directory with a cluster of one node from another cluster's log: the entries, an
// entry that records where they are from, and the new membership. `cairn recover` and `cairn
// restore` both use it, with different sources.

import { randomBytes } from "node:crypto";
import path from "node:path";
import { writeNewFile } from "../adapters/disk/durable-files.ts";
import { FileDisk } from "../adapters/disk/file-disk.ts";
import { chooseIndex } from "../adapters/disk/index-maps.ts";
import type { BackupContent } from "../backup/format/files.ts";
import type { LogIndex } from "../base/ids.ts";
import { controlDraft } from "../entries/control.ts";
import {
  type Control,
  type Entry,
  headOf,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../entries/entry.ts";
import { type Founding, timeOfFirstTerm } from "../entries/founding.ts";
import type { Checkpoint } from "../log/format/checkpoint.ts";
import { sealFrame } from "../log/format/frame.ts";
import type { Identity } from "../log/protocol.ts";
import {
  foundingAfter,
  type Refounding,
  refoundingEntries,
} from "../node/membership/restored-cluster.ts";
import { decodeCheckpoint } from "../state/checkpoint.ts";
import { CommandError, describeError } from "../terminal/exit.ts";
import { LogCopy } from "./log-copy.ts";
import { fillDirectory } from "./new-directory.ts";
import { OfflineLog, offlineOptions } from "./offline-log.ts";

/** In the new directory, with the same content as the entry of kind "recovered". */
const RECORD_FILE = "recovered.json";

/**
 * The end of the new log. Its `record` must have no paths, because these mean nothing on another
 * machine.
 */
export interface NewEnd extends Omit<Refounding, "founding"> {
  /** A checkpoint of an entry in the log; null: then the next start reads the whole log. */
  readonly checkpoint: Checkpoint | null;
}

/** `fill` writes the log and returns its end; if it throws, nothing is left. */
export async function makeCluster<Filled extends { readonly end: NewEnd }>(
  into: string,
  identity: Identity,
  fill: (log: NewLog) => Promise<Filled>,
): Promise<Filled> {
  try {
    return await fillDirectory(into, "log", (folder) => write(folder, identity, fill));
  } catch (error) {
    if (error instanceof CommandError) throw error;
    throw new CommandError(`${into}: ${describeError(error)}`);
  }
}

async function write<Filled extends { readonly end: NewEnd }>(
  directory: string,
  identity: Identity,
  fill: (log: NewLog) => Promise<Filled>,
): Promise<Filled> {
  const disk = new FileDisk({ directory, index: chooseIndex("file").maps });
  try {
    const { log } = await OfflineLog.open(disk, offlineOptions(identity));
    const made = new NewLog(log, identity);
    const filled = await fill(made);
    await made.end(filled.end);
    const text = `${JSON.stringify(filled.end.record, null, 2)}\n`;
    await writeNewFile(path.join(directory, RECORD_FILE), text);
    return filled;
  } finally {
    await disk.close();
  }
}

/** The new log while it is being written. */
export class NewLog {
  readonly #log: OfflineLog;
  readonly #copy: LogCopy;
  readonly #identity: Identity;
  #point: LogPoint = LOG_START;
  /** The founding of the cluster to which the log belonged. */
  #former: Founding | undefined;

  constructor(log: OfflineLog, identity: Identity) {
    this.#log = log;
    this.#copy = new LogCopy(log);
    this.#identity = identity;
  }

  /** Takes the next part of the old log, in the order of a backup. */
  async take(content: BackupContent): Promise<void> {
    if (content.kind === "entries") return this.append(content.entries);
    await this.#copy.take(content);
    if (content.kind !== "checkpoint") return;
    this.#point = content.checkpoint.at;
    this.#former = decodeCheckpoint(content.checkpoint.state)?.membership.founding;
  }

  /** Appends the next entries unchanged. */
  async append(entries: readonly Entry[]): Promise<void> {
    const last = entries.at(-1);
    if (last === undefined) return;
    // A term must be durable before an entry of it; these entries have the old cluster's terms.
    const hardState = { term: last.term, votedFor: null };
    await this.#copy.take({ kind: "entries", entries }, hardState);
    this.#point = pointAfter(last);
    this.#former = foundingAfter(entries, this.#former);
  }

  /** Appends entries that the old log did not have. */
  async appendControls(controls: readonly Control[]): Promise<void> {
    let before = this.#point;
    const entries = controls.map((control) => {
      const draft = controlDraft(control, before.timestamp);
      const head = headOf(draft, (before.index + 1) as LogIndex, before.term, before);
      before = pointAfter(head);
      return { ...head, frame: sealFrame(head, draft.bytes) };
    });
    await this.append(entries);
  }

  async end({ checkpoint, ...refounding }: NewEnd): Promise<void> {
    const hardState = { term: refounding.term, votedFor: null };
    const founding: Founding = {
      id: randomBytes(16).toString("hex"),
      at: timeOfFirstTerm(refounding.term),
      clusterId: this.#identity.clusterId,
      isNamedLater: false,
      madeOf: this.#former?.id ?? null,
    };
    const whole = { ...refounding, founding };
    const entries = refoundingEntries(this.#point, this.#identity, whole);
    await this.#log.write({ hardState, founding, truncateFrom: null, entries });
    if (checkpoint !== null) this.#log.checkpoint(checkpoint);
    await this.#log.close();
  }
}
