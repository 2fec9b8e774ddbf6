// Checks that a leader refuses the old log of a node by the rule in docs/topics.md. Operators give
// up after such a refusal, so no other checker notices a needless one. A missing one brings a key
// back only after a long chain of events.

import { type Membership, nameOf } from "../../src/base/cluster-members.ts";
import type { Instant, NodeId } from "../../src/base/ids.ts";
import type { RaftStatus } from "../../src/raft/protocol.ts";
import type { Computer } from "../observe/observer.ts";
import { boundsAt, type TopicModel } from "./topic-model.ts";
import type { Report } from "./violation.ts";

const REFUSAL = /(\S+) has an old log, and keys of the topic (\S+) /;
/** The hello in which a node says where its log ends is younger than this. */
const HELLO_MICROS = 700_000;
/** The rule says about half of `tombstoneMs`. The rest covers fast clocks and a leader's notes. */
const SURE_SHARE = 1 / 3;
const NOTES_MICROS = 300_000;

/** From `at` on, a node had committed the entries up to `index`. */
interface Commit {
  readonly at: Instant;
  readonly index: number;
  /** The term that it led; 0 if it did not. */
  readonly ledTerm: number;
  readonly membership: Membership;
}

export class RefusedLogs {
  readonly #topics: Pick<TopicModel, "topicAt" | "topicsAt">;
  readonly #report: Report;
  /** Of the present life of each node, by its name in the cluster. */
  readonly #commits = new Map<NodeId, Commit[]>();

  constructor(topics: Pick<TopicModel, "topicAt" | "topicsAt">, report: Report) {
    this.#topics = topics;
    this.#report = report;
  }

  nodeStarted({ member }: Computer): void {
    this.#commits.set(member, []);
  }

  changed({ member }: Computer, raft: RaftStatus, at: Instant): void {
    const { role, term, commitIndex: index, committedMembership: membership } = raft;
    const commits = this.#commits.get(member);
    if (commits?.at(-1)?.index === index) return;
    commits?.push({ at, index, ledTerm: role === "leader" ? term : 0, membership });
  }

  /** The membership of a node has changed. A leader may have added one of `nodes`. */
  added(leader: Computer, before: RaftStatus, nodes: readonly Computer[], now: Instant): void {
    const { name, member, raft } = leader;
    if (raft?.role !== "leader" || before.role !== "leader") return;
    for (const { raft: theirs } of nodes) {
      const isIn = ({ membership }: RaftStatus) =>
        membership.members.some(({ id }) => id === theirs?.self);
      if (theirs === null || isIn(before) || !isIn(raft)) continue;
      const committedBy = (ms: number) =>
        this.#commits.get(member)?.findLast(({ at }) => at <= now - ms * 1000)?.index ?? 0;
      const topic = this.#topicAtRisk(theirs, before.commitIndex, committedBy);
      if (topic === null) continue;
      const first = `the log of ${theirs.self} ends at entry ${theirs.lastIndex}, and may lack deletions of ${topic}`;
      const facts = [first, `${name} adds it to the cluster`] as const;
      this.#report({ property: "key-stays-deleted", facts, node: name });
    }
  }

  /** A compacted topic of which that log has records, and lacks some that are old; or null. */
  #topicAtRisk(
    { commitIndex, lastIndex }: RaftStatus,
    committed: number,
    committedBy: (msAgo: number) => number,
  ): string | null {
    for (const { name, settings, partitions } of this.#topics.topicsAt(committed)) {
      if (settings.cleanup === "delete") continue;
      const longAgo = committedBy(settings.tombstoneMs);
      for (const partition of partitions) {
        const { startOffset } = boundsAt(partition, Number.POSITIVE_INFINITY);
        const kept = partition.batches.filter(({ end }) => end > startOffset);
        const has = kept.some(({ index }) => index <= commitIndex);
        if (has && kept.some(({ index }) => index > lastIndex && index < longAgo)) return name;
      }
    }
    return null;
  }

  /** A node refuses a change of members, and says `why`. */
  refused({ name, member, raft }: Computer, why: string, now: Instant): void {
    const [, entrant = "", topic = ""] = REFUSAL.exec(why) ?? [];
    if (raft === null || topic === "") return;
    const theirs = this.#commits.get(entrant as NodeId) ?? [];
    const has = theirs.findLast(({ at }) => at <= now - HELLO_MICROS)?.index ?? 0;
    const version = this.#topics.topicAt(topic, raft.commitIndex);
    if (version === null || version !== this.#topics.topicAt(topic, has)) return;
    // The log must end within this leadership, because a leader knows no earlier times for sure.
    const own = (this.#commits.get(member) ?? []).filter(({ ledTerm }) => ledTerm === raft.term);
    // Its membership must, too: the members do not wait for other nodes to compact their logs.
    const removal = own.findLastIndex(({ membership }) => {
      return membership.members.some(({ id }) => nameOf(id) === entrant);
    });
    if (removal < 0 || version.settings.cleanup === "delete") return;
    const passedAt = own.slice(0, removal + 2).findLast(({ index }) => index <= has + 1)?.at;
    if (passedAt === undefined || passedAt - (own[0]?.at ?? now) < NOTES_MICROS) return;
    const { tombstoneMs } = version.settings;
    if (now - passedAt + NOTES_MICROS > tombstoneMs * 1000 * SURE_SHARE) return;
    const behind = `its log is at most ${Math.round((now - passedAt) / 1000)} ms behind`;
    const facts = [
      `${name}: ${why}`,
      `${behind}, and deletions stay for ${tombstoneMs} ms`,
    ] as const;
    this.#report({ property: "refusal-true", facts, node: name });
  }
}
