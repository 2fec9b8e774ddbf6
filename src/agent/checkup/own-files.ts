// Reads a running agent's files as its next start would, and makes the digests that members compare.
// Unlike `cairn agent --check`, it touches neither the data directory nor a store: they may hang.

import { createHash } from "node:crypto";
import path from "node:path";
import { readPolicyLines } from "../../adapters/access/policy-lines.ts";
import type { Users } from "../../adapters/kafka/users.ts";
import { credentialsIn, readObjectKeys } from "../../adapters/object-store/open.ts";
import { readCertificates } from "../../adapters/tls/pem-certificates.ts";
import { BackupKeys } from "../../backup/bucket/keys.ts";
import type { AgentConfig } from "../config/config.ts";
import { type AgentSecurity, openRules, readPems } from "../security/agent-security.ts";
import { readUsers } from "../security/users-file.ts";
import type { Compared } from "./diagnosis.ts";

export function filesOf(config: AgentConfig): string[] {
  const { serverTls, peerTls, s3CredentialsDir: folder } = config;
  const files = [
    ...Object.entries(config).flatMap(([name, value]) => (name.endsWith("File") ? [value] : [])),
    ...[serverTls, peerTls].flatMap((tls) => Object.values(tls ?? {})),
    ...["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].map(
      (name) => folder && path.join(folder, name),
    ),
  ];
  return [...new Set(files.filter((file) => typeof file === "string"))];
}

/** The names of the settings whose files cannot be used. */
export async function unusableOf(config: AgentConfig): Promise<string[]> {
  const { kafkaUsersFile, s3CredentialsDir, aclModelFile, aclPolicyFile } = config;
  const readers: Record<string, (config: AgentConfig) => unknown> = {
    certificates: () => [readPems(config, "server"), readPems(config, "peer")],
    "access rules": () => (aclModelFile ?? aclPolicyFile) && openRules(config),
    "kafka-users-file": () => kafkaUsersFile && readUsers(kafkaUsersFile, ""),
    "s3-credentials-dir": () => s3CredentialsDir && credentialsIn(s3CredentialsDir),
    "offload-key-file": offloadKeysOf,
    "backup-key-file": backupKeysOf,
    "gossip-keyring-file": gossipKeysOf,
  };
  const unusable: string[] = [];
  for (const [name, read] of Object.entries(readers))
    if ((await attempt(() => read(config))) === undefined) unusable.push(name);
  return unusable;
}

/** Of what is in use. Comments, spaces and the order of lines do not count. */
export async function digestsOf(
  config: AgentConfig,
  security: AgentSecurity,
  users: Users,
): Promise<Record<string, string>> {
  const { rules, serverTls, peerTls } = security;
  const model = rules.model.text.replace(/#.*|\s/g, "");
  const policy = readPolicyLines(rules.policy.text).map(({ kind, fields }) => [kind, fields]);
  const sets: Record<Compared, readonly unknown[] | null | undefined> = {
    "rules-differ": config.allowEveryone ? [] : [model, ...policy],
    // A new password has a new salt. A digest of the keys would help to guess it.
    "users-differ": [...users].flatMap(([name, each]) =>
      Object.values(each).map(({ salt }) => [name, salt.toString("hex")]),
    ),
    "authorities-differ": [serverTls, peerTls].flatMap((pems, kind) =>
      pems === null
        ? []
        : readCertificates(pems.ca).map(({ fingerprint256 }) => [kind, fingerprint256]),
    ),
    "listeners-differ": [
      config.passwordLogin,
      ...(config.kafka?.listeners ?? []).map(({ name, hasTls, hasSasl }) => [
        name,
        hasTls,
        hasSasl,
      ]),
    ],
    "store-differs": [config.offloadTo?.replace(/\/+$/, "")],
    "offload-keys-differ": await attempt(() => offloadKeysOf(config)),
    "backup-keys-differ": await attempt(() => backupKeysOf(config)),
    "gossip-keys-differ": await attempt(() => gossipKeysOf(config)),
  };
  return Object.fromEntries(
    Object.entries(sets).flatMap(([code, set]) => (set ? [[code, digestOf(set)]] : [])),
  );
}

function digestOf(set: readonly unknown[]): string {
  const lines = [...new Set(set.map((item) => JSON.stringify(item)))].sort();
  return createHash("sha256").update(lines.join("\n")).digest("hex").slice(0, 16);
}

/** Undefined if it throws. */
function attempt<Result>(read: () => Result | Promise<Result>): Promise<Result | undefined> {
  return Promise.resolve()
    .then(read)
    .catch(() => undefined);
}

/** This and the next two are null for a member that does not use the feature. */
function offloadKeysOf({ offloadTo, offloadKeyFile: file }: AgentConfig): string[] | null {
  if (offloadTo === null) return null;
  return file === null ? [""] : readObjectKeys(file, "").map((key) => key?.id ?? "");
}

function backupKeysOf({ backup }: AgentConfig): readonly string[] | null {
  return backup && (backup.keyFile === null ? [] : BackupKeys.read(backup.keyFile, "").ids);
}

async function gossipKeysOf({ gossip }: AgentConfig): Promise<readonly string[] | null> {
  return (
    gossip &&
    ((await import("../agent-discovery.ts")).openKeyring(gossip.keyringFile)?.list() ?? [])
  );
}
