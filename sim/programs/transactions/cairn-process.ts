// A process that runs transactions with Cairn's client.

import { CairnError, type GroupBatch } from "../../../src/client/client.ts";
import { nameOf } from "../../clients/client-topics.ts";
import { outcomeOf } from "../program-host.ts";
import type { ProcessLine } from "../sim-channel.ts";
import { noteRead } from "./readers.ts";
import type { SessionArrival, TransactionWorker } from "./worker.ts";

const ABORT = new Error("the program aborts its transaction");

export async function runCairnProcess(worker: TransactionWorker, nth: number): Promise<void> {
  const { environment, planned, group } = worker;
  const { prng } = environment;
  const sent: (() => void)[] = [];
  const delayed: (() => void)[] = [];
  let arrival: SessionArrival | null = null;
  const line: ProcessLine = {
    cutUntil: 0,
    intercepts(path, send) {
      const isKept = arrival !== null && path.endsWith("EndTransaction");
      if (isKept && arrival === "at once") send();
      else if (isKept && arrival === "late") delayed.push(send);
      else if (!isKept && /Transaction|Append/.test(path)) sent.push(send);
      return isKept;
    },
  };
  const limits = {
    timeoutMs: prng.pick([400, 400, 2500]),
    attemptTimeoutMs: prng.pick([100, 500]),
  };
  const client = environment.connect(environment.context.isClosing ? {} : limits, line);
  let isAlive = true;

  const transact = async (batch: GroupBatch | null): Promise<void> => {
    const transaction = worker.begin(batch === null ? [] : noteBatch(worker, batch));
    const previous = sent.splice(0);
    delayed[0]?.();
    delayed.length = 0;
    try {
      await client.transaction(
        async (tx) => {
          const ending = await worker.fill(transaction, {
            async append(send) {
              const { topic, partition, records } = send;
              const result = await outcomeOf(tx.topic(topic).append(records, { partition }));
              if (result instanceof CairnError) return false;
              send.acknowledged(result[0].offset);
              return true;
            },
            repeatRequests() {
              for (const repeat of previous) repeat();
            },
            interceptEnd(when) {
              arrival = when;
            },
            cut(ms) {
              line.cutUntil = environment.stage.now + 1000 * ms;
            },
            // These processes share no id. Their group fences them.
            isFenced: () => false,
          });
          isAlive = ending !== "crash";
          if (!isAlive) client.destroy();
          if (ending !== "commit") throw ABORT;
        },
        { timeoutMs: worker.timeoutMs, ...(batch && { consumes: batch }) },
      );
      transaction.outcome = "committed";
    } catch (error) {
      if (error !== ABORT && !(error instanceof CairnError)) throw error;
      if (error instanceof CairnError && !error.isOutcomeUnknown) transaction.outcome = "aborted";
      isAlive &&= prng.chance(2, 3);
    }
    arrival = null;
  };

  const write = async (): Promise<void> => {
    do await transact(null);
    while (isAlive && !worker.isReplaced(nth) && (await worker.hasWork()));
  };

  const copy = async (name: string): Promise<void> => {
    const batches = client.group(name).consume([nameOf(planned.topic)], {
      // The successor of a static member takes its partitions at once.
      instance: prng.pick([worker.name, undefined]),
      sessionTimeoutMs: 1000,
      batchRecordsMax: prng.pick([3, 500]),
      signal: worker.done.signal,
    });
    for await (const batch of batches) {
      await transact(batch);
      if (!isAlive || worker.isReplaced(nth)) return;
    }
  };

  await outcomeOf(group === null ? write() : copy(group));
  client.destroy();
}

function noteBatch(
  { environment, name }: TransactionWorker,
  { topic, partition, records }: GroupBatch,
): number[] {
  return noteRead(environment, name, { topic, partition, next: records[0]?.offset ?? 0 }, records);
}
