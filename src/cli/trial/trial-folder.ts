// The temporary folder of a trial. It has records without their encryption, so a trial also removes
// the folders that killed ones have left. A lock shows which are still in use.

import { mkdtempSync, readdirSync } from "node:fs";
import path from "node:path";
import { type DataLock, lockDataDirectory } from "../../adapters/disk/data-lock.ts";
import { removeAbandoned } from "../../backup/offline/new-directory.ts";
import { CommandError, describeError, EXIT } from "../../terminal/exit.ts";
import { printNote } from "../../terminal/terminal.ts";

const PREFIX = "cairn-trial-";
const NAME = new RegExp(`^${PREFIX}[A-Za-z0-9]{6}$`);

export async function createTrialFolder(
  parent: string,
): Promise<{ readonly folder: string; readonly lock: DataLock }> {
  try {
    for (const name of readdirSync(parent).filter((each) => NAME.test(each))) {
      const folder = path.join(parent, name);
      if (await removeAbandoned(folder))
        printNote(`removed ${folder}, which a killed run had left`);
    }
    const folder = mkdtempSync(path.join(parent, PREFIX));
    return { folder, lock: await lockDataDirectory(folder) };
  } catch (error) {
    const what = `cannot create a folder in ${parent}: ${describeError(error)}`;
    throw new CommandError(`${what}; choose another place with --dir`, EXIT.usage);
  }
}
