// Checks Raft's safety properties after every turn, with knowledge of all nodes and disks:
// elections, the logs of leaders, commits and restarts. The cost of a check depends only on what
// the turn changed.

import type { LogIndex, MemberId, NodeId, Offset, Term } from "../../../src/core/base/ids.ts";
import { type Membership, NO_MEMBERS, nameOf } from "../../../src/core/entries/cluster-members.ts";
import type { EntryHead, LogPoint } from "../../../src/core/entries/entry.ts";
import type { RaftStatus } from "../../../src/core/raft/protocol.ts";
import { NOT_A_MEMBER } from "../../../src/core/raft/raft-status.ts";
import type { Computer } from "../../observe/observer.ts";
import type { Property, ReportViolation } from "../violation.ts";
import { CommittedLog } from "./committed-log.ts";
import { type Act, Lineage, printOf } from "./lineage.ts";
import { describeMembership, Memberships } from "./memberships.ts";
import { type Vote, voteOf } from "./vote.ts";

/** What the disks would keep in a power loss now. */
export interface Durability {
  /** Whether `node` would keep this entry and everything before it. */
  holds(node: NodeId, index: LogIndex, term: Term): boolean;
  /** The term of the entry at `index` that `node` would keep; null if it would keep none. */
  termAt(node: NodeId, index: LogIndex): Term | null;
  hardState(node: NodeId): Vote;
}

/** The last known state of a node. */
interface Watched {
  /** For the present life; null until the log is open. */
  last: RaftStatus | null;
  /** What `last` was compared with. */
  lastFloor: Vote | null;
  /** The highest hard state that was ever durable or promised, over all lives. */
  floor: Vote;
  floorWhy: string;
  /** What a restart must bring back, because it was durable when the node went down. */
  mustHave: { readonly index: LogIndex; readonly term: Term } | null;
}

interface Leadership {
  readonly node: NodeId;
  readonly life: number;
}

/** The end of a candidate's log in a term. */
interface Candidacy {
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
}

export class Safety {
  readonly lineage: Lineage;
  readonly committed: CommittedLog;
  readonly memberships: Memberships;
  /** The current instance of each name. Votes and copies of others do not count. Null: none yet. */
  readonly #instances = new Map<NodeId, MemberId | null>();
  /** The membership in which the last commit was made. */
  #electorate: Membership = NO_MEMBERS;
  readonly #durability: Durability;
  readonly #report: ReportViolation;
  readonly #watched = new Map<NodeId, Watched>();
  readonly #leaders = new Map<Term, Leadership>();
  readonly #candidacies = new Map<string, Candidacy>();
  /** Votes that were sent, by term, voter (an instance) and candidate. */
  readonly #grants = new Map<Term, Map<string, NodeId>>();
  /** Elections in which the leader's log is not known yet, with what it must contain. */
  readonly #elections = new Map<Term, { readonly node: NodeId; readonly index: LogIndex }>();

  constructor(durability: Durability, report: ReportViolation) {
    this.#durability = durability;
    this.#report = report;
    this.lineage = new Lineage(report);
    this.committed = new CommittedLog(report);
    this.memberships = new Memberships(this.lineage, this.committed, report);
  }

  /** The last state of the node's Raft in this life; null before the first. */
  lastSeen(node: NodeId): RaftStatus | null {
    return this.#of(node).last;
  }

  /** The leader of this term; null if there was none. */
  leaderOf(term: Term): NodeId | null {
    return this.#leaders.get(term)?.node ?? null;
  }

  // ---- what happens to a node ----

  /** The node is down. `durable` is the last entry that its disk surely has. */
  crashed(node: NodeId, durable: { readonly index: LogIndex; readonly term: Term } | null): void {
    const watched = this.#of(node);
    watched.last = null;
    watched.mustHave = durable;
    this.memberships.wentDown(node);
  }

  /**
   * The node is down and has another disk. What the old one had promised does not count any more.
   */
  replaced(node: NodeId, isCopy = false): void {
    const watched = this.#of(node);
    watched.floor = { term: 0 as Term, votedFor: null };
    watched.floorWhy = "began";
    watched.mustHave = null;
    // On an older image the node is the same instance; on an empty disk it is a new one.
    if (!isCopy) this.#instances.set(node, null);
  }

  /** A hard state is durable or was promised. No later life may have a lower one. */
  raiseFloor(node: NodeId, hardState: Vote, why: string): void {
    const watched = this.#of(node);
    const { floor } = watched;
    if (hardState === floor || hardState.term < floor.term) return;
    if (hardState.term === floor.term && hardState.votedFor === null) return;
    if (hardState.term === floor.term && floor.votedFor === hardState.votedFor) return;
    if (hardState.term === floor.term && floor.votedFor !== null) {
      const first = `in term ${floor.term} ${node} ${watched.floorWhy} a vote for ${floor.votedFor}`;
      const facts = [first, `in the same term it ${why} a vote for ${hardState.votedFor}`] as const;
      this.#report({ property: "one-vote-a-term", facts, node });
    }
    watched.floor = hardState;
    watched.floorWhy = why;
  }

  /** A vote was sent. */
  granted(voter: NodeId, term: Term, candidate: NodeId): void {
    let votes = this.#grants.get(term);
    if (votes === undefined) {
      votes = new Map();
      this.#grants.set(term, votes);
    }
    const id = this.#instances.get(voter) ?? voter;
    const before = votes.get(id);
    if (before !== undefined && before !== candidate) {
      const first = `${voter} sent ${before} its vote for term ${term}`;
      const facts = [first, `it sends ${candidate} its vote for the same term`] as const;
      this.#report({ property: "one-vote-a-term", facts, node: voter });
    }
    votes.set(id, candidate);
  }

  /** An entry was written to the node's disk. */
  wrote(node: NodeId, head: EntryHead): void {
    this.#see(head, node, "wrote to its disk");
    const { last } = this.#of(node);
    const term = this.committed.at(head.index)?.term ?? null;
    // A slow disk completes an older write. Other nodes have already committed the entry that
    // replaces this one, and its write comes next, so the node does not report this one as durable.
    const isQueued = term !== null && head.term < term && (last?.durableIndex ?? 0) < head.index;
    if (head.index <= (last?.commitIndex ?? 0) && term !== head.term && !isQueued) {
      const first = `${node} regarded as committed ${this.committed.describe(head.index)}`;
      this.#found("committed-immutable", node, first, `it overwrites it with ${printOf(head)}`);
    }
    this.#judgeElections();
  }

  /** A node reported a truncation as complete, but these bytes are left. */
  truncated(node: NodeId, leftover: string): void {
    const first = `${node} reports that a truncation is complete`;
    this.#found("truncation-final", node, first, leftover);
  }

  /** A file with durable entries was removed, and no checkpoint replaces them. */
  vanished(node: NodeId, file: string, last: EntryHead): void {
    const first = `${file} was on the disk of ${node}, with the entries up to ${printOf(last)}`;
    const second = "it is gone, and no durable checkpoint there stands for that entry";
    this.#found("trim-covered", node, first, second);
  }

  /** The newest checkpoint was removed, while one at `older` stays. */
  outlived(node: NodeId, index: LogIndex, older: LogIndex): void {
    const first = `the newest checkpoint of ${node} was at index ${index}`;
    const second = `${node} removes it and keeps the one at ${older}`;
    this.#found("checkpoint-newest", node, first, second);
  }

  /**
   * A snapshot is about to replace a log that contains `standing` at its place and begins at
   * `base`.
   */
  installs(node: NodeId, at: LogPoint, standing: EntryHead | null, base: LogPoint | null): void {
    const says = `${node} replaces its log by a snapshot up to ${at.index}@${at.term}`;
    if (standing?.term === at.term)
      this.#found("snapshot-forward", node, says, `its log has ${printOf(standing)}`);
    else if (base !== null && base.index >= at.index)
      this.#found("snapshot-forward", node, says, `its log begins at ${base.index}@${base.term}`);
  }

  /** A leader sends an entry. */
  sent(node: NodeId, head: EntryHead): void {
    this.#see(head, node, "sent");
    this.#judgeElections();
  }

  #see(head: EntryHead, node: NodeId, act: Act): void {
    const isLookedAt = head.kind === "membership" || head.kind === "trim";
    const isNew = isLookedAt && this.lineage.find(head.index, head.term) === null;
    this.lineage.see(head, node, act);
    if (!isNew) return;
    if (head.control?.kind === "trim") {
      // Offsets of a topic's partition are its own.
      if (head.control.partition === undefined) this.#checkTrim(head, head.control.startOffset);
      return;
    }
    const { last } = this.#of(node);
    const isLeader = last?.role === "leader" && last.term === head.term;
    this.memberships.saw(head, node, isLeader ? last : null);
  }

  /** Only what is committed can be trimmed: other records may still be replaced. */
  #checkTrim(head: EntryHead, startOffset: Offset): void {
    const { endOffset } = this.committed;
    const leader = this.leaderOf(head.term);
    // A restored log has trims by the leaders of the former cluster. They were checked there.
    if (startOffset <= endOffset || leader === null) return;
    const first = `all committed records end at offset ${endOffset}`;
    const second = `the leader of term ${head.term} trims all before ${startOffset}`;
    this.#found("trim-agreed", leader, first, second);
  }

  // ---- what a node's Raft says after a turn ----

  observe(node: NodeId, life: number, now: RaftStatus): void {
    const watched = this.#of(node);
    const before = watched.last;
    // PERF: the same object has the same content. Only what it is compared with may have changed.
    if (now === before && watched.floor === watched.lastFloor) return;
    this.#checkHardState(node, watched, now);
    watched.lastFloor = watched.floor;
    if (now === before) return;
    this.#instances.set(node, now.self);
    this.memberships.observe(node, now);
    if (before === null) this.#checkRecovered(node, watched, now);
    else this.#checkSteps(node, before, now);
    watched.last = now;
    if (now.role === "candidate") this.#stand(node, before, now);
    this.#checkVote(node, before, now);
    if (now.role === "leader") this.#checkLeader(node, life, before, now);
    this.#checkCommit(node, before, now);
    this.#judgeElections();
  }

  #checkHardState(node: NodeId, watched: Watched, now: RaftStatus): void {
    const { floor, floorWhy } = watched;
    if (now.term > floor.term) return;
    const { votedFor } = voteOf(now);
    const isOther = floor.votedFor !== null && votedFor !== floor.votedFor;
    if (now.term === floor.term && !isOther) return;
    const has = `${node} is in term ${now.term}, vote ${votedFor ?? "none"}`;
    const kept = `${node} ${floorWhy} term ${floor.term}, vote ${floor.votedFor ?? "none"}`;
    this.#found("hard-state-monotonic", node, kept, has);
  }

  #checkRecovered(node: NodeId, watched: Watched, now: RaftStatus): void {
    const { mustHave } = watched;
    if (now.lastTerm > now.term) {
      const first = `${node} starts in term ${now.term}`;
      this.#found("hard-state-monotonic", node, first, `its log ends in term ${now.lastTerm}`);
    }
    // Lost entries are checked by lost-entries.ts.
    if (mustHave === null || mustHave.index === 0 || now.isMending) return;
    const { index, term } = mustHave;
    if (now.lastIndex >= index && this.lineage.termAt(index, now.lastTerm) === term) return;
    const first = `entry ${index}@${term} was durable on the disk of ${node} when it went down`;
    const second = `${node} starts with a log that ends at ${now.lastIndex}@${now.lastTerm}`;
    this.#found("recovered-log", node, first, second);
  }

  /** Compares two states of one life. */
  #checkSteps(node: NodeId, before: RaftStatus, now: RaftStatus): void {
    if (now.term < before.term) {
      const first = `${node} was in term ${before.term}`;
      this.#found("hard-state-monotonic", node, first, `it is in term ${now.term}`);
    }
    if (now.term === before.term && before.votedFor !== null && now.votedFor !== before.votedFor) {
      const first = `in term ${now.term} ${node} had voted for ${before.votedFor}`;
      this.#found("one-vote-a-term", node, first, `its vote is now ${now.votedFor ?? "none"}`);
    }
    // A removed node may not know of its removal yet. The entry that removes it may still be in the
    // memory of this node only.
    const haveChanged = this.memberships.haveChanged || now.membership !== now.committedMembership;
    const isOfFormer = now.lastDropped === NOT_A_MEMBER && haveChanged;
    if (now.dropped > before.dropped && !isOfFormer) {
      const first = `${node} got a message that no correct peer sends: ${now.lastDropped}`;
      this.#found(
        "peers-make-sense",
        node,
        first,
        "all its peers run the same code, and no frame was corrupt",
      );
    }
    if (now.commitIndex < before.commitIndex) {
      const first = `${node} had commitIndex ${before.commitIndex}`;
      this.#found("commit-monotonic", node, first, `it has commitIndex ${now.commitIndex}`);
    }
    if (now.lastIndex < before.commitIndex) {
      const first = `${node} regarded all entries as committed up to index ${before.commitIndex}`;
      this.#found("committed-immutable", node, first, `its log ends at index ${now.lastIndex}`);
    }
    const stillLeads =
      before.role === "leader" && now.role === "leader" && now.term === before.term;
    if (stillLeads && now.lastIndex < before.lastIndex) {
      const first = `as leader of term ${now.term} ${node} had a log up to index ${before.lastIndex}`;
      this.#found("leader-append-only", node, first, `its log ends at index ${now.lastIndex}`);
    }
  }

  /** A node ignores a message of `speaker`, its leader, as if the sender were not a member. */
  drops({ name, raft }: Pick<Computer, "name" | "raft">, speaker: RaftStatus): void {
    if (raft?.leader !== speaker.self || raft.term !== speaker.term) return;
    const first = `${name} follows ${speaker.self} in term ${raft.term}`;
    this.#found("peers-make-sense", name, first, "it ignores a reply of this leader");
  }

  // ---- elections ----

  #stand(node: NodeId, before: RaftStatus | null, now: RaftStatus): void {
    const { term, lastIndex, lastTerm } = now;
    if (before?.role === "candidate" && before.term === term) return;
    // A candidacy that was not durable before a crash may come again with a longer log.
    this.#candidacies.set(`${term}/${node}`, { lastIndex, lastTerm });
  }

  /** The node just voted. The log of the candidate must be at least as up to date as its own. */
  #checkVote(node: NodeId, before: RaftStatus | null, now: RaftStatus): void {
    // If the node also heard a leader in this turn, its log may have grown after the vote.
    if (before === null || now.votedFor === null || now.leader !== null) return;
    if (before.term === now.term && before.votedFor === now.votedFor) return;
    const { votedFor, term } = voteOf(now);
    if (votedFor === node) return;
    if (before.term === term && voteOf(before).votedFor === votedFor) return;
    const candidate = this.#candidacies.get(`${term}/${votedFor}`);
    if (candidate === undefined) return;
    const { lastTerm, lastIndex } = candidate;
    const isBehind =
      lastTerm < now.lastTerm || (lastTerm === now.lastTerm && lastIndex < now.lastIndex);
    if (!isBehind) return;
    const first = `${node}, whose log ends at ${now.lastIndex}@${now.lastTerm}, votes in term ${term} for ${votedFor}`;
    const second = `the log of ${votedFor} ended at ${lastIndex}@${lastTerm} when it became a candidate`;
    this.#found("vote-restriction", node, first, second);
  }

  #checkLeader(node: NodeId, life: number, before: RaftStatus | null, now: RaftStatus): void {
    const known = this.#leaders.get(now.term);
    if (known === undefined) {
      this.#leaders.set(now.term, { node, life });
      this.#checkVotes(node, now);
      this.memberships.elected(node, now);
      const index = this.committed.lastIndexBefore(now.term);
      if (now.lastTerm < now.term) this.#checkCompleteness(node, now.term, index, now);
      else this.#elections.set(now.term, { node, index });
      return;
    }
    if (known.node !== node || known.life !== life) {
      const first = `${known.node}, in its life ${known.life}, led term ${now.term}`;
      this.#found(
        "election-safety",
        node,
        first,
        `${node}, in its life ${life}, leads the same term`,
      );
    }
    if (before?.role === "leader" && before.term === now.term) return;
    if (known.node === node && known.life === life) {
      const first = `${node} led term ${now.term} and stepped down`;
      this.#found("election-safety", node, first, `${node} leads term ${now.term} again`);
    }
  }

  #checkVotes(node: NodeId, now: RaftStatus): void {
    const own = this.#durability.hardState(node);
    const grants = this.#grants.get(now.term);
    const gave = (id: MemberId) => {
      if (id === now.self) return own.term === now.term && own.votedFor === node;
      return (grants?.get(id) ?? grants?.get(nameOf(id))) === node;
    };
    const few = fewest(now.membership, gave);
    if (few === null) return;
    const first = `${node} leads term ${now.term} with ${describeMembership(now.membership)}`;
    this.#found("elected-by-quorum", node, first, `its votes are ${few}`);
  }

  /** Checks new leaders once their first own entry is known. */
  #judgeElections(): void {
    if (this.#elections.size === 0) return;
    for (const [term, { node, index }] of this.#elections) {
      const firstIndex = this.lineage.firstIndexOf(term);
      if (firstIndex === null) continue;
      this.#elections.delete(term);
      const lastIndex = (firstIndex - 1) as LogIndex;
      this.#checkCompleteness(node, term, index, { lastIndex, lastTerm: term });
    }
  }

  #checkCompleteness(node: NodeId, term: Term, index: LogIndex, log: Candidacy): void {
    if (index === 0) return;
    const own = log.lastIndex < index ? null : this.lineage.termAt(index, log.lastTerm);
    if (own === this.committed.at(index)?.term) return;
    const second =
      own === null
        ? `${node} leads term ${term} with a log that ended at index ${log.lastIndex}`
        : `${node} leads term ${term} with an entry of term ${own} at index ${index}`;
    this.#found("leader-completeness", node, this.committed.describe(index), second);
  }

  // ---- commits ----

  #checkCommit(node: NodeId, before: RaftStatus | null, now: RaftStatus): void {
    const from = before?.commitIndex ?? 0;
    const known = this.committed.lastIndex;
    for (let index = from + 1; index <= Math.min(now.commitIndex, known); index++) {
      const term = this.lineage.termAt(index as LogIndex, now.lastTerm);
      if (term !== null) this.committed.compare(index as LogIndex, term, node);
    }
    if (now.commitIndex <= known) return;
    // A leader may commit and step down in one turn.
    const inTerm =
      now.role === "leader" ? now.term : before?.role === "leader" ? before.term : null;
    const last = `${node} regards all entries as committed up to index ${now.commitIndex}`;
    if (inTerm === null) {
      const first = `no leader has committed anything after index ${known}`;
      this.#found("committed-immutable", node, first, last);
      return;
    }
    this.#checkCommitRule(node, inTerm, before, now);
    for (let index = known + 1; index <= now.commitIndex; index++) {
      const head = this.#entryOf(index as LogIndex, now.lastTerm);
      if (head === null) {
        this.#found(
          "commit-durable-quorum",
          node,
          last,
          `no node has written or sent index ${index}`,
        );
        return;
      }
      this.committed.extend(head, node, inTerm);
    }
  }

  #checkCommitRule(
    node: NodeId,
    inTerm: Term,
    before: RaftStatus | null,
    { commitIndex, lastTerm, membership }: RaftStatus,
  ): void {
    const term = this.lineage.termAt(commitIndex, lastTerm);
    if (term === null) return;
    const commits = () => `leading term ${inTerm}, ${node} commits up to ${commitIndex}@${term}`;
    if (term !== inTerm) {
      this.#found("commit-own-term", node, commits(), `that entry is of term ${term}`);
    }
    const few = this.#tooFew(membership, commitIndex, term);
    // The leader may have adopted another membership in the same turn.
    const former = before?.membership ?? membership;
    const wasEnough = few === null || this.#tooFew(former, commitIndex, term) === null;
    this.#electorate = few === null ? membership : former;
    if (wasEnough) return;
    const has = `after a power loss now only ${few} would have that entry`;
    const whose = `it uses ${describeMembership(membership)}`;
    this.#found("commit-durable-quorum", node, commits(), `${has}; ${whose}`);
  }

  /** The disks that would keep a committed entry, if they are fewer than a quorum; else null. */
  tooFewHolders(index: LogIndex, term: Term): string | null {
    return this.#tooFew(this.#electorate, index, term);
  }

  #tooFew(membership: Membership, index: LogIndex, term: Term): string | null {
    return fewest(membership, (id) => {
      const name = nameOf(id);
      const instance = this.#instances.get(name);
      // A node that has not reported its instance is taken for the one that the membership names.
      if (instance !== undefined && instance !== id) return false;
      return this.#durability.holds(name, index, term);
    });
  }

  /**
   * Entries were removed from a disk, or a node went down. Checks that everything committed is
   * still safe.
   */
  auditCommitted(): void {
    const index = this.committed.lastIndex;
    const term = this.committed.at(index)?.term;
    if (term === undefined) return;
    const few = this.tooFewHolders(index, term);
    if (few === null) return;
    const has = `after a power loss now only ${few} would have it`;
    this.#found("commit-durable-quorum", null, this.committed.describe(index), has);
  }

  #entryOf(index: LogIndex, lastTerm: Term): EntryHead | null {
    const term = this.lineage.termAt(index, lastTerm);
    return term === null ? null : this.lineage.find(index, term);
  }

  #of(node: NodeId): Watched {
    let watched = this.#watched.get(node);
    if (watched === undefined) {
      const floor = { term: 0 as Term, votedFor: null };
      watched = { last: null, lastFloor: null, floor, floorWhy: "began", mustHave: null };
      this.#watched.set(node, watched);
    }
    return watched;
  }

  #found(property: Property, node: NodeId | null, first: string, second: string): void {
    this.#report({ property, facts: [first, second], node });
  }
}

/** The nodes of a voter set for which `holds` is true, if they are no majority of it; else null. */
function fewest({ voters, outgoing }: Membership, holds: (id: MemberId) => boolean): string | null {
  for (const half of outgoing.length === 0 ? [voters] : [voters, outgoing]) {
    let count = 0;
    for (const id of half) if (holds(id)) count++;
    if (count * 2 > half.length || half.length === 0) continue;
    return half.filter(holds).map(nameOf).join(", ") || "no node";
  }
  return null;
}
