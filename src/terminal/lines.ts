// Splits a text into records, for `cairn produce` and REST. A line is a record, without its newline.
// A header says how a line ended if that was not a newline alone, and whether a byte order mark stood
// before it, as Windows writes them. So no record has characters that belong to the file, and
// `cairn consume` can write the file back.

import { concat } from "../core/base/encoding/bytes.ts";

/** How a line ends: with a newline, with the two characters of Windows, or with nothing. */
export type LineEnd = "lf" | "crlf" | "none";

/** The header of a record whose line did not end with a newline alone. */
const LINE_END_HEADER = "cairn-line-end";
/** The header of a record whose line began with a byte order mark. */
const MARK_HEADER = "cairn-byte-order-mark";

const RETURN = 0x0d;
const NEWLINE = 0x0a;
export const BYTE_ORDER_MARK: Uint8Array = Uint8Array.of(0xef, 0xbb, 0xbf);

export interface Line {
  /** A view of the chunk if possible, else a copy. Never written to again. */
  readonly bytes: Uint8Array;
  readonly end: LineEnd;
  readonly hasMark: boolean;
}

/** Newline bytes do not separate the lines of the text, so splitting it would give wrong records. */
export class ForeignText extends Error {
  override readonly name = "ForeignText";
}

export class LineTooLong extends Error {
  override readonly name = "LineTooLong";
  /** Counted from 1. */
  readonly line: number;
  /** The complete lines before it in the same chunk. */
  readonly before: readonly Line[];

  constructor(line: number, bytesMax: number, before: readonly Line[]) {
    super(`line ${line} is longer than ${bytesMax} bytes, the limit for a record`);
    this.line = line;
    this.before = before;
  }
}

/** Splits chunks into lines. Buffers at most one line, and refuses lines longer than `bytesMax`. */
export class LineSplitter {
  readonly #bytesMax: number;
  #parts: Uint8Array[] = [];
  #held = 0;
  #lines = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The lines that end in `chunk`, which must not be written to again. Throws LineTooLong or ForeignText. */
  push(chunk: Uint8Array): Line[] {
    const lines: Line[] = [];
    let from = 0;
    for (;;) {
      const at = chunk.indexOf(NEWLINE, from);
      this.#check((at < 0 ? chunk.length : at) - from, lines);
      if (at < 0) break;
      lines.push(this.#lineOf(this.#join(chunk.subarray(from, at)), true));
      from = at + 1;
    }
    if (from < chunk.length) {
      this.#parts.push(chunk.subarray(from));
      this.#held += chunk.length - from;
    }
    return lines;
  }

  /** The last line, if the text does not end with a newline. Throws ForeignText. */
  finish(): Line | null {
    if (this.#held === 0) return null;
    const last = this.#lineOf(this.#join(new Uint8Array(0)), false);
    // Old Macs, and some spreadsheets, end lines with a carriage return alone.
    if (this.#lines > 1 || last.bytes.indexOf(RETURN) === last.bytes.lastIndexOf(RETURN))
      return last;
    throw new ForeignText(
      "the lines of the input end with carriage returns, which would make one record: `tr '\\r' '\\n'` makes them newlines",
    );
  }

  #lineOf(whole: Uint8Array, hasNewline: boolean): Line {
    const hasMark = this.#lines === 1 && BYTE_ORDER_MARK.every((byte, at) => whole[at] === byte);
    if (this.#lines === 1 && isUtf16(whole)) {
      throw new ForeignText("the input is in UTF-16: `iconv -f utf-16 -t utf-8` converts it");
    }
    const isWindows = hasNewline && whole.at(-1) === RETURN;
    const isPlain = !hasMark && !isWindows;
    const bytes = isPlain
      ? whole
      : whole.subarray(hasMark ? BYTE_ORDER_MARK.length : 0, whole.length - (isWindows ? 1 : 0));
    return { bytes, end: hasNewline ? (isWindows ? "crlf" : "lf") : "none", hasMark };
  }

  #join(last: Uint8Array): Uint8Array {
    this.#lines += 1;
    if (this.#held === 0) return last;
    const bytes = concat([...this.#parts, last]);
    this.#parts = [];
    this.#held = 0;
    return bytes;
  }

  #check(more: number, before: readonly Line[]): void {
    if (this.#held + more <= this.#bytesMax) return;
    throw new LineTooLong(this.#lines + 1, this.#bytesMax, before);
  }
}

interface HeaderLike {
  readonly name: string;
  readonly value: Uint8Array;
}

const encoder = new TextEncoder();
const END_HEADERS: Readonly<Record<LineEnd, readonly HeaderLike[]>> = {
  lf: [],
  crlf: [{ name: LINE_END_HEADER, value: encoder.encode("crlf") }],
  none: [{ name: LINE_END_HEADER, value: encoder.encode("none") }],
};

/** The headers of a line's record. */
export function headersOf({ end, hasMark }: Line): readonly HeaderLike[] {
  const headers = END_HEADERS[end];
  return hasMark ? [{ name: MARK_HEADER, value: encoder.encode("utf-8") }, ...headers] : headers;
}

type Form = Omit<Line, "bytes">;
const PLAIN: Form = { end: "lf", hasMark: false };

/** Reads what `headersOf` has written. */
export function parseLineHeaders(headers: readonly HeaderLike[]): Form {
  if (headers.length === 0) return PLAIN;
  const hasMark = headers.some(({ name }) => name === MARK_HEADER);
  const header = headers.find(({ name }) => name === LINE_END_HEADER);
  const end = header && new TextDecoder().decode(header.value);
  return { end: end === "crlf" || end === "none" ? end : "lf", hasMark };
}

/**
 * Text in UTF-16 begins with a byte order mark, and its spaces and Latin letters contain zero
 * bytes.
 */
function isUtf16(line: Uint8Array): boolean {
  const [first, second] = line;
  const hasMark = (first === 0xff && second === 0xfe) || (first === 0xfe && second === 0xff);
  return hasMark && line.includes(0);
}
