// An operator who lists the open transactions, hesitates, and aborts one by its serial. Its writer may
// have begun the next transaction by then, which must go on.

import { CairnError } from "../../../src/client/client.ts";
import { nameOf } from "../../clients/client-topics.ts";
import type { ProgramOf } from "../../plan/programs.ts";
import { outcomeOf, type ProgramEnvironment, sleep } from "../program-host.ts";
import { repeat, report } from "../schedule.ts";

const ROUNDS = 3;

export async function abortListed(
  parent: ProgramEnvironment,
  planned: ProgramOf<"transactions">,
): Promise<void> {
  const environment = { ...parent, prng: parent.prng.fork("listed aborts") };
  const { prng } = environment;
  const client = environment.connect({ attemptTimeoutMs: 250, timeoutMs: 500 });
  const everyMs = Math.ceil((planned.times * planned.everyMs) / ROUNDS);
  const abortOne = async (): Promise<void> => {
    const own = (await client.listTransactions()).filter(({ partitions }) =>
      partitions.some(({ topic }) => topic === nameOf(planned.topic)),
    );
    if (own.length === 0) return;
    const { id, serial } = prng.pick(own);
    await sleep(prng.pick([0, planned.everyMs, 2 * planned.everyMs]));
    const now = (await client.listTransactions()).find((each) => each.id === id);
    const outcome = await outcomeOf(client.abortTransaction(id, { serial }));
    if (now?.serial === serial || outcome instanceof CairnError) return;
    const later = now === undefined ? "had no open transaction" : `had begun ${now.serial}`;
    const first = `an abort of the transaction ${serial} of ${id} has succeeded`;
    report(environment, "refusal-due", first, `a list before it said that ${id} ${later}`);
  };
  await repeat(
    environment,
    { ...planned, atMs: everyMs >> 1, times: ROUNDS, everyMs },
    async () => {
      await outcomeOf(abortOne());
    },
  );
  client.close();
}
