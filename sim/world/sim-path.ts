// One direction between two nodes: its length, its random faults, and the faults that affect it
// now.

import type { Prng } from "../../src/core/base/prng.ts";
import type { NetworkProfile } from "../plan/plan.ts";
import { drawExponential } from "./exponential.ts";
import type { Timeline } from "./timeline.ts";

/** A peer without power does not close its links. They time out after about this time. */
const SILENCE_MEAN_MICROS = 400_000;
/** Lengths of paths, in multiples of the usual delay. */
const PATH_LENGTHS: readonly number[] = [1, 1, 1, 1, 2, 2, 4];
const REPLAY_MIN_MICROS = 500_000;
const REPLAY_MEAN_MICROS = 4_000_000;

/** What all paths of a network share. */
export interface PathParts {
  readonly timeline: Timeline;
  readonly profile: NetworkProfile;
}

/** A frame in transit that a full path may drop. */
export interface InTransit {
  isEvicted: boolean;
}

export class Path {
  readonly #network: PathParts;
  readonly #prng: Prng;
  readonly #length: number;
  /** The limit of frames in transit on one link; null: no limit. */
  readonly #roomMax: number | null;
  /** Number of faults that cut the path now. */
  cuts = 0;
  /** Number of faults that hold frames now, and the frames that they hold, oldest first. */
  clogs = 0;
  #held: (() => void)[] = [];
  /** Effects of a storm: more losses, and longer delays. */
  stormDropPerMille = 0;
  stormDelayTimes = 1;

  constructor(network: PathParts, prng: Prng) {
    this.#network = network;
    this.#prng = prng;
    this.#length = prng.pick(PATH_LENGTHS);
    const { transitFramesMax } = network.profile;
    this.#roomMax = transitFramesMax === 0 ? null : prng.fork("room").between(1, transitFramesMax);
  }

  get isBounded(): boolean {
    return this.#roomMax !== null;
  }

  drawDelay(): number {
    const { delayMinMicros, delayMeanMicros } = this.#network.profile;
    const extra = drawExponential(this.#prng, delayMeanMicros);
    return (delayMinMicros + extra) * this.#length * this.stormDelayTimes;
  }

  /** Delivers a frame, unless the path is clogged. */
  pass(arrive: () => void): void {
    if (this.clogs > 0) this.#held.push(arrive);
    else arrive();
  }

  /** Ends one clog. After the last one, the frames that were held arrive. */
  unclog(): void {
    this.clogs--;
    if (this.clogs > 0) return;
    for (const arrive of this.#held.splice(0)) this.#network.timeline.after(0, arrive);
  }

  /**
   * The frame that is dropped when one more enters after `ahead` (oldest first); null while there
   * is room. The oldest frame always stays, so that a full path still delivers something.
   */
  overflow(ahead: readonly InTransit[], entering: InTransit): InTransit | null {
    const { transitFramesMax, overflow } = this.#network.profile;
    if (this.#roomMax === null || transitFramesMax === 0) return null;
    if (ahead.length < this.#roomMax) return null;
    return overflow === "newest" ? entering : (ahead[1] ?? entering);
  }

  drawsDrop(): boolean {
    return this.#draws(this.#network.profile.dropPerMille) || this.#draws(this.stormDropPerMille);
  }

  drawsReorder(): boolean {
    return this.#draws(this.#network.profile.reorderPerMille);
  }

  /** Microseconds until a duplicate arrives; null for no duplicate. */
  drawCopyDelay(): number | null {
    if (!this.#draws(this.#network.profile.duplicatePerMille)) return null;
    if (!this.#draws(this.#network.profile.replayPerMille)) return 2 * this.drawDelay();
    return REPLAY_MIN_MICROS + drawExponential(this.#prng, REPLAY_MEAN_MICROS);
  }

  drawSilence(): number {
    return drawExponential(this.#prng, SILENCE_MEAN_MICROS);
  }

  #draws(perMille: number): boolean {
    return perMille > 0 && this.#prng.chance(perMille, 1000);
  }
}
