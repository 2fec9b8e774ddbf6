// Takes a backup as a simulated client: requests it part by part from one node, writes the same
// files as the service, and checks them as `cairn backup` does.

import {
  type BackupPiece,
  BackupWriter,
  NOTHING_KNOWN,
} from "../../src/api/backup-format/files.ts";
import type { ArchivedFile } from "../../src/api/backup-format/source.ts";
import { headOf, sliced } from "../../src/api/service/requests/backups.ts";
import { BackupCheck } from "../../src/backup/check.ts";
import { BackupCopy } from "../../src/backup/take.ts";
import { Failure } from "../../src/core/base/failure.ts";
import type { LogIndex, Micros, RequestId } from "../../src/core/base/ids.ts";
import type { EntryHead } from "../../src/core/entries/entry.ts";
import type { Checkpoint } from "../../src/core/log/format/checkpoint.ts";
import type { BackupBegun, BackupPart } from "../../src/core/ports/client-requests.ts";
import type { SimComputer } from "../cluster/computer.ts";
import { hashOf } from "../cluster/restored-disk.ts";
import type { PlannedOperation } from "../plan/plan.ts";
import type { RequestMaker } from "./client-path.ts";
import type { BackupFacts, HistoryCall } from "./history.ts";
import { ATTEMPT_MICROS, type SimCaller } from "./sim-caller.ts";

type PlannedBackup = Extract<PlannedOperation, { kind: "backup" }>;

/** Small, so that a backup has several stores. */
const STORE_BYTES = 4096;
const CLUSTER_ID = "0".repeat(32);
/** Once no new calls may begin, everything that is left is requested at once. */
const LAST_PART_BYTES = 1024 * 1024;

interface UnderWay {
  readonly call: HistoryCall;
  readonly computer: SimComputer;
  readonly planned: PlannedBackup;
  readonly backupId: RequestId;
  readonly life: number;
  readonly backup: BackupBegun;
  readonly writer: BackupWriter;
  readonly pieces: BackupPiece[];
  /** Of an incremental backup, which makes no files. */
  readonly parts: BackupPart[];
  readonly then: () => void;
}

export class ClientBackups {
  readonly #caller: SimCaller;

  constructor(caller: SimCaller) {
    this.#caller = caller;
  }

  /** Returns the call, which has the backup as its facts when `then` is called. */
  take(planned: PlannedBackup, then: () => void): HistoryCall {
    const { context, id } = this.#caller;
    const computer = context.target(planned.node);
    const call = context.history.begin(
      id,
      { kind: "backup", node: computer.name },
      context.timeline.now,
    );
    call.attempts = 1;
    const within = ATTEMPT_MICROS as Micros;
    const make: RequestMaker = (requestId) => ({ kind: "begin-backup", requestId, within });
    const backupId = this.#caller.ask(computer, make, 2 * ATTEMPT_MICROS, (reply) => {
      const answer = reply?.answer ?? null;
      if (reply === null || answer?.kind !== "backup-begun") {
        this.#giveUp(call, computer, backupId, answer?.kind === "fault" ? answer.fault.code : null);
        then();
        return;
      }
      const { backup } = answer;
      const owner = { clusterId: CLUSTER_ID, instanceId: backup.instanceId };
      const writer = new BackupWriter(owner, backup, STORE_BYTES);
      const rest = {
        backupId,
        life: reply.life,
        backup,
        writer,
        pieces: [],
        parts: [],
        then,
      };
      this.#next({ call, computer, planned, ...rest });
    });
    return call;
  }

  #next(way: UnderWay): void {
    const { computer, planned, backupId, call } = way;
    const { isClosing } = this.#caller.context;
    const bytesMax = isClosing ? LAST_PART_BYTES : planned.partBytes;
    const entriesBefore = (middleOf(way.backup) + 1) as LogIndex;
    const isFirst = planned.incremental === true && way.parts.length === 0;
    const skips = isFirst ? { skips: { base: true, entriesBefore } } : {};
    const make: RequestMaker = (requestId) => {
      return { kind: "read-backup", requestId, backupId, bytesMax, ...skips };
    };
    this.#caller.after(isClosing ? 0 : planned.pauseMs * 1000, () => {
      this.#caller.ask(computer, make, ATTEMPT_MICROS, (reply) => {
        const answer = reply?.answer ?? null;
        if (answer?.kind === "backup-part") {
          this.#took(way, answer.part);
          return;
        }
        const code = answer?.kind === "fault" ? answer.fault.code : null;
        this.#giveUp(call, computer, backupId, code);
        way.then();
      });
    });
  }

  #took(way: UnderWay, part: BackupPart): void {
    const isIncremental = way.planned.incremental === true;
    if (isIncremental) way.parts.push(part);
    else way.pieces.push(...sliced(way.writer.take(part)));
    if (part.kind !== "end") {
      this.#next(way);
      return;
    }
    this.#caller.finish(way.call, "ok", isIncremental ? incrementOf(way) : readBack(way));
    way.then();
  }

  /** Notifies the node that the backup is abandoned. The message may be lost. */
  #giveUp(
    call: HistoryCall,
    computer: SimComputer,
    requestId: RequestId,
    code: Extract<NonNullable<HistoryCall["facts"]>, { kind: "fault" }>["code"] | null,
  ): void {
    const make: RequestMaker = () => ({ kind: "cancel", requestId });
    this.#caller.context.path.ask(computer, make, () => undefined);
    this.#caller.finish(call, "fail", code === null ? null : { kind: "fault", code });
  }
}

function middleOf({ base, cut }: BackupBegun): number {
  return Math.floor(((base?.at.index ?? 0) + cut.index) / 2);
}

function incrementOf({ computer, life, backup, parts }: UnderWay): BackupFacts {
  const { cut, startOffset } = backup;
  const heads = parts.flatMap((part) => (part.kind === "entries" ? part.entries : []));
  const damage = parts.some(({ kind }) => kind === "state") ? "the base was not skipped" : null;
  const range = { cut, startOffset, endOffset: cut.endOffset, skippedTo: middleOf(backup) };
  return {
    kind: "backup",
    node: computer.name,
    life,
    ...range,
    base: null,
    heads,
    damage,
    files: [],
    founding: "",
  };
}

function readBack({ computer, life, backup, pieces }: UnderWay): BackupFacts {
  const { cut, startOffset } = backup;
  const heads: EntryHead[] = [];
  const frames: EntryHead[] = [];
  const files: ArchivedFile[] = [];
  let base: Checkpoint | null = null;
  let damage: string | null = null;
  const status = { name: computer.member, clusterId: CLUSTER_ID, members: [], founding: null };
  const head = headOf(backup, NOTHING_KNOWN, status);
  const check = new BackupCheck(head, hashOf);
  const copy = new BackupCopy(head, check);
  try {
    for (const file of pieces.flatMap((piece) => copy.take(piece) ?? [])) {
      const { name, bytes, content } = file;
      files.push({ name, bytes });
      if (content.kind === "checkpoint") base = content.checkpoint;
      else if (content.kind === "frames") frames.push(...content.entries);
      else if (content.kind === "entries") heads.push(...content.entries);
    }
    files.push(copy.end("simulated", 0));
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    damage = error.message;
  }
  const founding = check.state.committedMembership.founding?.id ?? "";
  const range = { cut, startOffset, endOffset: cut.endOffset };
  const content = { base, heads, files, founding, ...(backup.summary && { frames }) };
  return { kind: "backup", node: computer.name, life, ...range, ...content, damage };
}
