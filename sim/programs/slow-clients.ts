// Stands for clients that read their responses slowly. They hold all memory for responses for a while,
// so that the other programs' reads wait for it. One more reader leaves while it waits.

import { Share } from "../../src/api/service/memory/budget.ts";
import { SMALL_BYTES_MAX } from "../../src/api/service/memory/responses.ts";
import type { ProgramOf } from "../plan/programs.ts";
import { outcomeOf, type ProgramEnvironment, sleep } from "./program-host.ts";
import { repeat, servicesOf, topicOf } from "./schedule.ts";

/** From shorter than any timeout of a program, to longer than the lives of many. */
const HOLDS_MS = [20, 150, 500];
/** Small and ordinary responses have separate budgets. No run has huge ones. */
const SIZES = [SMALL_BYTES_MAX, SMALL_BYTES_MAX + 1];

export function holdMemory(
  environment: ProgramEnvironment,
  planned: ProgramOf<"slow-clients">,
): Promise<void> {
  return repeat(environment, planned, async () => {
    const holdMs = environment.prng.pick(HOLDS_MS);
    const held = sleep(holdMs);
    for (const service of servicesOf(environment))
      for (const size of SIZES) {
        const { budget } = service.memory.sizeClassOf(size);
        const share = new Share(() => undefined);
        budget.charge(share, budget.bytesMax + 1);
        void held.then(() => service.run(() => budget.release(share)));
      }
    const [client, leaving] = [environment.connect(), new AbortController()];
    const records = client
      .topic(topicOf(planned))
      .read({ ifTrimmed: "earliest", signal: leaving.signal });
    const reading = outcomeOf(records[Symbol.asyncIterator]().next());
    await sleep(holdMs / 2);
    leaving.abort(null);
    await Promise.all([held, reading]);
    client.destroy();
  });
}
