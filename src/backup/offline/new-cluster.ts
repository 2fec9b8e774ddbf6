// Creates the data directory of a new cluster (new-log.ts), for `cairn recover` and `cairn restore`.

import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import path from "node:path";
import { writeNewFile } from "../../adapters/disk/durable-files.ts";
import { FileDisk } from "../../adapters/disk/file-disk.ts";
import { chooseIndex } from "../../adapters/disk/index-maps.ts";
import { describeError, Failure } from "../../core/base/failure.ts";
import type { Identity } from "../../core/log/protocol.ts";
import { fillDirectory, replaceLog } from "./new-directory.ts";
import { type NewEnd, NewLog } from "./new-log.ts";
import { offlineOptions } from "./offline-options.ts";
import { finish } from "./procedure.ts";

/** In the new directory. It has the content of the entry of kind "recovered", and the field `production`. */
const RECORD_FILE = "recovered.json";

export interface ClusterPurpose {
  /** It replaces the log that is in the directory. The caller has the lock. */
  readonly inPlace?: boolean | undefined;
  /** The operator has said that it replaces production. */
  readonly production?: boolean | undefined;
}

/** `inherited`: the cluster was recovered in place, so it is production if its predecessor was. */
export type ProductionMark = "stated" | "inherited";

/** The mark that the directory got when the cluster `clusterId` was created in it, if any. */
export function productionMarkIn(directory: string, clusterId: string): ProductionMark | null {
  try {
    const { production, to } = JSON.parse(readFileSync(path.join(directory, RECORD_FILE), "utf8"));
    const isMark = production === "stated" || production === "inherited";
    return isMark && to.clusterId === clusterId ? production : null;
  } catch {
    return null;
  }
}

/** `fill` writes the log and returns its end; if it throws, nothing is left. */
export async function makeCluster<Filled extends { readonly end: NewEnd }>(
  into: string,
  identity: Identity,
  fill: (log: NewLog) => Promise<Filled>,
  { inPlace, production }: ClusterPurpose = {},
): Promise<Filled> {
  const mark = production ? "stated" : inPlace ? "inherited" : undefined;
  const build = (folder: string): Promise<Filled> => write(folder, identity, fill, mark);
  try {
    return await (inPlace ? replaceLog(into, build) : fillDirectory(into, "log", build));
  } catch (error) {
    if (error instanceof Failure) throw error;
    throw new Failure(`${into}: ${describeError(error)}`);
  }
}

async function write<Filled extends { readonly end: NewEnd }>(
  directory: string,
  identity: Identity,
  fill: (log: NewLog) => Promise<Filled>,
  production: ProductionMark | undefined,
): Promise<Filled> {
  await using disk = new FileDisk({ directory, index: chooseIndex("file").maps });
  const foundingId = randomBytes(16).toString("hex");
  const log = await finish(NewLog.open(disk, offlineOptions(identity), foundingId));
  const filled = await fill(log);
  await finish(log.end(filled.end));
  const text = `${JSON.stringify({ ...filled.end.record, production }, null, 2)}\n`;
  await writeNewFile(path.join(directory, RECORD_FILE), text);
  return filled;
}
