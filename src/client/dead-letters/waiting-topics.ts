// Protects retry and dead-letter topics from the cluster's default retention and compaction. The group
// has committed the originals, so deleting a waiting copy loses the record.

import type { TopicSettings } from "../../core/entries/topics.ts";
import { CairnError } from "../errors.ts";
import { ACCEPTS_RETENTION, type CreateTopicOptions, type Topics } from "../topics.ts";

const KEEPING_ALL: Partial<TopicSettings> = {
  cleanup: "delete",
  retentionMs: null,
  retentionBytes: null,
};

export const LETTERS_CREATION: CreateTopicOptions = {
  settings: KEEPING_ALL,
  ifMissing: true,
  ...{ [ACCEPTS_RETENTION]: true },
};

/**
 * Exempts an existing topic from the cluster's retention; the topic's own limits stay. Rejects if the
 * topic is compacted, or if the cluster's retention applies and this client may not lift it.
 */
export async function exemptFromRetention(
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
