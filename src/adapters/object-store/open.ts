// Opens object stores from settings or flags, for agents and commands. Wrong settings are usage errors.

import { existsSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { quoted } from "../../core/base/encoding/shell-word.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { readText } from "../../terminal/text-file.ts";
import { FolderStore } from "./folder-store.ts";
import { ObjectKey } from "./object-cipher.ts";
import { isBucketAddress } from "./object-store.ts";
import { OffloadStore } from "./offload-store.ts";
import {
  type S3Credentials,
  type S3Options,
  S3Store,
  s3PlaceOf,
  type UploadOptions,
} from "./s3-store.ts";

const KEY_BYTES = 32;
const EXPECTED_KEYS = "expected keys of 32 bytes, one per line, as 64 hex digits or in base64";
const PREPARE_MS_MAX = 5000;

/** The settings or flags of these names. */
export interface UploadSettings {
  readonly s3Encryption?: string | null;
  readonly s3StorageClass?: string | null;
}

export interface StorePlace {
  readonly uploads?: UploadSettings;
  readonly address: string;
  /** The option or setting with the address, for errors. */
  readonly named: string;
  /** URL of a server other than Amazon's; null as the environment says. */
  readonly endpoint: string | null;
  /** Has a file for each variable, as a mounted Secret of Kubernetes does. */
  readonly credentialsDir?: string | null;
  /** Null for no encryption. */
  readonly keyFile: { readonly path: string; readonly named: string } | null;
}

/** Sends nothing yet. `signal` ends all requests. */
export async function openS3(
  { address, named, endpoint, credentialsDir = null, uploads = {} }: StorePlace,
  signal: AbortSignal,
  expires?: S3Options["expires"],
): Promise<S3Store> {
  const environment = process.env;
  // An empty variable counts as not set, as Cairn's own do. The SDK reads the environment, too.
  for (const [name, value] of Object.entries(environment))
    if (name.startsWith("AWS_") && value === "") delete environment[name];
  const given =
    endpoint ?? environment["AWS_ENDPOINT_URL_S3"] ?? environment["AWS_ENDPOINT_URL"] ?? null;
  const place = s3PlaceOf(address, given);
  if (place === null) {
    const expected = "expected s3://bucket/path with a bucket name in lower case";
    throw new CommandError(`${named}: ${expected}, got "${address}"`, EXIT.usage);
  }
  if (given !== null && !/^https?:\/\/[^/]/.test(given)) {
    throw new CommandError(
      `s3-endpoint: expected http://... or https://..., got "${given}"`,
      EXIT.usage,
    );
  }
  const files = credentialsDir === null ? {} : { credentials: () => credentialsIn(credentialsDir) };
  // Reports wrong files now instead of at the first request.
  files.credentials?.();
  return S3Store.open(place, {
    environment,
    signal,
    expires,
    uploads: uploadOptionsOf(uploads),
    ...files,
  });
}

function uploadOptionsOf({ s3Encryption, s3StorageClass }: UploadSettings): UploadOptions {
  const [, method, key] = /^(AES256$|aws:kms(?::dsse)?)(?:=(\S+))?$/.exec(s3Encryption ?? "") ?? [];
  if (s3Encryption && method === undefined)
    throw new CommandError(
      `s3-encryption: expected AES256, aws:kms or aws:kms=KEY, got "${s3Encryption}"`,
      EXIT.usage,
    );
  if (s3StorageClass && !/^(?!GLACIER$|DEEP_ARCHIVE$)[A-Z_]+$/.test(s3StorageClass)) {
    const expected = "expected a class that can be read at once, such as STANDARD_IA";
    throw new CommandError(`s3-storage-class: ${expected}, got "${s3StorageClass}"`, EXIT.usage);
  }
  return {
    ServerSideEncryption: method,
    SSEKMSKeyId: key,
    StorageClass: s3StorageClass || undefined,
  } as UploadOptions;
}

/**
 * The store of offloaded records, in a bucket or a folder. A node, which `writes`, creates its
 * folder. For all others the store refuses changes. Close the store afterwards.
 */
export async function openOffloadStore(place: StorePlace, writes = false): Promise<OffloadStore> {
  const { address, keyFile } = place;
  const readKeys = keyFile ? () => readObjectKeys(keyFile.path, keyFile.named) : undefined;
  const options = { readKeys, isReadOnly: !writes };
  if (isBucketAddress(address))
    return new OffloadStore(await openS3(place, new AbortController().signal), options);
  const folder = new FolderStore(address);
  const store = new OffloadStore(folder, options);
  // A folder that hangs or fails must not keep the node from starting. Uploads report it.
  if (writes)
    await Promise.race([
      folder.prepare().catch(() => undefined),
      sleep(PREPARE_MS_MAX, null, { ref: false }),
    ]);
  return store;
}

/** The keys in a file, one per line. `named` is the option or setting with the file's name. */
export function readSecrets(file: string, named: string): Uint8Array[] {
  return readKeyLines(file, named).map((line) => secretOf(line, file, named));
}

/** Reads the keys for offloaded objects, where the line `none` stands for no encryption. */
export function readObjectKeys(file: string, named: string): (ObjectKey | null)[] {
  return readKeyLines(file, named).map((line) =>
    line === "none" ? null : new ObjectKey(secretOf(line, file, named)),
  );
}

function readKeyLines(file: string, named: string): string[] {
  const lines = readText(file, named)
    .split(/\r\n|\r|\n/)
    .map((line) => line.trim())
    .filter((line) => line !== "" && !line.startsWith("#"));
  if (lines.length > 0) return lines;
  const how = `put your key back, or add a first one with: openssl rand -hex 32 >> ${quoted(file)}`;
  throw new CommandError(
    `${named}: ${file}: ${EXPECTED_KEYS}, but it has none; ${how}`,
    EXIT.usage,
  );
}

function secretOf(line: string, file: string, named: string): Uint8Array {
  const secret = Buffer.from(line, /^[0-9a-f]{64}$/i.test(line) ? "hex" : "base64");
  if (secret.length === KEY_BYTES) return secret;
  const how = `correct the line of ${line.length} characters, and keep every key that was ever used`;
  throw new CommandError(`${named}: ${file}: ${EXPECTED_KEYS}; ${how}`, EXIT.usage);
}

export function credentialsIn(directory: string): S3Credentials {
  const read = (name: string) => readText(path.join(directory, name), "s3-credentials-dir").trim();
  const hasToken =
    existsSync(path.join(directory, "AWS_SESSION_TOKEN")) && read("AWS_SESSION_TOKEN") !== "";
  return {
    accessKeyId: read("AWS_ACCESS_KEY_ID"),
    secretAccessKey: read("AWS_SECRET_ACCESS_KEY"),
    ...(hasToken ? { sessionToken: read("AWS_SESSION_TOKEN") } : {}),
  };
}
