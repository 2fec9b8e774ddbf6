// Creates the data directory of a new cluster (new-log.ts), for `cairn recover` and `cairn restore`.

import { randomBytes } from "node:crypto";
import path from "node:path";
import { writeNewFile } from "../../adapters/disk/durable-files.ts";
import { FileDisk } from "../../adapters/disk/file-disk.ts";
import { chooseIndex } from "../../adapters/disk/index-maps.ts";
import { describeError, Failure } from "../../core/base/failure.ts";
import type { Identity } from "../../core/log/protocol.ts";
import { fillDirectory, replaceLog } from "./new-directory.ts";
import { type NewEnd, NewLog } from "./new-log.ts";
import { offlineOptions } from "./offline-log.ts";
import { finish } from "./procedure.ts";

/** In the new directory, with the same content as the entry of kind "recovered". */
const RECORD_FILE = "recovered.json";

/** `fill` writes the log and returns its end; if it throws, nothing is left. In place, the caller has the lock. */
export async function makeCluster<Filled extends { readonly end: NewEnd }>(
  into: string,
  identity: Identity,
  fill: (log: NewLog) => Promise<Filled>,
  isInPlace = false,
): Promise<Filled> {
  const build = (folder: string): Promise<Filled> => write(folder, identity, fill);
  try {
    return await (isInPlace ? replaceLog(into, build) : fillDirectory(into, "log", build));
  } catch (error) {
    if (error instanceof Failure) throw error;
    throw new Failure(`${into}: ${describeError(error)}`);
  }
}

async function write<Filled extends { readonly end: NewEnd }>(
  directory: string,
  identity: Identity,
  fill: (log: NewLog) => Promise<Filled>,
): Promise<Filled> {
  const disk = new FileDisk({ directory, index: chooseIndex("file").maps });
  try {
    const foundingId = randomBytes(16).toString("hex");
    const log = await finish(NewLog.open(disk, offlineOptions(identity), foundingId));
    const filled = await fill(log);
    await finish(log.end(filled.end));
    const text = `${JSON.stringify(filled.end.record, null, 2)}\n`;
    await writeNewFile(path.join(directory, RECORD_FILE), text);
    return filled;
  } finally {
    await disk.close();
  }
}
