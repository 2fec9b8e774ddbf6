// The formulas of the protocol: intervals, timeouts and counts as functions of the number of
// members. Their results are exact, in whole microseconds, because a decision must be the same on
// every machine, and the last bit of Math.log may differ. Sources: memberlist v0.2.2, SWIM (Das,
// Gupta, Motivala 2002), Lifeguard (arXiv 1707.00788).

import { assert } from "../base/assert.ts";
import type { Micros } from "../base/ids.ts";
import type { GossipProfile } from "./protocol.ts";

const MILLISECOND = 1000n;

/**
 * The shortest suspicion: mult x max(1, log10 members) x the probe interval, with the logarithm
 * rounded down to thousandths. members >= 0.
 */
export function suspicionTimeoutMin(mult: number, members: number, probeInterval: Micros): Micros {
  const scale = Math.max(1000, thousandLog10(Math.max(1, members)));
  return Math.floor((mult * scale * probeInterval) / 1000) as Micros;
}

/** The longest suspicion, which applies while nobody confirms it. */
export function suspicionTimeoutMax(timeoutMin: Micros, maxTimeoutMult: number): Micros {
  return (timeoutMin * maxTimeoutMult) as Micros;
}

/**
 * The number of confirmations that shorten a suspicion to its minimum: mult - 2, or 0 if there are
 * fewer members than that besides us and the suspect.
 */
export function confirmationsWanted(mult: number, members: number): number {
  const wanted = Math.max(0, mult - 2);
  return members - 2 < wanted ? 0 : wanted;
}

/**
 * The length of a suspicion after `confirmations` of `wanted`. It falls from the maximum to the
 * minimum with the logarithm of their number, rounded down to milliseconds (Lifeguard, section
 * IV-B). When none are wanted, the minimum applies at once.
 */
export function suspicionTimeout(
  confirmations: number,
  wanted: number,
  timeoutMin: Micros,
  timeoutMax: Micros,
): Micros {
  if (wanted === 0) return timeoutMin;
  const counted = Math.min(confirmations, wanted);
  const span = BigInt(timeoutMax) - BigInt(timeoutMin);
  const fall = ceilShareOfLog(span, counted + 1, wanted + 1);
  const milliseconds = (BigInt(timeoutMax) - fall) / MILLISECOND;
  return Math.max(timeoutMin, Number(milliseconds * MILLISECOND)) as Micros;
}

/** How often a rumor is sent: mult x log10(members + 1), with the logarithm rounded up. */
export function retransmitLimit(mult: number, members: number): number {
  return mult * ceilLog10(members + 1);
}

/** The time between push/pulls: one `base` more for each doubling beyond 32 members. */
export function pushPullInterval(base: Micros, members: number): Micros {
  const steps = members <= 32 ? 1 : ceilLog2(members) - 5 + 1;
  return (base * steps) as Micros;
}

/** How long a query waits for answers. */
export function queryTimeout(gossipInterval: Micros, mult: number, members: number): Micros {
  return (gossipInterval * mult * ceilLog10(members + 1)) as Micros;
}

/** Each point of the health score adds the length of `span` once. */
export function scaledByHealth(span: Micros, score: number): Micros {
  return (span * (score + 1)) as Micros;
}

/**
 * The longest time between two probes of a member by one other. The list is shuffled after each
 * lap, so the member can be first in one lap and last in the next (SWIM, section 4.3).
 */
export function probeGapMax(members: number, probeInterval: Micros): Micros {
  return (Math.max(1, 2 * members - 1) * probeInterval) as Micros;
}

/**
 * The latest time at which all members know of a crash: each has probed the member once, slowed
 * down by the health score, waited for the longest suspicion, and sent its rumors.
 */
export function detectionTimeMax(profile: GossipProfile, members: number, score: number): Micros {
  const { probeInterval, suspicionMult, suspicionMaxTimeoutMult } = profile;
  const probed = (probeGapMax(members, probeInterval) + probeInterval) as Micros;
  const suspectedMin = suspicionTimeoutMin(suspicionMult, members, probeInterval);
  const suspected = suspicionTimeoutMax(suspectedMin, suspicionMaxTimeoutMult);
  const rounds = 2 * retransmitLimit(profile.retransmitMult, members);
  return (scaledByHealth(probed, score) + suspected + rounds * profile.gossipInterval) as Micros;
}

/**
 * How long a helper waits before it sends a nack: four fifths of the timeout, so that the nack
 * arrives in time (Lifeguard, section IV-A). Stock agents wait for the whole timeout.
 */
export function nackTimeout(probeTimeout: Micros): Micros {
  return Math.floor((probeTimeout * 4) / 5) as Micros;
}

/** The least e with 10^e >= count; 0 for count <= 1. */
export function ceilLog10(count: number): number {
  let exponent = 0;
  for (let power = 1; power < count; power *= 10) exponent += 1;
  return exponent;
}

/** The least e with 2^e >= count; 0 for count <= 1. */
export function ceilLog2(count: number): number {
  let exponent = 0;
  for (let power = 1; power < count; power *= 2) exponent += 1;
  return exponent;
}

/** 1000 x log10(count), rounded down; count >= 1. Counts the digits of the thousandth power. */
export function thousandLog10(count: number): number {
  assert(Number.isSafeInteger(count) && count >= 1, "a logarithm of a count from 1", count);
  return power(BigInt(count), 1000).toString().length - 1;
}

/**
 * span x ln(part) / ln(whole), rounded up; 1 <= part <= whole, whole >= 2, span >= 0. If both are
 * powers of one number, the quotient is a fraction. Otherwise it is irrational, so a lower and an
 * upper bound round to the same number once they are close enough.
 */
export function ceilShareOfLog(span: bigint, part: number, whole: number): bigint {
  assert(part >= 1 && whole >= 2 && part <= whole, "a share is at most one", part, whole);
  if (part === 1) return 0n;
  const a = rootOf(part);
  const b = rootOf(whole);
  if (a.root === b.root) return ceilQuotient(span * BigInt(a.exponent), BigInt(b.exponent));
  for (let bits = 64; ; bits *= 2) {
    const above = floorLog2(whole, bits);
    const below = floorLog2(part, bits);
    const least = ceilQuotient(span * below, above + 1n);
    const most = ceilQuotient(span * (below + 1n), above);
    if (least === most) return least;
  }
}

function ceilQuotient(dividend: bigint, divisor: bigint): bigint {
  return (dividend + divisor - 1n) / divisor;
}

function power(base: bigint, exponent: number): bigint {
  let result = 1n;
  for (let bit = base, rest = exponent; rest > 0; rest = Math.floor(rest / 2)) {
    if (rest % 2 === 1) result *= bit;
    bit *= bit;
  }
  return result;
}

/** Writes `count` as a power of the smallest possible root; count >= 2. */
function rootOf(count: number): { readonly root: number; readonly exponent: number } {
  for (let root = 2; root * root <= count; root++) {
    let exponent = 1;
    let value = root;
    for (; value < count; value *= root) exponent += 1;
    if (value === count) return { root, exponent };
  }
  return { root: count, exponent: 1 };
}

/**
 * 2^bits x log2(count), rounded down; count >= 2. Computes one bit at a time: squaring a number
 * between one and two doubles its logarithm. Each squaring also doubles the rounding error, so the
 * calculation starts with 2 x bits extra bits.
 */
function floorLog2(count: number, bits: number): bigint {
  const whole = BigInt(count.toString(2).length - 1);
  const scale = BigInt(3 * bits);
  const two = 2n << scale;
  let mantissa = (BigInt(count) << scale) >> whole;
  let logarithm = whole;
  for (let bit = 0; bit < bits; bit++) {
    mantissa = (mantissa * mantissa) >> scale;
    logarithm <<= 1n;
    if (mantissa < two) continue;
    mantissa >>= 1n;
    logarithm += 1n;
  }
  return logarithm;
}
