// Cuts the connections of workers while records, fetches, commits and heartbeats are in flight. Only the
// proxy cuts, so chance decides what the agent is doing at that moment.

import { expect, test } from "vitest";
import { IS_DEEP } from "../../effort.ts";
import { clientLibrary } from "./conversations/client-library.ts";
import { Stage } from "./rig/stage.ts";
import { inTime } from "./rig/subject.ts";

const WORKERS = 8;
const CUTS = IS_DEEP ? 1500 : 40;
/** Enough for a worker to connect again, and to get busy. */
const STEPS_BETWEEN_CUTS = 60;

test.for(["plaintext", "TLS"] as const)(
  `workers with %s handle every record in spite of ${CUTS} cuts`,
  async (security, context) => {
    const { proxy, levels, writer } = await clientLibrary(new Stage(context, security));
    const working = writer.subject.ask<number>("work", WORKERS);
    for (let cut = 0; cut < CUTS; cut++) {
      const struck = proxy.breakAt(
        cut % 3 === 0 ? "reset" : "half-close",
        STEPS_BETWEEN_CUTS + (cut % 47),
      );
      await inTime(Promise.race([struck, working]), `nothing moves after ${cut} cuts`);
      // This fails at once if a process has ended.
      for (const subject of levels.keys()) await subject.usage();
    }
    await writer.subject.ask("finishWork");
    expect(await inTime(working, "the workers do not finish")).toBeGreaterThan(WORKERS);
    for (const [subject, level] of levels) await subject.expectBackAt(level);
  },
);
