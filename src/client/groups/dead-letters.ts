// The topic for records that a worker cannot handle. A dead letter is the record itself, with more
// headers that say where it came from and why it failed.

import { inspect } from "node:util";
import { CairnError, remedyOf } from "../errors.ts";
import type { LogRecord } from "../reads/reader.ts";
import type { GroupClient } from "./remote-group.ts";
import type { Delivery } from "./worker-options.ts";

const PREFIX = "cairn-dead-";
const ERROR_CHARS_MAX = 1000;
const RETRY_PAUSE_MS = 500;

/** Resolves when the dead letter is durable, or the partition is lost. */
export type DeadLetters = (record: LogRecord, delivery: Delivery, error: unknown) => Promise<void>;

export function errorText(error: unknown): string {
  return (error instanceof Error ? String(error) : inspect(error)).slice(0, ERROR_CHARS_MAX);
}

/** Creates the topic now, so that a wrong name shows at the start and not at the first failure. */
export async function openDeadLetters(
  { topics, time }: GroupClient,
  group: string,
  name: string,
  signal: AbortSignal,
): Promise<DeadLetters> {
  await topics.create(name, { ifMissing: true, signal });
  return async (record, { topic, partition, offset, attempt, lost }, error) => {
    const facts = { error: errorText(error), group, topic, partition, offset, attempts: attempt };
    const headers = [
      // A dead letter that was replayed may fail again.
      ...(record.headers ?? []).filter((header) => !header.name.startsWith(PREFIX)),
      ...Object.entries(facts).map(([fact, value]) => ({ name: PREFIX + fact, value: `${value}` })),
    ];
    while (!lost.aborted) {
      try {
        await topics.get(name).append([{ ...record, headers }], { signal: lost });
        return;
      } catch (failure) {
        if (lost.aborted) return;
        if (!(failure instanceof CairnError)) throw failure;
        const what = `record ${offset} of ${topic}/${partition} cannot be moved to ${name}: ${failure.message}`;
        if (signal.aborted || remedyOf(failure) === "give-up") {
          throw new CairnError(failure.code, what, { ...failure, cause: error });
        }
        process.emitWarning(`cairnlog: ${what}`, { code: "CAIRN_GROUP_STALLED" });
        await time.pause(RETRY_PAUSE_MS);
      }
    }
  };
}
