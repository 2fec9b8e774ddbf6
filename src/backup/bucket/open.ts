// Opens the backups at an address such as s3://bucket/path, for commands and for agents.

import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { RetryingStore, type StoreError } from "../../adapters/object-store/object-store.ts";
import { type S3Credentials, S3Store, s3PlaceOf } from "../../adapters/object-store/s3-store.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { readText } from "../../terminal/text-file.ts";
import { BackupBucket } from "./bucket.ts";
import { BackupKeys } from "./keys.ts";
import { splitBackupAddress } from "./manifest.ts";

export interface BucketPlace {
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

export interface BucketUse {
  /** Ends all requests. */
  readonly signal: AbortSignal;
  /** An operation failed and is tried again. */
  readonly failed: (error: StoreError) => void;
}

/** Sends nothing yet. Throws a CommandError about wrong settings. */
export async function openBucket(
  { address, named, endpoint, keyFile, credentialsDir = null }: BucketPlace,
  { signal, failed }: BucketUse,
): Promise<BackupBucket> {
  const environment = process.env;
  const given =
    endpoint ?? environment["AWS_ENDPOINT_URL_S3"] ?? environment["AWS_ENDPOINT_URL"] ?? null;
  const place = s3PlaceOf(address, given);
  if (place === null) {
    const expected = "expected s3://bucket/path with a bucket name in lower case";
    throw new CommandError(`${named}: ${expected}, got "${address}"`, EXIT.usage);
  }
  const { base, key } = splitBackupAddress(address);
  if (key !== null) {
    throw new CommandError(`${named}: this names one backup; use its path, ${base}`, EXIT.usage);
  }
  if (given !== null && !/^https?:\/\/[^/]/.test(given)) {
    throw new CommandError(
      `s3-endpoint: expected http://... or https://..., got "${given}"`,
      EXIT.usage,
    );
  }
  const keys = keyFile === null ? null : BackupKeys.read(keyFile.path, keyFile.named);
  const files = credentialsDir === null ? {} : { credentials: () => credentialsIn(credentialsDir) };
  // Reports wrong files now instead of at the first request.
  files.credentials?.();
  const store = await S3Store.open(place, { environment, signal, ...files });
  const time = {
    now: () => performance.now(),
    sleep: (ms: number) => sleep(ms, undefined, { signal }),
    random: Math.random,
  };
  return new BackupBucket(new RetryingStore(store, time, failed), keys);
}

function credentialsIn(directory: string): S3Credentials {
  const read = (name: string) => readText(path.join(directory, name), "s3-credentials-dir").trim();
  const hasToken = existsSync(path.join(directory, "AWS_SESSION_TOKEN"));
  return {
    accessKeyId: read("AWS_ACCESS_KEY_ID"),
    secretAccessKey: read("AWS_SECRET_ACCESS_KEY"),
    ...(hasToken ? { sessionToken: read("AWS_SESSION_TOKEN") } : {}),
  };
}

/** 8 hex digits. */
export const randomSuffix = (): string => randomBytes(4).toString("hex");
