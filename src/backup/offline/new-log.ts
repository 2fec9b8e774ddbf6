// The log of a new cluster of one node, made from another cluster's log: the entries, an entry that
// records where they are from, the new membership, and the gaps after lost records.

import type { BackupContent } from "../../api/backup-format/files.ts";
import type { LogIndex } from "../../core/base/ids.ts";
import { NO_CHANGE } from "../../core/entries/access.ts";
import { controlDraft } from "../../core/entries/control.ts";
import {
  type Control,
  type Draft,
  type Entry,
  headOf,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../../core/entries/entry.ts";
import { type Founding, idAfter, timeOfFirstTerm } from "../../core/entries/founding.ts";
import type { Checkpoint } from "../../core/log/format/checkpoint.ts";
import { sealFrame } from "../../core/log/format/frame.ts";
import type { Identity, LogOptions } from "../../core/log/protocol.ts";
import {
  foundingAfter,
  type Refounding,
  refoundingEntries,
} from "../../core/node/membership/restored-cluster.ts";
import type { Disk } from "../../core/ports/disk.ts";
import { decodeCheckpoint } from "../../core/state/checkpoint.ts";
import { LogCopy } from "./log-copy.ts";
import { OfflineLog } from "./offline-log.ts";
import { draftGaps, type OffsetGaps } from "./offset-gaps.ts";
import { PartitionUse } from "./partition-use.ts";
import type { Procedure } from "./procedure.ts";

/** New entries are written in parts of this many. */
const WRITE_ENTRIES_MAX = 4096;

/**
 * The end of the new log. Its `record` must have no paths, because these mean nothing on another
 * machine.
 */
export interface NewEnd extends Omit<Refounding, "founding"> {
  /** A checkpoint of an entry in the log; null: then the next start reads the whole log. */
  readonly checkpoint: Checkpoint | null;
  /** Ends at once the suspension of users and rules with which a new cluster begins. */
  readonly resumesAccess?: boolean;
  /** Absent if no offsets are skipped. */
  readonly gaps?: OffsetGaps;
}

/** The new log while it is being written. */
export class NewLog {
  readonly #log: OfflineLog;
  readonly #copy: LogCopy;
  readonly identity: Identity;
  /** What the entries so far say about the partitions. */
  readonly use: PartitionUse = new PartitionUse();
  readonly #foundingId: string;
  #point: LogPoint = LOG_START;
  /** The founding of the cluster to which the log belonged. */
  #former: Founding | undefined;

  private constructor(log: OfflineLog, identity: Identity, foundingId: string) {
    this.#foundingId = foundingId;
    this.#log = log;
    this.#copy = new LogCopy(log);
    this.identity = identity;
  }

  /** `foundingId` is random, and becomes the identity of the new cluster. */
  static *open(disk: Disk, options: LogOptions, foundingId: string): Procedure<NewLog> {
    const { log } = yield* OfflineLog.opening(disk, options);
    return new NewLog(log, options.identity, foundingId);
  }

  /** Takes the next part of the old log, in the order of a backup. */
  *take(content: BackupContent): Procedure {
    if (content.kind === "entries") return yield* this.append(content.entries);
    if (content.kind === "frames") this.use.add(content.entries);
    yield* this.#copy.take(content);
    if (content.kind !== "checkpoint") return;
    this.#point = content.checkpoint.at;
    this.#former = decodeCheckpoint(content.checkpoint.state)?.membership.founding;
  }

  /** Appends the next entries unchanged. */
  *append(entries: readonly Entry[]): Procedure {
    const last = entries.at(-1);
    if (last === undefined) return;
    // A term must be durable before an entry of it; these entries have the old cluster's terms.
    const hardState = { term: last.term, votedFor: null };
    yield* this.#copy.take({ kind: "entries", entries }, hardState);
    this.use.add(entries);
    this.#point = pointAfter(last);
    this.#former = foundingAfter(entries, this.#former);
  }

  /** Appends entries that the old log did not have. */
  *appendControls(controls: readonly Control[]): Procedure {
    const { timestamp } = this.#point;
    yield* this.#appendDrafts(controls.map((control) => controlDraft(control, timestamp)));
  }

  *#appendDrafts(drafts: Iterable<Draft>): Procedure {
    let before = this.#point;
    const entries: Entry[] = [];
    for (const draft of drafts) {
      const head = headOf(draft, (before.index + 1) as LogIndex, before.term, before);
      before = pointAfter(head);
      entries.push({ ...head, frame: sealFrame(head, draft.bytes) });
      if (entries.length === WRITE_ENTRIES_MAX) yield* this.append(entries.splice(0));
    }
    yield* this.append(entries);
  }

  *end({ checkpoint, resumesAccess, gaps, ...refounding }: NewEnd): Procedure {
    const hardState = { term: refounding.term, votedFor: null };
    const founding: Founding = {
      id: idAfter(this.#former ?? null, this.#foundingId),
      at: timeOfFirstTerm(refounding.term),
      clusterId: this.identity.clusterId,
      isNamedLater: false,
      madeOf: this.#former?.id ?? null,
    };
    const whole = { ...refounding, founding };
    const entries = refoundingEntries(this.#point, this.identity, whole);
    yield* this.#log.writing({ hardState, founding, truncateFrom: null, entries });
    this.#point = pointAfter(entries.at(-1) as Entry);
    if (gaps !== undefined) yield* this.#appendDrafts(draftGaps(gaps, this.#point));
    const change = { ...NO_CHANGE, by: "cairn recover", act: "resume" } as const;
    if (resumesAccess === true) yield* this.appendControls([{ kind: "access", change }]);
    if (checkpoint !== null) this.#log.checkpoint(checkpoint);
    yield* this.#log.closing();
  }
}
