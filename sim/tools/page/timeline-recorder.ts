// Watches a run and makes the timeline that the page shows.

import type { Instant, NodeId } from "../../../src/core/base/ids.ts";
import { NEVER } from "../../../src/core/base/ids.ts";
import { nameOf } from "../../../src/core/entries/cluster-members.ts";
import type { Stopped } from "../../../src/core/node/protocol.ts";
import type { RaftMessage, RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { HistoryCall } from "../../clients/history.ts";
import { AUDITOR_BASE } from "../../clients/workload.ts";
import type { Computer, Observer, Stage } from "../../observe/observer.ts";
import { Starvation } from "../../observe/starvation.ts";
import type { PlannedOutsider } from "../../plan/plan.ts";
import { narrate } from "../../story/narrator.ts";
import { findRole } from "../../story/roles.ts";
import type { StoryEvent } from "../../story/story-event.ts";
import type { CrashKind, CrashLoss } from "../../world/disk-view.ts";
import { captionEvent, type ToldEvent } from "./story/event-captions.ts";
import { classifyMessage, explainMessage } from "./story/message-words.ts";
import { OutputStory } from "./story/output-story.ts";
import { RaftStory } from "./story/raft-story.ts";
import { describeRecovery } from "./story/recovery-words.ts";
import type { ShownNode, Teller } from "./story/teller.ts";
import {
  type Caption,
  FAILED_FOR_GOOD,
  type LinkCut,
  listTroubles,
  type NodeState,
  type RunEnding,
  type RunTimeline,
  reachesMajority,
  type ShownAppend,
  type Transmission,
  type Trouble,
} from "./timeline.ts";
import { OWN_CLIENT } from "./user-plan.ts";

/** What the page needs of a run. Recordings of real nodes have no more. */
export interface PageRun {
  readonly now: Instant;
  readonly nodes: readonly ShownNode[];
  readonly history: { readonly calls: readonly HistoryCall[] };
  readonly foundings?: Stage["foundings"];
}

const NOTHING_YET: Omit<NodeState, "at"> = {
  condition: "absent",
  term: 0,
  leader: null,
  last: 0,
  durable: 0,
  commit: 0,
  log: 0,
  isVoter: false,
};

/** A client that is sent on to the leader needs less time. */
const STALLED_MICROS = 300_000;

export class TimelineRecorder implements Observer, Teller {
  readonly #states: NodeState[][] = [];
  readonly #transmissions: Transmission[] = [];
  readonly #underWay = new Map<RaftMessage, Transmission[]>();
  readonly #explanations: (Caption | ToldEvent)[] = [];
  readonly #requests: ShownAppend[] = [];
  readonly #linkCuts: LinkCut[] = [];
  readonly #troubles: Trouble[] = [];
  readonly #outsiders = new Map<NodeId, PlannedOutsider["how"]>();
  readonly #raft = new RaftStory(this);
  /** By place. */
  readonly #hangs = new Map<number, Trouble>();
  /** Of the election timers, by place, on the clock of each node. */
  readonly #deadlines: number[] = [];
  readonly #starvation = new Starvation();
  #run: PageRun | null = null;
  #recordedCalls = 0;

  /** Add all of these to the observers of a simulated run. */
  readonly observers: readonly Observer[] = [this, new OutputStory(this, this.#raft)];

  constructor() {
    narrate(this, (event) => this.#tell(event));
  }

  attach(run: PageRun): void {
    this.#run = run;
    for (const _ of run.nodes) this.#states.push([{ at: 0, ...NOTHING_YET }]);
  }

  /** The timeline so far. `ending` is null if the run goes on. */
  timeline(ending: RunEnding | null): RunTimeline {
    this.#recordCalls();
    const explanations = this.#explanations
      .flatMap((each) => ("event" in each ? captionEvent(each, this.#now) : each))
      .sort((a, b) => a.at - b.at);
    if (ending !== null)
      explanations.push({ at: this.#now, node: null, sentence: ending.headline, weight: 3 });
    return {
      names: (this.#run?.nodes ?? []).map(({ name }) => name),
      states: this.#states,
      logs: this.#raft.logs.byKey,
      transmissions: this.#transmissions,
      explanations,
      requests: this.#requests,
      linkCuts: this.#linkCuts,
      troubles: this.#troubles,
      endsAt: this.#now,
      ending,
    };
  }

  // ---- nodes ----

  nodeStarted(node: ShownNode): void {
    this.#state(node, { condition: "starting", leader: null, isStarved: false });
    this.unmark(this.#hangs.get(node.place));
  }

  nodeCrashed(node: ShownNode, _kind: CrashKind, _loss: CrashLoss): void {
    this.#down(node);
  }

  nodeStopped(node: ShownNode, _how: Stopped): void {
    this.#down(node);
  }

  /** The state of the node after its recording is unknown. */
  recordingEnded(node: ShownNode): void {
    this.#down(node);
    this.say(node, 2, "is no longer recorded: its process ended, or the file was copied earlier.");
  }

  #down(node: ShownNode): void {
    this.#raft.nodes.delete(node.place);
    this.#state(node, { condition: "down", leader: null });
  }

  /** A node with hundreds of short pauses keeps its role. */
  nodePaused(node: ShownNode): void {
    const isStarved = this.#starvation.continues(node.name, this.#now);
    this.#state(node, isStarved ? { isStarved } : { condition: "paused" });
  }

  nodeResumed(node: ShownNode): void {
    const raft = this.#raft.nodes.get(node.place)?.raft;
    this.#state(node, {
      condition: raft === undefined ? "starting" : findRole(raft),
      isStarved: false,
    });
    this.#starvation.resumed(node.name, this.#now);
  }

  diskHung({ place }: ShownNode): void {
    this.#hangs.set(place, this.mark(place, "hung disk"));
  }

  diskLost(node: ShownNode): void {
    this.#state(node, { condition: "lost" });
  }

  diskReplaced(node: ShownNode): void {
    this.#state(node, { last: 0, durable: 0, commit: 0, log: 0 });
  }

  nodeLeftOutside(node: ShownNode, how: PlannedOutsider["how"]): void {
    this.#outsiders.set(node.name, how);
    this.mark(node.place, FAILED_FOR_GOOD);
  }

  raftChanged(node: ShownNode, raft: RaftStatus): void {
    const { term, lastIndex: last, durableIndex: durable, commitIndex: commit, isVoter } = raft;
    const leader = this.#placeOf(raft.leader === null ? null : nameOf(raft.leader));
    const condition = node.isPaused ? "paused" : findRole(raft);
    const cluster = this.#run?.foundings?.of(node as Computer)?.number;
    if (
      cluster !== undefined &&
      cluster > 1 &&
      cluster !== this.#states[node.place]?.at(-1)?.cluster
    )
      this.say(node, 2, `is in a separate cluster, number ${cluster}, with its own log and terms.`);
    const log = this.#raft.changed(node, cluster ?? 1, raft);
    this.#state(node, { condition, term, leader, last, durable, commit, log, isVoter, cluster });
  }

  afterTurn(node: Computer): void {
    const deadline = node.host?.memory()?.raft.electionDeadline ?? NEVER;
    if (node.host === null || deadline === this.#deadlines[node.place]) return;
    this.#deadlines[node.place] = deadline;
    const until = this.#now + deadline - node.host.status().at;
    this.#state(node, { timer: deadline === NEVER ? null : [this.#now, until] });
  }

  // ---- the network ----

  frameSent(
    from: ShownNode,
    to: NodeId,
    _lane: unknown,
    _frame: unknown,
    message: RaftMessage | null,
  ): void {
    if (message === null) return;
    const transmission = this.transmitted(
      from,
      to,
      classifyMessage(message),
      explainMessage(message),
    );
    if (transmission !== null) this.#underWay.set(message, [transmission]);
  }

  /** Null if the receiver is not one of the nodes. Set `arrivedAt` when the message arrives. */
  transmitted(
    { place: from }: ShownNode,
    to: string,
    kind: Transmission["kind"],
    what: string,
  ): Transmission | null {
    const place = this.#placeOf(to);
    if (place === null) return null;
    const transmission = { from, to: place, sentAt: this.#now, arrivedAt: null, kind, what };
    this.#transmissions.push(transmission);
    return transmission;
  }

  frameTaken(node: ShownNode, from: NodeId, message: RaftMessage | null): void {
    // Raft knows the sender by its name as a member, which two clusters may share.
    const sender = this.#run?.nodes.find(({ name }) => name === from);
    if (message !== null) this.#raft.received(node, sender?.member ?? from, message);
    const transmission = message === null ? undefined : this.#underWay.get(message)?.[0];
    if (transmission === undefined || message === null) return;
    transmission.arrivedAt ??= this.#now;
    this.#underWay.delete(message);
  }

  pathsCut(from: readonly NodeId[], to: readonly NodeId[], isBothWays: boolean): void {
    const there = this.#pairs(from, to);
    if (there.length === 0) return;
    const back = isBothWays ? this.#pairs(to, from) : [];
    this.#linkCuts.push({ pairs: [...there, ...back], from: this.#now, until: null });
  }

  pathsMended(from: readonly NodeId[], to: readonly NodeId[]): void {
    const key = this.#pairs(from, to).join(" ");
    if (key === "") return;
    const linkCut = this.#linkCuts.find(
      ({ pairs, until }) => until === null && pairs.join(" ").startsWith(key),
    );
    if (linkCut !== undefined) linkCut.until = this.#now;
  }

  #pairs(from: readonly NodeId[], to: readonly NodeId[]): (readonly [number, number])[] {
    return from.flatMap((one) =>
      to.flatMap((other) => {
        const [start, end] = [this.#placeOf(one), this.#placeOf(other)];
        return start === null || end === null || start === end ? [] : [[start, end] as const];
      }),
    );
  }

  // ---- clients, and the run as a whole ----

  returned(): void {
    this.#recordCalls();
  }

  healed(): void {
    for (const linkCut of this.#linkCuts) linkCut.until ??= this.#now;
    const all = (this.#run?.nodes ?? []).map(({ name }) => name);
    for (const [name, how] of this.#outsiders) {
      const inward = how === "cut" || how === "deaf" ? this.#pairs(all, [name]) : [];
      const outward = how === "cut" || how === "silent" ? this.#pairs([name], all) : [];
      this.#linkCuts.push({ pairs: [...inward, ...outward], from: this.#now, until: null });
    }
  }

  #tell(event: StoryEvent): void {
    const { node, label, end } = event;
    const more = event.kind === "recover" ? this.#describeNodes() : event.more;
    this.#explanations.push({ at: this.#now, event, more });
    if (label !== undefined) this.mark(node?.place ?? null, label).until = end?.at ?? null;
  }

  #describeNodes(): string {
    const nodes = (this.#run?.nodes ?? []).map(({ name, place }) => ({
      name,
      state: this.#states[place]?.at(-1) as NodeState,
      labels: listTroubles(this.#troubles, place, this.#now),
    }));
    return describeRecovery(nodes);
  }

  reachesMajority({ place }: ShownNode): boolean {
    const states = this.#states.map((list) => list.at(-1) as NodeState);
    return reachesMajority(this.#linkCuts, states, place, this.#now);
  }

  /** Calls begin without a notice, so new ones are found when any call returns. */
  #recordCalls(): void {
    const calls: readonly HistoryCall[] = this.#run?.history.calls ?? [];
    for (; this.#recordedCalls < calls.length; this.#recordedCalls++) {
      const call = calls[this.#recordedCalls];
      if (call !== undefined) this.#calls.push({ call, request: this.#beginRequest(call) });
    }
    this.#calls = this.#calls.filter(({ call, request }) => {
      if (call.outcome === "pending") return true;
      this.#endRequest(call, request);
      return false;
    });
  }

  #calls: { readonly call: HistoryCall; readonly request: ShownAppend | null }[] = [];

  #beginRequest({ client, start, question }: HistoryCall): ShownAppend | null {
    // The verdict does not count the simulator's own appends either.
    if (question.kind !== "append" || client >= AUDITOR_BASE) return null;
    const request: ShownAppend = {
      from: client === OWN_CLIENT ? "you: append" : `client ${client}: append`,
      startedAt: start,
      endedAt: null,
      outcome: "pending",
      offset: null,
    };
    this.#requests.push(request);
    return request;
  }

  #endRequest(
    { start, end, outcome, facts, client, attempts }: HistoryCall,
    request: ShownAppend | null,
  ): void {
    if (request === null) return;
    Object.assign(request, { endedAt: end, outcome, attempts });
    const who = client === OWN_CLIENT ? "Your client" : `Client ${client}`;
    if (facts?.kind === "appended") {
      request.offset = facts.offset;
      const stored = `has its record at offset ${facts.offset}`;
      const waited = `${((end - start) / 1e6).toFixed(1)} s`;
      if (attempts > 1 && end - start > STALLED_MICROS)
        this.say(
          null,
          1,
          `${who} has retried for ${waited}, with ${attempts} attempts, and now ${stored}.`,
        );
      else this.say(null, client === OWN_CLIENT ? 1 : 0, `${who} ${stored}.`);
    } else if (outcome === "unknown")
      this.say(null, 1, `${who} got no answer: its record may be in the log or not.`);
  }

  // ---- helpers ----

  get #now(): number {
    return this.#run?.now ?? 0;
  }

  #placeOf(name: string | null): number | null {
    const place = this.#run?.nodes.findIndex((node) => node.name === name) ?? -1;
    return place < 0 ? null : place;
  }

  /** Notes what a node is and what it did, for protocols other than Cairn's. */
  stepped(
    node: ShownNode,
    change: Partial<NodeState>,
    weight: Caption["weight"],
    what: string,
  ): void {
    this.#state(node, change);
    this.say(node, weight, what);
  }

  #state({ place }: ShownNode, change: Partial<NodeState>): void {
    const states = this.#states[place];
    const before = states?.at(-1);
    if (states === undefined || before === undefined) return;
    const state = { ...before, ...change, at: this.#now };
    if (before.at === state.at) states[states.length - 1] = state;
    else states.push(state);
  }

  say(node: ShownNode | null, weight: Caption["weight"], what: string): void {
    const sentence = node === null ? what : `${node.name} ${what}`;
    this.#explanations.push({ at: this.#now, node: node?.place ?? null, sentence, weight });
  }

  accuse({ name, place }: ShownNode, what: string): void {
    const sentence = `${name} ${what}`;
    this.#explanations.push({ at: this.#now, node: place, sentence, weight: 2, isCause: true });
  }

  mark(node: number | null, label: string): Trouble {
    const trouble = { node, label, from: this.#now, until: null };
    this.#troubles.push(trouble);
    return trouble;
  }

  unmark(trouble: Trouble | undefined): void {
    if (trouble !== undefined) trouble.until ??= this.#now;
  }
}
