// Stops a run at an instant and shows its nodes, logs, queues and disks in tables of at most 80
// columns.

import { type Instant, type LogIndex, type MemberId, millis } from "../../src/core/base/ids.ts";
import { nameOf } from "../../src/core/entries/cluster-members.ts";
import { MAIL_CLASSES } from "../../src/core/node/mailbox.ts";
import { checkersFor } from "../checks/checkers.ts";
import { DiskWatch } from "../checks/disk/disk-watch.ts";
import { CountingMachines } from "../checks/state/counting-machine.ts";
import type { Plan } from "../plan/plan.ts";
import { preparePrograms } from "../run-async.ts";
import { type RunVerdict, World } from "../world.ts";
import type { Computer, Observer } from "./observer.ts";

export interface Inspection {
  readonly plan: Plan;
  readonly at: Instant;
  readonly events: number;
  /** Null if the run would continue. */
  readonly verdict: RunVerdict | null;
  readonly nodes: readonly NodePicture[];
}

interface NodePicture {
  readonly name: string;
  readonly life: number;
  readonly state: string;
  readonly raft: Computer["raft"];
  readonly log: ReturnType<NonNullable<Computer["host"]>["log"]> | null;
  readonly startOffset: number | null;
  readonly mail: ReturnType<NonNullable<Computer["host"]>["mail"]> | null;
  readonly diskOperations: number;
  readonly frames: { readonly sent: number; readonly refused: number };
  /** The last entry that a power loss now would surely leave. */
  readonly certainIndex: number;
  readonly files: readonly FilesPicture[];
}

/** All files of one kind on one disk. */
interface FilesPicture {
  /** The files' extension, or the whole name. */
  readonly kind: string;
  readonly count: number;
  readonly bytes: number;
  /** Bytes that a power loss now could change or remove. */
  readonly unsafeBytes: number;
  /** The last one by name. */
  readonly newest: string;
}

/** Runs the plan with all checkers up to `atMs`. */
export async function inspectRun(
  plan: Plan,
  atMs: number,
  observers: readonly Observer[] = [],
): Promise<Inspection> {
  const programs = preparePrograms(plan);
  const disks = new DisksBusy();
  const machines = plan.hasMachine === true ? [new CountingMachines()] : [];
  const all = [...programs.observers, ...observers, disks, ...machines, ...checkersFor(plan)];
  const world = new World(plan, all, (name) => machines[0]?.make(name) ?? null);
  const verdict = await programs.run(world, millis(atMs) as number as Instant);
  const at = verdict === null ? (millis(atMs) as number as Instant) : world.now;
  const nodes = world.nodes.map((node): NodePicture => {
    const { host, raft, name, life } = node;
    return {
      name,
      life,
      state: stateOf(node),
      raft,
      log: host?.log() ?? null,
      startOffset: host?.status().startOffset ?? null,
      mail: host?.mail() ?? null,
      diskOperations: disks.busy(node),
      frames: world.framesOf(name),
      certainIndex: certainIndexOf(node),
      files: filesOf(node),
    };
  });
  return { plan, at, events: world.events, verdict, nodes };
}

function certainIndexOf({ disk }: Computer): LogIndex {
  const watch = new DiskWatch(disk);
  watch.reload();
  return watch.certainIndex;
}

function stateOf({ host, isLost, isOutside, isPaused }: Computer): string {
  if (isLost) return "lost";
  if (isOutside) return "outside";
  if (host === null) return "down";
  return isPaused ? "paused" : host.status().state;
}

function filesOf({ disk }: Computer): FilesPicture[] {
  const durable = disk.durableImage();
  const files = [...disk.writtenImage()].sort(([a], [b]) => (a < b ? -1 : 1));
  const byKind = new Map<string, FilesPicture>();
  for (const [newest, written] of files) {
    const kind = newest.slice(newest.indexOf(".") + 1);
    const { count = 0, bytes = 0, unsafeBytes = 0 } = byKind.get(kind) ?? {};
    byKind.set(kind, {
      kind,
      count: count + 1,
      bytes: bytes + written.length,
      unsafeBytes: unsafeBytes + unsafeIn(written, durable.get(newest)),
      newest,
    });
  }
  return [...byKind.values()].sort((a, b) => (a.kind < b.kind ? -1 : 1));
}

function unsafeIn(written: Uint8Array, kept: Uint8Array | undefined): number {
  let count = 0;
  for (let at = 0; at < written.length; at++) if (written[at] !== kept?.[at]) count++;
  return count;
}

/** Counts the disk operations that are not complete. */
class DisksBusy implements Observer {
  readonly #busy = new Map<Computer, number>();

  busy(node: Computer): number {
    return this.#busy.get(node) ?? 0;
  }

  operationSubmitted(node: Computer): void {
    this.#busy.set(node, this.busy(node) + 1);
  }

  operationCompleted(node: Computer): void {
    this.#busy.set(node, this.busy(node) - 1);
  }

  nodeCrashed(node: Computer): void {
    this.#busy.delete(node);
  }

  nodeStarted(node: Computer): void {
    this.#busy.delete(node);
  }
}

// ---- tables ----

type Cell = string | number | null | undefined;

/** Formats the tables. */
export function describeInspection(picture: Inspection): string[] {
  const { at, events, verdict, plan, nodes } = picture;
  const time = (at / 1_000_000).toFixed(6);
  const lines = [`at ${time} s of seed ${plan.seed}, after ${events} events`];
  if (verdict !== null) lines.push(`the run had ended before: ${verdict.kind}`);
  lines.push("", ...describeNodes(nodes), "", ...describeMembers(nodes));
  lines.push("", ...describeLogs(nodes));
  lines.push("", ...describeQueues(nodes), "", ...describeMail(nodes));
  lines.push("", ...describeDisks(nodes));
  return lines;
}

function describeNodes(nodes: readonly NodePicture[]): string[] {
  const name = (id: Parameters<typeof nameOf>[0] | null | undefined) =>
    id == null ? "-" : nameOf(id);
  const rows = nodes.map(({ name: node, life, state, raft }) => {
    const { role, term, votedFor, leader, lastTerm } = raft ?? {};
    return [node, life, state, role, term, name(votedFor), name(leader), lastTerm];
  });
  const head = ["node", "life", "state", "role", "term", "vote", "leader", "last term"];
  return table(head, rows);
}

/** The membership of each log, committed or not. */
function describeMembers(nodes: readonly NodePicture[]): string[] {
  const names = (ids: readonly MemberId[]) => ids.map(nameOf).join(" ");
  const rows = nodes.flatMap(({ name, raft }) => {
    if (raft === null) return [];
    const { voters, outgoing, learners, learnersNext } = raft.membership;
    return [[name, names(voters), names(outgoing), names([...learners, ...learnersNext])]];
  });
  return table(["members", "voters", "outgoing", "learners"], rows);
}

function describeLogs(nodes: readonly NodePicture[]): string[] {
  const rows = nodes.map(({ name, raft, log, certainIndex, startOffset }) => [
    name,
    log?.startIndex,
    log?.writtenIndex,
    log?.durableIndex,
    certainIndex,
    raft?.commitIndex,
    raft === null ? null : `${startOffset}-${raft.endOffset}`,
    log?.segments,
  ]);
  const indexes = ["start", "written", "durable", "certain", "committed"];
  return table(["log", ...indexes, "offsets", "segments"], rows);
}

function describeQueues(nodes: readonly NodePicture[]): string[] {
  const rows = nodes.map(({ name, log, diskOperations, frames, raft }) => {
    const inFlight = raft?.peers.reduce((sum, peer) => sum + peer.inFlight, 0);
    const { sent, refused } = frames;
    return [name, diskOperations, log?.backlogBytes, log?.cachedBytes, sent, refused, inFlight];
  });
  const head = ["queue", "disk ops", "backlog B", "cached B", "sent", "refused", "appends"];
  return table(head, rows);
}

function describeMail(nodes: readonly NodePicture[]): string[] {
  const rows = nodes.map(({ name, mail }) => [name, ...MAIL_CLASSES.map((each) => mail?.[each])]);
  return table(["mail", ...MAIL_CLASSES], rows);
}

function describeDisks(nodes: readonly NodePicture[]): string[] {
  const rows = nodes.flatMap(({ name, files }) =>
    files.map(({ kind, count, bytes, unsafeBytes, newest }) => {
      return [name, kind, count, bytes, unsafeBytes, newest === kind ? "" : newest];
    }),
  );
  return table(["disk", "kind", "files", "bytes", "unsafe", "newest"], rows);
}

/** Numbers are aligned right, text left. A dash stands for an unknown value. */
function table(head: readonly string[], rows: readonly (readonly Cell[])[]): string[] {
  const texts = rows.map((row) => row.map((cell) => (cell == null ? "-" : String(cell))));
  const isNumber = head.map((_, at) => rows.some((row) => typeof row[at] === "number"));
  const widths = head.map((name, at) =>
    Math.max(name.length, ...texts.map((row) => row[at]?.length ?? 0)),
  );
  const line = (cells: readonly string[]) =>
    cells
      .map((cell, at) => {
        const width = widths[at] ?? 0;
        return isNumber[at] === true ? cell.padStart(width) : cell.padEnd(width);
      })
      .join("  ")
      .trimEnd();
  return [line(head), ...texts.map(line)];
}
