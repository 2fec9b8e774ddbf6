// A batch of commands as the records of one entry. Each command is a record, with its id as the key.
// The first record has the header `cairn-batch`, with four words: the session, the batch's number in
// it, `seen`, and the number of commands. A tick is a batch without commands, and has one empty record.

import { decodeUtf8, encodeUtf8 } from "../../core/base/encoding/utf8.ts";
import { decodeBatch, type NewRecord, withEmptyAsData } from "../../core/entries/record-batch.ts";

/** The topic of the commands. The first one creates it. */
export const COMMAND_TOPIC = "cairn-commands";

const HEADER = "cairn-batch";
const WORDS = /^([\w-]{1,36}) (\d{1,15}) (\d{1,15}) (\d{1,5})$/;
/** A command takes at most this much more in a record, besides its id. */
export const RECORD_OVERHEAD_BYTES = 128;

export interface BatchName {
  /** One life of one member. */
  readonly session: string;
  /** It rises within a session. */
  readonly number: number;
  /** How many batches of all sessions the sender had applied when it made this one. */
  readonly seen: number;
}

export interface EncodedCommand {
  readonly value: Uint8Array;
  /** The id, in UTF-8. */
  readonly key: Uint8Array | null;
}

export interface CommandBatch extends BatchName {
  readonly commands: readonly EncodedCommand[];
}

export function encodeCommands({ session, number, seen, commands }: CommandBatch): NewRecord[] {
  const records: NewRecord[] = commands.map(({ value, key }) =>
    key === null ? { value } : withEmptyAsData({ value, key }),
  );
  const name = encodeUtf8(`${session} ${number} ${seen} ${commands.length}`);
  records[0] = { value: new Uint8Array(), ...records[0], headers: [{ name: HEADER, value: name }] };
  return records;
}

/** Null for other records, which any client may append to the topic. */
export function decodeCommands(body: Uint8Array): CommandBatch | null {
  const records = decodeBatch(body) ?? [];
  const name = records[0]?.headers.find((header) => header.name === HEADER)?.value;
  const [, session, number, seen, count] = (name && WORDS.exec(decodeUtf8(name) ?? "")) ?? [];
  if (session === undefined || records.length !== Math.max(1, Number(count))) return null;
  const commands = count === "0" ? [] : records;
  return { session, number: Number(number), seen: Number(seen), commands };
}
