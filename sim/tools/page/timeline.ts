// A timeline: a run as plain data that the page can show at any moment, forwards and backwards.

import type { CallOutcome } from "../../clients/history.ts";

/** The state of a node in everyday words. */
export type ShownCondition =
  | "absent"
  | "starting"
  | "outside"
  | "follower"
  | "learner"
  | "pre-candidate"
  | "candidate"
  | "leader"
  /** A process of another protocol. */
  | "up"
  | "down"
  | "paused"
  | "lost";

/** The state of a node from `at` on, until the next one. Times are simulated microseconds. */
export interface NodeState {
  readonly at: number;
  readonly condition: ShownCondition;
  readonly term: number;
  /** The place of the leader that the node knows; null if it knows none. */
  readonly leader: number | null;
  /** The last entry that it has written, that is durable on its disk, and that it has committed. */
  readonly last: number;
  readonly durable: number;
  readonly commit: number;
  /** The term of its last entry, as a key of `Timeline.logs`. */
  readonly log: number;
  /** Whether it is a voter of the members in force. */
  readonly isVoter: boolean;
  /** The number of its cluster, from 1. Absent while it has no log. */
  readonly cluster?: number | undefined;
  /** Its process runs only now and then. */
  readonly isStarved?: boolean;
  /** When its election timer was set, and when it runs out. */
  readonly timer?: readonly [from: number, until: number] | null;
  /** What its protocol says about it, instead of its role and term. */
  readonly label?: string;
}

/** A log as runs of entries: [first index, term], in order of the index. */
export type Runs = readonly (readonly [first: number, term: number])[];

/** The term of an entry; 0 if it is unknown. */
export function findTerm(runs: Runs, index: number): number {
  return runs.findLast(([first]) => first <= index)?.[1] ?? 0;
}

/** Something that is wrong with a node for a while, such as "slow disk". */
export interface Trouble {
  readonly node: number | null;
  readonly label: string;
  readonly from: number;
  until: number | null;
}

export const REMOVED = "removed";
export const FAILED_FOR_GOOD = "failed for good";

export function listTroubles(troubles: readonly Trouble[], place: number, at: number): string[] {
  const lasting = troubles.filter(
    ({ node, from, until }) => node === place && from <= at && (until === null || at < until),
  );
  return [...new Set(lasting.map(({ label }) => label))];
}

/** A message of Raft. `to` is where it was sent; it was lost if it never arrived. */
export interface Transmission {
  readonly from: number;
  readonly to: number;
  readonly sentAt: number;
  arrivedAt: number | null;
  readonly kind: "vote" | "append" | "heartbeat" | "reply" | "other";
  readonly what: string;
}

/** One sentence about what happened, and why. */
export interface Caption {
  readonly at: number;
  /** The node that it is about; null if it is about the whole cluster. */
  readonly node: number | null;
  readonly sentence: string;
  /** 0: usual traffic. 1: something changed. 2: a fault. 3: a new leader, or the end. */
  readonly weight: 0 | 1 | 2 | 3;
  /** No correct node does this. */
  readonly isCause?: true;
}

/** An append of a client. */
export interface ShownAppend {
  /** The client's name for people. */
  readonly from: string;
  readonly startedAt: number;
  endedAt: number | null;
  outcome: CallOutcome;
  offset: number | null;
  /** How often the client has sent it. Absent: unknown. */
  attempts?: number;
}

/** Paths that carry nothing, from node to node by place. */
export interface LinkCut {
  readonly pairs: readonly (readonly [from: number, to: number])[];
  readonly from: number;
  until: number | null;
}

const AWAY: readonly ShownCondition[] = ["absent", "starting", "down", "paused", "lost"];

/** Whether a majority of the node's voters runs, and has links to and from it. `states` are those at `at`. */
export function reachesMajority(
  linkCuts: readonly LinkCut[],
  states: readonly NodeState[],
  place: number,
  at: number,
): boolean {
  const cutOff = linkCuts
    .filter(({ from, until }) => from <= at && (until === null || at < until))
    .flatMap(({ pairs }) => pairs.filter((pair) => pair.includes(place)).flat());
  const voters = [...states.entries()].filter(
    ([, { isVoter, cluster }]) => isVoter && cluster === states[place]?.cluster,
  );
  const reached = voters.filter(
    ([other, { condition }]) =>
      other === place || !(AWAY.includes(condition) || cutOff.includes(other)),
  );
  return 2 * reached.length > voters.length;
}

export interface RunTimeline {
  readonly names: readonly string[];
  /** By place, then by time. */
  readonly states: readonly (readonly NodeState[])[];
  /** By the key of `NodeState.log`: the log of that term's leader. A node has a beginning of it. */
  readonly logs: ReadonlyMap<number, Runs>;
  /** In order of `sentAt`. */
  readonly transmissions: readonly Transmission[];
  readonly explanations: readonly Caption[];
  readonly requests: readonly ShownAppend[];
  readonly linkCuts: readonly LinkCut[];
  readonly troubles: readonly Trouble[];
  /** From this time on no fault and no request of a user can begin. Absent: none ever can. */
  readonly faultsEndAt?: number;
  readonly endsAt: number;
  /** Null if the run goes on after `endsAt`. */
  readonly ending: RunEnding | null;
  /** What the plan has and this run lacks, such as "its 7 programs". */
  readonly omitted?: string;
  /** The plan of a run that Node.js has recorded. */
  readonly saved?: SavedPlan;
}

/** A plan file, and the digest that the command gets with it. */
export interface SavedPlan {
  readonly text: string;
  readonly digest: string;
  /** The bug that the run has. */
  readonly bug?: string | undefined;
}

/** The summary at the end of a run. */
export interface RunEnding {
  /** Whether all promises were kept. */
  readonly isGood: boolean;
  readonly headline: string;
  /** Facts that contradict each other, if a promise was broken. */
  readonly facts: readonly string[];
  /** The names of the nodes that those facts are about. Absent: all. */
  readonly nodes?: readonly string[];
  readonly note: string;
}
