// `cairn agent --check`: reads the settings and their files with the code that a start uses. It writes
// nothing, takes no lock and opens no connection, so it can run beside the agent.

import { accessSync, constants, existsSync, readFileSync, statSync } from "node:fs";
import path from "node:path";
import { chooseIndex } from "../adapters/disk/index-maps.ts";
import { isBucketAddress } from "../adapters/object-store/object-store.ts";
import { readCertificates } from "../adapters/tls/pem-certificates.ts";
import { Failure } from "../base/failure.ts";
import type { NodeId } from "../base/ids.ts";
import { MANIFEST_FILE } from "../log/format/file-names.ts";
import { decodeManifest, MANIFEST_VERSION } from "../log/format/manifest.ts";
import { describeRefusal } from "../node/node-status.ts";
import { CommandError, describeError, EXIT } from "../terminal/exit.ts";
import { printNote, printResult } from "../terminal/terminal.ts";
import { whyUnusable } from "../terminal/text-file.ts";
import { AgentBackups } from "./agent-backups.ts";
import { openKeyring } from "./agent-discovery.ts";
import { type AgentConfig, loadAgentConfig } from "./config/config.ts";
import { missingFolders } from "./config/data-dir.ts";
import { checkFirstStart, doubtsOf } from "./config/doubts.ts";
import { openStoreOf } from "./node-assembly.ts";
import { openRules, readPems } from "./security/agent-security.ts";
import { expiryOf } from "./security/certificate-expiry.ts";
import { readUsers } from "./security/users-file.ts";

export interface Findings {
  /** Each would stop a start. */
  readonly faults: readonly string[];
  readonly warnings: readonly string[];
}

export async function runAgentCheck(flags: Readonly<Record<string, unknown>>): Promise<void> {
  const config = loadAgentConfig(flags, process.env);
  const { faults, warnings } = await checkAgent(config);
  for (const warning of warnings) printNote(`warning: ${warning}`);
  if (faults.length > 0) throw new CommandError(faults, EXIT.usage);
  await printResult({}, {}, [`the settings and files of ${config.nodeName} are valid`]);
}

export async function checkAgent(config: AgentConfig): Promise<Findings> {
  const { dataDir, offloadTo, record, kafkaUsersFile, backup } = config;
  const faults: string[] = [];
  const warnings = new Set<string>();
  const attempt = async <Result>(setting: string, check: () => Result | Promise<Result>) => {
    try {
      return await check();
    } catch (error) {
      faults.push(
        ...(error instanceof Failure ? error.lines : [`${setting}: ${describeError(error)}`]),
      );
      return undefined;
    }
  };
  await attempt("data-dir", () => {
    checkWritable(dataDir);
    checkFirstStart(config);
    checkManifest(config);
  });
  const server = await attempt("server-tls-cert-file", () => readPems(config, "server"));
  const peer = await attempt("peer-tls-cert-file", () => readPems(config, "peer"));
  const rules = await attempt("acl", () => openRules(config));
  if (kafkaUsersFile !== null)
    await attempt("kafka-users-file", () => readUsers(kafkaUsersFile, "kafka-users-file"));
  await attempt("gossip-keyring-file", () => openKeyring(config.gossip?.keyringFile ?? null));
  await attempt("index", () => chooseIndex(config.index));
  if (record !== null) await attempt("record", () => checkWritable(record));
  await attempt("offload-to", async () => {
    (await openStoreOf(config, false))?.close();
    if (offloadTo !== null && !isBucketAddress(offloadTo)) checkWritable(offloadTo);
  });
  if (backup !== null)
    await attempt("backup-to", () =>
      new AgentBackups(config, backup, { notice: () => undefined }).check(),
    );

  if (server !== undefined)
    for (const { what, facts } of doubtsOf(config, server?.cert))
      warnings.add(`${what}: ${facts.why}`);
  for (const why of rules?.casbin.warnings ?? []) warnings.add(why);
  const pems = [server, peer].flatMap((each) => (each ? [each.cert, each.ca] : []));
  for (const certificate of pems.flatMap((pem) => readCertificates(pem))) {
    const { name, notAfter, state } = expiryOf(certificate, Date.now());
    if (state !== "valid") warnings.add(`certificate-${state}: ${name}, until ${notAfter}`);
  }
  return { faults, warnings: [...warnings] };
}

/** Throws unless this user can write to the directory, or create it. */
function checkWritable(directory: string): void {
  const missing = missingFolders(directory).at(-1);
  const existing = missing === undefined ? directory : path.dirname(missing);
  if (!statSync(existing).isDirectory()) throw new Error(`${existing} is not a directory`);
  try {
    accessSync(existing, constants.W_OK | constants.X_OK);
  } catch (error) {
    throw new Error(whyUnusable(directory, error));
  }
}

/** Damage is left to `cairn log verify`: a running agent may be writing the file. */
function checkManifest({ dataDir, nodeName }: AgentConfig): void {
  const file = path.join(dataDir, MANIFEST_FILE);
  if (!existsSync(file)) return;
  const decoded = decodeManifest(readFileSync(file));
  if (decoded.kind === "newer")
    throw new Error(
      describeRefusal({ kind: "newer-format", found: decoded.found, known: MANIFEST_VERSION }),
    );
  if (decoded.kind !== "manifest" || decoded.manifest.identity.nodeName === nodeName) return;
  const found = decoded.manifest.identity;
  const expected = { ...found, nodeName: nodeName as NodeId };
  throw new Error(describeRefusal({ kind: "another-directory", found, expected }));
}
