// Watches a run and makes the timeline that the page shows.

import type { Instant, NodeId } from "../../../src/core/base/ids.ts";
import { NEVER } from "../../../src/core/base/ids.ts";
import { nameOf } from "../../../src/core/entries/cluster-members.ts";
import type { Stopped } from "../../../src/core/node/protocol.ts";
import { describeMessage } from "../../../src/core/raft/describe.ts";
import type { RaftMessage, RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { Call } from "../../clients/history.ts";
import { plural } from "../../observe/format.ts";
import type { Computer, Observer, Stage } from "../../observe/observer.ts";
import { Starvation } from "../../observe/starvation.ts";
import type { CrashKind, CrashLoss } from "../../world/disk-view.ts";
import type {
  Condition,
  Ending,
  Explanation,
  LinkCut,
  NodeState,
  Request,
  Runs,
  Timeline,
  Transmission,
} from "./timeline.ts";
import { OWN_CLIENT } from "./user-actions.ts";

/** What the page needs of a node, and of the run. Recordings of real nodes have no more. */
export type ShownNode = Pick<Computer, "name" | "place" | "life" | "isPaused">;
export interface ShownRun {
  readonly now: Instant;
  readonly nodes: readonly ShownNode[];
  readonly history: { readonly calls: readonly Call[] };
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

const FREEZES = "freezes: its process does not run, and does not know it.";
const STARVES = "is starved of CPU: its process runs only now and then.";
const GOES_ON = "goes on. Timeouts and messages of the meantime reach it at once.";

/** More founding logs than a run can have terms. */
const TERMS_MAX = 1_000_000;

export class TimelineRecorder implements Observer {
  readonly #states: NodeState[][] = [];
  readonly #logs = new Map<number, Runs>();
  readonly #transmissions: Transmission[] = [];
  readonly #underWay = new Map<RaftMessage, Transmission[]>();
  readonly #explanations: Explanation[] = [];
  readonly #requests: Request[] = [];
  readonly #linkCuts: LinkCut[] = [];
  readonly #raft = new Map<number, RaftStatus>();
  /** Of the election timers, by place, on the clock of each node. */
  readonly #deadlines: number[] = [];
  readonly #starvation = new Starvation();
  #run: ShownRun | null = null;
  #recordedCalls = 0;

  attach(run: ShownRun): void {
    this.#run = run;
    for (const _ of run.nodes) this.#states.push([{ at: 0, ...NOTHING_YET }]);
  }

  /** The timeline of the run that has ended. */
  timeline(ending: Ending): Timeline {
    this.#recordCalls();
    return {
      names: (this.#run?.nodes ?? []).map(({ name }) => name),
      states: this.#states,
      logs: this.#logs,
      transmissions: this.#transmissions,
      explanations: this.#explanations,
      requests: this.#requests,
      linkCuts: this.#linkCuts,
      endsAt: this.#now,
      ending,
    };
  }

  // ---- nodes ----

  nodeStarted(node: ShownNode): void {
    this.#state(node, { condition: "starting", leader: null, isStarved: false });
    this.#say(node, 1, "starts, and reads what its disk has.");
  }

  nodeCrashed(node: ShownNode, kind: CrashKind, loss: CrashLoss): void {
    this.#raft.delete(node.place);
    this.#state(node, { condition: "down", leader: null });
    const lost =
      loss.lostBytes > 0 ? ` ${plural(loss.lostBytes, "byte")} were not synced yet.` : "";
    const what =
      kind === "power"
        ? `loses its power. Only what its disk has synced will be there again.${lost}`
        : "crashes. Its disk still completes what was submitted.";
    this.#say(node, 2, what);
  }

  nodeStopped(node: ShownNode, how: Stopped): void {
    this.#raft.delete(node.place);
    this.#state(node, { condition: "down", leader: null });
    this.#say(node, 2, how.kind === "clean" ? "stops." : `stops by itself: ${how.why}.`);
  }

  /** The state of the node after its recording is unknown. */
  recordingEnded(node: ShownNode): void {
    this.#raft.delete(node.place);
    this.#state(node, { condition: "down", leader: null });
    this.#say(node, 2, "is no longer recorded: its process ended, or the file was copied earlier.");
  }

  nodePaused(node: ShownNode): void {
    if (this.#starvation.continues(node.name, this.#now)) this.#starves(node);
    else {
      this.#state(node, { condition: "paused" });
      this.#say(node, 2, FREEZES);
    }
  }

  /** Hundreds of short pauses become one sentence, and the node keeps its role. */
  #starves(node: ShownNode): void {
    const all = this.#explanations;
    const lastOf = (...whats: string[]) =>
      all.findLastIndex(({ sentence }) =>
        whats.some((what) => sentence === `${node.name} ${what}`),
      );
    all.splice(lastOf(GOES_ON), 1);
    const at = lastOf(FREEZES, STARVES);
    all[at] = { ...(all[at] as Explanation), sentence: `${node.name} ${STARVES}` };
    this.#state(node, { isStarved: true });
  }

  nodeResumed(node: ShownNode): void {
    const raft = this.#raft.get(node.place);
    this.#state(node, {
      condition: raft === undefined ? "starting" : conditionOf(raft),
      isStarved: false,
    });
    this.#starvation.resumed(node.name, this.#now);
    this.#say(node, 1, GOES_ON);
  }

  diskLost(node: ShownNode): void {
    this.#state(node, { condition: "lost" });
    this.#say(node, 2, "stays down: its disk is damaged.");
  }

  diskReplaced(node: ShownNode, ageMs: number | null): void {
    const disk = ageMs === null ? "an empty disk" : `its disk as it was ${ageMs} ms ago`;
    this.#state(node, { last: 0, durable: 0, commit: 0, log: 0 });
    this.#say(node, 2, `gets ${disk}.`);
  }

  bitsRotted(node: ShownNode, bits: number): void {
    this.#say(
      node,
      2,
      `has a disk on which ${plural(bits, "bit")} flipped. Checksums will show it.`,
    );
  }

  writeLost(node: ShownNode): void {
    this.#say(node, 2, "has a disk that confirms a write and does not do it.");
  }

  diskHung(node: ShownNode): void {
    this.#say(node, 2, "has a disk that completes nothing any more.");
  }

  raftChanged(node: ShownNode, raft: RaftStatus): void {
    const before = this.#raft.get(node.place) ?? null;
    this.#raft.set(node.place, raft);
    const log = this.#logOf(node, raft, before);
    const { term, lastIndex: last, durableIndex: durable, commitIndex: commit, isVoter } = raft;
    const leader = this.#placeOf(raft.leader === null ? null : nameOf(raft.leader));
    const condition = node.isPaused ? "paused" : conditionOf(raft);
    const cluster = this.#run?.foundings?.of(node as Computer)?.number;
    if (
      cluster !== undefined &&
      cluster > 1 &&
      cluster !== this.#states[node.place]?.at(-1)?.cluster
    )
      this.#say(
        node,
        2,
        `is in a separate cluster, number ${cluster}, with its own log and terms.`,
      );
    this.#state(node, { condition, term, leader, last, durable, commit, log, isVoter, cluster });
    for (const sentence of describeTurn(before, raft)) this.#say(node, sentence[0], sentence[1]);
  }

  afterTurn(node: Computer): void {
    const deadline = node.host?.memory()?.raft.electionDeadline ?? NEVER;
    if (node.host === null || deadline === this.#deadlines[node.place]) return;
    this.#deadlines[node.place] = deadline;
    const until = this.#now + deadline - node.host.status().at;
    this.#state(node, { timer: deadline === NEVER ? null : [this.#now, until] });
  }

  /** By log matching, a node whose last entry has this term has a beginning of its leader's log. */
  #logOf(node: ShownNode, raft: RaftStatus, before: RaftStatus | null): number {
    const founding = this.#run?.foundings?.of(node as Computer)?.number ?? 1;
    const keyOf = (term: number) => founding * TERMS_MAX + term;
    // The entries of a founding have a term that nobody led.
    if (raft.lastIndex > 0 && raft.role !== "leader" && !this.#logs.has(keyOf(raft.lastTerm)))
      this.#logs.set(keyOf(raft.lastTerm), [[1, raft.lastTerm]]);
    const isElected =
      raft.role === "leader" && (before?.role !== "leader" || before.term < raft.term);
    if (isElected && !this.#logs.has(keyOf(raft.term))) {
      // Its first own entry may be in the log already.
      const { lastTerm, lastIndex } = before?.term === raft.term ? before : raft;
      const earlier = lastTerm === raft.term ? [] : (this.#logs.get(keyOf(lastTerm)) ?? []);
      const kept = earlier.filter(([first]) => first <= lastIndex);
      this.#logs.set(keyOf(raft.term), [...kept, [lastIndex + 1, raft.term]]);
    }
    return keyOf(raft.lastTerm);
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
    const transmission = this.transmitted(from, to, kindOf(message), describeMessage(message));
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

  frameTaken(_node: ShownNode, _from: NodeId, message: RaftMessage | null): void {
    const transmission = message === null ? undefined : this.#underWay.get(message)?.[0];
    if (transmission === undefined || message === null) return;
    transmission.arrivedAt ??= this.#now;
    this.#underWay.delete(message);
  }

  pathsCut(from: readonly NodeId[], to: readonly NodeId[], isBothWays: boolean): void {
    const there = this.#pairs(from, to);
    const back = isBothWays ? this.#pairs(to, from) : [];
    this.#linkCuts.push({ pairs: [...there, ...back], from: this.#now, until: null });
    const how = isBothWays ? "can no longer reach each other" : "no longer get through";
    const [ones, others] = [from.join(", "), to.join(", ")];
    const who = isBothWays ? `${ones} and ${others}` : `Messages from ${ones} to ${others}`;
    this.#say(null, 2, `${who} ${how}.`);
  }

  pathsMended(from: readonly NodeId[], to: readonly NodeId[]): void {
    const key = this.#pairs(from, to).join(" ");
    const linkCut = this.#linkCuts.find(
      ({ pairs, until }) => until === null && pairs.join(" ").startsWith(key),
    );
    if (linkCut !== undefined) linkCut.until = this.#now;
    // Another cut may overlap this one.
    const open = this.#linkCuts.flatMap(({ pairs, until }) =>
      until === null ? pairs.map(String) : [],
    );
    const both = [...this.#pairs(from, to), ...this.#pairs(to, from)];
    if (both.some((pair) => open.includes(String(pair)))) return;
    this.#say(null, 1, `${from.join(", ")} and ${to.join(", ")} can reach each other again.`);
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
    this.#say(null, 3, "All faults end here. From now on the cluster has to recover by itself.");
  }

  recovered(): void {
    this.#say(null, 3, "The cluster has recovered: one leader, and all logs are equal.");
  }

  /** Calls begin without a notice, so new ones are found when any call returns. */
  #recordCalls(): void {
    const calls: readonly Call[] = this.#run?.history.calls ?? [];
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

  #calls: { readonly call: Call; readonly request: Request | null }[] = [];

  #beginRequest({ client, start, question }: Call): Request | null {
    if (question.kind !== "append") return null;
    const request: Request = {
      from: client === OWN_CLIENT ? "you: append" : `client ${client}: append`,
      startedAt: start,
      endedAt: null,
      outcome: "pending",
      offset: null,
    };
    this.#requests.push(request);
    return request;
  }

  #endRequest({ end, outcome, facts, client }: Call, request: Request | null): void {
    if (request === null) return;
    request.endedAt = end;
    request.outcome = outcome;
    if (facts?.kind === "appended") {
      request.offset = facts.offset;
      this.#say(null, 0, `Client ${client} has its record at offset ${facts.offset}.`);
    } else if (outcome === "unknown")
      this.#say(null, 1, `Client ${client} got no answer: its record may be in the log or not.`);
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
    weight: Explanation["weight"],
    what: string,
  ): void {
    this.#state(node, change);
    this.#say(node, weight, what);
  }

  #state({ place }: ShownNode, change: Partial<NodeState>): void {
    const states = this.#states[place];
    const before = states?.at(-1);
    if (states === undefined || before === undefined) return;
    const state = { ...before, ...change, at: this.#now };
    if (before.at === state.at) states[states.length - 1] = state;
    else states.push(state);
  }

  #say(node: ShownNode | null, weight: Explanation["weight"], what: string): void {
    const sentence = node === null ? what : `${node.name} ${what}`;
    this.#explanations.push({ at: this.#now, node: node?.place ?? null, sentence, weight });
  }
}

function conditionOf({ self, role, isVoter, membership }: RaftStatus): Condition {
  if (role !== "follower" || isVoter) return role;
  return membership.learners.includes(self) ? "learner" : "outside";
}

function kindOf(message: RaftMessage): Transmission["kind"] {
  switch (message.kind) {
    case "vote-request":
      return "vote";
    case "append-request":
      return message.entries.length > 0 ? "append" : "heartbeat";
    case "vote-reply":
    case "append-reply":
      return "reply";
    default:
      return "other";
  }
}

type Sentence = readonly [weight: Explanation["weight"], what: string];

/** What one turn of a node changed, with the reason. */
function describeTurn(before: RaftStatus | null, now: RaftStatus): Sentence[] {
  const sentences: Sentence[] = [];
  if (before === null) {
    const entries = plural(now.lastIndex, "entry", "entries");
    return [[1, now.lastIndex === 0 ? "has an empty log." : `has opened its log: ${entries}.`]];
  }
  if (now.lastIndex < before.lastIndex) {
    const entries = plural(before.lastIndex - now.lastIndex, "entry", "entries");
    sentences.push([
      2,
      `removes ${entries} that were never committed: its leader has others there.`,
    ]);
  }
  if (now.role !== before.role || (now.role === "leader" && now.term !== before.term))
    sentences.push(describeRole(before, now));
  else if (now.leader !== before.leader && now.leader !== null)
    sentences.push([1, `follows ${nameOf(now.leader)}, the leader of term ${now.term}.`]);
  if (now.commitIndex > before.commitIndex)
    sentences.push([0, `knows that entries up to ${now.commitIndex} are committed.`]);
  return sentences;
}

function describeRole(before: RaftStatus, now: RaftStatus): Sentence {
  switch (now.role) {
    case "pre-candidate":
      return [1, "has heard no leader for a while, and asks whether the others would vote for it."];
    case "candidate":
      return [1, `would get a majority, so it stands for election in term ${now.term}.`];
    case "leader":
      return [3, `has the votes of a majority and leads term ${now.term}.`];
    case "follower":
      if (before.role !== "leader") return [1, `no longer stands for election (term ${now.term}).`];
      if (now.term > before.term) return [3, `steps down: it has heard of term ${now.term}.`];
      return [3, "steps down: it can no longer lead a majority."];
  }
}
