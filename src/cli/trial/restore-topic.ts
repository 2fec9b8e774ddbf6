// `cairn backup restore-topic`: brings back one topic as it was at a time, while the others keep
// running. It restores a temporary copy, and appends the topic's records to a new topic of the cluster.

import { isBucketAddress } from "../../adapters/object-store/object-store.ts";
import { splitBackupAddress } from "../../backup/bucket/manifest.ts";
import { untilOf } from "../../backup/bucket/source.ts";
import type { CairnClient, TopicDescription } from "../../client/client.ts";
import { parseTime } from "../../core/base/encoding/units.ts";
import { Failure } from "../../core/base/failure.ts";
import { DEFAULT_TOPIC, MESSAGE_BYTES_MAX, validateTopicName } from "../../core/entries/topics.ts";
import { batchesOf } from "../../mirror/batches.ts";
import { nullIf } from "../../mirror/side.ts";
import { CommandError, describeError, EXIT } from "../../terminal/exit.ts";
import { grouped, Progress, printNote, printResult } from "../../terminal/terminal.ts";
import { findTarget, withClient } from "../connect.ts";
import { type ClusterFlags, hintOf, quoted } from "../hints.ts";
import { backUpToBucket } from "../storage/backup.ts";
import { backupOf, withConfigFile } from "../storage/config-flags.ts";
import { OlderBackupExists, type Restored, warnOf } from "../storage/restore.ts";
import { counted } from "../topics.ts";
import { Trial, type TrialFlags } from "./trial.ts";

export interface RestoreTopicFlags extends TrialFlags, ClusterFlags {
  readonly from?: string;
  readonly into?: string;
}

/** Old records may break the rules that their topic had last, so these apply during the copy. */
const KEEP_ALL = {
  cleanup: "delete",
  retentionMs: null,
  retentionBytes: null,
  recordBytesMax: MESSAGE_BYTES_MAX,
} as const;
const IDLE_MS = 60_000;

export async function runRestoreTopic(
  name: string,
  given: RestoreTopicFlags,
  version: string,
): Promise<void> {
  const flags = await withConfigFile(given);
  const { into = name } = flags;
  const until = timeOf(flags.until);
  const from = backupOf(flags.from, flags);
  const wrong = into === DEFAULT_TOPIC ? "default always exists" : validateTopicName(into);
  if (wrong !== null)
    throw new CommandError(`choose another name with --into: ${wrong}`, EXIT.usage);
  const cluster = findTarget(flags);
  const records = await withClient(cluster, {}, async (target) => {
    // The deleted records stay on the members' disks only until their space is freed.
    if (from === flags.to && isBucketAddress(from) && splitBackupAddress(from).key === null) {
      printNote("taking a backup first, which may still have the newest records");
      await backUpToBucket(from, flags, cluster, { version, rate: null }).catch((error: unknown) =>
        printNote(`warning: that backup has failed: ${describeError(error)}`),
      );
    }
    if ((await target.describeTopic(into).catch(nullIf("unknown-topic"))) !== null)
      throw new CommandError(`the topic ${into} exists; choose another name with --into`);
    return Trial.run(flags, async (trial) => {
      const restored = await restoreWith(name, trial, from, until);
      return trial.serve(restored, async (source) => {
        await source.checkTail();
        const topic = await source.describeTopic(name).catch(nullIf("unknown-topic"));
        if (topic === null) throw await absenceOf(name, source, until);
        const partial = `the topic ${into} is incomplete: delete it, and repeat the command`;
        await target.createTopic(into, {
          partitions: topic.partitions.length,
          settings: { ...topic.settings, ...KEEP_ALL },
        });
        trial.interruption = `interrupted; ${partial}`;
        return copy(source, topic, target, into).catch((error: unknown) => {
          throw new CommandError([describeError(error), partial]);
        });
      });
    });
  });
  await printResult(flags, { topic: into, records, until }, [
    `the topic ${into} has the ${counted(records, "record")} that ${name} had at ${until}, at new offsets`,
    "records that were appended after that time are not in it",
    "its groups have no offsets in it; before you start their programs, choose where each continues:",
    `  ${hintOf("groups reset GROUP", flags)} --topic ${quoted(into)} --to begin`,
  ]);
}

/** A time, or how long ago. */
function timeOf(text: string | undefined): string {
  if (text === undefined) {
    const example = "such as 2026-01-31T12:00:00Z, or 10m for ten minutes ago";
    throw new CommandError(`--until: give a time before the records went, ${example}`, EXIT.usage);
  }
  const isAge = /^\d+[smhd]$/.test(text);
  return new Date(isAge ? Date.now() - parseTime(text) : (untilOf(text) ?? 0)).toISOString();
}

/** If the members have freed the topic's space, the last backup before the time has the most records. */
async function restoreWith(
  name: string,
  trial: Trial,
  from: string,
  until: string,
): Promise<Restored> {
  let older: string;
  try {
    const restored = await trial.restore(from, until);
    const ofTopic = <Gap extends { readonly topic: string }>(gaps: readonly Gap[]): Gap[] =>
      gaps.filter(({ topic }) => topic === name);
    const missing = ofTopic(restored.missing);
    if (missing.length === 0 || restored.older === undefined) {
      const [doubtful, compacted] = [ofTopic(restored.doubtful), ofTopic(restored.compacted)];
      warnOf({ ...restored, missing, doubtful, compacted });
      return restored;
    }
    older = restored.older;
  } catch (error) {
    if (!(error instanceof OlderBackupExists)) throw error;
    older = error.older;
  }
  const restored = await trial.restore(older, undefined);
  const what = `no backup has all of ${name} as of ${until}, so this takes the one of ${restored.manifest.time}`;
  printNote(`warning: ${what}; records that were appended after it are missing`);
  return restored;
}

async function absenceOf(name: string, source: CairnClient, until: string): Promise<Failure> {
  const names = (await source.listTopics()).map((topic) => topic.name);
  const some = names.slice(0, 20).join(", ") + (names.length > 20 ? ", ..." : "");
  return new Failure([
    `the backup has no topic ${name} as of ${until}, only ${some}`,
    "check the name, and give a time before its deletion",
  ]);
}

/** Each record keeps its partition, its order and its time. Returns their number. */
async function copy(
  source: CairnClient,
  topic: TopicDescription,
  target: CairnClient,
  into: string,
): Promise<number> {
  const progress = new Progress("copied", null);
  let count = 0;
  try {
    for (const partition of topic.partitions.keys()) {
      const records = source.topic(topic.name).read({ partition });
      for await (const batch of batchesOf(records, IDLE_MS)) {
        if (batch.length === 0) continue;
        const timed = batch.map((each) => ({
          ...each,
          createdMs: each.createdMs ?? each.timestampMs,
        }));
        await target.topic(into).append(timed, { partition });
        count += batch.length;
        progress.update(count, `${grouped(count)} records`);
      }
    }
  } finally {
    progress.stop();
  }
  // The retention of that time becomes the topic's own, because the cluster's may be the mistake.
  const settings = { ...KEEP_ALL, recordBytesMax: null, ...topic.settings };
  await target.configureTopic(into, { settings });
  return count;
}
