// The faults of `cairn test`, and how `--fault` writes them. Kinds and points that the simulator
// also has bear the same names there.

import type { CallPoint } from "../proxy/backend-proxy.ts";
import { type ProxyPoint, TRANSACTION } from "../proxy/points.ts";

export const KINDS = [
  "crash",
  "stall",
  "deploy",
  "pause",
  "long-pause",
  "transaction-timeout",
  "cut-off",
  "disconnected",
  "no-answers",
  "leader-crash",
] as const;

export type ProgramFaultKind = (typeof KINDS)[number];

export interface Point {
  readonly at: ProxyPoint | CallPoint | "mark";
  /** The topic, "transaction", or the name of the mark or backend. */
  readonly site: string;
}

export interface ProgramFault extends Point {
  readonly kind: ProgramFaultKind;
  /** The visit of the point, counted from the start of the run or of the previous fault. */
  readonly nth: number;
  /** The fault strikes this long after the visit, in code that the cluster cannot see. */
  readonly afterMs?: number;
  /** Replaces the fault's usual end: a takeover by a second instance, or `--outage`. */
  readonly forMs?: number;
}

/** The faults of one run, in order. */
export type ProgramFaultPlan = readonly ProgramFault[];

const POINTS: Readonly<Record<Point["at"], string>> = {
  "before-append": "just before an append to",
  "after-append": "just after an append to",
  "before-commit": "just before a commit of",
  "after-commit": "just after a commit of",
  "after-fetch": "just after a fetch from",
  "before-call": "just before a call to",
  "after-call": "just after a call to",
  mark: "at the mark",
};

/** A stall outlasts the usual interval of automatic commits, which is at most 5 s. */
export const STALL_MS = 6000;

const NOTATION =
  /^([a-z-]+)(?:\/(\d{1,8})ms)?@([a-z-]+):([^#+]+)(?:#([1-9]\d{0,8}))?(?:\+(\d{1,8})ms)?$/;

export function isCall({ at }: Point): boolean {
  return at === "before-call" || at === "after-call";
}

export function describePoint({ at, site }: Point): string {
  if (at === "mark") return `${POINTS.mark} "${site}"`;
  return `${POINTS[at]} ${site === TRANSACTION ? "a transaction" : site}`;
}

/** Says when a fault strikes, for the story. `call` is the name of the call at its point. */
export function describeMoment(fault: ProgramFault, call: string | null = null): string {
  const point = `${describePoint(fault)} (#${fault.nth}${call === null ? "" : `: ${call}`})`;
  return fault.afterMs ? point.replace(/^(just \w+|at)/, `${fault.afterMs} ms after`) : point;
}

/** Such as `crash@after-commit:orders#3` or `pause/5000ms@after-fetch:orders#1+120ms`. */
export function formatFault({ kind, forMs, at, site, nth, afterMs }: ProgramFault): string {
  const duration = forMs ? `/${forMs}ms` : "";
  const delay = afterMs ? `+${afterMs}ms` : "";
  return `${kind}${duration}@${at}:${site}#${nth}${delay}`;
}

export function isKind(text: string): text is ProgramFaultKind {
  return KINDS.some((kind) => kind === text);
}

/** Returns the fault, or what is wrong with the text. */
export function parseFault(text: string): ProgramFault | string {
  const [, kind, forMs, at = "", site = "", nth = "1", afterMs] = NOTATION.exec(text) ?? [];
  if (kind === undefined)
    return `expected a fault such as crash@after-commit:orders#2, got "${text}"`;
  if (!isKind(kind)) return `${kind} is none of the kinds ${KINDS.join(", ")}`;
  if (!Object.hasOwn(POINTS, at))
    return `${at} is none of the points ${Object.keys(POINTS).join(", ")}`;
  if (kind === "no-answers" && (!at.startsWith("after-") || afterMs !== undefined))
    return "no-answers needs a response to lose: use an after- point, without a delay";
  if (kind === "stall" && afterMs !== undefined)
    return "stall needs a message or a mark to hold: leave out the delay";
  return {
    kind,
    at: at as Point["at"],
    site,
    nth: Number(nth),
    ...(forMs !== undefined && { forMs: Number(forMs) }),
    ...(afterMs !== undefined && { afterMs: Number(afterMs) }),
  };
}
