// Decides when a run is over. It passes when the faults have ended, the program has caught up, and
// the check has passed throughout a silence. A single check could pass before a duplicate arrives.

import { limitMsOf } from "./options.ts";
import type { TestStage } from "./stage.ts";
import type { Supervisor } from "./supervisor.ts";
import { POLL_MS, until } from "./waiting.ts";

export interface Judgement {
  /**
   * The program's state at the end. "behind": it is silent, but has not caught up. "restless": it is
   * still active at the limit. "exits": it keeps failing.
   */
  readonly program: "done" | "behind" | "restless" | "exits";
  /** The last lines of the check, or null if it has passed. */
  readonly complaint: readonly string[] | null;
}

/** A shorter silence is not worth a look at the cluster. */
const LOOK_AFTER_MS = 80;
const RETRY_MS = { first: 100, max: 2000 };
/** The first run knows no habits yet, so it waits longer. */
const FIRST_QUIET_MS = 2000;

export async function judge(stage: TestStage, supervisor: Supervisor): Promise<Judgement> {
  const { story, options, habits, signal } = stage;
  const quietMs = Math.max(options.quietMs, habits?.quietMs ?? FIRST_QUIET_MS);
  const patienceMs = Math.max(options.patienceMs, quietMs);
  const limitMs = limitMsOf(options) + quietMs + 2 * (habits?.runMs ?? 0);
  const startedAt = supervisor.instances[0]?.startedAt ?? 0;
  let retryMs = RETRY_MS.first;
  for (; ; await stage.sleep(POLL_MS)) {
    if (supervisor.hasGivenUp) return { program: "exits", complaint: await stage.check() };
    const isOverdue =
      performance.now() > Math.max(startedAt, supervisor.faults.calmSince) + limitMs;
    const isSilent = story.silenceMs > patienceMs;
    if (isOverdue)
      return { program: isSilent ? "behind" : "restless", complaint: await stage.check() };
    if (stage.isBusy) continue;
    const { live } = supervisor;
    if (live.length === 0) return { program: "done", complaint: await checkEnded(stage) };
    if (story.silenceMs < LOOK_AFTER_MS) continue;

    const { activeAt } = story;
    const hasStirred = (): boolean => story.activeAt !== activeAt;
    const hasCaughtUp = await supervisor.haveCaughtUp(live);
    if (!isSilent && (!hasCaughtUp || live.some(({ owesAppend }) => owesAppend))) continue;
    const checkedAt = performance.now();
    let complaint = await stage.check();
    if (complaint === null) {
      if (await until(checkedAt + quietMs - performance.now(), hasStirred, signal)) continue;
      complaint = await stage.check();
    }
    if (hasStirred()) continue;
    // After a fault, a client that is behind may be waiting for a timeout of its own.
    const isFinal = isSilent && (hasCaughtUp || habits === null);
    if (complaint === null || isFinal)
      return { program: hasCaughtUp ? "done" : "behind", complaint };
    await until(retryMs, hasStirred, signal);
    retryMs = Math.min(RETRY_MS.max, 2 * retryMs);
  }
}

/** Checks a job that has exited. Records that it sent with `acks=0` may still be on their way. */
async function checkEnded(stage: TestStage): Promise<string[] | null> {
  if ((await stage.check()) === null) return null;
  await stage.sleep(stage.options.quietMs);
  return stage.check();
}
