// Takes the stores and keys of the backup commands from an agent's --config-file. Flags override it.

import type { SettingValues } from "../../agent/config/settings.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";

/** The flags that an agent's settings stand for. */
export interface ConfigFlags {
  /** The agent's backup-to. */
  readonly to?: string;
  readonly s3Endpoint?: string;
  readonly s3CredentialsDir?: string;
  readonly keyFile?: string;
  readonly offloadTo?: string;
  readonly offloadKeyFile?: string;
}

interface NodeFlags {
  readonly configFile?: string;
  readonly nodeName?: string;
  readonly address?: string;
}

/** Adds the stores and keys of the file. This computer need not be among its peers. */
export async function withConfigFile<Flags extends { readonly configFile?: string }>(
  flags: Flags,
): Promise<Flags & ConfigFlags> {
  const { configFile } = flags;
  if (configFile === undefined) return flags;
  const { GivenSettings } = await import("../../agent/config/given-settings.ts");
  const own = { "config-file": configFile, "node-name": "any" };
  const { values, problems } = new GivenSettings(own, process.env, (key) => `--${key}`);
  if (problems.length > 0) throw new CommandError(problems, EXIT.usage);
  return { ...storeFlagsOf(values), ...flags };
}

/** What the agent with `--config-file` would use on this machine, with its name and address. */
export async function flagsOfAgent(flags: NodeFlags): Promise<ConfigFlags & NodeFlags> {
  const { configFile, nodeName, address } = flags;
  if (configFile === undefined) return {};
  // A node with a name and address of its own need not be among the file's peers.
  if (nodeName !== undefined && address !== undefined) return withConfigFile({ configFile });
  const { loadAgentConfig } = await import("../../agent/config/config.ts");
  const own = { "config-file": configFile, ...(nodeName && { "node-name": nodeName }) };
  const config = loadAgentConfig(own, process.env);
  return { ...storeFlagsOf(config), nodeName: config.nodeName, address: config.address };
}

/** The backup that a command is about: the one that was typed, or else the agent's backup-to. */
export function backupOf(typed: string | undefined, { to }: ConfigFlags): string {
  const backup = typed ?? to;
  if (backup !== undefined) return backup;
  throw new CommandError("name a backup, or give a --config-file that has backup-to", EXIT.usage);
}

function storeFlagsOf(settings: SettingValues): ConfigFlags {
  const { backupTo: to, backupKeyFile: keyFile, offloadTo, offloadKeyFile } = settings;
  const { s3Endpoint, s3CredentialsDir, s3Encryption, s3StorageClass } = settings;
  const server = { s3Endpoint, s3CredentialsDir, s3Encryption, s3StorageClass };
  const flags = { to, keyFile, offloadTo, offloadKeyFile, ...server };
  return Object.fromEntries(Object.entries(flags).filter(([, value]) => value !== null));
}
