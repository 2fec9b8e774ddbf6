// Gives a client a copy of the committed log, for a backup. There is one at a time, read from this
// member's own disk, up to an index that a quorum has confirmed (Raft thesis, 6.4). The form of the
// copy is in src/api/backup-format/files.ts.
//
//   1. the index is confirmed (reads.ts): the copy ends there
//   2. the log is pinned from its first entry on, so that base and entries belong together
//   3. each request gets the next part, and the pin moves on to the entries after it
//
// With an archive the base is the newest checkpoint. Earlier ones precede it, and the frames before it
// follow. These include what is trimmed or deleted but still on disk, so that a backup that is taken
// soon after a mistake can undo it.
//
// A trim that is committed meanwhile applies to all readers at once, but this member keeps the
// files until the backup has them. It merges no archive files either. A full disk or the repair
// of an archive file cannot wait, and ends the backup. At a damaged pack the backup waits for its repair.

import { crc32c } from "../../base/encoding/crc32c.ts";
import type { Fault } from "../../base/faults.ts";
import {
  after,
  earlier,
  type Instant,
  type LogIndex,
  type Micros,
  millis,
  NEVER,
  type RequestId,
  type Term,
} from "../../base/ids.ts";
import { instanceOf } from "../../entries/cluster-members.ts";
import type { LogPoint } from "../../entries/entry.ts";
import { type ArchiveSummary, encodeSummary, type StartOf } from "../../log/archive/summary.ts";
import { checkpointFile } from "../../log/format/file-names.ts";
import type { LogBase, LogOutput, LogRead, ReadFrom } from "../../log/protocol.ts";
import { mayDrop, NO_TOPICS, type Trimmed } from "../../log/retention/trimmed.ts";
import type { BackupBase, BackupPart, ClientRequest } from "../../ports/client-requests.ts";
import type { Duty } from "../duty.ts";
import type { OutputDraft } from "../output.ts";
import { describeLostRecords } from "../replica/lost-records.ts";
import type { Replica } from "../replica.ts";

/**
 * After this time without a request from the client, its backup ends and the files are released.
 */
export const BACKUP_TIMEOUT = millis(60_000);
/** The longest duration of a backup. */
export const BACKUP_TIME_MAX = millis(24 * 3_600_000);
/** The delay before a backup retries a read at a hole of the archive, and the most retries. */
const REREAD_AFTER = millis(250);
const REREADS_MAX = 40;

/** Why a backup ends. The event `backup-ended` has the key as `reason`, and the text as `why`. */
const ENDS = {
  complete: "read to its end",
  cancelled: "taken back",
  stopped: "the node stops",
  silent: "nothing was asked of it for a minute",
  late: "it took longer than a day",
  "disk-full": "the member's disk is full, and had no room for the files that the backup needs",
  "log-replaced": "the member fell behind, and its log was replaced by a snapshot",
  "entry-repaired": "a corrupt entry was repaired, and its copy may lack records",
  "archive-repair": "the member has to replace damaged files that the backup keeps",
  "archive-changed": "records were removed from the member's archive",
  "trimmed-ahead": "the log was trimmed by an entry that the backup does not include",
  "base-unreadable": "its base cannot be read",
  "base-changed": "the checkpoint has changed since it was verified",
  "entries-unreadable": "its entries cannot be read",
} as const;
export type BackupEndReason = keyof typeof ENDS;

export const BACKUP_RUNS = {
  code: "overloaded",
  what: "one backup at a time",
  retryAfterMs: 1000,
} as const satisfies Fault;

type FoundBase = Extract<LogBase, { kind: "base" }>;
type ReadBackup = Extract<ClientRequest, { kind: "read-backup" }>;

/** What a backup needs of this node's replica. */
export type BackupReplica = Pick<
  Replica,
  "state" | "log" | "self" | "raft" | "hasMachine" | "pin" | "read" | "readBase" | "readBasePart"
>;

interface Session {
  readonly id: RequestId;
  cut: LogPoint;
  /** What is trimmed at `cut`. The backup needs all other records. */
  trimmed: Trimmed;
  readonly endsAt: Instant;
  /** The checkpoints that are still to be read; the base is the last one. */
  checkpoints: BackupBase[];
  /** Bytes of the first one's state that were read, and their checksum. */
  position: number;
  crc: number;
  /** The frames up to `after` were read. Null without an archive. */
  frames: { after: LogIndex; readonly last: LogIndex; readonly startOf: StartOf } | null;
  /** The next entry to read. */
  next: LogIndex;
  /** The request to answer; null while the client has not asked for more. */
  asked: RequestId | null;
  /** Set while that request waits for the repair of a hole. */
  reread?: { readonly at: Instant; readonly read: (now: Instant) => void } | undefined;
  deadline: Instant;
}

export class Backups implements Duty {
  readonly #replica: BackupReplica;
  readonly #output: OutputDraft;
  readonly #timeout: Micros;
  #session: Session | null = null;

  constructor(replica: BackupReplica, output: OutputDraft, timeout = BACKUP_TIMEOUT) {
    this.#timeout = timeout;
    this.#replica = replica;
    this.#output = output;
  }

  /** When the backup of a silent client ends, or a damaged pack is read again. */
  get deadline(): Instant {
    return earlier(this.#session?.deadline ?? NEVER, this.#session?.reread?.at ?? NEVER);
  }

  onLogOutput(_now: Instant, { room }: LogOutput): void {
    if (room === "full") this.giveUp("disk-full");
  }

  onPinsInTheWay(_now: Instant, why: "disk-full" | "archive-repair"): void {
    this.giveUp(why);
  }

  onSnapshot(): void {
    this.giveUp("log-replaced");
  }

  get awaitsEntries(): boolean {
    return this.#session !== null;
  }

  /** Why no backup may begin now; null when one may. */
  get refusal(): Fault | null {
    // On a full disk, the files that a backup would keep must be deleted.
    if (this.#replica.log.room === "full") return { code: "disk-full" };
    if (this.#replica.log.lacksStart) return { code: "not-serving", state: "mending" };
    return this.#session === null ? null : BACKUP_RUNS;
  }

  /**
   * Begins a backup. Everything that was committed when the request came is committed here by now,
   * and the copy ends with it.
   */
  begin(now: Instant, id: RequestId): void {
    const fault = this.refusal;
    if (fault !== null) {
      this.#refuse(id, fault);
      return;
    }
    const { cut, trimmed } = this.#committed();
    const next = (this.#replica.log.startsAfter + 1) as LogIndex;
    const endsAt = after(now, BACKUP_TIME_MAX);
    const place = { checkpoints: [], frames: null, position: 0, crc: 0, next, asked: id };
    const session: Session = { id, cut, trimmed, endsAt, ...place, deadline: NEVER };
    this.#session = session;
    this.#touch(now, session);
    this.#pin(next);
    this.#replica.readBase(now, (read, then) => this.#onBaseRead(then, session, id, read));
    this.#output.notice("info", "backup-began", { lastIndex: cut.index, lastTerm: cut.term });
  }

  #committed(): Pick<Session, "cut" | "trimmed"> {
    const { committed: cut, startOffset } = this.#replica.state;
    const keptFrom = this.#replica.state.topics.keptFrom ?? NO_TOPICS;
    return { cut, trimmed: { offset: startOffset, keptFrom } };
  }

  #onBaseRead(now: Instant, session: Session, asked: RequestId, read: LogBase): void {
    if (this.#session !== session || session.asked !== asked) return;
    if (read.kind === "failed") this.#end(read.fault, "base-unreadable");
    else if (read.kind === "part") this.#answerState(now, session, read.bytes);
    else this.#answerBegun(now, session, read.kind === "base" ? read : null);
  }

  read(now: Instant, { requestId, backupId, bytesMax, skips }: ReadBackup): void {
    const session = this.#session;
    if (session === null || session.id !== backupId || session.asked !== null) {
      this.#refuse(requestId, { code: "backup-ended", what: "it is not under way any more" });
      return;
    }
    session.asked = requestId;
    this.#touch(now, session);
    const { frames } = session;
    if (skips !== undefined) {
      if (skips.base) session.checkpoints = [];
      session.next = Math.max(session.next, skips.entriesBefore) as LogIndex;
      if (frames !== null) frames.after = Math.max(frames.after, skips.framesTo ?? 0) as LogIndex;
    }
    const { position, next, cut } = session;
    const [checkpoint] = session.checkpoints;
    if (checkpoint !== undefined) {
      const length = Math.min(bytesMax, checkpoint.stateBytes - position);
      const place = { index: checkpoint.at.index, position, length };
      this.#replica.readBasePart(now, place, (read, then) => {
        this.#onBaseRead(then, session, requestId, read);
      });
    } else if (frames !== null && frames.after < frames.last) {
      const attempt = (at: Instant, left: number) =>
        this.#readFrames(at, frames, bytesMax, (read, then) => {
          if (left === 0 || !this.#awaitsRepair(read)) this.#onRead(then, session, requestId, read);
          else
            session.reread = {
              at: after(then, REREAD_AFTER),
              read: (later) => attempt(later, left - 1),
            };
        });
      attempt(now, REREADS_MAX);
    } else if (next <= cut.index) {
      const from = { kind: "index", index: next } as const;
      this.#replica.read(now, { from, lastIndex: cut.index, bytesMax }, (read, then) => {
        this.#onRead(then, session, requestId, read);
      });
    } else {
      this.#answer(now, session, { kind: "end" });
      this.#release("complete");
    }
  }

  /** Whether the read has failed at a hole that peers may fill in a moment. */
  #awaitsRepair(read: LogRead): boolean {
    if (read.kind !== "failed" || read.fault.code !== "not-serving") return false;
    return this.#replica.log.archiveGaps.some(({ only }) => only !== undefined);
  }

  /** Reads all that this member has. If that is damaged, the live frames are enough. */
  #readFrames(
    now: Instant,
    { after, last, startOf }: NonNullable<Session["frames"]>,
    bytesMax: number,
    then: (read: LogRead, now: Instant) => void,
  ): void {
    const replica = this.#replica;
    const { startsAfter } = replica.log;
    const isArchived = after < startsAfter;
    const lastIndex = isArchived && startsAfter < last ? startsAfter : last;
    const from: ReadFrom = isArchived
      ? { kind: "kept", after }
      : { kind: "index", index: (after + 1) as LogIndex };
    replica.read(now, { from, lastIndex, bytesMax }, (read, later) => {
      const through =
        read.kind === "failed" ? undefined : (read.through ?? read.entries.at(-1)?.index);
      if (read.kind !== "failed" && through !== undefined) then({ ...read, through }, later);
      else
        replica.read(later, { from: { kind: "kept", after, startOf }, lastIndex, bytesMax }, then);
    });
  }

  #onRead(now: Instant, session: Session, asked: RequestId, read: LogRead): void {
    if (this.#session !== session || session.asked !== asked) return;
    if (read.kind === "failed") {
      const { fault } = read;
      const lost = fault.code === "damaged" ? describeLostRecords(this.#replica) : null;
      const isNamed = fault.code === "damaged" && lost !== null;
      this.#end(
        isNamed ? { ...fault, what: `${fault.what}; ${lost}` } : fault,
        "entries-unreadable",
      );
      return;
    }
    const { entries, through } = read;
    if (session.frames !== null && through !== undefined) {
      session.frames.after = through;
      // A full disk may free files in spite of the pin.
      const { origin, asOf } = this.#replica.log.summary;
      if (asOf > session.cut.index || !mayDrop(session.trimmed, origin))
        this.giveUp("archive-changed");
      else this.#answer(now, session, { kind: "frames", entries, through });
      return;
    }
    const last = entries.at(-1);
    if (last === undefined || last.index > session.cut.index) {
      this.giveUp("log-replaced");
      return;
    }
    session.next = (last.index + 1) as LogIndex;
    this.#pin(session.next);
    this.#answer(now, session, { kind: "entries", entries });
  }

  /** The client has cancelled the request that began the backup, or the last one. */
  cancel(requestId: RequestId): void {
    const session = this.#session;
    if (session === null || (session.id !== requestId && session.asked !== requestId)) return;
    this.#end({ code: "cancelled" }, "cancelled");
  }

  alarm(now: Instant): void {
    const session = this.#session;
    if (session === null) return;
    const { reread } = session;
    if (session.deadline <= now) this.giveUp(session.endsAt <= now ? "late" : "silent");
    else if (reread !== undefined && reread.at <= now) {
      session.reread = undefined;
      reread.read(now);
    }
  }

  /** This backup cannot continue; another one may begin. */
  giveUp(reason: BackupEndReason): void {
    this.#end({ code: "backup-ended", what: ENDS[reason] }, reason);
  }

  /** The node stops. */
  stop(fault: Fault): void {
    this.#end(fault, "stopped");
  }

  // ---- the backup under way ----

  #answerBegun(now: Instant, session: Session, found: FoundBase | null): void {
    const base = found?.base ?? null;
    const summary = found === null ? null : this.#beginFrames(session, found);
    const { id, cut, trimmed } = session;
    // A snapshot, or a trim that was announced to a full disk, can be ahead of the committed
    // entries. The backup would lack records that its own state still offers.
    const isAhead = summary !== null && summary.asOf > cut.index;
    if (isAhead || (base !== null && !mayDrop(trimmed, summary?.origin ?? base.at))) {
      this.#end({ code: "not-serving", state: "mending" }, "trimmed-ahead");
      return;
    }
    const startOffset = trimmed.offset;
    const { self, raft, hasMachine } = this.#replica;
    const earlier = found?.frames?.earlier ?? [];
    session.checkpoints = base === null ? [] : [...earlier, base];
    session.asked = null;
    this.#touch(now, session);
    const term = Math.max(raft?.term ?? 0, cut.term) as Term;
    const instanceId = self === null ? "" : instanceOf(self);
    // A backup has no packs. Compared with their size, each earlier backup would seem to be mostly dead.
    const status = this.#replica.log.status();
    const bytes = status.storeBytes + status.archive.savedBytes + (base?.stateBytes ?? 0);
    const archive = summary === null ? {} : { summary: encodeSummary(summary), earlier };
    const backup = { base, cut, startOffset, term, instanceId, hasMachine, bytes, ...archive };
    this.#output.answer({ kind: "backup-begun", requestId: id, backup });
  }

  /** Returns the summary of the frames that the backup gets; null without an archive. */
  #beginFrames(session: Session, { base, frames }: FoundBase): ArchiveSummary | null {
    if (frames === undefined) return null;
    const { summary } = frames;
    // The checkpoint may have been taken after the backup began.
    Object.assign(session, this.#committed());
    session.frames = { startOf: frames.startOf, after: summary.origin.index, last: base.at.index };
    session.next = (base.at.index + 1) as LogIndex;
    return { ...summary, asOf: Math.max(summary.asOf, base.at.index) as LogIndex };
  }

  #answerState(now: Instant, session: Session, bytes: BackupBytes): void {
    const { at, stateBytes, stateCrc } = session.checkpoints[0] as BackupBase;
    session.position += bytes.length;
    session.crc = crc32c(bytes, session.crc);
    const { position, crc } = session;
    if (bytes.length === 0 || (position >= stateBytes && crc !== stateCrc)) {
      const what = ENDS["base-changed"];
      this.#end(
        { code: "damaged", file: checkpointFile(at.index), position, what },
        "base-changed",
      );
      return;
    }
    if (position >= stateBytes)
      Object.assign(session, { checkpoints: session.checkpoints.slice(1), position: 0, crc: 0 });
    this.#answer(now, session, { kind: "state", bytes });
  }

  #answer(now: Instant, session: Session, part: BackupPart): void {
    if (session.asked !== null) {
      this.#output.answer({ kind: "backup-part", requestId: session.asked, part });
    }
    session.asked = null;
    this.#touch(now, session);
  }

  #touch(now: Instant, session: Session): void {
    session.deadline = earlier(after(now, this.#timeout), session.endsAt);
  }

  #end(fault: Fault, reason: BackupEndReason): void {
    const session = this.#session;
    if (session === null) return;
    if (session.asked !== null) this.#refuse(session.asked, fault);
    this.#release(reason);
  }

  #release(reason: BackupEndReason): void {
    const { next = 0, cut } = this.#session ?? {};
    this.#session = null;
    this.#pin(null);
    const facts = { reason, why: ENDS[reason], nextIndex: next, lastIndex: cut?.index ?? 0 };
    this.#output.notice("info", "backup-ended", facts);
  }

  #pin(from: LogIndex | null): void {
    this.#replica.pin(from);
  }

  #refuse(requestId: RequestId, fault: Fault): void {
    this.#output.answer({ kind: "fault", requestId, fault });
  }
}

type BackupBytes = Extract<BackupPart, { kind: "state" }>["bytes"];
