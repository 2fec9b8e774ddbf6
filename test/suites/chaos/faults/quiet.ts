// Quiet phases. A steady load hides the bugs that the next record repairs, and keeps a node from
// the work that it does at rest.

import { awaitReaders } from "../clients/load.ts";
import { scan } from "../clients/scan.ts";
import { SECOND, sleep } from "../time.ts";
import { powerAll } from "./disks.ts";
import { healed, readFrom, type Turn } from "./fault.ts";
import { killAll } from "./processes.ts";

/** Long enough for all records of `busy`, and for all tombstones, to expire. */
const QUIET_MS = 25 * SECOND;

export function quiet(turn: Turn): Promise<void> {
  return whileQuiet(turn, () => scan(turn, "after a quiet phase"));
}

/** All records must be readable after the crash, although nobody writes a new one. */
export function quietCrash(turn: Turn): Promise<void> {
  return whileQuiet(turn, async () => {
    await (turn.setup.disks ? powerAll(turn) : killAll(turn));
    await readFrom(turn, turn.node);
  });
}

async function whileQuiet(turn: Turn, atEnd: () => Promise<unknown>): Promise<void> {
  const endMs = Date.now() + QUIET_MS;
  turn.phases.now = "quiet";
  await sleep(2 * SECOND);
  await turn.cluster.awaitTransactions();
  await awaitReaders(turn, await scan(turn, "in a quiet phase", { topics: ["input", "keep"] }));
  await sleep(Math.max(0, endMs - Date.now()));
  await atEnd();
  turn.phases.now = "busy";
  // The rest itself is no pause.
  turn.span.beganMs = Date.now();
  healed(turn);
}
