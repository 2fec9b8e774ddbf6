// Records a conversation, and then repeats it with a break at its first step, its second, and so on.
// After each break, the processes must hold no more than before and must have logged no error.
// Without CAIRN_EFFORT it tries a sample of the steps, and does not wait for timeouts.

import { IS_DEEP } from "../../../effort.ts";
import type { BreakingProxy, BreakKind } from "./proxy.ts";
import { inTime, type Subject, type Usage } from "./subject.ts";

const CUTS = ["reset", "half-close"] as const;
const SAMPLED_STEPS = 4;
const STALLS = 3;
/** Longer than the timeouts that end a stalled connection. */
const STALL_TIMEOUT_MS = 200_000;

export interface Target {
  readonly proxy: BreakingProxy;
  /** The processes to check, with what each may hold between conversations. */
  readonly levels: ReadonlyMap<Subject, Usage>;
  /** The process at whose writes the connection breaks, and the port that it serves or dials. */
  readonly writer: { readonly subject: Subject; readonly port: number };
  /** Whether the conversation retries, and so must succeed in spite of a break. */
  readonly isRetried: boolean;
  /** Whether even a sample breaks it at each turn with a write. */
  readonly isEveryWriteCut?: boolean;
  /** Talks through the proxy, checks the answers, and closes its connections. */
  converse(): Promise<void>;
}

/** Resets and half-closes. Returns the number of breaks that struck. */
export async function cutAtEachStep(target: Target): Promise<number> {
  const { steps, turns } = await record(target);
  const chosenSteps = spread(steps, IS_DEEP ? steps : SAMPLED_STEPS);
  const chosenTurns = spread(turns, IS_DEEP || target.isEveryWriteCut ? turns : SAMPLED_STEPS);
  for (const kind of CUTS) {
    for (const step of chosenSteps)
      await strike(`${kind} at step`, step, (at) => cutAtStep(target, kind, at));
    for (const turn of chosenTurns)
      await strike(`${kind} at write`, turn, (at) => cutAtWrite(target, kind, at));
  }
  await record(target);
  return CUTS.length * (chosenSteps.length + chosenTurns.length);
}

/** Stalls three conversations side by side. Another client must be served meanwhile. */
export async function stallAtSomeSteps(target: Target): Promise<void> {
  const { proxy, isRetried } = target;
  const { steps } = await record(target);
  const stalled: Promise<unknown>[] = [];
  const stall = (step: number): Promise<boolean> => {
    const struck = proxy.breakAt("stall", step);
    const conversation = target.converse();
    stalled.push(conversation);
    return Promise.race([struck.then(() => true), conversation.then(() => false)]);
  };
  for (const step of spread(steps, STALLS)) await strike("stall at step", step, stall);
  await inTime(target.converse(), "a new client is not served", STALL_TIMEOUT_MS);
  if (!IS_DEEP) proxy.closeConnections();
  if (isRetried) await inTime(Promise.all(stalled), "a stalled client hangs", STALL_TIMEOUT_MS);
  await expectLevels(target, STALL_TIMEOUT_MS);
}

/**
 * Makes sure that a break strikes. Chunks may merge, so a repetition can end before the recorded step.
 * `attempt` returns false then, and gets an earlier one.
 */
async function strike(
  name: string,
  step: number,
  attempt: (step: number) => Promise<boolean>,
): Promise<void> {
  for (let at = step; at > 0; at = Math.floor(0.75 * at)) {
    const hasStruck = await attempt(at).catch((cause: unknown) => {
      throw new Error(`${name} ${at}: ${cause}`, { cause });
    });
    if (hasStruck) return;
  }
  throw new Error(`${name} ${step}: the break never struck`);
}

/** Holds the conversation without a break, and counts its steps and its turns with a write. */
async function record(target: Target): Promise<{ steps: number; turns: number }> {
  const { proxy, writer } = target;
  proxy.cancelBreak();
  proxy.steps = 0;
  await writer.subject.ask("breakAtWrite", { port: writer.port });
  await inTime(target.converse(), "the conversation hangs without a break");
  const counts = { steps: proxy.steps, turns: await writer.subject.ask<number>("cancelBreak") };
  await expectLevels(target);
  return counts;
}

function cutAtStep(target: Target, kind: BreakKind, step: number): Promise<boolean> {
  const { proxy } = target;
  void proxy.breakAt(kind, step);
  return repeat(target, async () => {
    proxy.cancelBreak();
    return proxy.steps >= step;
  });
}

async function cutAtWrite(target: Target, kind: BreakKind, turn: number): Promise<boolean> {
  const { subject, port } = target.writer;
  subject.onReset = (ports) => target.proxy.reset(ports);
  await subject.ask("breakAtWrite", { port, kind, turn });
  return repeat(target, async () => (await subject.ask<number>("cancelBreak")) >= turn);
}

/** Holds the conversation with a break. `cancel` says whether it struck, and so does the result. */
async function repeat(target: Target, cancel: () => Promise<boolean>): Promise<boolean> {
  const [outcome] = await inTime(
    Promise.allSettled([target.converse()]),
    "the conversation hangs",
    STALL_TIMEOUT_MS,
  );
  const hasStruck = await inTime(cancel(), "the process hangs");
  if (outcome.status === "rejected" && (target.isRetried || !hasStruck)) throw outcome.reason;
  await expectLevels(target);
  return hasStruck;
}

async function expectLevels({ levels }: Target, timeoutMs?: number): Promise<void> {
  for (const [subject, level] of levels) await subject.expectBackAt(level, timeoutMs);
}

/** At most `count` of the numbers from 1 to `last`, evenly spaced. */
function spread(last: number, count: number): number[] {
  const chosen = Array.from({ length: count }, (_, at) => Math.ceil(((at + 0.5) * last) / count));
  return [...new Set(chosen)];
}
