// Tells what each turn of a node has changed in Raft: roles, votes, logs and members. It says what
// it has seen, and does not assume that the node is correct, because the page can add a bug.

import { plural } from "../../../../src/core/base/encoding/counts.ts";
import { type Membership, nameOf } from "../../../../src/core/entries/cluster-members.ts";
import type { RaftMessage, RaftStatus } from "../../../../src/core/raft/protocol.ts";
import { listOf } from "../../../observe/format.ts";
import { REMOVED, type Trouble } from "../timeline.ts";
import { KnownLogs } from "./known-logs.ts";
import { describeEntry, describeRange } from "./message-words.ts";
import type { ShownNode, Teller } from "./teller.ts";

/** A follower that lacks fewer committed entries is only a little late. */
const BEHIND_ENTRIES = 5;

/** What is known of a node since it has opened its log. */
export interface KnownNode {
  readonly node: ShownNode;
  cluster: number;
  raft: RaftStatus;
  isBehind: boolean;
}

type VoteRequest = Extract<RaftMessage, { kind: "vote-request" }>;

export class RaftStory {
  readonly logs = new KnownLogs();
  /** By place. */
  readonly nodes = new Map<number, KnownNode>();
  readonly #teller: Teller;
  /** By cluster: the status with the highest commit index so far. */
  readonly #committed = new Map<number, RaftStatus>();
  /** By the receiver's place, the sender and the term. */
  readonly #requests = new Map<string, VoteRequest>();
  /** The nodes that have granted their vote, for each candidate and term. */
  readonly #votes = new Map<string, Set<string>>();
  /** By cluster and term: the candidates of an election that nobody has won. */
  readonly #candidates = new Map<string, string[]>();
  /** By cluster and name. */
  readonly #removals = new Map<string, Trouble>();
  /** The place of each member, by cluster and name. */
  readonly #places = new Map<string, number>();

  constructor(teller: Teller) {
    this.#teller = teller;
  }

  received({ place }: ShownNode, from: string, message: RaftMessage): void {
    if (message.kind === "vote-request" && !message.preVote)
      this.#requests.set(`${place} ${from} ${message.term}`, message);
    if (message.kind !== "vote-reply" || message.preVote || !message.granted) return;
    const key = `${place} ${message.term}`;
    this.#votes.set(key, (this.#votes.get(key) ?? new Set<string>()).add(from));
  }

  /** Returns the key of the node's log. */
  changed(node: ShownNode, cluster: number, raft: RaftStatus): number {
    const last = this.nodes.get(node.place);
    const before = last?.raft ?? null;
    const known = { node, cluster, raft, isBehind: last?.isBehind ?? false };
    this.nodes.set(node.place, known);
    this.#places.set(`${cluster} ${nameOf(raft.self)}`, node.place);
    const log = this.logs.note(cluster, before, raft);
    if (before === null) {
      const entries = plural(raft.lastIndex, "entry", "entries");
      const what = raft.lastIndex === 0 ? "has an empty log." : `has opened its log: ${entries}.`;
      this.#teller.say(node, 1, what);
    } else {
      this.#tellRole(known, before);
      this.#tellVote(known, before);
      this.#tellLog(known, before);
      this.#tellCommit(known, before);
    }
    this.#tellMembers(known);
    return log;
  }

  #tellRole({ node, cluster, raft }: KnownNode, before: RaftStatus): void {
    const { role, term, leader } = raft;
    const say = (weight: 1 | 3, what: string) => this.#teller.say(node, weight, what);
    if (role === "leader") {
      if (before.role !== role || before.term !== term) this.#tellElection(node, raft);
      this.#candidates.delete(`${cluster} ${term}`);
      return;
    }
    if (before.role === "leader") say(3, `steps down${this.#explainStepDown(node, raft, before)}.`);
    const standsAgain = role === "pre-candidate" || (role === "candidate" && term > before.term);
    if (before.role === "candidate" && standsAgain) this.#tellSplitVote(cluster, before.term);
    if (role === "pre-candidate" && before.role !== role)
      say(1, "hears from no leader, and asks whether the others would vote for it.");
    if (role === "candidate" && (before.role !== role || before.term !== term)) {
      this.#candidates.getOrInsert(`${cluster} ${term}`, []).push(node.name);
      say(1, `stands for election in term ${term}, and votes for itself.`);
    }
    if (leader !== null && (leader !== before.leader || term !== before.term))
      say(1, `follows ${nameOf(leader)}, the leader of term ${term}.`);
    else if (role === "follower" && before.role !== role && before.role !== "leader")
      say(1, `no longer stands for election (term ${term}).`);
  }

  #explainStepDown(node: ShownNode, raft: RaftStatus, before: RaftStatus): string {
    if (raft.term > before.term) return `: it has heard of term ${raft.term}`;
    if (!raft.isVoter) return ": it is no longer a voter";
    return this.#teller.reachesMajority(node)
      ? ""
      : ": it has lost its majority. Nothing commits without one, so appends wait for a leader that has it";
  }

  /** The election of a candidate has timed out. */
  #tellSplitVote(cluster: number, term: number): void {
    const candidates = this.#candidates.get(`${cluster} ${term}`) ?? [];
    if (candidates.length < 2) return;
    this.#candidates.delete(`${cluster} ${term}`);
    const split = `${listOf(candidates.sort())} stood in term ${term} at once, and split the votes`;
    this.#teller.say(null, 1, `${split}. Random timeouts let one of them be first next time.`);
  }

  #tellElection(node: ShownNode, { self, term, membership }: RaftStatus): void {
    const granted = new Set([nameOf(self), ...(this.#votes.get(`${node.place} ${term}`) ?? [])]);
    const { voters, outgoing } = membership;
    const votes = voters.filter((voter) => granted.has(nameOf(voter))).length;
    const count = outgoing.length > 0 ? "" : `: ${votes} of ${plural(voters.length, "voter")}`;
    const whose = `the ${granted.size === 1 ? "vote" : "votes"} of ${listOf([...granted].sort())}`;
    this.#teller.say(node, 3, `leads term ${term} with ${whose}${count}.`);
    if (2 * votes <= voters.length)
      this.#teller.accuse(
        node,
        `leads without a majority, so term ${term} could get a second leader.`,
      );
  }

  #tellVote({ node, raft }: KnownNode, before: RaftStatus): void {
    const { votedFor, term, self } = raft;
    const isNew = votedFor !== before.votedFor || term !== before.term;
    if (votedFor === null || votedFor === self || !isNew) return;
    const asked = this.#requests.get(`${node.place} ${nameOf(votedFor)} ${term}`);
    if (asked === undefined) return;
    const vote = `votes for ${nameOf(votedFor)} in term ${term}`;
    const lead = before.lastTerm - asked.lastTerm || before.lastIndex - asked.lastIndex;
    if (lead <= 0) this.#teller.say(node, 1, `${vote}.`);
    else {
      const [theirs, own] = [asked, before].map((log) =>
        describeEntry(log.lastIndex, log.lastTerm),
      );
      this.#teller.accuse(
        node,
        `${vote}, although that log ends with ${theirs} and its own with ${own}. Such a leader may lack committed entries.`,
      );
    }
  }

  #tellLog(known: KnownNode, before: RaftStatus): void {
    const { node, cluster, raft } = known;
    const dropped = this.logs.countDropped(cluster, before, raft);
    const first = before.lastIndex - dropped + 1;
    if (dropped > 0) this.#tellDropped(known, before, first);
    if (raft.lastIndex >= first)
      this.#teller.say(node, 0, `adds ${describeRange(first, raft.lastIndex)} to its log.`);
    if (raft.durableIndex > Math.min(before.durableIndex, first - 1))
      this.#teller.say(node, 0, `has fsynced its log up to entry ${raft.durableIndex}.`);
    const leader = this.nodes
      .values()
      .find((each) => each.cluster === cluster && each.raft.self === raft.leader)?.raft;
    if (leader?.role !== "leader" || leader === raft) return;
    const lacked = leader.commitIndex - before.lastIndex;
    const isBack = raft.leader !== before.leader && before.lastIndex > 0;
    known.isBehind ||= dropped > 0 || lacked >= (isBack ? 1 : BEHIND_ENTRIES);
    if (!known.isBehind || raft.lastIndex < leader.commitIndex || raft.lastTerm !== leader.term)
      return;
    known.isBehind = false;
    this.#teller.say(
      node,
      1,
      `has caught up with ${nameOf(leader.self)}: it has all committed entries.`,
    );
  }

  #tellDropped({ node, cluster, raft }: KnownNode, before: RaftStatus, first: number): void {
    const committed = this.#committed.get(cluster);
    const wasCommitted =
      committed !== undefined &&
      first <= committed.commitIndex &&
      this.logs.termAt(cluster, committed, first) === this.logs.termAt(cluster, before, first);
    const range = describeRange(first, before.lastIndex);
    const entries = plural(
      before.lastIndex - first + 1,
      "uncommitted entry",
      "uncommitted entries",
    );
    const why =
      raft.leader === null ? "" : `, which the log of ${nameOf(raft.leader)} does not have`;
    this.#teller.say(
      node,
      2,
      wasCommitted
        ? `drops ${range}, although entry ${first} was committed.`
        : `drops ${entries} (${range})${why}.`,
    );
  }

  #tellCommit({ node, cluster, raft }: KnownNode, before: RaftStatus): void {
    const { commitIndex, role, term } = raft;
    if (commitIndex <= before.commitIndex) return;
    const entryTerm = this.logs.termAt(cluster, raft, commitIndex);
    if (role === "leader" && before.role === role && entryTerm > 0 && entryTerm < term)
      this.#teller.accuse(
        node,
        `commits ${describeEntry(commitIndex, entryTerm)} before any of its own term ${term}. Another leader could still replace that entry.`,
      );
    else this.#teller.say(node, 0, `knows that entries up to ${commitIndex} are committed.`);
  }

  #tellMembers({ cluster, raft }: KnownNode): void {
    const last = this.#committed.get(cluster);
    if (raft.commitIndex <= (last?.commitIndex ?? 0)) return;
    const { committedMembership: now } = raft;
    const before = last?.committedMembership ?? now;
    // A joint membership is only a step of a change.
    const isJoint = now.outgoing.length > 0;
    this.#committed.set(cluster, isJoint ? { ...raft, committedMembership: before } : raft);
    if (isJoint || before === now || describeMembers(before) === describeMembers(now)) return;
    const names = listMembers(now);
    const gone = listMembers(before).filter((name) => !names.includes(name));
    for (const name of names) this.#teller.unmark(this.#removals.get(`${cluster} ${name}`));
    for (const key of gone.map((name) => `${cluster} ${name}`))
      this.#removals.set(key, this.#teller.mark(this.#places.get(key) ?? null, REMOVED));
    const removal = gone.map((name) => `${name} is removed. `).join("");
    this.#teller.say(null, 1, `${removal}The cluster now has ${describeMembers(now)}.`);
  }
}

function listMembers({ voters, learners }: Membership): string[] {
  return [...voters, ...learners].map(nameOf);
}

function describeMembers({ voters, learners }: Membership): string {
  const describe = (role: string, ids: Membership["voters"]) =>
    ids.length === 0 ? [] : [`the ${role}${ids.length > 1 ? "s" : ""} ${listOf(ids.map(nameOf))}`];
  return [...describe("voter", voters), ...describe("learner", learners)].join(", and ");
}
