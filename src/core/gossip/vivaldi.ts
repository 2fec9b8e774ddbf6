// Computes our network coordinate, in a space whose distances are round trips (Vivaldi, Dabek et
// al. 2004; height, adjustment, filter and gravity as in Serf 0.9.4). Uses only + - x / and the
// square root, which IEEE 754 rounds alike on every machine, so that runs can be replayed.

import { assert } from "../base/assert.ts";
import type { Micros } from "../base/ids.ts";
import type { Prng } from "../base/prng.ts";
import { type Coordinate, DIMENSIONS, ERROR_MAX } from "./codec/coordinate.ts";

/** Seconds; the least cost of the way from a member into the network. */
const HEIGHT_MIN = 1e-5;
/** How much one round trip changes the error and the position. */
const ERROR_WEIGHT = 0.25;
const PLACE_WEIGHT = 0.25;
/** Measurements used to estimate the part of round trips that the space cannot express. */
const ADJUSTMENTS = 20;
/** Seconds from the origin at which gravity is as strong as the measurements. */
const GRAVITY_SPAN = 150;
/** Differences below this count as zero, in seconds and in sums of errors. */
const ZERO = 1e-6;
const MICROS_A_SECOND = 1_000_000;

/** Round trips kept for each member. Their median is used, which ignores a single slow one. */
export const LATENCIES_KEPT = 3;
/** Longer round trips are ignored. */
export const ROUND_TRIP_MAX = (10 * MICROS_A_SECOND) as Micros;

/** The coordinate before the first measurement. */
export const ORIGIN: Coordinate = {
  adjustment: 0,
  error: ERROR_MAX,
  height: HEIGHT_MIN,
  vector: new Array<number>(DIMENSIONS).fill(0),
};

/** The estimated round trip between two coordinates, in whole microseconds. */
export function roundTripBetween(a: Coordinate, b: Coordinate): Micros {
  return Math.floor(distance(a, b) * MICROS_A_SECOND) as Micros;
}

/** Adds `latest` to the round trips in `kept` and returns their median. */
export function filtered(kept: number[], latest: Micros): Micros {
  kept.push(latest);
  if (kept.length > LATENCIES_KEPT) kept.shift();
  const sorted = [...kept].sort((a, b) => a - b);
  return sorted[sorted.length >> 1] as Micros;
}

export class Vivaldi {
  readonly #prng: Prng;
  readonly #adjustments: number[] = [];
  #nextAdjustment = 0;
  #own: Coordinate = ORIGIN;
  #hasMoved = false;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  get own(): Coordinate {
    return this.#own;
  }

  /** True after the first measurement. */
  get hasMoved(): boolean {
    return this.#hasMoved;
  }

  /** Moves our coordinate a little, so that the distance to `other` comes closer to `roundTrip`. */
  observe(other: Coordinate, roundTrip: Micros): void {
    assert(roundTrip >= 0 && roundTrip <= ROUND_TRIP_MAX, "a round trip", roundTrip);
    const seconds = Math.max(ZERO, roundTrip / MICROS_A_SECOND);
    this.#updatePosition(other, seconds);
    this.#updateAdjustment(other, seconds);
    this.#applyGravity();
    this.#hasMoved = true;
    // Start again after an overflow, as stock agents do.
    if (!isSound(this.#own)) this.#own = ORIGIN;
  }

  #updatePosition(other: Coordinate, seconds: number): void {
    const { error } = this.#own;
    const apart = distance(this.#own, other);
    const relativeError = Math.abs(apart - seconds) / seconds;
    const weight = error / Math.max(ZERO, error + other.error);
    const gain = ERROR_WEIGHT * weight;
    const nextError = Math.min(ERROR_MAX, gain * relativeError + error * (1 - gain));
    const force = PLACE_WEIGHT * weight * (seconds - apart);
    this.#own = this.#pushedAway({ ...this.#own, error: nextError }, force, other);
  }

  /** The average error of all distances is kept as our adjustment. */
  #updateAdjustment(other: Coordinate, seconds: number): void {
    this.#adjustments[this.#nextAdjustment] = seconds - rawDistance(this.#own, other);
    this.#nextAdjustment = (this.#nextAdjustment + 1) % ADJUSTMENTS;
    const sum = this.#adjustments.reduce((total, each) => total + each, 0);
    this.#own = { ...this.#own, adjustment: sum / (2 * ADJUSTMENTS) };
  }

  /** Pulls us towards the origin, so that the cluster as a whole does not drift away. */
  #applyGravity(): void {
    const pull = distance(ORIGIN, this.#own) / GRAVITY_SPAN;
    this.#own = this.#pushedAway(this.#own, -(pull * pull), ORIGIN);
  }

  /** Moves `from` by `force` seconds straight away from `other`. */
  #pushedAway(from: Coordinate, force: number, other: Coordinate): Coordinate {
    const away = from.vector.map((place, at) => place - (other.vector[at] ?? 0));
    const apart = lengthOf(away);
    if (apart <= ZERO)
      return { ...from, vector: moved(from.vector, this.#randomDirection(), force) };
    const direction = away.map((part) => part * (1 / apart));
    const raised = ((from.height + other.height) * force) / apart + from.height;
    const vector = moved(from.vector, direction, force);
    return { ...from, vector, height: Math.max(HEIGHT_MIN, raised) };
  }

  /** The direction for two coordinates in the same place. */
  #randomDirection(): readonly number[] {
    const drawn = ORIGIN.vector.map(() => this.#prng.uint32() / 0x1_0000_0000 - 0.5);
    const length = lengthOf(drawn);
    if (length > ZERO) return drawn.map((part) => part * (1 / length));
    return ORIGIN.vector.map((_, at) => (at === 0 ? 1 : 0));
  }
}

/** Seconds. */
function distance(a: Coordinate, b: Coordinate): number {
  const raw = rawDistance(a, b);
  const adjusted = raw + a.adjustment + b.adjustment;
  return adjusted > 0 ? adjusted : raw;
}

function rawDistance(a: Coordinate, b: Coordinate): number {
  const apart = lengthOf(a.vector.map((place, at) => place - (b.vector[at] ?? 0)));
  return apart + a.height + b.height;
}

function moved(place: readonly number[], direction: readonly number[], by: number): number[] {
  return place.map((part, at) => part + (direction[at] ?? 0) * by);
}

function lengthOf(vector: readonly number[]): number {
  return Math.sqrt(vector.reduce((sum, part) => sum + part * part, 0));
}

function isSound({ adjustment, error, height, vector }: Coordinate): boolean {
  return [adjustment, error, height, ...vector].every(Number.isFinite);
}
