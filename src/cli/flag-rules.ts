// Refuses flags that a command would otherwise ignore. The rules are checked before every action,
// so nothing has been read or written yet. An agent's settings can also come from a file or the
// environment; their rules are in src/agent/config/config.ts.

import type { Command } from "commander";
import { isBucketAddress } from "../adapters/object-store/object-store.ts";
import { CommandError, EXIT } from "../terminal/exit.ts";
import { watchRepeatedFlags } from "../terminal/repeated-flags.ts";
import { printNote } from "../terminal/terminal.ts";

interface Call {
  /** Such as "backup verify". */
  readonly name: string;
  readonly args: readonly string[];
  readonly values: Readonly<Record<string, unknown>>;
  /** Whether all these flags were typed. */
  has(...flags: string[]): boolean;
}

interface Rule {
  readonly flags: readonly string[];
  readonly isIgnored: (call: Call) => boolean;
  readonly why: string;
}

function isLocalBackup({ name, args, values }: Call): boolean {
  const flag = {
    backup: "to",
    init: "backupTo",
    "backup restore-topic": "from",
    recover: "backup",
  }[name];
  const place = flag === undefined ? args[0] : values[flag];
  return typeof place === "string" && !isBucketAddress(place);
}

const READS_OBJECTS = ["restore", "backup verify", "backup try", "backup restore-topic"];

/** A rule holds for every command that has its flags. */
const RULES: readonly Rule[] = [
  {
    flags: ["--key-file"],
    isIgnored: isLocalBackup,
    why: "only s3:// backups are encrypted; pipe a tar stream (-) through your own tool instead",
  },
  {
    flags: ["--s3-endpoint", "--s3-credentials-dir", "--s3-encryption", "--s3-storage-class"],
    // A backup in a directory may need offloaded objects in a bucket.
    isIgnored: (call) => isLocalBackup(call) && !READS_OBJECTS.includes(call.name),
    why: "applies only to an s3:// address",
  },
  {
    flags: ["--offload-key-file"],
    isIgnored: ({ values }) => values["checkObjects"] === "none",
    why: "does not go with --check-objects none",
  },
  { flags: ["--password-file"], isIgnored: ({ has }) => !has("--user"), why: "needs --user" },
  {
    flags: ["--as", "--tls-cert-file", "--tls-key-file", "--plaintext"],
    isIgnored: ({ has }) => has("--user"),
    why: "does not go with --user, which logs in with a password over TLS",
  },
  {
    flags: ["--if-node"],
    isIgnored: ({ has }) => !has("--node-name") && !has("--config-file"),
    why: "needs --node-name or --config-file",
  },
  {
    flags: ["--as", "--certs-dir"],
    isIgnored: ({ has }) => has("--tls-cert-file"),
    why: "does not go with --tls-cert-file, which names the certificate",
  },
  {
    flags: ["--as", "--certs-dir", "--tls-ca-file", "--tls-cert-file", "--tls-key-file"],
    isIgnored: ({ has }) => has("--plaintext"),
    why: "does not go with --plaintext",
  },
  {
    flags: ["--profile"],
    isIgnored: ({ has }) =>
      has("--addr", "--tls-cert-file") ||
      has("--addr", "--plaintext") ||
      has("--addr", "--certs-dir", "--as"),
    why: "is not used: the other flags name both the addresses and the certificate",
  },
  {
    flags: ["--fresh", "--json"],
    isIgnored: ({ has }) => has("--start-again"),
    why: "does not go with --start-again",
  },
  {
    flags: ["--no-coalesce"],
    isIgnored: ({ has }) => has("--watch"),
    why: "applies to sending an event, not to --watch",
  },
  {
    flags: ["--dir"],
    isIgnored: ({ name, args }) => name === "certs show" && args.length > 0,
    why: "does not go with FILES: give either",
  },
];

/** Call it once all commands have been added. */
export function refuseIgnoredFlags(root: Command): void {
  const typed: string[] = [];
  const listen = (command: Command): void => {
    for (const option of command.options) {
      command.on(`option:${option.name()}`, () => typed.push(`--${option.name()}`));
    }
    command.commands.forEach(listen);
  };
  listen(root);
  const repeatedFlags = watchRepeatedFlags(root);
  root.hook("preAction", (_, command) => {
    const problems = problemsOf(command, typed.splice(0));
    for (const flag of repeatedFlags()) {
      // Units and images override an agent's flags by appending others, and must still start. A repeated
      // list is rather meant to add items, which would be lost.
      const isList = command.options.find(({ long }) => long === flag)?.flags.includes("LIST");
      if (isList) problems.push(`${flag}: can be given only once: separate its items with commas`);
      else if (command.name() === "agent")
        printNote(`warning: ${flag} is given more than once; only its last value counts`);
      else problems.push(`${flag}: can be given only once`);
    }
    if (problems.length > 0) throw new CommandError(problems, EXIT.usage);
  });
}

function problemsOf(command: Command, typed: readonly string[]): string[] {
  const { parent, args, options } = command;
  const name = parent?.parent == null ? command.name() : `${parent.name()} ${command.name()}`;
  const has = (...flags: string[]) => flags.every((flag) => typed.includes(flag));
  const call = { name, args, values: command.optsWithGlobals(), has };
  return [...new Set(typed)].flatMap((flag) => {
    // The flags of `backup` are also parsed in front of its subcommands.
    if (!options.some(({ long }) => long === flag)) return `${flag}: does not apply to ${name}`;
    const rule = RULES.find(({ flags, isIgnored }) => flags.includes(flag) && isIgnored(call));
    return rule === undefined ? [] : `${flag}: ${rule.why}`;
  });
}
