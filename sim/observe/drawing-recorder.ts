// Collects what a drawing of a run shows (sim/observe/drawing.ts).

import type { Instant, LogIndex, NodeId, Term } from "../../src/core/base/ids.ts";
import type { RaftStatus } from "../../src/core/raft/protocol.ts";
import type { CallOutcome, HistoryCall } from "../clients/history.ts";
import { narrate } from "../story/narrator.ts";
import { findRole, type ShownRole } from "../story/roles.ts";
import { STORY_KINDS, type StoryEvent } from "../story/story-event.ts";
import type { Computer, Observer, Stage } from "./observer.ts";
import { Starvation } from "./starvation.ts";

/** The role of a node for a while. */
export type LaneRole = ShownRole | "down" | "paused" | "failed";

/** Lasts until the next one of the same node. */
export interface Stretch {
  readonly at: Instant;
  readonly stance: LaneRole;
  readonly term: Term;
}

/** The end of a node's log from `at` on. */
export interface DrawnLogEnd {
  readonly at: Instant;
  readonly lastIndex: LogIndex;
}

export interface Track {
  readonly name: NodeId;
  /** The numbers of the clusters that the node has belonged to, in that order. */
  readonly clusters: { readonly at: Instant; readonly number: number }[];
  readonly stretches: Stretch[];
  /** Crashes and damage. */
  readonly incidents: { readonly at: Instant; readonly event: StoryEvent }[];
  readonly extents: DrawnLogEnd[];
  /** When the node was starved of CPU. It keeps its role meanwhile. */
  readonly starved: { readonly begin: Instant; end: Instant | null }[];
}

export interface DrawnCut {
  readonly from: readonly NodeId[];
  readonly to: readonly NodeId[];
  readonly isBothWays: boolean;
  readonly begin: Instant;
  /** Null while it lasts. */
  end: Instant | null;
}

/** The kinds of events in which something happens to a node. */
const INCIDENTS = ["crash", "stop", "disk-lost", "disk-replaced", "write-lost", "rot", "damage"];

export class DrawingRecorder implements Observer {
  readonly tracks: Track[] = [];
  readonly cuts: DrawnCut[] = [];
  readonly mishaps: { readonly at: Instant; readonly fault: StoryEvent | string }[] = [];
  /** By cluster: the highest commit index of any of its nodes, each time it grew. */
  readonly commits = new Map<number, DrawnLogEnd[]>();
  readonly answers: { readonly at: Instant; readonly outcome: CallOutcome }[] = [];
  healedAt: Instant | null = null;
  recoveredAt: Instant | null = null;
  readonly #starvation = new Starvation();
  /** The first pause of each node since it last ran freely. */
  readonly #pausedAt = new Map<NodeId, Instant>();
  #stage: Stage | null = null;

  constructor() {
    narrate(this, (event) => this.#draw(event));
  }

  /** Add all of these to the observers of the run. */
  get observers(): readonly Observer[] {
    return [this];
  }

  attach(stage: Stage): void {
    this.#stage = stage;
    for (const { name } of stage.nodes)
      this.tracks.push({
        name,
        clusters: [],
        stretches: [],
        incidents: [],
        extents: [],
        starved: [],
      });
  }

  nodeStarted(node: Computer): void {
    this.#stand(node, "follower");
  }

  nodeCrashed(node: Computer): void {
    this.#stand(node, "down");
  }

  nodeStopped(node: Computer): void {
    this.#stand(node, "down");
  }

  /** Its lane ends here, even if its process still runs. */
  nodeLeftOutside(node: Computer): void {
    this.#stand(node, "failed");
  }

  nodePaused(node: Computer): void {
    const track = this.tracks[node.place];
    if (track === undefined || !this.#starvation.continues(node.name, this.#now)) {
      this.#pausedAt.set(node.name, this.#now);
      this.#stand(node, "paused");
      return;
    }
    const begin = this.#pausedAt.get(node.name) ?? this.#now;
    const first = track.stretches.findLastIndex(
      ({ at, stance }) => at === begin && stance === "paused",
    );
    if (first >= 0) track.stretches.splice(first);
    this.#stand(node, node.raft === null ? "follower" : findRole(node.raft));
    if (track.starved.at(-1)?.begin === begin) track.starved.pop();
    track.starved.push({ begin, end: null });
  }

  nodeResumed(node: Computer): void {
    this.#starvation.resumed(node.name, this.#now);
    const starved = this.tracks[node.place]?.starved.at(-1);
    if (starved !== undefined) starved.end ??= this.#now;
    this.#stand(node, node.raft === null ? "follower" : findRole(node.raft));
  }

  raftChanged(node: Computer, raft: RaftStatus): void {
    this.#stand(node, findRole(raft));
    const { lastIndex, commitIndex } = raft;
    const extents = this.tracks[node.place]?.extents;
    if (extents?.at(-1)?.lastIndex !== lastIndex) extents?.push({ at: this.#now, lastIndex });
    const number = this.#stage?.foundings?.of(node)?.number;
    const clusters = this.tracks[node.place]?.clusters;
    if (number !== undefined && clusters?.at(-1)?.number !== number)
      clusters?.push({ at: this.#now, number });
    const commits = this.commits.getOrInsertComputed(number ?? 1, () => []);
    if (commitIndex > (commits.at(-1)?.lastIndex ?? 0))
      commits.push({ at: this.#now, lastIndex: commitIndex });
  }

  pathsCut(from: readonly NodeId[], to: readonly NodeId[], isBothWays: boolean): void {
    this.cuts.push({ from, to, isBothWays, begin: this.#now, end: null });
  }

  pathsMended(from: readonly NodeId[], to: readonly NodeId[]): void {
    const ended = this.cuts.find(
      (cut) => cut.end === null && `${cut.from}>${cut.to}` === `${from}>${to}`,
    );
    if (ended !== undefined) ended.end = this.#now;
  }

  returned({ question, outcome }: HistoryCall): void {
    if (question.kind === "append") this.appendEnded(outcome);
  }

  protected appendEnded(outcome: CallOutcome): void {
    this.answers.push({ at: this.#now, outcome });
  }

  healed(): void {
    this.healedAt = this.#now;
  }

  recovered(): void {
    this.recoveredAt = this.#now;
  }

  get #now(): Instant {
    return this.#stage?.now ?? (0 as Instant);
  }

  #draw(event: StoryEvent): void {
    const { kind, node } = event;
    if (STORY_KINDS[kind].weight === 2) this.mishaps.push({ at: this.#now, fault: event });
    if (node !== null && INCIDENTS.includes(kind))
      this.tracks[node.place]?.incidents.push({ at: this.#now, event });
  }

  #stand({ place, raft }: Computer, stance: LaneRole): void {
    const stretches = this.tracks[place]?.stretches;
    const before = stretches?.at(-1);
    if (before?.stance === "failed") return;
    const term = raft?.term ?? before?.term ?? (0 as Term);
    if (before?.stance === stance && before.term === term) return;
    stretches?.push({ at: this.#now, stance, term });
  }
}
