// Counts what happens in a run. The counts appear in reports, and show whether a run did enough to
// prove anything (sim/checks/non-vacuity.ts).

import type { NodeId, Term } from "../../src/core/base/ids.ts";
import type { RaftStatus } from "../../src/core/raft/protocol.ts";
import type { CallHistory, HistoryCall, RecordId } from "../clients/history.ts";
import { AUDITOR_BASE } from "../clients/workload.ts";
import type { CrashKind, CrashLoss } from "../world/disk-view.ts";
import type { Computer, FoundingLookup, LogFounding, Observer, Stage } from "./observer.ts";

/** How often each thing happened in a run. */
export interface Counts {
  /** Terms that had a leader. */
  readonly leaders: number;
  readonly crashes: number;
  readonly powerLosses: number;
  /** Power losses in which writes were lost. */
  readonly lossyCrashes: number;
  readonly tornWrites: number;
  readonly lostNames: number;
  readonly stops: number;
  readonly pauses: number;
  /** Crashes at a planned moment. */
  readonly moments: number;
  /** Disk operations that a fault made fail, or return a wrong byte. */
  readonly diskErrors: number;
  readonly diskHangs: number;
  readonly rottenBits: number;
  /** Operations that a disk acknowledged and did not do. */
  readonly writesLost: number;
  /** Disks that were emptied or set back. */
  readonly disksReplaced: number;
  /** Starts on a disk that had lost data without a trace. */
  readonly disksForgot: number;
  /** Nodes that are down for good because of a damaged disk. */
  readonly disksLost: number;
  /** Nodes that failed for good at the time of healing. */
  readonly outside: number;
  /** Nodes that were to fail for good, but were still needed. */
  readonly spared: number;
  /** 1 if the cluster did not have to recover, because the rest was no quorum. */
  readonly excused: number;
  /** In both directions. */
  readonly partitions: number;
  readonly oneWayCuts: number;
  /** Appends by outcome. */
  readonly acked: number;
  readonly failed: number;
  readonly unknown: number;
  /** Retried appends that the log already had. */
  readonly duplicates: number;
  readonly retried: number;
  readonly reads: number;
  readonly tails: number;
  readonly truncations: number;
  /** Acknowledged records that some node does not have at the end. */
  readonly lost: number;
}

export class EventCounter implements Observer {
  readonly #diskErrors = new Map<Computer["disk"], number>();
  readonly #termsLed = new Set<Term>();
  readonly #lastIndexes = new Map<Computer, number>();
  readonly #counts: { -readonly [Key in keyof Counts]: Counts[Key] } = {
    leaders: 0,
    crashes: 0,
    powerLosses: 0,
    lossyCrashes: 0,
    tornWrites: 0,
    lostNames: 0,
    stops: 0,
    pauses: 0,
    moments: 0,
    diskErrors: 0,
    diskHangs: 0,
    rottenBits: 0,
    writesLost: 0,
    disksReplaced: 0,
    disksForgot: 0,
    disksLost: 0,
    outside: 0,
    spared: 0,
    excused: 0,
    partitions: 0,
    oneWayCuts: 0,
    acked: 0,
    failed: 0,
    unknown: 0,
    duplicates: 0,
    retried: 0,
    reads: 0,
    tails: 0,
    truncations: 0,
    lost: 0,
  };
  #stage: Stage | null = null;
  readonly #lostAuditors = new Set<number>();

  get counts(): Counts {
    return { ...this.#counts, leaders: this.#termsLed.size };
  }

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  nodeCrashed(node: Computer, kind: CrashKind, loss: CrashLoss): void {
    this.#lastIndexes.delete(node);
    this.#counts.crashes++;
    this.#counts.tornWrites += loss.tornWrites;
    this.#counts.lostNames += loss.lostNames;
    if (kind !== "power") return;
    this.#counts.powerLosses++;
    if (loss.lostBytes > 0) this.#counts.lossyCrashes++;
  }

  nodeStopped(): void {
    this.#counts.stops++;
  }

  diskHung(): void {
    this.#counts.diskHangs++;
  }

  bitsRotted(_node: Computer, bits: number): void {
    this.#counts.rottenBits += bits;
  }

  writeLost(): void {
    this.#counts.writesLost++;
  }

  diskReplaced(): void {
    this.#counts.disksReplaced++;
  }

  diskForgot(): void {
    this.#counts.disksForgot++;
  }

  diskLost({ place }: Computer): void {
    this.#counts.disksLost++;
    this.#lostAuditors.add(AUDITOR_BASE + place);
  }

  nodeLeftOutside(): void {
    this.#counts.outside++;
  }

  nodeSpared(): void {
    this.#counts.spared++;
  }

  excused(): void {
    this.#counts.excused = 1;
  }

  operationCompleted({ disk }: Computer): void {
    const met = disk.errors?.metEver ?? 0;
    if (met === 0) return;
    this.#counts.diskErrors += met - (this.#diskErrors.get(disk) ?? 0);
    this.#diskErrors.set(disk, met);
  }

  nodePaused(): void {
    this.#counts.pauses++;
  }

  momentStruck(): void {
    this.#counts.moments++;
  }

  raftChanged(node: Computer, raft: RaftStatus): void {
    if (raft.role === "leader") this.#termsLed.add(raft.term);
    if (raft.lastIndex < (this.#lastIndexes.get(node) ?? 0)) this.#counts.truncations++;
    this.#lastIndexes.set(node, raft.lastIndex);
  }

  pathsCut(_from: readonly NodeId[], _to: readonly NodeId[], isBothWays: boolean): void {
    if (isBothWays) this.#counts.partitions++;
    else this.#counts.oneWayCuts++;
  }

  returned(call: HistoryCall): void {
    const { question, outcome, facts } = call;
    if (call.client >= AUDITOR_BASE && question.kind === "append") return;
    if (question.kind === "read" && outcome === "ok") this.#counts.reads++;
    if (question.kind === "check-tail" && outcome === "ok") this.#counts.tails++;
    if (question.kind !== "append") return;
    if (call.attempts > 1) this.#counts.retried++;
    if (outcome === "fail") this.#counts.failed++;
    if (outcome === "unknown") this.#counts.unknown++;
    if (outcome !== "ok") return;
    this.#counts.acked++;
    if (facts?.kind === "appended" && facts.duplicate) this.#counts.duplicates++;
  }

  atEnd(): void {
    if (this.#stage === null) return;
    const { history, nodes, foundings = null } = this.#stage;
    // Earlier records may be trimmed. Checkers compare where each log starts.
    const start = Math.max(...nodes.map(({ host }) => host?.status().startOffset ?? 0));
    this.#counts.lost = countLost(history, start, this.#lostAuditors, foundings);
  }
}

/**
 * Counts acknowledged records from `start` on that a reader did not find on its node. Nodes with a
 * damaged disk do not count, nor do records of another founding.
 */
function countLost(
  history: CallHistory,
  start: number,
  excused: ReadonlySet<number>,
  foundings: FoundingLookup | null,
): number {
  const found = new Map<RecordId, number>();
  const auditors = new Map<LogFounding | null, Set<number>>();
  const servedBy = (call: HistoryCall) => foundings?.servedBy(call) ?? null;
  for (const call of history.calls) {
    const { client, facts } = call;
    if (client < AUDITOR_BASE || excused.has(client) || facts?.kind !== "read") continue;
    const by = servedBy(call);
    auditors.set(by, (auditors.get(by) ?? new Set()).add(client));
    for (const { record } of facts.records) found.set(record, (found.get(record) ?? 0) + 1);
  }
  let lost = 0;
  for (const call of history.calls) {
    const { question, outcome, facts } = call;
    if (question.kind !== "append" || outcome !== "ok" || facts?.kind !== "appended") continue;
    const wanted = auditors.get(servedBy(call))?.size ?? 0;
    for (const [nth, record] of question.records.entries())
      if (facts.offset + nth >= start && (found.get(record) ?? 0) < wanted) lost++;
  }
  return lost;
}
