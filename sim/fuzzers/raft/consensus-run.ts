// Runs small clusters of Rafts without nodes around them. This file draws their settings and plans;
// raft/plans.ts plays them. After each plan a follower runs without a cluster.

import type { Prng } from "../../../src/core/base/prng.ts";
import type { RaftOptions } from "../../../src/core/raft/protocol.ts";
import { LoneFollower } from "./lone/lone-follower.ts";
import { play, type RaftSetting } from "./plans.ts";
import { ms } from "./samples.ts";
import { WatchedRaft } from "./watched-raft.ts";

/** A plan has hundreds of events, so only one step in so many plays one. */
const STEPS_PER_PLAN = 80;
const FOLLOWER_STEPS_PER_PLAN = 200;

export class ConsensusRun {
  readonly #prng: Prng;
  #steps = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  step(): void {
    if (this.#steps++ % STEPS_PER_PLAN !== 0) return;
    const prng = this.#prng;
    const setting = drawSetting(prng);
    const moves = Array.from({ length: prng.between(300, 900) }, () => prng.below(0x8000_0000));
    play(setting, moves, WatchedRaft);
    const follower = new LoneFollower(prng, drawOptions(prng));
    for (let left = FOLLOWER_STEPS_PER_PLAN; left > 0; left--) follower.step();
  }

  /** Each plan ends its own faults, and checks that the cluster recovers. */
  end(): void {}
}

function drawSetting(prng: Prng): RaftSetting {
  const joiners = prng.pick([0, 0, 1, 2, 2]);
  const voters = prng.pick(joiners > 0 ? [1, 2, 3, 3, 3, 3] : [2, 3, 3, 3, 4, 5]);
  return {
    voters,
    joiners,
    learners: joiners === 0 && prng.chance(1, 4) ? 1 : 0,
    badInput: prng.chance(1, 5),
    hungDisks: prng.chance(1, 4),
    losses: voters >= 3 && prng.chance(2, 5),
    repeats: prng.chance(1, 3),
    pauses: prng.chance(1, 3),
    hostEvents: prng.chance(3, 4),
    options: drawOptions(prng),
  };
}

function drawOptions(prng: Prng): Partial<RaftOptions> {
  return {
    appendsInFlightMax: prng.pick([1, 2, 2, 8]),
    appendBytesMax: prng.pick([100, 400, 400, 2000]),
    ...(prng.chance(1, 3) ? { bytesInFlightMax: 300 } : {}),
    ...(prng.chance(1, 3) ? { uncommittedBytesMax: 1000 } : {}),
    ...(prng.chance(1, 3) ? { recentEntriesMax: 4 } : {}),
    ...(prng.chance(1, 3) ? { readsWaitingMax: 3 } : {}),
    ...(prng.chance(1, 2) ? { commitNoticeDelay: ms(1) } : {}),
    ...(prng.chance(1, 2) ? { lostLeaderDivisor: 2 } : {}),
  };
}
