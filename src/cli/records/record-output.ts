// Makes the bytes that `cairn consume` writes for each record.

import type { ReadRecord } from "../../client/client.ts";
import { EMPTY_BYTES } from "../../core/base/encoding/bytes.ts";
import { visible, visibleLines } from "../../core/base/encoding/visible-text.ts";
import { DEFAULT_TOPIC } from "../../core/entries/topics.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { BYTE_ORDER_MARK, parseLineHeaders } from "../../terminal/lines.ts";
import { jsonOf } from "../../terminal/notation/record-json.ts";
import { separatorOf, unescaped } from "./escapes.ts";

export interface FormatFlags {
  readonly topic?: string;
  readonly json?: boolean;
  readonly keySeparator?: string;
  readonly format?: string;
}

/**
 * Where the output goes. A "file" is complete when the command ends. A "stream" is read while it grows,
 * or is continued by the next run.
 */
export type Destination = "terminal" | "file" | "stream";

export type Formatter = (record: ReadRecord, to: { add(piece: Uint8Array): void }) => void;
type Field = (record: ReadRecord, topic: string) => Uint8Array | string;

const VALUE: Field = ({ value }) => value;

/** kcat's letters, and rpk's for the value. */
const FIELDS: Readonly<Record<string, Field>> = {
  "%s": VALUE,
  "%v": VALUE,
  "%S": ({ value }) => `${value.length}`,
  "%k": ({ key }) => key ?? "",
  "%K": ({ key }) => `${key?.length ?? -1}`,
  "%h": ({ headers = [] }) =>
    headers.map(({ name, value }) => `${name}=${Buffer.from(value)}`).join(),
  "%t": (_, topic) => topic,
  "%p": ({ partition }) => `${partition ?? 0}`,
  "%o": ({ offset }) => `${offset}`,
  "%T": ({ timestampMs }) => `${timestampMs}`,
  "%%": () => "%",
};

const [LF, CRLF] = [Buffer.from("\n"), Buffer.from("\r\n")];

type Show = (content: Uint8Array | string) => Uint8Array;

/** How to write a record's value, and its other texts. Only a terminal acts on control characters. */
interface Shows {
  readonly value: Show;
  readonly text: Show;
}

const asBytes: Show = (content) => (typeof content === "string" ? Buffer.from(content) : content);
const EXACT: Shows = { value: asBytes, text: asBytes };
const VISIBLE: Shows = {
  value: (content) => Buffer.from(visibleLines(`${Buffer.from(content)}`)),
  text: (content) => Buffer.from(visible(`${Buffer.from(content)}`)),
};

export function formatterOf(flags: FormatFlags, destination: Destination): Formatter {
  const { topic = DEFAULT_TOPIC, json, keySeparator, format } = flags;
  const shows = destination === "terminal" ? VISIBLE : EXACT;
  if (format !== undefined) return templateOf(format, topic, shows);
  if (json === true)
    return (record, to) => {
      to.add(shows.text(jsonOf(record)));
      to.add(LF);
    };
  const separator = keySeparator === undefined ? null : separatorOf(keySeparator);
  return formatAsLines(separator, destination === "file", shows);
}

/**
 * Each record ends its line. A file gets back the two ends of the text that `cairn produce` read: a byte
 * order mark before its first record, and no line end after its last.
 */
function formatAsLines(separator: Buffer | null, isFile: boolean, shows: Shows): Formatter {
  let isFirst = true;
  let owesLineEnd = false;
  return ({ key = EMPTY_BYTES, value, headers = [] }, to) => {
    const { end, hasMark } = parseLineHeaders(headers);
    if (isFile && isFirst && hasMark) to.add(BYTE_ORDER_MARK);
    if (owesLineEnd) to.add(LF);
    isFirst = false;
    owesLineEnd = isFile && end === "none";
    if (separator !== null) {
      to.add(shows.text(key));
      to.add(separator);
    }
    to.add(shows.value(value));
    if (!owesLineEnd) to.add(end === "crlf" ? CRLF : LF);
  };
}

function templateOf(format: string, topic: string, shows: Shows): Formatter {
  const pieces = format
    .split(/(%.?)/)
    .map((piece, nth) => (nth % 2 === 0 ? unescaped(piece) : FIELDS[piece]));
  if (pieces.length === 1 || !pieces.every((piece) => piece !== undefined)) {
    const fields = Object.keys(FIELDS).join(" ");
    throw new CommandError(`--format: expected a text with ${fields}, got "${format}"`, EXIT.usage);
  }
  return (record, to) => {
    for (const piece of pieces) {
      if (typeof piece !== "function") to.add(piece);
      else if (piece === VALUE) to.add(shows.value(record.value));
      else to.add(shows.text(piece(record, topic)));
    }
  };
}
