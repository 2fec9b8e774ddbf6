// Opens the backups at an address such as s3://bucket/path, for commands and for agents.

import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { RetryingStore, type StoreError } from "../../adapters/object-store/object-store.ts";
import { openS3, type StorePlace } from "../../adapters/object-store/open.ts";
import { Failure } from "../../core/base/failure.ts";
import { BackupKeys } from "./keys.ts";
import { splitBackupAddress } from "./manifest.ts";
import { BackupPath } from "./path.ts";

export interface BucketUse {
  /** Ends all requests. */
  readonly signal: AbortSignal;
  /** An operation failed and is tried again. */
  readonly failed: (error: StoreError) => void;
  /** Called when a read shows that a lifecycle rule will delete the object. */
  readonly expires?: ((expiry: string) => void) | undefined;
}

/** Sends nothing yet. Throws a Failure about wrong settings. */
export async function openBackupPath(
  place: StorePlace,
  { signal, failed, expires }: BucketUse,
): Promise<BackupPath> {
  const { address, named, keyFile } = place;
  const store = await openS3(place, signal, expires);
  const { base, key } = splitBackupAddress(address);
  if (key !== null) {
    throw new Failure(`${named}: this names one backup; use its path, ${base}`, "bad-input");
  }
  const keys = keyFile === null ? null : BackupKeys.read(keyFile.path, keyFile.named);
  const time = {
    now: () => performance.now(),
    sleep: (ms: number) => sleep(ms, undefined, { signal }),
    random: Math.random,
  };
  return new BackupPath(new RetryingStore(store, time, failed), keys);
}

/** 8 hex digits. */
export const randomSuffix = (): string => randomBytes(4).toString("hex");
