// Compares two runs of one plan event by event. Their digests at checkpoints show where they differ
// first; then both run again and record every event after that checkpoint, to name the first one
// that differs.

import type { Instant, NodeId } from "../../src/core/base/ids.ts";
import type { StateMachine } from "../../src/core/state/state-machine.ts";
import {
  CHECKPOINT_EVENTS,
  DigestTape,
  type Taped,
  type TapedEvent,
  type TapedWord,
} from "../observe/digest-tape.ts";
import type { OwnMachine } from "../observe/machine-watch.ts";
import type { Plan } from "../plan/plan.ts";
import { runPlanAsync } from "../run-async.ts";

/** Runs the plan again. `window` is the checkpoint after which all events are recorded. */
export type TapedRun = (window: number | null) => Taped | Promise<Taped>;

/** How often two runs are repeated if they differ at another place each time. */
const ATTEMPTS_MAX = 4;

/** The first event in which two runs differ. */
export interface FirstDifference {
  readonly event: number;
  readonly at: Instant;
  /** The node that it belongs to; null if neither run says. */
  readonly node: NodeId | null;
  /** What happened in each of the two. */
  readonly facts: readonly [string, string];
}

export type Compared =
  | { readonly kind: "same"; readonly run: Taped }
  | { readonly kind: "different"; readonly first: FirstDifference; readonly runs: [Taped, Taped] }
  /** The runs differ after this many events, but at another place each time. */
  | { readonly kind: "unsteady"; readonly after: number; readonly runs: [Taped, Taped] };

/** Runs the plan in this process. */
export function tapedHere<M extends StateMachine>(
  plan: Plan,
  own: OwnMachine<M> | null = null,
): TapedRun {
  return async (window) => {
    const tape = new DigestTape(window);
    const observers = window === null ? [] : [tape.formatter];
    return tape.taped((await runPlanAsync(plan, observers, own, tape)).digest);
  };
}

/** Runs both, and up to four times more if they differ. */
export async function compareRuns(one: TapedRun, other: TapedRun): Promise<Compared> {
  let [a, b] = [await one(null), await other(null)];
  for (let looks = 0; looks < ATTEMPTS_MAX; looks++) {
    if (isSame(a, b)) return looks === 0 ? { kind: "same", run: a } : unsteady(a, b);
    const window = lastCommonCheckpoint(a.checkpoints, b.checkpoints);
    [a, b] = [await one(window), await other(window)];
    const first = firstDifference(a.window, b.window);
    if (first !== null) return { kind: "different", first, runs: [a, b] };
  }
  return unsteady(a, b);
}

function isSame(a: Taped, b: Taped): boolean {
  return a.digest === b.digest && a.events === b.events;
}

function unsteady(a: Taped, b: Taped): Compared {
  const after = lastCommonCheckpoint(a.checkpoints, b.checkpoints) * CHECKPOINT_EVENTS;
  return { kind: "unsteady", after, runs: [a, b] };
}

/** The number of equal checkpoints, by bisection: once digests differ, all later ones do. */
export function lastCommonCheckpoint(a: readonly string[], b: readonly string[]): number {
  let [low, high] = [0, Math.min(a.length, b.length)];
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if (a[middle - 1] === b[middle - 1]) low = middle;
    else high = middle - 1;
  }
  return low;
}

function firstDifference(
  a: readonly TapedEvent[],
  b: readonly TapedEvent[],
): FirstDifference | null {
  const count = Math.max(a.length, b.length);
  for (let at = 0; at < count; at++) {
    const [one, other] = [a[at], b[at]];
    if (one !== undefined && other !== undefined && one.digest === other.digest) continue;
    const known = one ?? other;
    if (known === undefined) return null;
    return { event: known.event, at: known.at, ...differenceOf(one, other) };
  }
  return null;
}

/** The first difference between two records of one event. */
function differenceOf(
  one: TapedEvent | undefined,
  other: TapedEvent | undefined,
): Pick<FirstDifference, "node" | "facts"> {
  const [words, others] = [one?.words ?? [], other?.words ?? []];
  let at = 0;
  while (at < words.length && isSameWord(words[at], others[at])) at++;
  const node = (words[at] ?? others[at] ?? words.at(-1) ?? others.at(-1))?.node ?? null;
  return { node, facts: [factOf(one, at), factOf(other, at)] };
}

function isSameWord(one: TapedWord | undefined, other: TapedWord | undefined): boolean {
  return one?.digest === other?.digest && one?.text === other?.text;
}

function factOf(event: TapedEvent | undefined, at: number): string {
  if (event === undefined) return "the run is over";
  const word = event.words[at];
  if (word !== undefined) return `${word.text}, digest ${word.digest}`;
  const last = event.words.at(-1);
  const text =
    last === undefined ? "an event without a description" : `nothing more after: ${last.text}`;
  return `${text}, digest ${event.digest}`;
}

/** One line if the runs are the same; else what differs. `names` are the names of the two runs. */
export function describeCompared(compared: Compared, names: readonly [string, string]): string[] {
  if (compared.kind === "same") {
    const { events, checkpoints, digest } = compared.run;
    return [`${events} events, ${checkpoints.length} checkpoints, digest ${digest}`];
  }
  const ran = compared.runs.map(({ events, digest }, at) => {
    return `  ${names[at]}: ${events} events, digest ${digest}`;
  });
  if (compared.kind === "unsteady")
    return [`equal up to event ${compared.after}, and another event each time after it`, ...ran];
  const { event, at, node, facts } = compared.first;
  const where = `event ${event}, ${(at / 1_000_000).toFixed(6)} s`;
  return [
    `first different: ${where}, ${node ?? "no node"}`,
    `  ${names[0]}: ${facts[0]}`,
    `  ${names[1]}: ${facts[1]}`,
    "in all:",
    ...ran,
  ];
}
