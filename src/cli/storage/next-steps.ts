// What `cairn restore` and `cairn recover` tell the operator about the new cluster of one node.

import type { SuspendedAccess } from "../../backup/restore.ts";
import { programName, quoted } from "../hints.ts";

export interface NewNode {
  readonly name: string;
  /** Empty if it is not known. */
  readonly address: string;
  readonly directory: string;
  readonly configFile?: string | undefined;
  /** The settings for borrowed objects. Each flag begins with a space. */
  readonly storeFlags: string;
  readonly isSuspended: boolean;
  readonly isProduction?: boolean;
}

const NOT_PRODUCTION = [
  "- Without --production, restores from backup-to go on taking the old cluster's backups. If this cluster",
  "  replaces it, run `cairn backup --production` once it is up. Otherwise give it its own backup-to.",
];

export function describeNextSteps(node: NewNode): string[] {
  const { name, address, directory, configFile, storeFlags } = node;
  const place = address === "" ? "--rpc-port PORT" : `--peers ${quoted(`${name}=${address}`)}`;
  const settings =
    configFile === undefined ? `${place} --certs-dir certs` : `--config-file ${quoted(configFile)}`;
  return [
    "Use it on one machine only. The next steps (in full: docs/operate/runbooks.md):",
    "- If this replaces the old cluster, make sure that none of its machines returns with its agent running.",
    ...(node.isProduction ? [] : NOT_PRODUCTION),
    "- Start this node first: with its usual unit or command, if that has this name and directory, or else with",
    `  ${programName()} agent --node-name ${name} --data-dir ${quoted(directory)} \\`,
    `    ${settings}${storeFlags}`,
    "- Start each other member with an empty directory (after `cairn prepare`, if it asks for that),",
    "  and add it with `cairn admin add NAME ADDRESS`.",
    ...(node.isSuspended ? ["- Check `cairn access list`, and run `cairn access resume`."] : []),
    "- Restart the applications, and run `cairn doctor`.",
  ];
}

export function describeSuspended({ users, rules }: SuspendedAccess): string {
  return (
    `warning: the log's users (${users.join(", ") || "none"}) and its ${rules} rules are suspended until \`cairn access resume\`, because later revocations may be missing. ` +
    "If a deny rule is missing, clients get what the policy or allow-everyone grants them as soon as the node starts"
  );
}
