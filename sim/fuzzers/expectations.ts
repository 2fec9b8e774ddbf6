// How a solo run ends when its part breaks a promise.

import { difference } from "../checks/state/replayed-state.ts";
import { describeValue, framesOf } from "../observe/format.ts";
import { describeInFull } from "../observe/full-values.ts";

/** Enough to find the check and its caller. */
const CHECK_FRAMES = 3;

/** Says what an object under test stands for, if a fuzzer has several. A failure shows it. */
export const PART_ROLES: WeakMap<object, string> = new WeakMap();

/**
 * `tell` adds a line to the events, for a fault or a call of a plain function, which no wrapped method
 * shows. It exists only while a failure is explained.
 */
export const STORY: {
  readonly tell?: (what: string, kind?: "fault" | "call" | "result" | "entry") => void;
} = {};

/** The first line of the message is the broken rule, and each further line is a fact. */
export class BrokenPromise extends Error {}

/** `promise` is what should be true, in a sentence. A failure prints `facts` with their names. */
export function demand(isKept: boolean, promise: string, facts?: object): asserts isKept {
  if (isKept) return;
  const known = Object.entries(facts ?? {}).map(([name, value]) => {
    const text = typeof value === "string" ? JSON.stringify(value) : describeValue(value);
    return `\`${name}\` is ${text.includes("…") ? describeInFull(value).join(" ") : text}`;
  });
  throw new BrokenPromise([promise, ...known].join("\n"));
}

/** As `demand`, for a rule with several conditions. A failure names those that are false. */
export function demandAll(
  conditions: Readonly<Record<string, boolean>>,
  promise: string,
  facts?: object,
): void {
  const broken = Object.entries(conditions).filter(([, isKept]) => !isKept);
  if (broken.length > 0) demand(false, promise, { ...Object.fromEntries(broken), ...facts });
}

/** Fields that `expected` does not have are not compared. */
export function demandSame(what: string, own: unknown, expected: unknown): void {
  const wrong = difference(own, expected, what);
  if (wrong === null) return;
  const fact = wrong.replace("by the entries", "should be");
  throw new BrokenPromise(`${what} must be as in the fuzzer's model\n${fact}`);
}

/** The facts of a violation: the headline, the details, and the stack. */
export function factsOfFailure(subject: string, error: Error): string[] {
  const [first, ...details] = error.message.split("\n");
  const frames = framesOf(error).filter(
    (frame) => !/\/(solo-runs|observers|world)\.[jt]s:/.test(frame),
  );
  if (!(error instanceof BrokenPromise))
    return [`${subject} fails with ${error.name}: ${first}`, ...details, ...frames];
  const checks = frames.filter((frame) => !/^at (\w+\.)?demand(Same|All)? /.test(frame));
  return [`${subject} breaks the rule that ${first}`, ...details, ...checks.slice(0, CHECK_FRAMES)];
}
