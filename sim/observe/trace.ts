// Tells the events of a run, as a short story or as a table with a column for each node. If there are
// too many, the story leaves out its middle, and the table its least important rows.

import { plural } from "../../src/core/base/encoding/counts.ts";
import type { MemberId, NodeId, Term } from "../../src/core/base/ids.ts";
import { type Membership, NO_MEMBERS, nameOf } from "../../src/core/entries/cluster-members.ts";
import type { Stopped } from "../../src/core/node/protocol.ts";
import type { RaftStatus } from "../../src/core/raft/protocol.ts";
import { describeMembership, keyOf } from "../checks/raft/memberships.ts";
import type { CrashMoment, PlannedOutsider } from "../plan/plan.ts";
import type { CrashKind, CrashLoss } from "../world/disk-view.ts";
import type { LostWrite } from "../world/lost-writes.ts";
import type { Computer, Observer, Stage } from "./observer.ts";
import { Starvation } from "./starvation.ts";

const LINES_MAX = 60;
/** With the summary around it, the story fits a tall terminal. */
const STORY_LINES_MAX = 32;
/** Lighter rows are routine, such as the first starts and the progress of the log. */
const STORY_WEIGHT_MIN = 2;
/** One row of progress for this many committed entries. */
const PROGRESS_STEP = 50;

export const LEGEND =
  "+ started  * leads  x crashed  # lost power  - stopped  = paused  ~ disk damaged  < truncated  | cut  c committed  m members  . up";

const MOMENT_WORDS: Readonly<Record<CrashMoment, string>> = {
  "vote-durable": "has just stored a vote",
  "first-commit": "has just made its first commit as leader",
  "segment-roll": "is starting a new log file",
  truncation: "is truncating its log",
  "election-won": "has just won an election",
  install: "is installing a snapshot",
  checkpoint: "is writing a checkpoint",
  trim: "is deleting old records",
  joint: "is in the middle of a membership change",
};

const FAILURE_WORDS: Readonly<Record<PlannedOutsider["how"], string>> = {
  power: "it has no power",
  pause: "its process is frozen",
  cut: "its network is down",
  deaf: "it receives nothing",
  silent: "nothing that it sends arrives",
  "disk-hang": "its disk hangs",
  "small-frames": "its network passes only small messages",
};

interface Row {
  readonly at: number;
  /** One character per node. */
  readonly glyphs: string;
  readonly term: Term;
  readonly commit: number;
  what: string;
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
  readonly #pauses = new Map<NodeId, Row | undefined>();
  readonly #starvation = new Starvation();

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  nodeStarted(node: Computer): void {
    const what = node.life === 1 ? `${node.name} starts` : `${node.name} starts again`;
    this.#add(node.life === 1 ? 1 : 3, what, "+", [node.name]);
  }

  nodeCrashed(node: Computer, kind: CrashKind, loss: CrashLoss): void {
    this.#lastIndexes.delete(node.name);
    for (const log of this.#logs.values()) if (log.leader === node.name) log.leader = null;
    const losses = [
      loss.lostBytes > 0 ? `${plural(loss.lostBytes, "unsynced byte")} lost` : "",
      loss.tornWrites > 0 ? `${plural(loss.tornWrites, "write")} torn` : "",
      loss.lostNames > 0 ? `${plural(loss.lostNames, "directory change")} undone` : "",
    ].filter((text) => text !== "");
    const what = kind === "power" ? "loses power" : "crashes";
    const details = losses.length > 0 ? `: ${losses.join(", ")}` : "";
    this.#add(4, `${node.name} ${what}${details}`, kind === "power" ? "#" : "x", [node.name]);
  }

  nodeStopped(node: Computer, how: Stopped): void {
    const what = how.kind === "clean" ? "stops" : `stops by itself: ${how.why}`;
    this.#add(4, `${node.name} ${what}`, "-", [node.name]);
  }

  momentStruck(node: Computer, moment: CrashMoment): void {
    this.#add(4, `${node.name} ${MOMENT_WORDS[moment]}`, "x", [node.name]);
  }

  bitsRotted(node: Computer, bits: number): void {
    this.#add(4, `${plural(bits, "bit flips", "bits flip")} on the disk of ${node.name}`, "~", [
      node.name,
    ]);
  }

  writeLost(node: Computer, how: LostWrite): void {
    const what = how === "names" ? "names that it reported as durable" : `a write (${how})`;
    this.#add(4, `the disk of ${node.name} loses ${what}`, "~", [node.name]);
  }

  diskReplaced(node: Computer, ageMs: number | null): void {
    const what = ageMs === null ? "is empty" : `goes back by ${ageMs} ms`;
    this.#add(4, `the disk of ${node.name} ${what}`, "~", [node.name]);
  }

  diskForgot(node: Computer, what: string): void {
    this.#add(4, `the disk of ${node.name} has lost ${what}`, "~", [node.name]);
  }

  diskLost(node: Computer): void {
    this.#add(4, `${node.name} stays down: its disk is damaged`, "-", [node.name]);
  }

  nodePaused(node: Computer): void {
    // A busy process pauses hundreds of times, which would hide all other rows.
    if (this.#starvation.continues(node.name, this.#stage?.now ?? 0)) {
      const at = this.#rows.findLastIndex(({ what }) => what === `${node.name} resumes`);
      if (at >= 0) this.#rows.splice(at, 1);
      const pause = this.#pauses.get(node.name);
      if (pause !== undefined) pause.what = `${node.name} is starved of CPU`;
    } else {
      this.#add(4, `${node.name} is paused`, "=", [node.name]);
      this.#pauses.set(node.name, this.#rows.at(-1));
    }
  }

  nodeResumed(node: Computer): void {
    this.#starvation.resumed(node.name, this.#stage?.now ?? 0);
    this.#add(2, `${node.name} resumes`, ".", [node.name]);
  }

  pathsCut(from: readonly NodeId[], to: readonly NodeId[], isBothWays: boolean): void {
    const kind = isBothWays ? "partition" : "one-way partition";
    this.#add(4, `${kind}: ${from.join(", ")} cannot reach ${to.join(", ")}`, "|", from);
  }

  pathsMended(from: readonly NodeId[], to: readonly NodeId[]): void {
    this.#add(2, `the partition between ${from.join(", ")} and ${to.join(", ")} ends`, ".", from);
  }

  healed(): void {
    this.#add(5, "all temporary faults end", ".", []);
  }

  nodeLeftOutside(node: Computer, how: string): void {
    const why = FAILURE_WORDS[how as PlannedOutsider["how"]];
    this.#add(5, `${node.name} fails for good: ${why}`, "x", [node.name]);
  }

  nodeSpared(node: Computer): void {
    this.#add(5, `${node.name} does not fail for good: the others need it`, ".", [node.name]);
  }

  excused(proof: string): void {
    this.#add(5, `no recovery is required: ${proof}`, ".", []);
  }

  recovered(): void {
    this.#add(5, "the cluster has recovered", ".", []);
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

  /** The main events, each with its time. One marked gap is clearer than faults that never seem to end. */
  story(): string[] {
    const lines = this.#rows
      .filter(({ weight }) => weight >= STORY_WEIGHT_MIN)
      .map(({ at, what }) => `${(at / 1_000_000).toFixed(3).padStart(6)} s  ${what}`);
    const left = lines.length - STORY_LINES_MAX;
    if (left <= 1) return lines;
    return lines.toSpliced(
      STORY_LINES_MAX / 2,
      left,
      `          (${plural(left, "event")} left out)`,
    );
  }

  /** At most 60 lines; with `isVerbose` all of them. */
  lines(isVerbose: boolean): string[] {
    const names = this.#stage?.nodes.map(({ name }) => name).join(" ") ?? "";
    const head = `${"time".padStart(8)}  ${names}  ${"term".padStart(4)} ${"commit".padStart(7)}`;
    const rows = isVerbose ? this.#rows : chooseRows(this.#rows, LINES_MAX - 2);
    const lines = [head, ...rows.map(describeRow)];
    const left = this.#rows.length - rows.length;
    if (left > 0) lines.push(`${"".padStart(8)}  (${left} rows left out; --verbose shows them)`);
    return lines;
  }

  #add(weight: number, what: string, glyph: string, actors: readonly NodeId[]): void {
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
  return `${time}  ${row.glyphs}   ${term} ${String(row.commit).padStart(7)}  ${row.what}`;
}
