// What the definitions of all commands share.

import { Option } from "commander";
import type * as Settings from "../../agent/config/settings.ts";
import type { Command } from "../../terminal/help.ts";

/** The running program, for commands that start further processes of it. */
export interface Program {
  readonly version: string;
  /** The compiled src/main.ts. */
  readonly mainFile: string;
  /**
   * The agent's settings, which are its flags. Null for every other command: loading them takes
   * half as long as the rest of the start.
   */
  readonly settings: Pick<typeof Settings, "SETTINGS"> | null;
}

/** A flag that only --help-all lists. */
export const rare = (flags: string, what: string) => new Option(flags, what).hideHelp();

/** The flags by which a client command finds and authenticates to its cluster. */
export function withCluster(command: Command): Command {
  return command
    .option("--profile <FILE>", "addresses and certificates [.cairn/profile.yaml]")
    .option("--addr <LIST>", "addresses of members: host:port,host:port,...")
    .option("--as <SUBJECT>", "the client certificate to use [root]")
    .option("--certs-dir <DIR>", "has ca.pem, SUBJECT-client.pem and its key")
    .addOption(rare("--user <NAME>", "log in with a password instead of a certificate"))
    .addOption(rare("--password-file <FILE>", "has that password [$CAIRN_PASSWORD]"))
    .addOption(rare("--cluster <ID>", "refuse any other cluster; 32 hex digits"))
    .addOption(rare("--plaintext", "no TLS, for an agent without certificates"))
    .addOption(rare("--tls-ca-file <FILE>", "authority of the members' certificates, PEM"))
    .addOption(rare("--tls-cert-file <FILE>", "this client's certificate, PEM"))
    .addOption(rare("--tls-key-file <FILE>", "its private key, PEM"));
}

/** A first sentence as it is listed among other commands. */
export const summaryOf = (what: string) =>
  `${what.charAt(0).toLowerCase()}${what.slice(1).replace(/\.(?: .*)?$/, "")}`;

/** Returns a function that adds commands about a cluster to a group. */
export function adderTo(group: Command, isDefault = false) {
  return (usage: string, what: string, example: string, json = "print one JSON object") => {
    const command = group.command(usage, { isDefault }).summary(summaryOf(what)).description(what);
    return withCluster(command.option("--json", json)).notes(
      `Example:\n  cairn ${group.name()} ${example}`,
    );
  };
}
