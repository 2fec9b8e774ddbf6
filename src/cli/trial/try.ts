// `cairn backup try`: proves a backup. It restores a temporary copy, and reads every record from it.

import { untilOf } from "../../backup/bucket/source.ts";
import { type CairnClient, CairnError, type TopicDescription } from "../../client/client.ts";
import { grouped, plural } from "../../core/base/encoding/counts.ts";
import { isUnfinished } from "../../core/entries/topics.ts";
import { CommandError } from "../../terminal/exit.ts";
import { roundedSize } from "../../terminal/notation/topic-settings.ts";
import { drawTable } from "../../terminal/table.ts";
import { ProgressBar, printResult } from "../../terminal/terminal.ts";
import { backupOf, withConfigFile } from "../storage/config-flags.ts";
import { warnOf } from "../storage/restore.ts";
import { remindOfLosses, shortfallOf } from "../storage/shortfalls.ts";
import { Trial, type TrialFlags } from "./trial.ts";

interface TopicFound {
  readonly name: string;
  readonly partitions: number;
  records: number;
  /** Of keys and values. */
  bytes: number;
  /** The log's time of the newest record; null without records. */
  newestMs: number | null;
  /** Why the topic could not be read to its end. */
  error?: string;
}

export async function runTry(typed: string | undefined, given: TrialFlags): Promise<void> {
  const flags = await withConfigFile(given);
  const from = backupOf(typed, flags);
  const { restored, topics, unfinished, groups } = await Trial.run(flags, async (trial) => {
    const restored = await trial.restore(from, flags.until);
    warnOf(restored);
    return trial.serve(restored, async (client) => {
      const topics = await readAll(client);
      const groups = await Array.fromAsync(client.iterateGroups(), ({ name }) => name);
      const unfinished: string[] = [];
      for await (const topic of client.iterateTopics({ unfinished: true }))
        if (isUnfinished(topic)) unfinished.push(topic.name);
      return { restored, topics, unfinished, groups: groups.length };
    });
  });
  const { manifest, suspended, check } = restored;
  const problems = topics.flatMap(({ name, error }) => (error ? `${name}: ${error}` : []));
  if (check.missing !== null) problems.push(check.missing);
  const users = suspended?.users.length ?? 0;
  const records = topics.reduce((sum, topic) => sum + topic.records, 0);
  const shown = topics.filter(({ name, records }) => name !== "default" || records > 0);
  const summary = [
    plural(shown.length, "topic"),
    plural(records, "record"),
    plural(groups, "group"),
    plural(users, "user"),
  ];
  const { time: until, ...shortfall } = shortfallOf(restored, untilOf(flags.until));
  const facts = {
    ...(flags.until !== undefined && { until }),
    ...shortfall,
    whole: problems.length === 0,
    time: manifest.time,
    records,
    groups,
    users,
    topics,
    ...(unfinished.length > 0 && { unfinished }),
  };
  const asOf = flags.until === undefined ? "" : ` as of ${until}`;
  await printResult(flags, facts, [
    ...drawTopics(shown),
    `the backup of ${manifest.time}, ${ageText(manifest.time)} old, has ${summary.join(", ")}${asOf}`,
    ...(problems.length === 0 ? ["it was restored, and every record was read"] : []),
    ...unfinished.map((name) => `it lacks the topic ${name}, whose restore had not finished then`),
    ...remindOfLosses(shortfall.mayBeLost),
  ]);
  if (problems.length > 0) throw new CommandError(["the backup is not whole:", ...problems]);
  if (!shortfall.complete)
    throw new CommandError(["a restore would be incomplete:", ...shortfall.mayBeLost]);
}

async function readAll(client: CairnClient): Promise<TopicFound[]> {
  await client.checkTail();
  const topics = await client.listTopics();
  const offsetsIn = ({ partitions }: TopicDescription): number =>
    partitions.reduce((sum, { startOffset, endOffset }) => sum + endOffset - startOffset, 0);
  const total = topics.reduce((sum, topic) => sum + offsetsIn(topic), 0);
  const progress = new ProgressBar("read", total);
  const all: TopicFound[] = [];
  let done = 0;
  try {
    for (const { name, partitions } of topics) {
      const found = { name, partitions: partitions.length, records: 0, bytes: 0, newestMs: null };
      all.push(found);
      await readTopic(client, found, () => {
        if (++done % 1024 === 0) progress.update(done, `${grouped(done)} records`);
      });
    }
    return all;
  } finally {
    progress.stop();
  }
}

async function readTopic(client: CairnClient, found: TopicFound, read: () => void): Promise<void> {
  const records = client.topic(found.name).read();
  try {
    for await (const { key, value, timestampMs } of records) {
      found.records++;
      found.bytes += value.length + (key?.length ?? 0);
      found.newestMs = Math.max(found.newestMs ?? 0, timestampMs);
      read();
    }
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    found.error = `${error.message} [${error.code}]`;
  }
}

function drawTopics(topics: readonly TopicFound[]): string[] {
  if (topics.length === 0) return [];
  const rows = topics.map(({ name, partitions, records, bytes, newestMs }) => {
    const newest = newestMs === null ? "-" : new Date(newestMs).toISOString();
    return [name, partitions, grouped(records), roundedSize(bytes), newest];
  });
  return drawTable(["topic", "partitions", "records", "size", "newest record"], rows);
}

function ageText(time: string): string {
  const minutes = Math.max(0, Math.round((Date.now() - Date.parse(time)) / 60_000));
  if (minutes < 120) return plural(minutes, "minute");
  const hours = Math.round(minutes / 60);
  return hours < 48 ? plural(hours, "hour") : plural(Math.round(hours / 24), "day");
}
