// Checks refusals that name the node's own condition, for every kind of request: that it does not
// lead, does not serve, has a full or failed disk, is busy or recovering, or ran out of time.
// Clients repeat such requests or give up, so no other checker notices that the reason was false.
// refusals.ts checks the reasons that rest on the log.

import type { DiskOperation, DiskResult } from "../../../src/core/base/disk.ts";
import type { Fault } from "../../../src/core/base/faults.ts";
import type { NodeId, RequestId } from "../../../src/core/base/ids.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import { indexOfIncoming } from "../../../src/core/log/format/file-names.ts";
import { BACKUP_RUNS, type BackupEndReason } from "../../../src/core/node/requests/backups.ts";
import { FETCHES_FULL } from "../../../src/core/node/requests/fetches.ts";
import type { RaftMessage, RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { ShortAnswer, ShortRequest } from "../../cluster/requests.ts";
import { describeValue } from "../../observe/format.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";
import { BACKUP_TIMEOUT_MS } from "../outcomes/bounded-disk.ts";
import { isNearlyFull } from "../outcomes/room-to-work.ts";

/** A time limit may pass sooner by this factor, because the clock of a node may be fast. */
const FAST_CLOCK = 0.85;
/** A leader may act on a figure of a disk for this long: it outlasts the longest pause of a plan. */
export const NEWS_MICROS = 6_000_000;

interface Open {
  readonly request: ShortRequest;
  readonly offeredAt: number;
  /** `Life.unsettled` at that time; -1 if the node was no settled leader. */
  readonly unsettled: number;
  readonly wasOpening: boolean;
  /** The node had entries that it did not know to be committed. */
  readonly wasUncommitted: boolean;
  /** `Life.failures` at that time. A read that rebuilds an index fails with its write. */
  readonly failures: number;
  /** The requests without an answer at that time, and whether a backup was begun or requested. */
  readonly waiting: number;
  readonly wasBackingUp: boolean;
}

/** One life of a node. */
interface Life {
  readonly open: Map<RequestId, Open>;
  readonly cancelled: Set<RequestId>;
  /** Counts the states of Raft in which it was no settled leader, or had a new term. */
  unsettled: number;
  term: number;
  /** The operations that its disk has refused. */
  failures: number;
  /** An operation other than a write or a sync has failed. */
  hasFailedRead: boolean;
  hasSnapshot: boolean;
  /** When its disk became idle after the last snapshot; Infinity until then. */
  installedAt: number;
  /** A leader has sent it an entry from which records were removed. */
  hasCompacted: boolean;
  /** When it last answered a request of its backup; null while it makes none. */
  backupAnsweredAt: number | null;
}

export class RefusalReasons extends Checker {
  /** By place. */
  readonly #lives: Life[] = [];
  /** Nodes whose disks were damaged or failed. */
  readonly #incomplete = new Set<Computer>();
  /** What disks have reported as free, each until its next report. A refused write counts as 0. */
  #spaces: { readonly node: Computer; readonly freeBytes: number; until: number }[] = [];
  /** The size of the largest checkpoint that any node has written. */
  #checkpointBytes = 0;

  nodeStarted({ place }: Computer): void {
    const facts = {
      unsettled: 0,
      term: 0,
      failures: 0,
      hasFailedRead: false,
      hasSnapshot: false,
      installedAt: -1,
      hasCompacted: false,
      backupAnsweredAt: null,
    };
    this.#lives[place] = { open: new Map(), cancelled: new Set(), ...facts };
  }

  raftChanged({ place }: Computer, raft: RaftStatus): void {
    const life = this.#lives[place];
    if (life === undefined) return;
    if (!isSettled(raft) || raft.term !== life.term) life.unsettled++;
    life.term = raft.term;
  }

  bitsRotted(node: Computer): void {
    this.#incomplete.add(node);
  }

  diskTampered(node: Computer): void {
    this.#incomplete.add(node);
  }

  diskCopied(node: Computer): void {
    this.#incomplete.add(node);
  }

  frameTaken({ place }: Computer, _from: NodeId, message: RaftMessage | null): void {
    const life = this.#lives[place];
    if (message?.kind !== "append-request" || life === undefined) return;
    for (const { isCompacted } of message.entries) life.hasCompacted ||= isCompacted === true;
  }

  operationCompleted(node: Computer, operation: DiskOperation, result: DiskResult): void {
    const life = this.#lives[node.place];
    if (life === undefined) return;
    if (operation.kind === "write-at" && operation.file.endsWith(".checkpoint.tmp")) {
      const end = operation.parts.reduce<number>(
        (at, part) => at + part.length,
        operation.position,
      );
      this.#checkpointBytes = Math.max(this.#checkpointBytes, end);
    }
    const isFull = result.kind === "failed" && result.code === "ENOSPC";
    if (result.kind === "space") this.#noteSpace(node, result.freeBytes);
    else if (isFull) this.#noteSpace(node, 0);
    else if (operation.kind === "write-at" && this.#spaceOf(node)?.freeBytes === 0)
      this.#noteSpace(node, Infinity);
    if (result.kind === "failed") {
      life.failures++;
      if (result.code !== "ENOENT") this.#incomplete.add(node);
      life.hasFailedRead ||= operation.kind !== "write-at" && operation.kind !== "sync";
    } else if (operation.kind === "sync" && indexOfIncoming(operation.file) !== null) {
      life.hasSnapshot = true;
      life.installedAt = Infinity;
    }
  }

  #spaceOf(node: Computer) {
    return this.#spaces.findLast((each) => each.node === node);
  }

  #noteSpace(node: Computer, freeBytes: number): void {
    const [last, { now }] = [this.#spaceOf(node), this.stage];
    if (last?.freeBytes === freeBytes) return;
    if (last !== undefined) last.until = now;
    this.#spaces = [...this.#recentSpaces, { node, freeBytes, until: Infinity }];
  }

  get #recentSpaces() {
    return this.#spaces.filter(({ until }) => this.stage.now - until < NEWS_MICROS);
  }

  get #freeBytesMin(): number {
    return Math.min(...this.#recentSpaces.map(({ freeBytes }) => freeBytes));
  }

  afterTurn({ place, disk, host }: Computer): void {
    const life = this.#lives[place];
    if (life?.installedAt !== Infinity || disk.isBusy) return;
    const hasMail = Object.values(host?.mail() ?? {}).some((count) => count > 0);
    if (!hasMail && disk.files.every((file) => indexOfIncoming(file) === null))
      life.installedAt = this.stage.now;
  }

  offered({ place, raft }: Computer, request: ShortRequest): void {
    const life = this.#lives[place];
    if (life === undefined) return;
    if (request.kind === "cancel") {
      life.cancelled.add(request.requestId);
      return;
    }
    life.open.set(request.requestId, {
      request,
      offeredAt: this.stage.now,
      unsettled: isSettled(raft) ? life.unsettled : -1,
      wasUncommitted: raft?.commitIndex !== raft?.lastIndex,
      wasOpening: raft === null,
      failures: life.failures,
      waiting: life.open.size,
      wasBackingUp: request.kind === "begin-backup" && isBackingUp(life),
    });
  }

  answered(node: Computer, answer: ShortAnswer): void {
    const life = this.#lives[node.place];
    const open = life?.open.get(answer.requestId);
    if (life === undefined || open === undefined) return;
    life.open.delete(answer.requestId);
    if (answer.kind.startsWith("backup-")) life.backupAnsweredAt = this.stage.now;
    if (answer.kind !== "fault") return;
    const second = this.#contradict(answer.fault, open, life, node);
    if (second === null) return;
    const first = `${node.name} refuses "${open.request.kind}" with ${describeValue(answer.fault)}`;
    this.#report(node, first, second);
  }

  /** A backup mostly ends between two requests, and its client learns no reason. */
  noticed(node: Computer, { what, facts }: Notice): void {
    const life = this.#lives[node.place];
    if (life === undefined) return;
    if (what === "backup-began") life.backupAnsweredAt ??= this.stage.now;
    if (what !== "backup-ended") return;
    const first = `${node.name} ends a backup: ${facts["why"]}`;
    const silentMs = this.#silentMs(life);
    life.backupAnsweredAt = null;
    const reason = facts["reason"] as BackupEndReason;
    const isForTime = reason === "silent" || reason === "late";
    const isForRepair = reason === "entry-repaired" || reason === "archive-repair";
    if (isForTime && silentMs < this.#backupTimeoutMs * FAST_CLOCK)
      this.#report(node, first, `it has answered its client ${silentMs} ms ago`);
    if (isForRepair && !this.#mayBeIncomplete(node))
      this.#report(node, first, "its log is complete");
    if (reason === "log-replaced" && !life.hasSnapshot)
      this.#report(node, first, "it has received no snapshot");
    const mayBeFull = life.failures > 0 || this.#isNearlyFull(0);
    if (reason === "disk-full" && !mayBeFull)
      this.#report(node, first, "its disk has refused nothing");
  }

  #silentMs({ backupAnsweredAt }: Life): number {
    const now = this.stage.now;
    return Math.round((now - (backupAnsweredAt ?? now)) / 1000);
  }

  get #backupTimeoutMs(): number {
    return this.stage.plan.options.backupPatienceMs ?? BACKUP_TIMEOUT_MS;
  }

  #mayBeIncomplete(node: Computer): boolean {
    const { isDamaged, hasLied, hasMisread } = node.disk;
    return this.#incomplete.has(node) || isDamaged || hasLied || hasMisread;
  }

  #mayStopRecords(request: ShortRequest): boolean {
    if (request.kind !== "append" || request.draft.control !== undefined) return false;
    return this.#isNearlyFull(request.draft.bytes.length);
  }

  /** The headroom also has room for two checkpoints, and for one with each segment that `workBytes` may begin. */
  #isNearlyFull(batchBytes: number): boolean {
    const { workBytes, segmentBytesMax } = this.stage.plan.options;
    const checkpoints = 2 + Math.floor((workBytes ?? 0) / segmentBytesMax);
    const freeBytes = this.#freeBytesMin - checkpoints * this.#checkpointBytes;
    return isNearlyFull(this.stage.plan, freeBytes, batchBytes);
  }

  #contradictRecovering({ request, offeredAt }: Open, life: Life, node: Computer): string | null {
    // A node that is behind may lack records of topics.
    if (request.kind === "fetch" && request.topic !== undefined) return null;
    // The frames of a snapshot become readable a moment after its state.
    if (request.kind.startsWith("fetch") && offeredAt <= life.installedAt) return null;
    // The leader may have removed these records because of entries after the backup's end.
    if (request.kind === "begin-backup" && (life.hasCompacted || life.hasSnapshot)) return null;
    return this.#mayBeIncomplete(node) ? null : "its log is complete";
  }

  #contradictLoad(what: string, { waiting, wasBackingUp }: Open, life: Life): string | null {
    const { requestsWaitingMax } = this.stage.plan.options;
    if (what === FETCHES_FULL.what && waiting < requestsWaitingMax)
      return `${waiting} requests wait there`;
    if (what !== BACKUP_RUNS.what || wasBackingUp || isBackingUp(life)) return null;
    return "it makes no other backup";
  }

  /** What contradicts the reason; null if nothing does. */
  #contradict(fault: Fault, open: Open, life: Life, node: Computer): string | null {
    const { request } = open;
    const { raft, host } = node;
    switch (fault.code) {
      case "not-leader":
      case "outcome-unknown": {
        // A leader takes over the groups and the objects only with its first commit.
        const needsCommit = "isLive" in request || request.kind === "adopt-objects";
        if (needsCommit && open.wasUncommitted) return null;
        if (isOfGroupMember(request) || open.unsettled !== life.unsettled) return null;
        const leads = isSettled(raft) && raft?.term === life.term;
        return leads && host?.status().state === "serving" ? "it has led all the time" : null;
      }
      case "not-serving":
        if (fault.state === "founded-twice") return null;
        if (fault.state === "mending") return this.#contradictRecovering(open, life, node);
        return !open.wasOpening && host?.status().state === "serving" ? "it serves" : null;
      case "deadline-exceeded": {
        const waited = this.stage.now - open.offeredAt;
        const limit = "within" in request ? request.within : undefined;
        const isDue = limit !== undefined && waited >= limit * FAST_CLOCK;
        return isDue ? null : `the request has waited ${waited} of ${limit} microseconds`;
      }
      case "cancelled": {
        const whole = request.kind === "read-backup" ? request.backupId : request.requestId;
        const isCancelled = life.cancelled.has(request.requestId) || life.cancelled.has(whole);
        return isCancelled ? null : "no client has cancelled it";
      }
      case "disk-failed":
        // A node that cannot write still serves what is committed.
        if (isPlainRead(request) && open.failures === life.failures && !life.hasFailedRead)
          return "no read of its disk has failed";
        return life.failures > 0 ? null : "its disk has refused nothing";
      case "overloaded":
        return this.#contradictLoad(fault.what, open, life);
      case "offset-out-of-range": {
        const isToCome = fault.offset >= Math.max(fault.startOffset, fault.endOffset);
        return request.kind === "fetch" && request.wait && isToCome ? "it is to wait" : null;
      }
      case "disk-full":
        if (this.#freeBytesMin === 0 || this.#mayStopRecords(request)) return null;
        return `every disk has had room for ${NEWS_MICROS / 1000} ms`;
      default:
        return null;
    }
  }

  #report({ name }: Computer, ...facts: [string, string]): void {
    this.stage.report({ property: "refusal-true", facts, at: this.stage.now, node: name });
  }
}

function isBackingUp({ backupAnsweredAt, open }: Life): boolean {
  if (backupAnsweredAt !== null) return true;
  return [...open.values()].some(({ request }) => request.kind === "begin-backup");
}

function isSettled(raft: RaftStatus | null): boolean {
  return raft?.role === "leader" && raft.isVoter && raft.transferTo === null;
}

function isPlainRead(request: ShortRequest): boolean {
  const { kind } = request;
  return kind === "fetch"
    ? !request.wait
    : kind === "read-topics" || kind === "read-groups" || kind === "read-partitions";
}

function isOfGroupMember(request: Open["request"]): boolean {
  if (request.kind !== "append") return request.kind === "group-member";
  const { control } = request.draft;
  return (
    control?.kind === "group" && control.change.kind === "commit" && control.change.by !== null
  );
}
