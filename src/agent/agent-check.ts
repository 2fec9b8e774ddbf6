// `cairn agent --check`: reads the settings and their files with the code that a start uses. It writes
// nothing, takes no lock and opens no connection, so it can run beside the agent.

import { accessSync, constants, existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import path from "node:path";
import { chooseIndex } from "../adapters/disk/index-maps.ts";
import { isBucketAddress } from "../adapters/object-store/object-store.ts";
import { isEmptyDirectory } from "../backup/offline/new-directory.ts";
import type { NodeId } from "../core/base/ids.ts";
import { explainProblem, PROBLEMS } from "../core/base/problems.ts";
import { MANIFEST_FILE } from "../core/log/format/file-names.ts";
import { decodeManifest, MANIFEST_VERSION } from "../core/log/format/manifest.ts";
import { describeRefusal } from "../core/node/explanations.ts";
import { CommandError, describeError, EXIT } from "../terminal/exit.ts";
import { printNote, printResult } from "../terminal/terminal.ts";
import { howToOwn, whyUnreadable, whyUnusable } from "../terminal/text-file.ts";
import { compareWithNote } from "./applied-values.ts";
import { FILE_STEPS, readOwnFiles, type StartSteps } from "./checkup/own-files.ts";
import { allWarnings } from "./checkup/start-warnings.ts";
import { type AgentConfig, type GivenBy, loadAgentConfig } from "./config/config.ts";
import { missingFolders } from "./config/data-dir.ts";
import { isUnspecified, splitAddress } from "./config/member-names.ts";
import { findContainer, Volumes } from "./kafka-start/volumes.ts";
import { checkPrepared } from "./prepared-directory.ts";

export interface Findings {
  /** Each would stop a start. */
  readonly faults: readonly string[];
  readonly warnings: readonly string[];
}

export async function runAgentCheck(
  flags: Readonly<Record<string, unknown>>,
  givenBy?: GivenBy,
): Promise<void> {
  const config = loadAgentConfig(flags, process.env, givenBy);
  const { faults, warnings } = await checkAgent(config);
  for (const warning of warnings) printNote(`warning: ${warning}`);
  if (faults.length > 0) throw new CommandError(faults, EXIT.usage);
  await printResult({}, {}, [`the settings and files of ${config.nodeName} are valid`]);
}

/** The steps of a start that a running agent does not repeat for the doctor. */
const DISK_STEPS: StartSteps = {
  "data-dir": (config) => {
    checkWritable(config.dataDir);
    checkFilesIn(config.dataDir);
    checkFirstStart(config);
    checkManifest(config);
    return {};
  },
  index: ({ index }) => {
    chooseIndex(index);
    return {};
  },
  record: ({ record }) => {
    if (record !== null) checkWritable(record);
    return {};
  },
};

export async function checkAgent(config: AgentConfig): Promise<Findings> {
  const { files, faults } = await readOwnFiles(config, { ...DISK_STEPS, ...FILE_STEPS });
  const found = [...allWarnings(config, files)];
  try {
    if (config.offloadTo !== null && !isBucketAddress(config.offloadTo))
      checkWritable(config.offloadTo);
  } catch (error) {
    found.push({ what: "offload-trouble", detail: describeError(error) });
  }
  const warnings = found.map(({ what, detail }) => `${what}: ${explainProblem(what, detail)}`);
  return {
    faults: [...new Set([...faults.values()].flat())],
    warnings: [...warnings, ...compareWithNote(config), ...(files.rules?.casbin.warnings ?? [])],
  };
}

/**
 * Throws if the node may not start on an empty directory. That must be on the right volume, and
 * prepared if that is required. The settings must say how to bootstrap or join, and where others reach
 * the node.
 */
export function checkFirstStart(config: AgentConfig): void {
  const { dataDir, mayCreate, gossip } = config;
  if (config.requirePrepared) checkPrepared(dataDir);
  if (!isEmptyDirectory(dataDir)) return;
  const container = findContainer();
  const misplaced = container && new Volumes(container).whyNotNew(dataDir);
  if (misplaced !== null) throw new CommandError(misplaced, EXIT.usage);
  const host = splitAddress(config.address)?.host ?? "";
  if (isUnspecified(host))
    throw new CommandError(
      `bind-addr: others cannot connect to ${host}: ${PROBLEMS["address-not-reachable"].remedy}`,
      EXIT.usage,
    );
  if (mayCreate || gossip !== null) return;
  const how =
    "--bootstrap starts a cluster of one node, --peers lists the members of a larger one, " +
    "--start-join-addrs joins one";
  throw new CommandError(
    `data-dir: ${dataDir} is empty, and no setting names a cluster: ${how}`,
    EXIT.usage,
  );
}

/** Root leaves files that the agent cannot open when it copies a directory, or runs an agent on it. */
function checkFilesIn(directory: string): void {
  for (const entry of existsSync(directory)
    ? readdirSync(directory, { withFileTypes: true })
    : []) {
    const file = path.join(directory, entry.name);
    try {
      if (entry.isSocket() || (entry.isFile() && !entry.name.startsWith(".")))
        accessSync(file, constants.R_OK | constants.W_OK);
      else if (entry.isFile()) accessSync(file, constants.R_OK);
    } catch (error) {
      // A running agent may have deleted it.
      if (!existsSync(file)) continue;
      throw new Error(`${file}: ${whyUnreadable(file, error)}: ${howToOwn(directory)}`);
    }
  }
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
