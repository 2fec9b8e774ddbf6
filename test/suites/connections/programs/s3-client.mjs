// Uses the S3 client as a backup does, with retries, and checks what it reads. The client stays open
// between conversations, so that a connection which it fails to release is noticed.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import { RetryingStore } from "../../../../dist/src/adapters/object-store/object-store.js";
import { S3Store } from "../../../../dist/src/adapters/object-store/s3-store.js";
import { commands } from "./probe.mjs";

const { endpoint } = JSON.parse(process.argv[2]);
const options = { environment: process.env, signal: new AbortController().signal };
const s3 = await S3Store.open({ bucket: "vault", path: "", endpoint }, options);
const time = { now: () => performance.now(), sleep: () => setTimeout(1), random: Math.random };
const store = new RetryingStore(s3, time, () => undefined);

/** Above 2 MiB, the SDK sends `Expect: 100-continue`. */
const LARGE = randomBytes(2_200_000);
const SMALL = randomBytes(100_000);

commands.converse = async (folder) => {
  const [large, small] = [`${folder}/large`, `${folder}/small`];
  assert(await store.put(large, LARGE));
  assert(await store.put(small, SMALL, true));
  assert(SMALL.equals(await store.get(small)));
  const firstPage = await store.list(large, null);
  const { objects } = await store.list(large, firstPage.next);
  assert.deepEqual(
    objects.map(({ bytes }) => bytes),
    [LARGE.length],
  );
  for (const key of [large, small]) await store.remove(key);
};
process.stdout.write("ready\n");
