// Random tests of a cluster of Rafts. A plan is a list of numbers, each of which is one event: a
// delivery, a crash, a membership change. This file decides how likely each event is; oracle.ts
// checks the results.

import { Prng } from "../../../src/core/base/prng.ts";
import { type Membership, membershipOf } from "../../../src/core/entries/cluster-members.ts";
import { describeMessage } from "../../../src/core/raft/describe.ts";
import type { RaftOptions } from "../../../src/core/raft/protocol.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import { BrokenPromise } from "../expectations.ts";
import { badMessage } from "./bad-messages.ts";
import { type ClusterNode, RaftCluster } from "./cluster.ts";
import { endHostFaults, hostMove, stayCalm } from "./host-moves.ts";
import { isQuorum } from "./oracle.ts";
import { memberOf } from "./samples.ts";

/** Small limits, so that pipelines fill and appends are split. */
const SMALL: Partial<RaftOptions> = { appendsInFlightMax: 2, appendBytesMax: 400 };

export interface RaftSetting {
  readonly voters: number;
  readonly learners?: number;
  /** Empty nodes that can be added to the cluster. With them, logs are also trimmed. */
  readonly joiners?: number;
  /** Some messages arrive a second time with invalid content. */
  readonly badInput?: boolean;
  /** Disks hang for seconds. */
  readonly hungDisks?: boolean;
  /** Disks lose the end of their log, of a minority at a time. */
  readonly losses?: boolean;
  /** Old messages arrive again. */
  readonly repeats?: boolean;
  /** Processes of leaders stand still while the other servers go on. */
  readonly pauses?: boolean;
  /** Hosts report full disks, corrupt entries and more: see host-moves.ts. */
  readonly hostEvents?: boolean;
  readonly options?: Partial<RaftOptions>;
}

export type RaftRunCounts = RaftCluster["seen"] & { leaders: number; committed: number };

/** Runs a plan, ends all faults, and returns what happened. Throws if a check fails. */
export function play(
  setting: RaftSetting,
  moves: readonly number[],
  machine: typeof Raft = Raft,
): RaftRunCounts {
  const cluster = begin(setting, machine);
  make(cluster, setting, moves);
  const before = cluster.committed.length;
  settle(cluster);
  // A leader that was not fit may still hand over, and refuses proposals until that has ended.
  if (cluster.committed.length === before) {
    settle(cluster, () => cluster.leader()?.raft.status().transferTo === null);
  }
  const leader = cluster.leader();
  if (leader !== null) cluster.propose(leader);
  settle(cluster);
  const committed = cluster.committed.length;
  if (committed <= before)
    throw new BrokenPromise(`a healed cluster commits a new entry\n${cluster.describe()}`);
  const seen = { ...cluster.seen, leaders: cluster.oracle.leadersSeen, committed };
  if (setting.hungDisks) fillDisks(cluster);
  changeWithoutLeader(cluster);
  return seen;
}

/** Every event and decision of a plan, one line each. */
export function storyOf(setting: RaftSetting, moves: readonly number[]): string {
  const cluster = begin(setting, Raft);
  cluster.story = [];
  make(cluster, setting, moves);
  return cluster.story.join("\n");
}

function begin(setting: RaftSetting, machine: typeof Raft): RaftCluster {
  const { voters, learners = 0, joiners = 0, options } = setting;
  return new RaftCluster(voters, learners, { ...SMALL, ...options }, joiners, machine);
}

function make(
  cluster: RaftCluster,
  { joiners = 0, badInput, hungDisks, losses, repeats, pauses, hostEvents }: RaftSetting,
  moves: readonly number[],
): void {
  // If members change, the multiples of 13 are membership changes.
  const losing = joiners > 0 ? 1 : 0;
  for (const choice of moves) {
    if (hostEvents && choice % 17 < 2) hostMove(cluster, Math.floor(choice / 100));
    else if (badInput && choice % 5 === 0) strike(cluster, Math.floor(choice / 100));
    else if (hungDisks && choice % 11 === 0) hangOrThaw(cluster, Math.floor(choice / 100));
    else if (hungDisks && choice % 55 === 1) handOver(cluster, Math.floor(choice / 100));
    else if (losses && choice % 13 === losing) loseEndOrTrim(cluster, Math.floor(choice / 100));
    else if (repeats && choice % 5 === 0) cluster.repeat(Math.floor(choice / 100));
    else if (pauses && choice % 55 === 1) pause(cluster, Math.floor(choice / 100));
    else move(cluster, choice, joiners > 0);
  }
  if (hostEvents) endHostFaults(cluster);
}

export function planOf(seed: number): number[] {
  const prng = new Prng(`plan ${seed}`);
  return Array.from({ length: prng.between(500, 1500) }, () => prng.below(0x8000_0000));
}

/** The sums over all runs. */
export function addUp(all: readonly RaftRunCounts[]): RaftRunCounts {
  const sum = { ...(all[0] as RaftRunCounts) };
  for (const seen of all.slice(1)) {
    for (const key of Object.keys(sum) as (keyof RaftRunCounts)[]) sum[key] += seen[key];
  }
  return sum;
}

function settle(cluster: RaftCluster, isReady = (): boolean => true): void {
  if (cluster.settle(() => cluster.hasConverged() && isReady())) return;
  throw new BrokenPromise(
    `a healed cluster gets one leader and equal logs, and answers every request\n${cluster.describe()}`,
  );
}

/** While all disks are full, a leader stays: it must accept the trim that makes room. */
function fillDisks(cluster: RaftCluster): void {
  const { nodes } = cluster;
  for (const node of nodes) cluster.fill(node, true);
  const leader = cluster.leader();
  if (leader !== null) cluster.propose(leader);
  stayCalm(cluster, 200);
  const what = "it does not settle while disks are full";
  if (cluster.leader() === null) throw new Error(`${what}:\n${cluster.describe()}`);
  for (const node of nodes) cluster.fill(node, false);
  settle(cluster);
}

/** While one of three or more voters is down, the others can still add or remove a member. */
function changeWithoutLeader(cluster: RaftCluster): void {
  const failed = cluster.leader();
  const { voters = [], learners = [] } = failed?.raft.status().membership ?? {};
  const other = cluster.nodes.find(({ name }) => !voters.includes(name));
  if (failed === null || other === undefined || voters.length < 3) return;
  const others = learners.filter((name) => name !== other.name);
  const wanted = others.length < learners.length ? others : [...others, other.name];
  cluster.crash(failed, 0);
  const isChanged = (): boolean => {
    const leader = cluster.leader();
    if (leader === null) return false;
    const { membership, commitIndex, lastIndex } = leader.raft.status();
    if (membership.learners.length === wanted.length) return commitIndex === lastIndex;
    cluster.proposeMembership(leader, voters, wanted);
    return false;
  };
  if (cluster.runUntil(isChanged, 300)) return;
  throw new BrokenPromise(`the cluster settles without ${failed.name}\n${cluster.describe()}`);
}

/** The low part of a choice is the kind of event, the high part is its subject. */
function move(cluster: RaftCluster, choice: number, isChanging: boolean): void {
  const { nodes } = cluster;
  const pick = Math.floor(choice / 100);
  const node = nodes[pick % nodes.length] as ClusterNode;
  const moves = isChanging && choice % 13 === 0 ? changes(cluster, pick) : common(cluster, pick);
  let left = choice % moves.reduce((sum, [weight]) => sum + weight, 0);
  for (const [weight, make] of moves) {
    if (left < weight) {
      make();
      break;
    }
    left -= weight;
  }
  // Usually the output is taken now. Otherwise it is combined with that of the next event.
  if (choice % 7 !== 0) for (const each of nodes) cluster.take(each);
  else cluster.take(node);
}

/** A node gets an invalid message, which must have no effect. */
function strike(cluster: RaftCluster, pick: number): void {
  const letters = cluster.mail.filter(({ load }) => load.kind !== "snapshot-received");
  const letter = letters[pick % letters.length];
  if (letter === undefined || letter.load.kind === "snapshot-received") return;
  const { from, to, load } = letter;
  const node = cluster.node(to);
  // Otherwise the effects of a passed deadline would look like effects of the message.
  if (!node.isUp || node.raft.deadline <= cluster.now) return;
  cluster.take(node);
  // The reply to a read may have carried a commit index. The next output cancels its deadline.
  cluster.take(node);
  const bad = badMessage(load, from, to, Math.floor(pick / letters.length));
  if (!bad.isCounted && load.term > node.raft.term) return;
  // After half of a transfer's time the leader stops waiting for commits. That moment has no
  // deadline: the next step tells the successor. So an event that changes nothing comes first.
  if (node.raft.role === "leader" && node.raft.status().transferTo !== null) {
    cluster.turn(node, { kind: "readers", hasSome: !node.raft.hasNoReaders });
  }
  const { dropped: before, lastDropped: _, ...state } = node.raft.status();
  const { deadline } = node.raft;
  cluster.step(node, { kind: "received", from: bad.from, message: bad.message });
  const { dropped, lastDropped, ...stateAfter } = node.raft.status();
  const output = node.raft.takeOutput();
  const isSame =
    JSON.stringify([stateAfter, node.raft.deadline]) === JSON.stringify([state, deadline]);
  const isCounted = dropped === before + 1 && lastDropped !== null;
  cluster.seen.dropped += dropped - before;
  const what = `${bad.what} of ${describeMessage(load)} to ${to}`;
  cluster.oracle.demand(isSame && output === null, `nothing comes of ${what}`);
  cluster.oracle.demand(isCounted || !bad.isCounted, `it is counted: ${what}`);
}

/** A disk hangs, or a few timeouts pass while one does, or all disks work again. */
function hangOrThaw(cluster: RaftCluster, pick: number): void {
  const { nodes } = cluster;
  const node = nodes[pick % nodes.length] as ClusterNode;
  const led = cluster.leader();
  if (pick % 5 === 0) for (const each of nodes) cluster.thaw(each);
  else if (pick % 5 <= 2) cluster.hang(pick % 2 && led !== null ? led : node, pick % 7 === 0);
  else {
    for (let left = pick % 40; left > 0; left--) {
      for (const each of nodes) cluster.take(each);
      cluster.deliverAll();
      cluster.passTime(cluster.nextInTime());
    }
  }
  for (const { isHung, raft } of nodes) {
    if (isHung && raft.role === "leader" && raft.status().transferTo !== null) {
      cluster.seen.gaveWay++;
    }
  }
}

/**
 * An operator moves the leadership in a cluster that has nothing to write, sometimes to a node
 * whose disk hangs: that one declines.
 */
function handOver(cluster: RaftCluster, pick: number): void {
  const { nodes } = cluster;
  const successor = nodes[pick % nodes.length] as ClusterNode;
  for (const each of nodes) cluster.thaw(each);
  cluster.runUntil(() => true, 20);
  const leader = cluster.leader();
  if (leader === null) return;
  if (leader !== successor && Math.floor(pick / 8) % 2) cluster.hang(successor, true);
  cluster.transfer(leader, successor.name);
}

/**
 * The process of a leader stands still, and the others may elect another one. A read is the first
 * thing that it handles afterwards.
 */
function pause(cluster: RaftCluster, pick: number): void {
  const paused = someLeader(cluster, pick);
  const others = cluster.nodes.filter((node) => node !== paused && node.isUp);
  if (!paused.isUp || others.length === 0) return;
  const held: RaftCluster["mail"] = [];
  for (let left = pick % 50; left > 0; left--) {
    for (const each of others) {
      cluster.take(each);
      cluster.writeDurably(each);
      cluster.take(each);
    }
    const isHeld = ({ from, to }: RaftCluster["mail"][number]): boolean =>
      to === paused.name || from === paused.name;
    held.push(...cluster.mail.filter(isHeld));
    cluster.mail = cluster.mail.filter((mail) => !isHeld(mail));
    if (cluster.mail.length > 0) cluster.deliverAll();
    else cluster.passTime(cluster.nextInTime(others));
  }
  cluster.mail.push(...held);
  cluster.read(paused);
  cluster.take(paused);
}

/**
 * A log loses its end or returns from a copy, if only a minority is recovering then; or it is
 * trimmed or checkpointed.
 */
function loseEndOrTrim(cluster: RaftCluster, pick: number): void {
  const { nodes } = cluster;
  const node = nodes[pick % nodes.length] as ClusterNode;
  const what = Math.floor(pick / 8) % 5;
  if (what === 3) cluster.trim(node, pick % 4);
  if (what === 4) cluster.checkpoint(node);
  if (node.image === null || (what === 4 && pick % 2)) cluster.copyDisk(node);
  if (what >= 3) return;
  // The founder of a cluster is the only node with the first entry until that is committed.
  const isFounding = node.disk.log.membership.voters.length === 0;
  if (isFounding && cluster.committed.length === 0) return;
  if (!memberships(cluster).every((each) => decidesWithout(cluster, each, node))) return;
  // The copy of an only voter has nobody to ask, and is outside the guarantees.
  const image = node.image?.log;
  if (what === 2 && image !== undefined && image.membershipAt(image.lastIndex).voters.length > 1) {
    cluster.putBack(node);
    if (pick % 3) cluster.restart(node);
    return;
  }
  const entries = node.disk.log.lastIndex - node.disk.log.start.index;
  const lost = Math.floor(pick / 64) % 2 ? Math.floor(pick / 128) % 3 : pick % 50;
  if (cluster.loseEnd(node, Math.max(0, entries - 1 - lost)) && pick % 3) cluster.restart(node);
}

/** All memberships that are in force at some node, or may be after a crash or a truncation. */
function memberships({ nodes, committed }: RaftCluster): Membership[] {
  const logs = nodes.flatMap(({ cached, disk }) => [cached, disk.log]);
  const later = logs.flatMap(({ entries }) =>
    entries.flatMap(({ index, control }) => {
      const isLater = index > committed.length && control?.kind === "membership";
      return isLater ? [control.membership] : [];
    }),
  );
  const now = logs.map((log) => log.membershipAt(committed.length));
  return [...now, ...later].filter(({ voters }) => voters.length > 0);
}

/** Whether the nodes with complete logs, without this one, are a majority. */
function decidesWithout(
  { nodes }: RaftCluster,
  membership: Membership,
  lost: ClusterNode | null,
): boolean {
  const whole = nodes.filter(
    (each) => each !== lost && each.disk.hardState.loss === undefined && !each.disk.isCopy,
  );
  const isWhole = (id: string): boolean => whole.some(({ name }) => name === id);
  const needs = [...membership.voters, ...membership.outgoing].some((id) => !isWhole(id));
  return !needs || isQuorum(membership, isWhole);
}

type Moves = readonly [weight: number, make: () => void][];

function common(cluster: RaftCluster, pick: number): Moves {
  const { nodes, mail } = cluster;
  const node = nodes[pick % nodes.length] as ClusterNode;
  const other = nodes[(pick + 1) % nodes.length] as ClusterNode;
  const leader = someLeader(cluster, pick);
  const letter = mail.length === 0 ? 0 : pick % mail.length;
  const side = nodes.length < 5 || pick % 2 ? [node.name] : [node.name, other.name];
  return [
    [15, () => cluster.deliver(letter)],
    [3, () => cluster.deliver(letter, true)],
    [3, () => cluster.lose(letter)],
    [23, () => cluster.deliverAll()],
    [12, () => forEach(nodes, (each) => cluster.writeDurably(each))],
    [8, () => cluster.writeDurably(node)],
    [15, () => cluster.propose(leader, pick % 300)],
    [3, () => cluster.read(leader)],
    [1, () => cluster.read(node, true)],
    [1, () => cluster.propose(node)],
    [4, () => cluster.passTime(cluster.nextInTime())],
    [2, () => cluster.passTime(node)],
    [1, () => cluster.crash(node, pick % 3)],
    [3, () => forEach(nodes, (each) => cluster.restart(each))],
    [3, () => cluster.cut(side)],
    [3, () => cluster.cut([])],
    [1, () => cluster.step(node, { kind: "peer-unreachable", peer: other.name })],
  ];
}

/** Rare events: a membership change, a leadership transfer, a trim. */
function changes(cluster: RaftCluster, pick: number): Moves {
  const { nodes } = cluster;
  const node = nodes[pick % nodes.length] as ClusterNode;
  const leader = someLeader(cluster, pick);
  return [
    [5, () => proposeOther(cluster, leader, pick)],
    [2, () => proposeNear(cluster, leader, pick)],
    [1, () => proposeOther(cluster, node, pick)],
    [2, () => cluster.transfer(leader, pick % 2 ? node.name : null)],
    [3, () => cluster.trim(node, pick % 4)],
    [1, () => cluster.checkpoint(node)],
  ];
}

/** Proposes any membership: two bits of the pick are the role of each node. */
function proposeOther(cluster: RaftCluster, leader: ClusterNode, pick: number): void {
  const names = cluster.nodes.map(({ name }) => name as string);
  const bits = (place: number): number => Math.floor(pick / 4 ** place) % 4;
  const voters = names.filter((_, place) => bits(place) < 2).slice(0, 5);
  const learners = names.filter((name, place) => bits(place) === 2 && !voters.includes(name));
  maybePropose(cluster, leader, voters, learners);
}

/** Does not propose voters that could not decide because too many of them are recovering. */
function maybePropose(
  cluster: RaftCluster,
  leader: ClusterNode,
  voters: readonly string[],
  learners: readonly string[],
): void {
  const target = membershipOf(voters.map(memberOf));
  if (voters.length > 0 && !decidesWithout(cluster, target, null)) return;
  cluster.proposeMembership(leader, voters, learners);
}

/** Adds or removes a member, or changes its role. */
function proposeNear(cluster: RaftCluster, leader: ClusterNode, pick: number): void {
  const { membership } = leader.raft.status();
  const node = cluster.nodes[pick % cluster.nodes.length] as ClusterNode;
  const without = (ids: readonly string[]): string[] => ids.filter((name) => name !== node.name);
  const sets = { voters: without(membership.voters), learners: without(membership.learners) };
  const to = Math.floor(pick / 64) % 3;
  if (to === 0) sets.voters.push(node.name);
  if (to === 1) sets.learners.push(node.name);
  maybePropose(cluster, leader, sets.voters, sets.learners);
}

function someLeader(cluster: RaftCluster, pick: number): ClusterNode {
  const leaders = cluster.leaders();
  return (
    leaders[pick % leaders.length] ?? (cluster.nodes[pick % cluster.nodes.length] as ClusterNode)
  );
}

function forEach<Item>(items: readonly Item[], make: (item: Item) => void): void {
  for (const item of items) make(item);
}
