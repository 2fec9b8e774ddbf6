// Backslash escapes in separators and formats, as kcat and awk take them.

import { CommandError, EXIT } from "../../terminal/exit.ts";

const ESCAPES: Readonly<Record<string, string>> = {
  t: "\t",
  n: "\n",
  r: "\r",
  0: "\0",
  "\\": "\\",
};

/** A backslash that begins no escape stands for itself. */
export function unescaped(text: string): Buffer {
  const pieces = text.split(/\\(x[\da-fA-F]{2}|[tnr0\\])/).map((piece, nth) => {
    const plain = nth % 2 === 0 ? piece : ESCAPES[piece];
    return plain === undefined ? Buffer.from(piece.slice(1), "hex") : Buffer.from(plain);
  });
  return Buffer.concat(pieces);
}

export function separatorOf(text: string): Buffer {
  if (text !== "") return unescaped(text);
  throw new CommandError("--key-separator: needs a text, such as `:`", EXIT.usage);
}
