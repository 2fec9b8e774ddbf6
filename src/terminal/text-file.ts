// Reads files that people write or copy: settings, access rules, certificates. An error says why
// the system refused, or that the file is not in UTF-8.

import { existsSync, readFileSync, statSync } from "node:fs";
import path from "node:path";
import { quoted } from "../core/base/encoding/shell-word.ts";
import { decodeTextFile, NOT_UTF8 } from "../core/base/encoding/utf8.ts";
import { CommandError, EXIT } from "./exit.ts";

/** Throws a CommandError that begins with `setting`. */
export function readBytes(file: string, setting: string): Buffer {
  try {
    return readFileSync(file);
  } catch (error) {
    const why = whyUnreadable(file, error);
    throw new CommandError(`${setting}: cannot read ${file}: ${why}`, EXIT.usage);
  }
}

/** The text without a byte order mark. Throws a CommandError that begins with `setting`. */
export function readText(file: string, setting: string): string {
  return decodeText(readBytes(file, setting), `${setting}: ${file}`);
}

/** The text without a byte order mark. Throws a CommandError that begins with `source`. */
export function decodeText(bytes: Buffer, source: string): string {
  const text = decodeTextFile(bytes);
  if (text === null) throw new CommandError(`${source}: ${NOT_UTF8}`, EXIT.usage);
  return text;
}

/** Why an agent cannot use its data directory, with the command that helps. */
export function whyUnusable(directory: string, error: unknown): string {
  const { code, message } = error as NodeJS.ErrnoException;
  const user = process.getuid?.() ?? 0;
  if (code !== "EACCES" && code !== "EPERM") return message;
  if (existsSync(directory))
    return `${whyUnreadable(directory, error)}: run this as its owner; or, if only this agent uses that directory, ${howToOwn(directory)}`;
  if (isInImage()) return `${code}: user ${user} may not write there: ${howToOwn(directory)}`;
  const how = `\`sudo install -d -o ${user} ${quoted(directory)}\` does, or choose another`;
  return `${code}: user ${user}, as which this process runs, may not create it: ${how}`;
}

/** The file to which the system has denied access, and why. Null for any other error. */
export function denialOf(error: unknown): { readonly file: string; readonly why: string } | null {
  const { code, path: file } = (error ?? {}) as NodeJS.ErrnoException;
  if (code !== "EACCES" || file === undefined || !existsSync(file)) return null;
  return { file, why: `${file}: ${whyUnreadable(file, error)}` };
}

/** Names the command that gives a directory and its files to the user of this process. */
export function howToOwn(directory: string): string {
  const user = process.getuid?.() ?? 0;
  return isInImage()
    ? `on the container's host, \`sudo chown -R ${user} DIR\` gives the mounted directory to this user`
    : `\`sudo chown -R ${user} ${quoted(directory)}\` gives all its files to this user`;
}

/** In Cairn's image, paths and the host name are not those of the operator's machine. */
export function isInImage(): boolean {
  return existsSync("/usr/bin/cairn-entry");
}

/** The system's error code, with what the operator can do. */
export function whyUnreadable(file: string, error: unknown): string {
  const code = (error as NodeJS.ErrnoException).code ?? String(error);
  if (code === "ENOENT")
    return `${code}: no such file${path.isAbsolute(file) ? "" : ` in ${process.cwd()}`}`;
  if (code === "EISDIR") return `${code}: it is a directory`;
  if (code !== "EACCES" && code !== "EPERM") return code;
  const own = process.getuid?.() ?? 0;
  try {
    const { uid, mode } = statSync(file);
    const rights = (mode & 0o777).toString(8);
    return `${code}: it belongs to user ${uid} (mode ${rights}), and this process runs as user ${own}`;
  } catch {
    return `${code}: user ${own}, as which this process runs, may not enter its directory`;
  }
}
