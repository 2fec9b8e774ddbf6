// Keeps the records of topics in which work waits: dead letters and retries. Their group has committed
// the originals, so whatever deletes a waiting copy loses the record. No default of the cluster applies.

import type { TopicSettings } from "../../core/entries/topics.ts";
import { CairnError } from "../errors.ts";
import type { CreateTopicOptions, Topics } from "../topics.ts";

export const KEEPING_ALL: Partial<TopicSettings> = {
  cleanup: "delete",
  retentionMs: null,
  retentionBytes: null,
};

export const LETTERS_CREATION: CreateTopicOptions = { settings: KEEPING_ALL, ifMissing: true };

/**
 * Makes an existing topic independent of the cluster's retention. A limit that its owner has set stays.
 * Rejects if the topic is compacted, or if the cluster's limit applies and this client may not lift it.
 */
export async function keepWaiting(
  topics: Topics,
  name: string,
  signal: AbortSignal,
): Promise<void> {
  const topic = await topics.describe(name, { sizes: true, signal });
  const configure = `run: cairn topics configure ${name}`;
  if (topic.settings.cleanup !== "delete") {
    const what = `compaction would delete the records that wait in ${name}`;
    throw new CairnError("malformed", `${what}; ${configure} --cleanup delete`);
  }
  const inherited = [
    ...(topic.followsRetentionMs ? (["retentionMs"] as const) : []),
    ...(topic.followsRetentionBytes ? (["retentionBytes"] as const) : []),
  ];
  if (inherited.length === 0) return;
  const settings = Object.fromEntries(inherited.map((limit) => [limit, null]));
  await topics.configure(name, { settings, signal }).catch((error: CairnError) => {
    if (error.code !== "permission-denied") throw error;
    if (inherited.every((limit) => topic.settings[limit] === null)) return;
    const what = `the cluster's retention would delete the records that wait in ${name}, and this user may not switch it off`;
    const remedy = `${configure} --retention unlimited --retention-bytes unlimited`;
    throw new CairnError(error.code, `${what}; ${remedy}`, { facts: error.facts, cause: error });
  });
}
