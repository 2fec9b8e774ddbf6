// `cairn init`: writes a cluster's secrets, configuration and profile into the current folder, and one
// bundle for each machine. It replaces no secret, so it is also how nodes are added or moved, changed
// settings are packed, and certificates are renewed. The configuration is written after the secrets.

import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { hostname } from "node:os";
import path from "node:path";
import { makeDirectory, replaceFiles } from "../../adapters/disk/durable-files.ts";
import { isBucketAddress } from "../../adapters/object-store/object-store.ts";
import { isLoopback } from "../../agent/config/member-names.ts";
import {
  AUTHORITY_BASE,
  certificateFiles,
  clientBase,
} from "../../agent/security/certificate-files.ts";
import { advertisedHosts, hostsMissingIn } from "../../agent/security/certificate-hosts.ts";
import { PROFILE_PATH, type Profile } from "../../client/profile.ts";
import { quoted } from "../../core/base/encoding/shell-word.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { printNote, printResult } from "../../terminal/terminal.ts";
import { isInImage, readBytes } from "../../terminal/text-file.ts";
import { programName } from "../hints.ts";
import { readProfile, writeProfile } from "../profile.ts";
import {
  createAuthority,
  createClientCertificate,
  createNodeCertificate,
  KEY_FILES,
  openAuthority,
} from "../security/certificate-authority.ts";
import { hostsIn, isRevoked } from "../security/certs.ts";
import { exactPattern, keepOutOfGit } from "../security/git-ignore.ts";
import { COMPOSE_FILE, composeText, writeBundle } from "./bundle.ts";
import {
  CERTS_DIR,
  CONFIG_FILE,
  DATA_DIRS,
  type InitConfigFlags,
  InitConfiguration,
  type InitNode,
  NO_BACKUPS,
} from "./configuration.ts";

export interface InitFlags extends InitConfigFlags {
  readonly compose?: boolean;
  readonly renew?: boolean;
  readonly json?: boolean;
}

const KEY_FILE = "backup.key";
const CREDENTIALS_DIR = "s3";
const CREDENTIALS = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"] as const;
const ROOT = "root";

export async function runInit(typed: readonly string[], flags: InitFlags): Promise<void> {
  const config = InitConfiguration.read();
  checkFolder(config, typed, flags);
  const added = config.addNodes(typed);
  config.apply(flags);
  config.check();
  checkStores(config, flags);
  await keepOutOfGit(".", listSecrets(config, flags));
  const written = await writeCertificates(config, flags.renew === true);
  if (flags.backupTo !== undefined && flags.backupTo !== NO_BACKUPS)
    written.push(...(await writeBackupSecrets(config)));
  if (flags.compose === true && !existsSync(COMPOSE_FILE)) {
    await replaceFiles({ file: COMPOSE_FILE, content: composeText(process.env), mode: 0o644 });
    written.push(COMPOSE_FILE);
  }
  if (await config.write()) written.push(CONFIG_FILE);
  const profile = existsSync(PROFILE_PATH) ? readProfile(PROFILE_PATH) : null;
  if (await updateProfile(profile, config.nodes)) written.push(PROFILE_PATH);
  const isCompose = existsSync(COMPOSE_FILE);
  const bundles: string[] = [];
  for (const { name } of config.nodes) bundles.push(await writeBundle(name, config, isCompose));
  await printResult(flags, { written, bundles }, [
    `wrote ${[...written, ...bundles].join(", ")}`,
    ...describeMoves(profile, config.nodes),
    ...describeNextSteps(config, added, isCompose),
  ]);
}

/** Refuses what would replace a lost secret with a new one, or take over another program's files. */
function checkFolder(config: InitConfiguration, typed: readonly string[], flags: InitFlags): void {
  const refusal = (...lines: string[]) => new CommandError(lines, EXIT.usage);
  const authority = certificateFiles(CERTS_DIR, AUTHORITY_BASE).cert;
  if (config.isNew) {
    if (typed.length === 0 || flags.renew === true)
      throw refusal(
        `this folder has no ${CONFIG_FILE}`,
        "go to the folder of your cluster, or name the nodes of a new one, such as n1=10.0.0.1",
      );
    const isOurs = flags.compose === true && existsSync(authority);
    const foreign = [PROFILE_PATH, ...(isOurs ? [] : [COMPOSE_FILE])].find((file) =>
      existsSync(file),
    );
    if (foreign !== undefined) throw refusal(`${foreign} exists already: use an empty folder`);
    return;
  }
  const missing = [authority, ...config.files.values()].find((file) => !existsSync(file));
  if (missing !== undefined)
    throw refusal(
      `${CONFIG_FILE} needs ${missing}, which is missing`,
      "put it back from your safe copy of this folder",
    );
}

/** Refuses a cluster without backups, or with plain records in a bucket, unless that was chosen. */
function checkStores(config: InitConfiguration, { backupTo }: InitFlags): void {
  if (config.isNew && backupTo === undefined)
    throw new CommandError(
      `--backup-to: missing; name s3://bucket/path, or ${NO_BACKUPS} if the disks may hold the only copies`,
      EXIT.usage,
    );
  if (isBucketAddress(`${config.get("offload-to")}`) && !config.get("offload-key-file"))
    throw new CommandError(
      [
        "offload-key-file: missing, so offloaded records would not be encrypted",
        `run \`openssl rand -hex 32 >> offload.key\`, and name that file in ${CONFIG_FILE}; a file with the line none encrypts nothing`,
      ],
      EXIT.usage,
    );
}

/** Returns patterns for the secrets of this folder, also for those of an unpacked bundle. */
function listSecrets(config: InitConfiguration, flags: InitFlags): string[] {
  const named = [...config.files].filter(([setting]) => /key|credentials|users/.test(setting));
  const files = [
    ...[KEY_FILE, CREDENTIALS_DIR, ...named.map(([, file]) => file)],
    ...config.nodes.map(({ name }) => `${name}.tar`),
    ...(flags.compose === true || existsSync(COMPOSE_FILE) ? ["etc", "data"] : []),
  ];
  return [KEY_FILES, "*.password", ...files.map(exactPattern)];
}

/** Returns the files that it wrote. It needs the authority's key only then. */
async function writeCertificates(config: InitConfiguration, renew: boolean): Promise<string[]> {
  const filesOf = (base: string) => certificateFiles(CERTS_DIR, base);
  const isDue = (base: string): boolean =>
    renew || !existsSync(filesOf(base).key) || isRevoked(filesOf(base).cert);
  const written: string[] = [];
  if (!existsSync(filesOf(AUTHORITY_BASE).cert)) {
    await createAuthority(CERTS_DIR, "Cairn CA");
    written.push(filesOf(AUTHORITY_BASE).cert);
  }
  const lacks = ({ name, hosts }: InitNode): boolean => {
    const { cert } = filesOf(name);
    return !existsSync(cert) || hostsMissingIn(readBytes(cert, "init"), hosts).length > 0;
  };
  const due = config.nodes
    .map((node) => ({ ...node, hosts: hostsFor(node, config) }))
    .filter((node) => isDue(node.name) || lacks(node));
  const isRootDue = isDue(clientBase(ROOT));
  if (due.length === 0 && !isRootDue) return written;
  const authority = await openAuthority(CERTS_DIR);
  for (const { name, hosts } of due) {
    // The old hosts stay, because a running agent takes no certificate that lacks its own.
    const all = new Set([...hostsIn(filesOf(name).cert), ...hosts, "localhost", "127.0.0.1"]);
    written.push(
      (await createNodeCertificate(authority, CERTS_DIR, name, [...all], { renew: true })).cert,
    );
  }
  if (isRootDue)
    written.push((await createClientCertificate(authority, CERTS_DIR, ROOT, { renew: true })).cert);
  return written;
}

/** The typed hosts, and those that the node advertises. On loopback, that is the machine's name. */
function hostsFor({ name, hosts }: InitNode, config: InitConfiguration): string[] {
  const advertised = advertisedHosts(config.agentConfigOf(name));
  if (!isInImage() || !advertised.includes(hostname())) return [...hosts, ...advertised];
  // This container's name is not the machine's.
  if ([...hosts, ...hostsIn(certificateFiles(CERTS_DIR, name).cert)].every(isLoopback))
    printNote(
      `warning: ${name} sends Kafka clients to the machine's name; for its certificate, repeat this with ${name}=${hosts[0]},NAME`,
    );
  return [...hosts, ...advertised.filter((host) => host !== hostname())];
}

/** Adds the key of the backups and the bucket's credentials, unless the configuration has its own. */
async function writeBackupSecrets(config: InitConfiguration): Promise<string[]> {
  const written: string[] = [];
  const writeOnce = async (file: string, secret: string): Promise<void> => {
    if (existsSync(file)) return;
    await makeDirectory(path.dirname(file), 0o700);
    await replaceFiles({ file, content: `${secret}\n`, mode: 0o600 });
    written.push(file);
  };
  if (config.get("backup-key-file") === undefined) {
    await writeOnce(KEY_FILE, randomBytes(32).toString("hex"));
    config.set("backup-key-file", KEY_FILE);
  }
  if (config.get("s3-credentials-dir") !== undefined) return written;
  const { env } = process;
  // Credentials with a session token would expire.
  if (CREDENTIALS.every((name) => env[name]) && !env["AWS_SESSION_TOKEN"]) {
    for (const name of CREDENTIALS)
      await writeOnce(path.join(CREDENTIALS_DIR, name), `${env[name]}`);
    config.set("s3-credentials-dir", CREDENTIALS_DIR);
  } else {
    const what = `the environment has no lasting ${CREDENTIALS.join(" and ")}`;
    printNote(
      `warning: ${what}, so the machines need a role for the bucket; or set both, and repeat this`,
    );
  }
  return written;
}

/** False if the profile has the addresses of all nodes already. */
async function updateProfile(before: Profile | null, nodes: readonly InitNode[]): Promise<boolean> {
  const addresses = Object.fromEntries(nodes.map(({ name, address }) => [name, address]));
  const own = before !== null && "ca" in before ? before : null;
  if (nodes.every(({ name, address }) => own?.addresses[name] === address)) return false;
  const ca = certificateFiles(CERTS_DIR, AUTHORITY_BASE).cert;
  const subjects = { [ROOT]: certificateFiles(CERTS_DIR, clientBase(ROOT)) };
  const profile = { ca, subjects, as: ROOT, ...own };
  await writeProfile(PROFILE_PATH, {
    ...profile,
    addresses: { ...own?.addresses, ...addresses },
  });
  return true;
}

function describeMoves(before: Profile | null, nodes: readonly InitNode[]): string[] {
  return nodes.flatMap(({ name, address }) => {
    const old = before?.addresses[name] ?? address;
    if (old === address) return [];
    return `${name} moves from ${old} to ${address}: restart each agent after you unpack its bundle, and tell your clients.`;
  });
}

function describeNextSteps(
  config: InitConfiguration,
  added: readonly InitNode[],
  isCompose: boolean,
): string[] {
  const cairn = programName();
  const unpack = isCompose ? "tar -xf NAME.tar" : "tar -xf NAME.tar -C /etc";
  const start = isCompose ? "docker compose up --detach --wait" : "systemctl enable --now cairn";
  const page = `docs/operate/${isCompose ? "one-node" : "production"}.md`;
  const install = isCompose ? "" : "install Cairn and its unit, ";
  const copy =
    "- Keep a copy of this folder in a safe place. It has the only keys of the certificates and of any backups.";
  const title = `The next steps (in full: ${page}):`;
  if (added.length === 0)
    return [
      title,
      copy,
      `- On each machine, as root: ${unpack}`,
      `- Run \`${cairn} doctor\`, which says whether an agent needs a restart.`,
    ];
  const machines = added.map(({ name }) => name).join(", ");
  const prepare = isCompose
    ? `docker compose run --rm cairn prepare ${DATA_DIRS.compose}`
    : `cairn prepare ${DATA_DIRS.systemd}`;
  const needsPrepare = config.nodes.some(({ name }) => config.agentConfigOf(name).requirePrepared);
  const setUp = [
    `- On ${machines}, as root: ${install}mount the data disk, and run:`,
    ...[unpack, ...(needsPrepare ? [prepare] : []), start].map((command) => `    ${command}`),
  ];
  if (config.isNew) return [title, copy, ...setUp, `- Run \`${cairn} doctor\`.`];
  return [
    title,
    copy,
    ...setUp,
    ...added.map(({ name, address }) => `- Run \`${cairn} admin add ${name} ${quoted(address)}\`.`),
    "- Unpack the new bundles on the other machines, too.",
  ];
}
