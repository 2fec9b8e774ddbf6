// Reads an agent's files with the code of its start, and makes the digests that members compare. It
// touches neither the data directory nor a store: they may hang.

import { createHash } from "node:crypto";
import { existsSync, statSync } from "node:fs";
import path from "node:path";
import type { Users } from "../../adapters/kafka/users.ts";
import { readObjectKeys } from "../../adapters/object-store/open.ts";
import { readCertificates } from "../../client/connection/pem-certificates.ts";
import { readRevoked } from "../../client/connection/revocations.ts";
import { describeError, Failure } from "../../core/base/failure.ts";
import type { ProblemCode } from "../../core/base/problems.ts";
import type { AgentConfig } from "../config/config.ts";
import { openStoreOf } from "../node-assembly.ts";
import type { AccessRules } from "../security/access-rules.ts";
import { openRulesIfAny, readPems } from "../security/agent-security.ts";
import { AUTHORITY_BASE, certificateFiles } from "../security/certificate-files.ts";
import type { TlsPems } from "../security/tls-files.ts";
import { readUsers } from "../security/users-file.ts";

export function filesOf(config: AgentConfig): string[] {
  const { serverTls, peerTls, s3CredentialsDir: folder } = config;
  const files = [
    ...Object.entries(config).flatMap(([name, value]) => (name.endsWith("File") ? [value] : [])),
    ...[serverTls, peerTls].flatMap((tls) => Object.values(tls ?? {})),
    ...authorityKeysOf(config),
    ...["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].map(
      (name) => folder && path.join(folder, name),
    ),
  ];
  return [...new Set(files.filter((file) => typeof file === "string"))];
}

/** Where `cairn certs` leaves the authority's key: beside its certificate. */
function authorityKeysOf({ serverTls, peerTls }: AgentConfig): string[] {
  return [serverTls, peerTls].flatMap((tls) =>
    tls ? certificateFiles(path.dirname(tls.ca), AUTHORITY_BASE).key : [],
  );
}

function readableKeysOf(config: AgentConfig): string[] {
  const {
    serverTls,
    peerTls,
    backupKeyFile,
    offloadKeyFile,
    gossipKeyringFile,
    s3CredentialsDir: folder,
  } = config;
  const secret = folder && path.join(folder, "AWS_SECRET_ACCESS_KEY");
  const files = [
    serverTls?.key,
    peerTls?.key,
    ...authorityKeysOf(config),
    backupKeyFile,
    offloadKeyFile,
    gossipKeyringFile,
    secret,
  ];
  return [...new Set(files)].flatMap((file) =>
    file && existsSync(file) && (statSync(file).mode & 0o004) !== 0 ? path.basename(file) : [],
  );
}

/** What a start reads. A field is absent if its file is wrong, or if the agent does not use the feature. */
export interface OwnFiles {
  serverTls?: TlsPems | null;
  peerTls?: TlsPems | null;
  hasAuthorityKey?: boolean;
  /** The names of files with secrets that every user may read. */
  readableKeys?: readonly string[];
  rules?: AccessRules | null;
  users?: Users;
  gossipKeys?: readonly string[];
  offloadKeys?: readonly string[];
  backupKeys?: readonly string[];
}

/** By what they read. Each throws what the start would throw. */
export type StartSteps = Readonly<
  Record<string, (config: AgentConfig) => OwnFiles | Promise<OwnFiles>>
>;

export const FILE_STEPS: StartSteps = {
  "server certificate": (config) => ({ serverTls: readPems(config, "server") }),
  "peer certificate": (config) => ({
    peerTls: readPems(config, "peer"),
    hasAuthorityKey: authorityKeysOf(config).some(existsSync),
  }),
  permissions: (config) => ({ readableKeys: readableKeysOf(config) }),
  "access rules": async (config) => ({ rules: await openRulesIfAny(config) }),
  "kafka-users-file": ({ kafkaUsersFile: file }) => ({
    users: file === null ? new Map() : readUsers(file, "kafka-users-file"),
  }),
  "gossip-keyring-file": async ({ gossip }) => {
    if (gossip === null) return {};
    const { openKeyring } = await import("../agent-discovery.ts");
    return { gossipKeys: openKeyring(gossip.keyringFile)?.list() ?? [] };
  },
  "offload settings": async (config) => {
    const { offloadTo, offloadKeyFile: file } = config;
    if (offloadTo === null) return {};
    (await openStoreOf(config, false))?.close();
    const keys = file === null ? [null] : readObjectKeys(file, "offload-key-file");
    return { offloadKeys: keys.map((key) => key?.id ?? "") };
  },
  "backup settings": async (config) => {
    if (config.backup === null) return {};
    const { AgentBackups } = await import("../agent-backups.ts");
    return {
      backupKeys: await new AgentBackups(config, config.backup, {
        notice: () => undefined,
      }).keyIds(),
    };
  },
};

/** Runs all steps. `faults` has the messages of those that failed, by step. */
export async function readOwnFiles(
  config: AgentConfig,
  steps: StartSteps = FILE_STEPS,
): Promise<{ files: OwnFiles; faults: Map<string, readonly string[]> }> {
  const files: OwnFiles = {};
  const faults = new Map<string, readonly string[]>();
  for (const [name, step] of Object.entries(steps)) {
    try {
      Object.assign(files, await step(config));
    } catch (error) {
      faults.set(
        name,
        error instanceof Failure ? error.lines : [`${name}: ${describeError(error)}`],
      );
    }
  }
  return { files, faults };
}

/** By the problem that a difference is. Comments, spaces and the order of lines do not count. */
export function digestsOf(config: AgentConfig, files: OwnFiles): Record<string, string> {
  const { rules, users, serverTls, peerTls } = files;
  const lines = rules && [
    rules.model.text.replace(/#.*|\s/g, ""),
    ...rules.lines.map(({ kind, fields }) => [kind, fields]),
  ];
  const sets: Partial<Record<ProblemCode, readonly unknown[] | null | undefined>> = {
    "rules-differ": config.allowEveryone ? [] : lines,
    // A new password has a new salt. A digest of the keys would help to guess it.
    "users-differ":
      users &&
      [...users].flatMap(([name, each]) =>
        Object.values(each).map(({ salt }) => [name, salt.toString("hex")]),
      ),
    "authorities-differ": [serverTls, peerTls].flatMap((pems, kind) =>
      pems
        ? [
            ...readCertificates(pems.ca).map(({ fingerprint256 }) => fingerprint256),
            ...readRevoked(pems.ca),
          ].map((each) => [kind, each])
        : [],
    ),
    "listeners-differ": [
      config.passwordLogin,
      ...(config.kafka?.listeners ?? []).map(({ name, hasTls, hasSasl }) => [
        name,
        hasTls,
        hasSasl,
      ]),
    ],
    "record-limits-differ": [[config.retentionMs, config.retentionBytes, config.recordBytesMax]],
    "topics-differ": config.topics ?? [],
    "store-differs": [config.offloadTo?.replace(/\/+$/, "")],
    "offload-keys-differ": files.offloadKeys,
    "backup-keys-differ": files.backupKeys,
    "backup-paths-differ": config.backup && [config.backup.to.replace(/\/+$/, "")],
    "gossip-keys-differ": files.gossipKeys,
  };
  return Object.fromEntries(
    Object.entries(sets).flatMap(([code, set]) => (set ? [[code, digestOf(set)]] : [])),
  );
}

function digestOf(set: readonly unknown[]): string {
  const lines = [...new Set(set.map((item) => JSON.stringify(item)))].sort();
  return createHash("sha256").update(lines.join("\n")).digest("hex").slice(0, 16);
}
