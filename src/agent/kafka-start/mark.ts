// A hidden file marks a data directory as that of `cairn kafka-start`. Kafka's defaults delete old records
// and admit everyone, so they must not reach any other log. A recovery in place keeps the file.

import { existsSync, rmSync } from "node:fs";
import path from "node:path";
import { replaceFiles } from "../../adapters/disk/durable-files.ts";

export function markFileIn(dataDir: string): string {
  return path.join(dataDir, ".kafka-start");
}

export function isMarked(dataDir: string): boolean {
  return existsSync(markFileIn(dataDir));
}

/** `cairn agent` removes the mark, because it may add users and keep records for longer. */
export async function setMark(dataDir: string, isOfKafkaStart: boolean): Promise<void> {
  if (isMarked(dataDir) === isOfKafkaStart) return;
  if (isOfKafkaStart) await replaceFiles({ file: markFileIn(dataDir), content: "", mode: 0o640 });
  else rmSync(markFileIn(dataDir));
}
