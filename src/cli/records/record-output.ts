// Makes the bytes that `cairn consume` writes for each record.

import type { ReadRecord } from "../../client/client.ts";
import { EMPTY_BYTES } from "../../core/base/encoding/bytes.ts";
import { DEFAULT_TOPIC } from "../../core/entries/topics.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { jsonOf } from "../../terminal/notation/record-json.ts";
import { separatorOf, unescaped } from "./escapes.ts";
import { around } from "./lines.ts";

export interface FormatFlags {
  readonly topic?: string;
  readonly json?: boolean;
  readonly keySeparator?: string;
  readonly format?: string;
}

export type Formatter = (record: ReadRecord, to: { add(piece: Uint8Array): void }) => void;
type Field = (record: ReadRecord, topic: string) => Uint8Array | string | number;

/** kcat's letters, and rpk's for the value. */
const FIELDS: Readonly<Record<string, Field>> = {
  "%s": ({ value }) => value,
  "%v": ({ value }) => value,
  "%S": ({ value }) => value.length,
  "%k": ({ key }) => key ?? "",
  "%K": ({ key }) => key?.length ?? -1,
  "%h": ({ headers = [] }) =>
    headers.map(({ name, value }) => `${name}=${Buffer.from(value)}`).join(),
  "%t": (_, topic) => topic,
  "%p": ({ partition }) => partition ?? 0,
  "%o": ({ offset }) => offset,
  "%T": ({ timestampMs }) => timestampMs,
  "%%": () => "%",
};

export function formatterOf({ topic, json, keySeparator, format }: FormatFlags): Formatter {
  if (json === true) return (record, to) => to.add(Buffer.from(`${jsonOf(record)}\n`));
  if (format !== undefined) return templateOf(format, topic ?? DEFAULT_TOPIC);
  const separator = keySeparator === undefined ? null : separatorOf(keySeparator);
  return ({ key = EMPTY_BYTES, value, headers = [] }, to) => {
    const [before, after] = around(headers);
    to.add(before);
    if (separator !== null) {
      to.add(key);
      to.add(separator);
    }
    to.add(value);
    to.add(after);
  };
}

function templateOf(format: string, topic: string): Formatter {
  const pieces = format
    .split(/(%.?)/)
    .map((piece, nth) => (nth % 2 === 0 ? unescaped(piece) : FIELDS[piece]));
  if (pieces.length === 1 || !pieces.every((piece) => piece !== undefined)) {
    const fields = Object.keys(FIELDS).join(" ");
    throw new CommandError(`--format: expected a text with ${fields}, got "${format}"`, EXIT.usage);
  }
  return (record, to) => {
    for (const piece of pieces) {
      const content = typeof piece === "function" ? piece(record, topic) : piece;
      to.add(content instanceof Uint8Array ? content : Buffer.from(String(content)));
    }
  };
}
