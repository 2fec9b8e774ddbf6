// `cairn topics get`: prints the latest value of a key.

import { lookUpKey } from "../../client/reads/key-lookup.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { Output, printNote } from "../../terminal/terminal.ts";
import { withLeader } from "../connect.ts";
import type { OutputFlags } from "../hints.ts";
import { formatterOf } from "./record-output.ts";

export async function runKeyValue(topic: string, key: string, flags: OutputFlags): Promise<void> {
  const { record, state, warnings } = await withLeader(flags, (client) =>
    lookUpKey(client, topic, key),
  );
  for (const warning of warnings) printNote(`warning: ${warning}`);
  if (record === null)
    throw new CommandError(`${topic} has no value for the key ${key}`, EXIT.absent);
  const place = `offset ${record.offset} of ${topic}/${record.partition}`;
  if (state === "deleted")
    throw new CommandError(`the key ${key} was deleted, at ${place}`, EXIT.absent);
  const pieces: Uint8Array[] = [];
  const format = formatterOf(
    { topic, json: flags.json === true },
    process.stdout.isTTY ? "terminal" : "stream",
  );
  format(record, { add: (piece) => pieces.push(piece) });
  const output = new Output();
  await output.write(Buffer.concat(pieces));
  await output.flush();
}
