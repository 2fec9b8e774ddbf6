// The clocks of the spawned processes, and the faults that make them and those of the nodes wrong.
// A clock belongs to a computer, so it survives the restarts of its process.

import { Prng } from "../../../../src/core/base/prng.ts";
import type { SimComputer } from "../../../cluster/computer.ts";
import { SimWall } from "../../../world/sim-clock.ts";
import type { Timeline } from "../../../world/timeline.ts";
import type { World } from "../../../world.ts";

export class ProcessClock {
  /** The computer of the node that the process embeds. The two share its wall clock. */
  home: SimComputer | null = null;
  /** Its error from `clock-skew`. That of its home replaces it. */
  skewMs = 0;
  readonly #timeline: Timeline;
  readonly #wall: SimWall;
  /** How much too fast it runs, since which instant, and the microseconds that it had gained by then. */
  #drift = { percent: 0, since: 0, gained: 0 };
  /** The part of its gain that was taken from the wall clock again. */
  #correctedMicros = 0;

  constructor(timeline: Timeline) {
    this.#timeline = timeline;
    this.#wall = new SimWall(timeline, 0);
  }

  /** Its monotonic clock, which never jumps. */
  get micros(): number {
    return this.#timeline.now + this.#gainedMicros;
  }

  get wallMs(): number {
    const driftMs = Math.floor((this.#gainedMicros - this.#correctedMicros) / 1000);
    return this.#wall.now + (this.home?.wallAheadMs ?? this.skewMs) + driftMs;
  }

  /** The true time in which this clock advances by `micros`, at its current speed. */
  trueSpan(micros: number): number {
    return Math.ceil((100 * micros) / (100 + this.#drift.percent));
  }

  /** Returns the function that sets the wall clock right again. */
  jump(byMs: number): () => void {
    return stepWall(this.home?.wallClock ?? this.#wall, byMs);
  }

  /** Returns the function that ends the drift, and sets the wall clock right again. */
  drift(percent: number): () => void {
    const drift = this.#setDrift(percent);
    return () => {
      // A later drift has replaced this one.
      if (this.#drift !== drift) return;
      this.#correctedMicros = this.#setDrift(0).gained;
    };
  }

  #setDrift(percent: number) {
    this.#drift = { percent, since: this.#timeline.now, gained: this.#gainedMicros };
    return this.#drift;
  }

  get #gainedMicros(): number {
    const { percent, since, gained } = this.#drift;
    return gained + Math.floor(((this.#timeline.now - since) * percent) / 100);
  }
}

export function stepWall(wall: SimWall, byMs: number): () => void {
  wall.step(byMs);
  return () => wall.step(-byMs);
}

export class ProcessClocks {
  readonly #world: World;
  readonly #byName = new Map<string, ProcessClock>();
  /** The skews in force. A process that is spawned meanwhile gets them too. */
  readonly #skews = new Set<(name: string) => number>();

  constructor(world: World) {
    this.#world = world;
  }

  find(name: string): ProcessClock {
    return this.#byName.getOrInsertComputed(name, () => {
      const clock = new ProcessClock(this.#world.datacenter.timeline);
      for (const errorMs of this.#skews) clock.skewMs += errorMs(name);
      return clock;
    });
  }

  /** Gives every process and node an error of its own. Returns the function that sets them right. */
  skew(byMs: number): () => void {
    const { plan, datacenter } = this.#world;
    const errorMs = (name: string): number => drawSkewMs(plan.seed, name, byMs);
    const add = (sign: number): void => {
      for (const [name, clock] of this.#byName) clock.skewMs += sign * errorMs(name);
      for (const { name, wallClock } of datacenter.computers) wallClock.step(sign * errorMs(name));
    };
    this.#skews.add(errorMs);
    add(1);
    return () => {
      this.#skews.delete(errorMs);
      add(-1);
    };
  }
}

/** A smaller `byMs` keeps the order of the clocks, so that shrinking keeps the failure. */
export function drawSkewMs(seed: string, name: string, byMs: number): number {
  return Math.round((byMs * new Prng(seed).fork(`skew of ${name}`).between(-1000, 1000)) / 1000);
}
