// Reads a password or a key from standard input. As an argument, it would show in the list of
// processes and in the shell's history.

import { createInterface } from "node:readline/promises";
import { buffer } from "node:stream/consumers";
import { CommandError, EXIT } from "./exit.ts";
import { decodeText } from "./text-file.ts";

export async function readSecret(what: "password" | "key"): Promise<string> {
  const secret = process.stdin.isTTY
    ? await askUnseen(what === "key" ? "Key: " : "Password: ")
    : decodeText(await buffer(process.stdin), `the ${what}`).replace(/\r?\n$/, "");
  if (!/^[^\0\r\n]{1,1024}$/.test(secret)) {
    throw new CommandError(
      `expected a ${what} on standard input: one line of 1 to 1024 characters`,
      EXIT.usage,
    );
  }
  return secret;
}

async function askUnseen(prompt: string): Promise<string> {
  // Without an output, nothing is echoed.
  const lines = createInterface({ input: process.stdin, terminal: true });
  process.stderr.write(prompt);
  const { value = "" } = await lines[Symbol.asyncIterator]().next();
  lines.close();
  process.stderr.write("\n");
  return value;
}
