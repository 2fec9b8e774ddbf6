// Decides what lost data explains. In an unbounded plan disks may lose more than a cluster can
// survive, and each kind of loss explains only the violations that it can cause. Nothing explains a
// failed assertion, or a record that no client wrote.

import type { LogIndex, NodeId } from "../../src/core/base/ids.ts";
import type { RaftMessage } from "../../src/core/raft/protocol.ts";
import type { Computer, Observer, Stage, Violation } from "../observe/observer.ts";
import { describeSilentLoss, type SilentLoss } from "./silent-loss.ts";

/** "copy": a node knows that its data is gone. "entries", "vote": it may not know. */
type LossKind = "copy" | "entries" | "vote";

/** Too few disks have a committed entry, or none has. */
const TOO_FEW_COPIES = ["commit-durable-quorum", "promise-answer", "lost-write", "aborted-read"];
/** A leader was elected that lacks committed entries. */
const ENTRIES_REPLACED = ["leader-completeness", "committed-immutable", "state-machine-safety"];
/** A term was used twice. */
const TERM_REPEATED = ["election-safety", "log-matching"];
const VOTE_FORGOTTEN = ["one-vote-a-term", "hard-state-monotonic", "elected-by-quorum"];

const CAUSES: Readonly<Record<LossKind, readonly string[]>> = {
  copy: TOO_FEW_COPIES,
  entries: [...TOO_FEW_COPIES, ...ENTRIES_REPLACED],
  vote: [...TOO_FEW_COPIES, ...ENTRIES_REPLACED, ...TERM_REPEATED, ...VOTE_FORGOTTEN],
};

/** After one of these there are two histories. */
const FORKS = [...ENTRIES_REPLACED, ...TERM_REPEATED];

/** Most checkers compare with the one committed log, and are void after a fork. These are not. */
const SURVIVE_FORKS = [
  ...TERM_REPEATED,
  ...VOTE_FORGOTTEN,
  "keeps-running",
  "records-unaltered",
  "phantom",
  "torn-batch",
  "commit-monotonic",
  "promise-vote",
  "promise-candidacy",
  "poison-silent",
  "answered-once",
  "solo-run",
  "majority-loss-reported",
  "gone-with-majority",
];

export class Losses implements Observer {
  readonly #stage: Stage;
  readonly #kinds = new Set<LossKind>();
  readonly #lines: string[] = [];
  /** The first violation of each property, and how many there were. */
  readonly #explained = new Map<string, { readonly first: string; times: number }>();
  /** Nodes whose present life may have begun without the entries from this index on. */
  readonly #shortened = new Map<NodeId, { readonly life: number; readonly from: LogIndex }>();
  /** Computers that have run on a disk with less than it had confirmed. */
  readonly #forgetful = new Set<Computer>();
  /** Leaders whose entries such a computer has refused. */
  readonly #refused = new Set<NodeId | null>();
  #emptied = 0;
  #hasForked = false;

  constructor(stage: Stage) {
    this.#stage = stage;
  }

  /** Whether lost data has led to a second history. */
  get hasForked(): boolean {
    return this.#hasForked;
  }

  /** How many disks an unbounded plan has emptied. */
  get emptied(): number {
    return this.#emptied;
  }

  /** The node's next life begins on a disk with this loss. */
  lostSilently(node: Computer, loss: SilentLoss): void {
    const { name, life } = node;
    this.#forgetful.add(node);
    if (loss.entries !== null) this.#shortened.set(name, { life: life + 1, ...loss.entries });
    this.#note(loss.hasVote ? "vote" : "entries", `${name} has lost ${describeSilentLoss(loss)}`);
  }

  /** No founder has a log any more, so they will bootstrap a second cluster. */
  foundersEmptied(): void {
    if (!this.#kinds.has("vote")) this.#note("vote", "all founders have empty disks");
  }

  diskReplaced(node: Computer, ageMs: number | null): void {
    const { name, isRolledBack } = node;
    if (ageMs !== null) this.#forgetful.add(node);
    if (!this.#stage.plan.bounded && node.disk.files.length === 0) this.#emptied++;
    // A node with an empty disk is a new instance, which is no voter.
    if (ageMs === null) this.#note("copy", `${name} has an empty disk`);
    else this.#note(isRolledBack ? "copy" : "vote", `${name} has its disk of ${ageMs} ms before`);
  }

  diskLost({ name }: Computer): void {
    this.#note("copy", `${name} stays down: its disk is damaged`);
  }

  /** True if lost data explains the violation, which is then noted. */
  maybeExplain({ property, facts, node }: Omit<Violation, "at">): boolean {
    if (property === "recovered-log" && this.#lacksOnlyLostEntries(node)) return true;
    // A leader is right to complain of a follower whose disk has lost what it acknowledged.
    if (property === "peers-make-sense" && this.#refused.has(node)) return true;
    const isCaused = [...this.#kinds].some((kind) => CAUSES[kind].includes(property));
    if (!isCaused && (!this.#hasForked || SURVIVE_FORKS.includes(property))) return false;
    this.#hasForked ||= FORKS.includes(property);
    const known = this.#explained.get(property);
    if (known === undefined) this.#explained.set(property, { first: facts.join("; "), times: 1 });
    else known.times++;
    return true;
  }

  get hasExplained(): boolean {
    return this.#explained.size > 0;
  }

  /** What disks lost, and then the violations that this explains. One line each. */
  describe(): string[] {
    const consequences = [...this.#explained].map(([property, { first, times }]) => {
      return `explains ${property}${times > 1 ? ` (${times} times)` : ""}: ${first}`;
    });
    return [...this.#lines, ...consequences];
  }

  /** In any plan, a node need not start with entries that the injected fault has destroyed. */
  #lacksOnlyLostEntries(name: NodeId | null): boolean {
    const node = this.#stage.nodes.find((each) => each.name === name);
    const lost = node && this.#shortened.get(node.name);
    if (node?.raft == null || lost?.life !== node.life) return false;
    return node.raft.lastIndex >= lost.from - 1;
  }

  frameTaken({ name }: Computer, from: NodeId, message: RaftMessage | null): void {
    if (message?.kind !== "append-reply" || message.conflict === null) return;
    if ([...this.#forgetful].some((node) => node.name === from)) this.#refused.add(name);
  }

  #note(kind: LossKind, what: string): void {
    if (this.#stage.plan.bounded) return;
    this.#kinds.add(kind);
    this.#lines.push(`${(this.#stage.now / 1_000_000).toFixed(3)} s: ${what}`);
  }
}
