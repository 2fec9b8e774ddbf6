// `cairn dev`: runs a development cluster of three agents on loopback until Ctrl-C. Its data,
// certificates and profile are in .cairn/. It prints commands for another terminal, which must work
// as printed. If a node fails, the others continue, and `cairn dev --start-again` starts it again.

import { existsSync, rmSync } from "node:fs";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { DataDirectoryInUse, lockDataDirectory } from "../../adapters/disk/data-lock.ts";
import { replaceFiles } from "../../adapters/disk/durable-files.ts";
import { FileWatch } from "../../adapters/disk/file-watch.ts";
import { projectFile } from "../../adapters/project-files.ts";
import { isFree } from "../../adapters/sockets/free-ports.ts";
import { clusterIdOf } from "../../agent/config/member-names.ts";
import { PROFILE_PATH, type TlsProfile } from "../../client/profile.ts";
import { type ConsoleServer, serveConsole } from "../../console/server.ts";
import type { ProblemCode } from "../../core/base/problems.ts";
import { warnAndAsk } from "../../terminal/confirm.ts";
import { predictSettings } from "../../terminal/effects/deletions.ts";
import { CommandError, describeError, EXIT } from "../../terminal/exit.ts";
import { onStopSignal, onTerminalClosed } from "../../terminal/signals.ts";
import { Output, paint, printNote } from "../../terminal/terminal.ts";
import { endOffsetOf, findTarget, withClient } from "../connect.ts";
import { programName, quoted } from "../hints.ts";
import { readProfile, writeProfile } from "../profile.ts";
import { keepOutOfGit } from "../security/git-ignore.ts";
import { changesOf } from "../settings.ts";
import { type DemoText, readText } from "./demo-text.ts";
import { LOCAL_HOST, LOCAL_MEMBERS, LocalCluster } from "./local-cluster.ts";

/** The console leaves out these warnings, which apply to every cluster for development. */
const EXPECTED_PROBLEMS: readonly ProblemCode[] = [
  "authority-key-on-node",
  "data-dir-temporary",
  "everyone-allowed",
  "kafka-without-tls",
  "no-backup",
  "no-retention",
  "one-voter",
];

export interface DevFlags {
  readonly dir: string;
  readonly fresh?: boolean;
  /** The first port, or true for the usual one. */
  readonly kafka?: string | true;
  /** The first port for REST, or true for the default one. */
  readonly rest?: string | true;
  readonly set?: readonly string[];
  readonly startAgain?: boolean;
  readonly json?: boolean;
}

const ELECTION_TIMEOUT_MS = 500;
const KAFKA_PORT = 9092;
const REST_PORT = 8402;
/** The folder to which topics offload. */
const OBJECTS = "objects";
/** `cairn dev --start-again` creates this file for the running `cairn dev`, which removes it. */
const REQUEST_FILE = "start-again";

export async function runDev(flags: DevFlags, mainFile: string): Promise<void> {
  const profileFile = path.resolve(flags.dir, PROFILE_PATH);
  const folder = path.dirname(profileFile);
  if (flags.startAgain === true) return startAgain(profileFile);
  refuseForeignProfile(profileFile);
  await using _lock = await lockDataDirectory(folder).catch((error: unknown) => {
    throw new CommandError(
      `a development cluster is already running here: ${describeError(error)}`,
    );
  });
  await keepOutOfGit(folder, ["*"]);
  if (flags.fresh === true) removeData(folder);
  await runCluster(profileFile, mainFile, flags);
}

/** The folder of `cairn init` has production's profile in the same place. */
function refuseForeignProfile(file: string): void {
  const hasSecrets = existsSync(path.join(file, "../../certs/ca.pem"));
  if (!hasSecrets || !existsSync(file)) return;
  const profile = readProfile(file);
  if ("ca" in profile && profile.ca.startsWith(path.dirname(file))) return;
  throw new CommandError(`${file} belongs to another cluster: use another --dir`, EXIT.usage);
}

async function runCluster(profileFile: string, mainFile: string, flags: DevFlags): Promise<void> {
  const folder = path.dirname(profileFile);
  const stopRequested = new Promise<null>((resolve) => {
    onStopSignal(() => resolve(null));
    onTerminalClosed(() => resolve(null));
  });
  const changes = changesOf(flags.set ?? []);
  const kafkaBrokers = await findListeners("--kafka", flags.kafka, KAFKA_PORT);
  const restAddresses = await findListeners("--rest", flags.rest, REST_PORT, kafkaBrokers);
  const cluster = await LocalCluster.create({
    kafkaBrokers,
    restAddresses,
    firstSettings: changes,
    offloadTo: path.join(folder, OBJECTS),
    folder,
    mainFile,
    clusterId: clusterIdOf("development"),
    electionTimeoutMs: ELECTION_TIMEOUT_MS,
    died: (_name, line) => printNote(`${line}; ${describeRest(cluster, flags.dir)}`),
  });
  process.on("exit", () => cluster.killAll());
  let page: ConsoleServer | undefined;
  try {
    printNote(paint("dim", "starting three nodes...", process.stderr));
    const ready = await Promise.race([cluster.startAll(), stopRequested]);
    if (ready === null) return;
    await writeProfile(profileFile, cluster.profile());
    const endOffset = await Promise.race([endOffsetOf(cluster.profile()), stopRequested]);
    if (endOffset === null) return;
    // The agents' flags count only for settings that the data of an earlier run does not have.
    if (flags.set !== undefined)
      await withClient(findTarget({ profile: profileFile }), {}, async (client) => {
        await warnAndAsk(await predictSettings(client, changes), { yes: true });
        await client.changeSettings(changes);
      });
    const text = findText();
    page = await serveConsole(findTarget({ profile: profileFile }), 0, EXPECTED_PROBLEMS);
    const shown = {
      url: page.url,
      index: ready[0]?.index ?? "",
      endOffset,
      profileFile,
      text,
      kafkaBrokers,
      restUrls: restAddresses.map((address) => `https://${address}`),
    };
    if (flags.json === true) await printJson(cluster, shown);
    else await printLines(cluster, shown);
    const request = path.join(folder, REQUEST_FILE);
    rmSync(request, { force: true });
    const watch = new FileWatch([request], () => answerRequest(request, cluster));
    // Without a node, nothing else would keep this process alive.
    const alive = setInterval(() => undefined, 60_000);
    await stopRequested;
    clearInterval(alive);
    watch.close();
  } finally {
    printNote(paint("dim", "stopping...", process.stderr));
    page?.close();
    await cluster.stopAll();
  }
}

/** Returns each member's address, given a flag with the first port. `taken` has the addresses of other flags. */
async function findListeners(
  flag: string,
  given: string | true | undefined,
  usualPort: number,
  taken: readonly string[] = [],
): Promise<string[]> {
  if (given === undefined) return [];
  const first = given === true ? usualPort : Number(given);
  const ports = LOCAL_MEMBERS.map((_, nth) => first + nth);
  if (!ports.every((port) => Number.isInteger(port) && port > 0 && port <= 65_535)) {
    throw new CommandError(`${flag}: expected the first of three ports, got ${given}`, EXIT.usage);
  }
  const addressOf = (port: number) => `${LOCAL_HOST}:${port}`;
  for (const port of ports) {
    if (!taken.includes(addressOf(port)) && (await isFree(port, LOCAL_HOST))) continue;
    throw new CommandError(`cannot listen on port ${port}: choose three others with ${flag} PORT`);
  }
  return ports.map(addressOf);
}

/** What the death of a node means, and how it is started again. */
function describeRest(cluster: LocalCluster, directory: string): string {
  const running = cluster.names.filter((name) => cluster.pidOf(name) !== null);
  const isMajority = running.length > cluster.names.length / 2;
  const rest = isMajority
    ? `${running.join(" and ")} serve on`
    : "without a majority nothing can be appended";
  const where = directory === "." ? "" : ` --dir ${quoted(directory)}`;
  const command = `${programName()} dev --start-again${where}`;
  return `${rest}. \`${command}\` in another terminal starts it again`;
}

async function answerRequest(request: string, cluster: LocalCluster): Promise<boolean> {
  if (!existsSync(request)) return true;
  rmSync(request, { force: true });
  const ended = cluster.names.filter((name) => cluster.pidOf(name) === null);
  for (const name of ended) {
    // If a node does not start, its reason is printed and the others start nevertheless.
    cluster.start(name).then(
      () => printNote(`${name} is up again`),
      (error: unknown) => printNote(describeError(error)),
    );
  }
  return true;
}

/** Asks the `cairn dev` that runs here to start its ended nodes, and waits until all answer. */
async function startAgain(profile: string): Promise<void> {
  const folder = path.dirname(profile);
  if (!existsSync(profile) || !(await isRunning(folder))) {
    const how = `\`${programName()} dev\` starts one`;
    throw new CommandError(`no development cluster is running here: ${how}`);
  }
  await replaceFiles({ file: path.join(folder, REQUEST_FILE), content: "", mode: 0o600 });
  const target = findTarget({ profile });
  const answers = target.addresses.map((address) =>
    withClient({ ...target, addresses: [address] }, {}, (client) => client.servers()),
  );
  await Promise.all(answers);
  printNote("all nodes are up");
}

async function isRunning(folder: string): Promise<boolean> {
  try {
    const lock = await lockDataDirectory(folder);
    await lock.release();
    return false;
  } catch (error) {
    if (error instanceof DataDirectoryInUse) return true;
    throw error;
  }
}

/** Keeps the certificates, because clients may have copies. */
function removeData(folder: string): void {
  for (const name of [...LOCAL_MEMBERS, OBJECTS]) {
    for (const file of [path.join(folder, name), path.join(folder, `${name}.log`)]) {
      if (existsSync(file)) rmSync(file, { recursive: true });
    }
  }
}

/** A text to try: the README in this directory, or a file of this package. */
function findText(): DemoText {
  const here = ["README.md", "package.json"].find((name) => existsSync(name));
  return readText(here ?? fileURLToPath(projectFile("package.json")));
}

interface Shown {
  /** Of the console. */
  readonly url: string;
  readonly index: string;
  readonly endOffset: number;
  readonly profileFile: string;
  readonly text: DemoText;
  readonly kafkaBrokers: readonly string[];
  readonly restUrls: readonly string[];
}

async function printJson(cluster: LocalCluster, shown: Shown): Promise<void> {
  const { index, endOffset, profileFile: profile } = shown;
  const nodes = cluster.names.map((name, nth) => {
    return {
      name,
      address: cluster.addressOf(name),
      pid: cluster.pidOf(name),
      kafka: shown.kafkaBrokers[nth],
      rest: shown.restUrls[nth],
    };
  });
  const output = new Output();
  await output.line(JSON.stringify({ nodes, index, endOffset, profile, console: shown.url }));
  await output.flush();
}

async function printLines(cluster: LocalCluster, shown: Shown): Promise<void> {
  const { index, endOffset, text } = shown;
  const output = new Output();
  const nodes = cluster.names
    .map((name) => `${name} ${cluster.addressOf(name)} (pid ${cluster.pidOf(name)})`)
    .join("   ");
  const profile = path.relative(process.cwd(), shown.profileFile) || shown.profileFile;
  const bold = (line: string) => paint("bold", line, process.stdout);
  const file = quoted(text.name);
  const program = programName();
  const span = `--from ${endOffset} --count ${text.lines.length}`;
  const lines = [
    `${paint("green", "three nodes are up", process.stdout)}   ${nodes}`,
    `index: ${index}; profile: ${profile}; subjects: root, nobody; logs: .cairn/n1.log, ...`,
    ...(shown.kafkaBrokers.length > 0
      ? [`Kafka brokers: ${bold(shown.kafkaBrokers.join(","))}`]
      : []),
    ...(shown.restUrls.length > 0 ? [`REST: ${bold(shown.restUrls.join(" "))}`] : []),
    `console: ${shown.url}`,
    "",
    "Try in another terminal, in this folder, with this or any other file:",
    "",
    bold(`  ${program} produce < ${file}`),
    bold(`  ${program} consume ${span} | diff - ${file}`),
    bold(`  ${program} consume --follow`),
    bold(`  ${program} members`),
    ...shown.restUrls
      .slice(0, 1)
      .map((url) => bold(`  ${curlOf(cluster.profile())} ${url}/topics`)),
    "",
    `Ctrl-C stops the cluster and keeps its data; ${program} dev --fresh starts with an empty log.`,
  ];
  for (const line of lines) await output.line(line);
}

/** Returns a curl command with the profile's default certificate. */
function curlOf({ ca, subjects, as }: TlsProfile): string {
  const flags = Object.entries({ cacert: ca, ...subjects[as] }).map(
    ([flag, file]) => `--${flag} ${quoted(path.relative(process.cwd(), file))}`,
  );
  return `curl ${flags.join(" ")}`;
}
