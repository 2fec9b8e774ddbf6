// Finds the cluster and the certificate of a client command, from its flags, CAIRN_PROFILE or the
// nearest .cairn/profile.yaml, or else from an agent's variables, and connects to it.

import { statSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { TlsFiles } from "../agent/config/config.ts";
import { splitAddress } from "../agent/config/member-names.ts";
import {
  AUTHORITY_BASE,
  certificateFiles,
  clientBase,
} from "../agent/security/certificate-files.ts";
import { readAuthorityFile, readTlsFiles, type TlsPems } from "../agent/security/tls-files.ts";
import { within } from "../client/abort-signals.ts";
import { type CairnClient, CairnError, type CairnErrorCode, connect } from "../client/client.ts";
import type { CredentialsSource } from "../client/connection/credentials.ts";
import { PROFILE_PATH, type Profile, profileFile, type TlsProfile } from "../client/profile.ts";
import { CommandError, EXIT } from "../terminal/exit.ts";
import { ProgressBar } from "../terminal/terminal.ts";
import { readText } from "../terminal/text-file.ts";
import { type ClusterFlags, programName } from "./hints.ts";
import { localAgentFlags } from "./local-agent.ts";
import { readProfile } from "./profile.ts";

/** A cluster, and how to authenticate to it. */
export interface Target {
  readonly addresses: readonly string[];
  /** A function if the files may be renewed while the command runs. Absent: no TLS. */
  readonly credentials?: CredentialsSource;
  /** The id of the only cluster to accept. Absent: the one at these addresses. */
  readonly cluster?: string;
  /** Where the addresses came from, for errors. */
  readonly from: string;
}

/** Reads the profile when it is first needed, so that a broken one stops no other command. */
type LazyProfile = () => Profile | null;

const DEFAULT_SUBJECT = "root";
/** How often a slow command asks whether its cluster has a leader. */
const WAIT_CHECK_MS = 1000;

export function findTarget(typed: ClusterFlags): Target {
  const file = typed.profile ?? profileFile();
  const local = file === null && typed.addr === undefined ? localAgentFlags(typed) : null;
  const flags = { ...typed, ...local };
  let read: Profile | null = null;
  const profile: LazyProfile = () => {
    if (file !== null) read ??= readProfile(file);
    return read;
  };
  const addresses = addressesOf(flags, profile);
  const tls = isPlaintext(flags, profile) ? {} : { credentials: credentialsOf(flags, profile) };
  const source = local === null ? "--addr" : "the agent of CAIRN_DATA_DIR; --addr names another";
  const from = `(${flags.addr === undefined && file !== null ? shorten(file) : source})`;
  const { cluster } = flags;
  if (cluster !== undefined && !/^[0-9a-f]{32}$/i.test(cluster)) {
    const how = "32 hex digits, as `cairn status --json` shows them as `founding`";
    throw new CommandError(`--cluster: expected ${how}, got "${cluster}"`, EXIT.usage);
  }
  return { addresses, ...tls, from, ...(cluster === undefined ? {} : { cluster }) };
}

/** Whether to connect without TLS. Any flag that implies TLS overrides the profile. */
function isPlaintext(flags: ClusterFlags, profile: LazyProfile): boolean {
  const { plaintext, user, as, certsDir, tlsCaFile, tlsCertFile, tlsKeyFile } = flags;
  if (plaintext === true) return true;
  if ((user ?? as ?? certsDir ?? tlsCaFile ?? tlsCertFile ?? tlsKeyFile) !== undefined)
    return false;
  return "plaintext" in (profile() ?? {});
}

function withTls(profile: Profile | null): TlsProfile | null {
  return profile === null || "plaintext" in profile ? null : profile;
}

function credentialsOf(flags: ClusterFlags, profile: LazyProfile): CredentialsSource {
  if (flags.user !== undefined) return passwordOf(flags.user, flags, profile);
  const { files, nameOf } = certificatesOf(flags, profile);
  const credentials = (): TlsPems => readTlsFiles(files, nameOf);
  // Reports wrong files now instead of at the first connection.
  credentials();
  return credentials;
}

function passwordOf(user: string, flags: ClusterFlags, profile: LazyProfile): CredentialsSource {
  const { tlsCaFile, certsDir, passwordFile: file } = flags;
  const caFile =
    tlsCaFile ??
    (certsDir && certificateFiles(certsDir, AUTHORITY_BASE).cert) ??
    withTls(profile())?.ca;
  if (caFile === undefined)
    throw new CommandError("--user: needs the cluster's ca.pem: set --tls-ca-file", EXIT.usage);
  const credentials = () => {
    const text =
      file === undefined ? process.env["CAIRN_PASSWORD"] : readText(file, "--password-file");
    const [, password] = /^([^\r\n]{1,1024})\r?\n?$/.exec(text ?? "") ?? [];
    if (password === undefined)
      throw new CommandError(
        "--user: expected one line with the password in --password-file or CAIRN_PASSWORD",
        EXIT.usage,
      );
    return { ca: readAuthorityFile(caFile, "the authority"), user, password };
  };
  const first = credentials();
  // A pipe can be read only once.
  return file === undefined || statSync(file).isFile() ? credentials : first;
}

/** A client of the target's members. */
export function connectTo(
  { addresses, credentials, cluster }: Target,
  options: { readonly timeoutMs?: number; readonly attemptTimeoutMs?: number } = {},
): CairnClient {
  const bound = cluster === undefined ? {} : { cluster };
  return connect({ addresses, ...(credentials && { credentials }), ...bound, ...options });
}

/** Runs `run` with a client and closes it afterwards. A CairnError becomes one line. */
export async function withClient<Result>(
  target: Target,
  options: { readonly timeoutMs?: number; readonly attemptTimeoutMs?: number },
  run: (client: CairnClient) => Promise<Result>,
): Promise<Result> {
  const client = connectTo(target, options);
  try {
    return await run(client);
  } catch (error) {
    throw error instanceof CairnError ? describeCairnError(error, target) : error;
  } finally {
    client.destroy();
  }
}

/** Like `withClient`, for a command that needs a leader. It says why it waits, until it has seen one. */
export function withLeader<Result>(
  flags: ClusterFlags,
  run: (client: CairnClient) => Promise<Result>,
): Promise<Result> {
  const target = findTarget(flags);
  return withClient(target, {}, async (client) => {
    const done = new AbortController();
    void showWait(client, target, done.signal).catch(() => undefined);
    return run(client).finally(() => done.abort());
  });
}

async function showWait(client: CairnClient, target: Target, signal: AbortSignal): Promise<void> {
  const progress = new ProgressBar("waiting", null, 0);
  for (;;) {
    await sleep(WAIT_CHECK_MS, undefined, { signal });
    const asked = within(WAIT_CHECK_MS, signal, (late) => client.servers({ signal: late }));
    const servers = await asked.catch(() => null);
    if (signal.aborted || servers?.some(({ isLeader }) => isLeader)) return;
    progress.update(0, servers === null ? describeSilence(target) : "the cluster has no leader");
  }
}

function describeSilence({ addresses, from }: Target): string {
  return `no member answers at ${addresses.join(", ")} ${from}`;
}

/** What to do about an error, with the program's name. */
const HINTS: Partial<Readonly<Record<CairnErrorCode, (program: string) => string>>> = {
  "unknown-topic": (program) => {
    return `\`${program} topics list\` shows them, \`${program} topics create NAME\` makes one`;
  },
};

export function describeCairnError(error: CairnError, target: Target): CommandError {
  const { code, message } = error;
  const hint = "isUnfinished" in error.facts ? undefined : HINTS[code];
  const advice = hint === undefined ? "" : `: ${hint(programName())}`;
  if (code !== "unreachable") return new CommandError(`${message}${advice} [${code}]`);
  return new CommandError(`${describeSilence(target)}: ${message}`);
}

/** The end offset of the log, read linearizably. */
export function endOffsetOf(profile: TlsProfile): Promise<number> {
  const { addresses, ca, subjects, as } = profile;
  const own = subjects[as];
  if (own === undefined) throw new CommandError(`profile: no subject ${as}`);
  const credentials = readTlsFiles({ ...own, ca }, (part) => `profile ${part}`);
  const target = { addresses: Object.values(addresses), credentials, from: "(profile)" };
  return withClient(target, {}, (client) => client.checkTail());
}

function addressesOf(flags: ClusterFlags, profile: LazyProfile): string[] {
  if (flags.addr === undefined) {
    const named = profile()?.addresses;
    if (named !== undefined) return Object.values(named);
    const where = `no ${PROFILE_PATH} in ${process.cwd()} or above`;
    const how = `start a cluster with \`${programName()} dev\`, or set --addr and --certs-dir`;
    throw new CommandError(`${where}: ${how}`, EXIT.usage);
  }
  const addresses = flags.addr.split(",").map((address) => address.trim());
  const wrong = addresses.find((address) => splitAddress(address) === null);
  if (wrong !== undefined) {
    throw new CommandError(`--addr: expected host:port,host:port,..., got "${wrong}"`, EXIT.usage);
  }
  return addresses;
}

interface FoundFiles {
  readonly files: TlsFiles;
  readonly nameOf: (part: keyof TlsFiles) => string;
}

function certificatesOf(flags: ClusterFlags, lazy: LazyProfile): FoundFiles {
  const { tlsCaFile, tlsCertFile, tlsKeyFile, certsDir } = flags;
  if (tlsCaFile !== undefined && tlsCertFile !== undefined && tlsKeyFile !== undefined) {
    const files = { ca: tlsCaFile, cert: tlsCertFile, key: tlsKeyFile };
    return { files, nameOf: (part) => `--tls-${part}-file` };
  }
  if (tlsCaFile !== undefined || tlsCertFile !== undefined || tlsKeyFile !== undefined) {
    const all = "--tls-ca-file, --tls-cert-file and --tls-key-file";
    throw new CommandError(`${all} must be set together`, EXIT.usage);
  }
  const subject = flags.as ?? withTls(lazy())?.as ?? DEFAULT_SUBJECT;
  if (certsDir !== undefined) {
    const own = certificateFiles(certsDir, clientBase(subject));
    const ca = certificateFiles(certsDir, AUTHORITY_BASE).cert;
    return { files: { ...own, ca }, nameOf: () => "--certs-dir" };
  }
  const profile = withTls(lazy());
  if (profile === null) {
    const how = "set --certs-dir, or --tls-ca-file, --tls-cert-file and --tls-key-file";
    const lines = [`no certificates: ${how}`, "for an agent without TLS, set --plaintext"];
    throw new CommandError(lines, EXIT.usage);
  }
  const own = profile.subjects[subject];
  if (own === undefined) {
    const known = Object.keys(profile.subjects).join(", ");
    throw new CommandError(`--as: no subject "${subject}", the profile has ${known}`, EXIT.usage);
  }
  return {
    files: { ...own, ca: profile.ca },
    nameOf: (part) => `profile subjects.${subject}.${part}`,
  };
}

function shorten(file: string): string {
  if (!path.isAbsolute(file)) return file;
  const relative = path.relative(process.cwd(), file);
  return relative.startsWith(path.join("..", "..", "..")) ? file : relative;
}
