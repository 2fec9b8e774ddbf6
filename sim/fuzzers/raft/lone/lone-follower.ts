// One follower gets appends and snapshots from a quick succession of leaders whose logs diverge.
// A cluster needs an election for each such conflict, so it has few of them.

import type { Instant, Term, WriteId } from "../../../../src/core/base/ids.ts";
import type { Prng } from "../../../../src/core/base/prng.ts";
import { type Membership, membershipOf } from "../../../../src/core/entries/cluster-members.ts";
import type { RaftEvent, RaftOptions } from "../../../../src/core/raft/protocol.ts";
import { demandSame } from "../../expectations.ts";
import { HostLog } from "../host-log.ts";
import { at, entriesAfter, id, memberOf, membershipEntry, optionsOf, term } from "../samples.ts";
import { WatchedRaft } from "../watched-raft.ts";

interface Leader {
  readonly term: Term;
  readonly log: HostLog;
  commitIndex: number;
}

const NOW = 0 as Instant;
const LOSS = 2;

export class LoneFollower {
  readonly #prng: Prng;
  readonly #raft: WatchedRaft;
  /** The follower's log according to its writes. */
  readonly #log = new HostLog(membershipWith([]));
  /** The earlier leaders whose logs have all committed entries. */
  #former: Leader[] = [];
  #leader: Leader = { term: term(1), log: this.#log.copy(), commitIndex: 0 };
  #writeId = 0 as WriteId;

  constructor(prng: Prng, options: Partial<RaftOptions>) {
    this.#prng = prng;
    const hardState = { term: term(1), votedFor: null, ...(prng.chance(1, 2) && { loss: LOSS }) };
    const restored = { hardState, ...this.#log.restored(0) };
    this.#raft = new WatchedRaft(optionsOf("a", options), restored, NOW);
  }

  step(): void {
    const prng = this.#prng;
    const kind = prng.below(16);
    if (kind < 2) this.#elect();
    else if (kind < 5) this.#append();
    else if (kind < 6) this.#commit();
    else if (kind < 12) this.#sendEntries();
    else if (kind < 13) this.#sendSnapshot();
    else if (kind < 14) this.#trim();
    else if (this.#writeId > 0) this.#tell({ kind: "persisted", writeId: this.#writeId });
    if (prng.chance(1, 2)) this.#take();
  }

  /** The next leader has the committed entries, and more of any earlier leader. */
  #elect(): void {
    const { commitIndex, term: before, log: last } = this.#leader;
    const isComplete = ({ log }: Leader): boolean =>
      log.termAt(commitIndex) === last.termAt(commitIndex);
    this.#former = [...this.#former.slice(-3), this.#leader].filter(isComplete);
    const log = this.#prng.pick(this.#former).log.copy();
    log.entries.length = this.#prng.between(commitIndex, log.lastIndex);
    this.#leader = { term: term(before + 1), log, commitIndex };
    this.#append();
  }

  #append(): void {
    const { log, term: own } = this.#leader;
    const end = log.pointAt(log.lastIndex);
    if (this.#prng.chance(2, 3)) log.entries.push(...entriesAfter(end, [own]));
    else log.entries.push(membershipEntry(end, own, membershipWith([`l${own}-${end.index}`])));
  }

  #commit(): void {
    const leader = this.#leader;
    leader.commitIndex = this.#prng.between(leader.commitIndex, leader.log.lastIndex);
  }

  #sendEntries(): void {
    const prng = this.#prng;
    const { log, term: own, commitIndex } = this.#leader;
    const lowest = Math.max(0, this.#raft.commitIndex - 1);
    const prev = log.pointAt(prng.between(lowest, log.lastIndex));
    const entries = log.between(prev.index, prev.index + prng.below(6));
    const mend = { loss: prng.between(1, LOSS), index: at(log.lastIndex) };
    const message = {
      kind: "append-request",
      term: own,
      prevIndex: prev.index,
      prevTerm: prev.term,
      commitIndex: at(commitIndex),
      round: 1,
      entries,
      ...(entries.length === 0 && this.#raft.hasLostEntries && { mend }),
    } as const;
    this.#tell({ kind: "received", from: id("b"), message });
  }

  #sendSnapshot(): void {
    const { log, term: own, commitIndex } = this.#leader;
    const index = commitIndex - this.#prng.below(3);
    if (index < 1) return;
    const snapshot = log.snapshotAt(index);
    this.#tell({ kind: "snapshot-received", from: id("b"), term: own, round: 1, snapshot });
  }

  #trim(): void {
    this.#take();
    const { commitIndex, durableIndex } = this.#raft.status();
    const index = Math.min(commitIndex, durableIndex) - this.#prng.below(2);
    if (index > this.#log.start.index) this.#tell({ kind: "trimmed", base: this.#log.trim(index) });
  }

  #tell(event: RaftEvent): void {
    this.#raft.step(NOW, event);
    demandSame("the reason to drop a correct message", this.#raft.lastDropped, null);
  }

  #take(): void {
    const [raft, log] = [this.#raft, this.#log];
    const write = raft.takeOutput()?.write ?? null;
    if (write === null) return;
    this.#writeId = write.writeId;
    log.perform(write);
    const { membership, committedMembership, commitIndex } = raft.status();
    demandSame("the membership", membership.learners, log.membershipAt(log.lastIndex).learners);
    const committed = log.membershipAt(commitIndex).learners;
    demandSame("the committed membership", committedMembership.learners, committed);
    for (const { index, term: written } of [log.start, ...log.entries]) {
      demandSame(`the term of entry ${index}`, raft.termAt(index), written);
    }
  }
}

function membershipWith(learners: readonly string[]): Membership {
  return membershipOf(["a", "b", "c"].map(memberOf), learners.map(memberOf));
}
