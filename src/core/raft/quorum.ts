// The arithmetic of majorities: what more than half of the voters have reached, and how an election
// stands. In a joint configuration both halves need a majority (paper, section 6).

import type { MemberId } from "../base/ids.ts";

/** The voters of a membership. In a joint configuration `outgoing` are those of the old half. */
export interface Electorates {
  readonly voters: readonly MemberId[];
  readonly outgoing: readonly MemberId[];
}

/** The smallest number that is more than half of `voters`. */
export function majorityOf(voters: number): number {
  return Math.floor(voters / 2) + 1;
}

/**
 * The largest value that a majority has reached; 0 without voters. Of match indexes that is the
 * index that can be committed; of rounds, the last confirmed one; of contact times, the last
 * contact with a majority.
 */
function majorityValue(
  voters: readonly MemberId[],
  reachedBy: (voter: MemberId) => number,
): number {
  // PERF: this runs several times in each step with few values. An insertion sort into memory that
  // is used again is fastest for that.
  for (let at = 0; at < voters.length; at++) {
    const value = reachedBy(voters[at] as MemberId);
    let place = at;
    for (; place > 0 && (sorted[place - 1] as number) < value; place--) {
      sorted[place] = sorted[place - 1] as number;
    }
    sorted[place] = value;
  }
  // At least m voters have reached the m-th largest value.
  return voters.length === 0 ? 0 : (sorted[majorityOf(voters.length) - 1] as number);
}

/** The values of the last `majorityValue`, descending. */
const sorted: number[] = [];

/**
 * The largest value that a majority has reached; in a joint configuration, a majority of each half.
 */
export function reachedByQuorum(
  { voters, outgoing }: Electorates,
  reachedBy: (voter: MemberId) => number,
): number {
  const reached = majorityValue(voters, reachedBy);
  if (outgoing.length === 0) return reached;
  return Math.min(reached, majorityValue(outgoing, reachedBy));
}

export type ElectionOutcome = "won" | "lost" | "pending";

/** The state of an election in which `granted` and `refused` of `voters` have answered. */
export function electionOutcome(voters: number, granted: number, refused: number): ElectionOutcome {
  if (voters > 0 && granted >= majorityOf(voters)) return "won";
  return voters - refused < majorityOf(voters) ? "lost" : "pending";
}

/** The state of an election. In a joint configuration both halves must be won. */
export function jointOutcome(
  { voters, outgoing }: Electorates,
  answer: (voter: MemberId) => "granted" | "refused" | null,
): ElectionOutcome {
  const outcome = outcomeIn(voters, answer);
  if (outgoing.length === 0 || outcome === "lost") return outcome;
  const other = outcomeIn(outgoing, answer);
  return other === "won" ? outcome : other;
}

function outcomeIn(
  voters: readonly MemberId[],
  answer: (voter: MemberId) => "granted" | "refused" | null,
): ElectionOutcome {
  let granted = 0;
  let refused = 0;
  for (const voter of voters) {
    const answered = answer(voter);
    if (answered === "granted") granted += 1;
    else if (answered === "refused") refused += 1;
  }
  return electionOutcome(voters.length, granted, refused);
}
