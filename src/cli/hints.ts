// Commands that are printed for the user to type next: with the name of this program, the same
// cluster, and quotes for the shell.

import path from "node:path";
import { quoted } from "../core/base/encoding/shell-word.ts";
import { CommandError, EXIT } from "../terminal/exit.ts";

export { quoted };

/** The flags by which a command finds its cluster and its certificate. */
export interface ClusterFlags {
  readonly profile?: string;
  readonly addr?: string;
  readonly cluster?: string;
  readonly as?: string;
  readonly user?: string;
  readonly passwordFile?: string;
  readonly certsDir?: string;
  readonly plaintext?: boolean;
  readonly tlsCaFile?: string;
  readonly tlsCertFile?: string;
  readonly tlsKeyFile?: string;
}

/** The flags of a command that prints a result about a cluster. */
export interface OutputFlags extends ClusterFlags {
  readonly json?: boolean;
}

/** The flags that name a topic. */
export interface PlaceFlags {
  readonly topic?: string;
  readonly partition?: string;
}

/** The topic and partition of the flags; absent ones are undefined. */
export function placeFlagsOf({ topic, partition }: PlaceFlags): {
  readonly topic: string | undefined;
  readonly partition: number | undefined;
} {
  if (partition === undefined) return { topic, partition };
  if (topic === undefined) {
    throw new CommandError("--partition: name the topic, too, with --topic", EXIT.usage);
  }
  if (/^\d{1,9}$/.test(partition)) return { topic, partition: Number(partition) };
  const what = `--partition: expected a whole number from 0, got "${partition}"`;
  throw new CommandError(what, EXIT.usage);
}

export function wholeNumber(flag: string, text: string): number {
  const value = Number(text);
  if (/^\d+$/.test(text) && Number.isSafeInteger(value)) return value;
  throw new CommandError(`${flag}: expected a whole number, got "${text}"`, EXIT.usage);
}

const INSTALLED_NAMES = ["cairn", "cairnlog"];

/** The name as it was called, or `npx cairn` in a checkout of the repository. */
export function programName(
  scriptFile = process.argv[1] ?? "",
  environment: NodeJS.ProcessEnv = process.env,
): string {
  const name = path.basename(scriptFile);
  if (!INSTALLED_NAMES.includes(name)) return "npx cairn";
  return environment["npm_command"] === "exec" ? `npx ${name}` : name;
}

/** Replaces `cairn` in the examples of a help text by the program's name. */
export function withProgramName(text: string, name = programName()): string {
  return text.replace(/(^ {2}|&& |\$\()cairn (?=[a-z])/gm, `$1${name} `);
}

const FLAG_NAMES: Readonly<Record<keyof ClusterFlags, string>> = {
  profile: "--profile",
  addr: "--addr",
  cluster: "--cluster",
  as: "--as",
  user: "--user",
  passwordFile: "--password-file",
  certsDir: "--certs-dir",
  plaintext: "--plaintext",
  tlsCaFile: "--tls-ca-file",
  tlsCertFile: "--tls-cert-file",
  tlsKeyFile: "--tls-key-file",
};

/** `command` with the flags that select the same cluster. */
export function hintOf(command: string, flags: ClusterFlags): string {
  const given = Object.entries(FLAG_NAMES).flatMap(([key, flag]) => {
    const value = flags[key as keyof ClusterFlags];
    if (typeof value === "string") return [`${flag} ${quoted(value)}`];
    return value === true ? [flag] : [];
  });
  return [programName(), command, ...given].join(" ");
}

/** Formats a suggested command with a name that a client chose. A name that looks like a flag goes last, after `--`. */
export function hintWithName(
  command: string,
  name: string,
  options: string,
  flags: ClusterFlags,
): string {
  if (name.startsWith("-")) return `${hintOf(command, flags)} ${options} -- ${quoted(name)}`;
  return `${hintOf(`${command} ${quoted(name)}`, flags)} ${options}`;
}
