// `cairn prepare`: lets a node with `require-prepared` start once on a directory without a log.

import path from "node:path";
import { prepareDirectory } from "../../agent/prepared-directory.ts";
import { printResult } from "../../terminal/terminal.ts";

export async function runPrepare(given: string, flags: { readonly json?: boolean }): Promise<void> {
  const directory = path.resolve(given);
  const prepared = await prepareDirectory(directory);
  await printResult(
    flags,
    { directory, prepared },
    prepared
      ? `${directory} is prepared: the next start begins a new log there`
      : `${directory} has a log, and needs no preparation`,
  );
}
