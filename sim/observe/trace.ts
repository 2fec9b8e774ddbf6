// Tells the events of a run, as a story or as a table with a column for each node. If there are too
// many, the table leaves out its least important rows.

import { plural } from "../../src/core/base/encoding/counts.ts";
import type { MemberId, NodeId, Term } from "../../src/core/base/ids.ts";
import { type Membership, NO_MEMBERS, nameOf } from "../../src/core/entries/cluster-members.ts";
import type { RaftStatus } from "../../src/core/raft/protocol.ts";
import { describeMembership, keyOf } from "../checks/raft/memberships.ts";
import { narrate } from "../story/narrator.ts";
import { describeStoryEvent, STORY_KINDS, type StoryEvent } from "../story/story-event.ts";
import type { Computer, Observer, Stage } from "./observer.ts";

const LINES_MAX = 60;
/** Lighter rows are routine, such as the first starts and the progress of the log. */
const STORY_WEIGHT_MIN = 2;
/** One row of progress for this many committed entries. */
const PROGRESS_STEP = 50;

export const LEGEND =
  "+ started  * leads  x crashed  # lost power  - stopped  = paused  ~ disk damaged  < truncated  | cut  ! other fault  c committed  m members  . up";

interface Row {
  readonly at: number;
  /** One character per node. */
  readonly glyphs: string;
  readonly term: Term;
  readonly commit: number;
  readonly what: string | StoryEvent;
  /** Rows with a lower weight are left out first. */
  readonly weight: number;
}

/** The log of one founding. Most runs have one. */
interface TracedLog {
  term: Term;
  commit: number;
  leader: NodeId | null;
  /** The last committed members, as a leader knows them. */
  members: Membership;
  transferTo: MemberId | null;
}

/** Collects the rows of `npm run sim`. Pass it to `runPlan`, and read `lines` afterwards. */
export class Trace implements Observer {
  readonly #rows: Row[] = [];
  #stage: Stage | null = null;
  /** By the number of the founding. */
  readonly #logs = new Map<number, TracedLog>();
  /** The log that changed last. */
  #log = this.#logOf(1);
  readonly #lastIndexes = new Map<NodeId, number>();

  constructor() {
    narrate(this, (event) => {
      const { kind, node, isRoutine, actors = node === null ? [] : [node.name] } = event;
      const { glyph, weight } = STORY_KINDS[kind];
      this.#add(isRoutine === true ? 1 : weight + 2, event, event.glyph ?? glyph, actors);
    });
  }

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  nodeCrashed(node: Computer): void {
    this.#lastIndexes.delete(node.name);
    for (const log of this.#logs.values()) if (log.leader === node.name) log.leader = null;
  }

  raftChanged(node: Computer, raft: RaftStatus): void {
    const lastIndex = this.#lastIndexes.get(node.name) ?? 0;
    if (raft.lastIndex < lastIndex) {
      const dropped = plural(
        lastIndex - raft.lastIndex,
        "uncommitted entry",
        "uncommitted entries",
      );
      this.#add(3, `${node.name} truncates ${dropped}`, "<", [node.name]);
    }
    this.#lastIndexes.set(node.name, raft.lastIndex);
    const founding = this.#stage?.foundings?.of(node)?.number ?? 1;
    const log = this.#logOf(founding);
    this.#log = log;
    this.#lookAtMembers(node, raft, log);
    if (raft.role === "leader" && raft.term > log.term) {
      log.term = raft.term;
      log.leader = node.name;
      const where = founding === 1 ? "" : ` of a separate cluster, number ${founding}`;
      this.#add(5, `${node.name} leads term ${raft.term}${where}`, "*", [node.name]);
    }
    if (raft.commitIndex <= log.commit) return;
    const before = Math.floor(log.commit / PROGRESS_STEP);
    log.commit = raft.commitIndex;
    if (Math.floor(log.commit / PROGRESS_STEP) > before)
      this.#add(0, `${log.commit} entries are committed`, "c", [node.name]);
  }

  /** The leader has committed other members, or transfers its leadership. */
  #lookAtMembers(node: Computer, raft: RaftStatus, log: TracedLog): void {
    if (raft.role !== "leader") return;
    const { committedMembership, transferTo } = raft;
    // A node that has just started knows no committed members yet.
    if (committedMembership !== log.members && committedMembership.voters.length > 0) {
      const [before, now] = [log.members, committedMembership].map(keyOf);
      const weight = log.members === NO_MEMBERS ? 1 : 3;
      log.members = committedMembership;
      if (before !== now)
        this.#add(weight, `${node.name} commits ${describeMembership(committedMembership)}`, "m", [
          node.name,
        ]);
    }
    if (transferTo !== null && transferTo !== log.transferTo)
      this.#add(3, `${node.name} transfers its leadership to ${nameOf(transferTo)}`, "*", [
        node.name,
      ]);
    log.transferTo = transferTo;
  }

  #logOf(founding: number): TracedLog {
    let log = this.#logs.get(founding);
    if (log === undefined) {
      log = { term: 0 as Term, commit: 0, leader: null, members: NO_MEMBERS, transferTo: null };
      this.#logs.set(founding, log);
    }
    return log;
  }

  /** Every fault and the other main events, each with its time. */
  story(): string[] {
    return this.#listRows()
      .filter(({ weight }) => weight >= STORY_WEIGHT_MIN)
      .map(({ at, what }) => `${(at / 1_000_000).toFixed(3).padStart(6)} s  ${describeWhat(what)}`);
  }

  /** At most 60 lines; with `isVerbose` all of them. */
  lines(isVerbose: boolean): string[] {
    const names = this.#stage?.nodes.map(({ name }) => name).join(" ") ?? "";
    const head = `${"time".padStart(8)}  ${names}  ${"term".padStart(4)} ${"commit".padStart(7)}`;
    const all = this.#listRows();
    const rows = isVerbose ? all : chooseRows(all, LINES_MAX - 2);
    const lines = [head, ...rows.map(describeRow)];
    const left = all.length - rows.length;
    if (left > 0) lines.push(`${"".padStart(8)}  (${left} rows left out; --verbose shows them)`);
    return lines;
  }

  #listRows(): Row[] {
    return this.#rows.filter(({ what }) => typeof what === "string" || what.isVoid !== true);
  }

  #add(weight: number, what: Row["what"], glyph: string, actors: readonly NodeId[]): void {
    const stage = this.#stage;
    if (stage === null) return;
    const glyphs = stage.nodes.map((node) => {
      if (actors.includes(node.name)) return glyph;
      if (node.host === null) return " ";
      return [...this.#logs.values()].some(({ leader }) => leader === node.name) ? "*" : ".";
    });
    const { term, commit } = this.#log;
    this.#rows.push({ at: stage.now, glyphs: glyphs.join("  "), term, commit, what, weight });
  }
}

/**
 * The rows with the highest weights, in their order. If several have the same weight, the first and
 * the last stay.
 */
function chooseRows(rows: readonly Row[], count: number): readonly Row[] {
  if (rows.length <= count) return rows;
  const ranked = rows.map((row, at) => ({ row, rank: Math.min(at, rows.length - 1 - at) }));
  ranked.sort((a, b) => b.row.weight - a.row.weight || a.rank - b.rank);
  const chosen = new Set(ranked.slice(0, count).map(({ row }) => row));
  return rows.filter((row) => chosen.has(row));
}

function describeRow(row: Row): string {
  const time = (row.at / 1_000_000).toFixed(3).padStart(8);
  const term = String(row.term).padStart(4);
  return `${time}  ${row.glyphs}   ${term} ${String(row.commit).padStart(7)}  ${describeWhat(row.what)}`;
}

function describeWhat(what: Row["what"]): string {
  return typeof what === "string" ? what : describeStoryEvent(what);
}
