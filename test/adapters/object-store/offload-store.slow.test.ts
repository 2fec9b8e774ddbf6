// The store of offloaded records on a folder and on S3: the port's contract, encryption, and servers
// that misbehave.

import { createHash } from "node:crypto";
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { setImmediate as nextRound } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { ObjectKey } from "../../../src/adapters/object-store/object-cipher.ts";
import { OffloadStore } from "../../../src/adapters/object-store/offload-store.ts";
import { openOffloadStore, openS3 } from "../../../src/adapters/object-store/open.ts";
import { equalBytes } from "../../../src/core/base/encoding/bytes.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { BUCKET, refuse, serveS3 } from "../../backup/s3-server.ts";
import { storeContract } from "../contract/store.contract.ts";

const CHUNK = 64 * 1024;
const CONTENT = new Prng("offload store").bytes(3 * CHUNK + 5);
const [OLD_KEY, NEW_KEY] = ["11".repeat(32), "22".repeat(32)];

function scratch(name: string): string {
  const folder = mkdtempSync(path.join(tmpdir(), "cairn-store-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return path.join(folder, name);
}

async function open(address: string, keys: string | null) {
  const file = scratch("keys");
  writeFileSync(file, keys ?? "");
  const keyFile = keys === null ? null : { path: file, named: "offload-key-file" };
  const store = await openOffloadStore({ address, named: "to", endpoint: null, keyFile }, true);
  onTestFinished(() => store.close());
  return { store, file };
}

async function put(store: OffloadStore, bytes = CONTENT) {
  const result = await store.perform({ kind: "put", prefix: "a/1-", parts: [bytes] });
  if (result.kind !== "stored") throw new Error(JSON.stringify(result));
  const { name, keyId } = result;
  const get = (position = 0, from = store) =>
    from.perform({ kind: "get", name, keyId, position, length: CHUNK });
  return { name, keyId, get };
}

for (const [how, keys] of [
  ["without a key", null],
  ["with a key", OLD_KEY],
] as const) {
  storeContract(`in a folder ${how}`, async () => {
    const folder = scratch("objects");
    const goAway = async () => renameSync(folder, `${folder}.away`);
    return { port: (await open(folder, keys)).store, drive: nextRound, nowMs: Date.now, goAway };
  });
  storeContract(`on S3 ${how}`, async () => {
    const s3 = await serveS3();
    return {
      port: (await open(`${BUCKET}/path`, keys)).store,
      drive: nextRound,
      nowMs: () => s3.store.nowMs,
      goAway: async () => {
        s3.fault = (response) => refuse(response, 404, "NoSuchBucket");
      },
    };
  });
}

test.each([
  ["in a bucket without versions", {}, "failed"],
  ["for current versions", { xml: "<Expiration><Days>30</Days></Expiration>" }, "failed"],
  [
    "for old versions",
    {
      xml: "<NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays></NoncurrentVersionExpiration>",
    },
    "stored",
  ],
  ["that may be for old versions, and cannot be read", { xml: "" }, "stored"],
])("an upload meets a lifecycle rule %s", async (_, rule, kind) => {
  const s3 = await serveS3();
  const { store } = await open(`${BUCKET}/path`, null);
  const earlier = await put(store);
  s3.rule = rule;
  const result = await store.perform({ kind: "put", prefix: "a/2-", parts: [CONTENT] });
  expect(result.kind).toBe(kind);
  if (result.kind === "failed") expect(result.what).toMatch(/lifecycle rule would delete .*tidy/);
  const retried = await store.perform({ kind: "put", prefix: "a/3-", parts: [CONTENT] });
  expect([retried.kind, s3.store.puts.length]).toEqual([kind, kind === "failed" ? 2 : 3]);
  expect(await earlier.get()).toMatchObject({ kind: "read" });
  s3.rule = undefined;
  await put(store);
});

const DAYS = "<Expiration><Days>30</Days></Expiration>";

test.each([
  ["all objects", `<Filter></Filter>${DAYS}`, "failed"],
  ["a date", "<Expiration><Date>2100-01-01T00:00:00Z</Date></Expiration>", "failed"],
  ["its path", `<Filter><Prefix>path/</Prefix></Filter>${DAYS}`, "failed"],
  [
    "large objects",
    `<Filter><ObjectSizeGreaterThan>9</ObjectSizeGreaterThan></Filter>${DAYS}`,
    "failed",
  ],
  ["another path", `<Filter><And><Prefix>logs/</Prefix></And></Filter>${DAYS}`, "stored"],
  ["another path, in the old form", `<Prefix>logs/</Prefix>${DAYS}`, "stored"],
  ["a tag", `<Filter><Tag><Key>a</Key><Value>b</Value></Tag></Filter>${DAYS}`, "stored"],
  [
    "delete markers",
    "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>",
    "stored",
  ],
])("a server that sends no header has a rule for %s", async (_, xml, kind) => {
  const s3 = await serveS3();
  s3.rule = { xml, isUnannounced: true };
  const { store } = await open(`${BUCKET}/path`, null);
  const result = await store.perform({ kind: "put", prefix: "a/1-", parts: [CONTENT] });
  expect([result.kind, store.areRulesUnknown]).toEqual([kind, false]);
  s3.rule = undefined;
  await put(store);
});

test("a store says that it may not read the rules", async () => {
  const s3 = await serveS3();
  s3.rule = { isUnannounced: true };
  const { store } = await open(`${BUCKET}/path`, null);
  await put(store);
  expect(store.areRulesUnknown).toBe(true);
});

test("a chunk is valid only unchanged, at its place, in its object", async () => {
  const folder = scratch("objects");
  const { store } = await open(folder, OLD_KEY);
  const [object, other] = [await put(store), await put(store, CONTENT.subarray(1))];
  const file = path.join(folder, object.name);
  const stored = readFileSync(file);
  expect(stored.includes(Buffer.from(CONTENT.subarray(0, 16)))).toBe(false);
  expect(object.name).not.toContain(createHash("sha256").update(CONTENT).digest("hex").slice(0, 8));
  for (const changed of [
    stored.map((byte, at) => (at === 9 ? byte ^ 1 : byte)),
    stored.subarray(CHUNK + 16),
    stored.subarray(0, 100),
    stored.subarray(0, 7),
    readFileSync(path.join(folder, other.name)),
  ]) {
    writeFileSync(file, changed);
    const what = expect.stringContaining(object.name);
    expect(await object.get()).toEqual({ kind: "failed", reason: "corrupt", what });
  }
});

test("keys are replaced without a restart, and a missing one is named", async () => {
  const folder = scratch("objects");
  const [writer, reader] = [await open(folder, OLD_KEY), await open(folder, OLD_KEY)];
  const before = await put(writer.store);
  writeFileSync(writer.file, `${NEW_KEY}\n${OLD_KEY}\n`);
  const after = await put(writer.store);
  expect(after.name).not.toBe(before.name);
  expect(writer.store.keyIds).toEqual([after.keyId, before.keyId]);
  expect((await before.get()).kind).toBe("read");
  const what = `${after.name} needs the key ${after.keyId}, but offload-key-file has only ${before.keyId}`;
  expect(await after.get(0, reader.store)).toEqual({ kind: "failed", reason: "unavailable", what });
  writeFileSync(reader.file, NEW_KEY);
  expect((await after.get(0, reader.store)).kind).toBe("read");
  rmSync(writer.file);
  await expect(put(writer.store)).rejects.toThrow(/unavailable.*offload-key-file/);
});

test("other events run while a large object is hashed and encrypted", async () => {
  let rounds = 0;
  const written = new Error("stop before the write");
  const writes = { name: "", write: () => Promise.reject(written) };
  const keyed = new OffloadStore(writes as never, {
    readKeys: () => [new ObjectKey(new Uint8Array(32))],
  });
  let isDone = false;
  const parts = [new Uint8Array(16 << 20)];
  void keyed.perform({ kind: "put", prefix: "", parts }).then(() => {
    isDone = true;
  });
  for (; !isDone; rounds++) await nextRound();
  expect(rounds).toBeGreaterThanOrEqual(2 * 64);
});

test("a read is tried again on a silent connection, and ends if all are silent", async () => {
  const s3 = await serveS3();
  const place = { address: BUCKET, named: "to", endpoint: null, keyFile: null };
  const bucket = await openS3(place, new AbortController().signal);
  const store = new OffloadStore(bucket, { readSilenceMs: 500 });
  onTestFinished(() => store.close());
  const object = await put(store);
  s3.fault = () => {
    s3.fault = null;
  };
  expect((await object.get()).kind).toBe("read");
  s3.fault = (response) => response.writeHead(200, { "content-length": CHUNK }).write("x");
  expect(await object.get()).toMatchObject({
    reason: "unavailable",
    what: expect.stringMatching(/silent/),
  });
});

test("a server that ignores ranges or fails once still gives the right bytes", async () => {
  const s3 = await serveS3();
  const { store } = await open(BUCKET, null);
  s3.fault = (response) => {
    s3.fault = null;
    refuse(response, 503, "SlowDown");
  };
  const object = await put(store);
  expect(equalBytes(s3.store.objects.get(object.name)?.bytes as Uint8Array, CONTENT)).toBe(true);
  s3.fault = (response) => response.end(CONTENT);
  const result = await object.get(7);
  const expected = CONTENT.subarray(7, 7 + CHUNK);
  expect(result.kind === "read" && equalBytes(result.bytes, expected)).toBe(true);
});

test("a read goes on through any number of breaks, and downloads each byte once", async () => {
  const s3 = await serveS3();
  const object = await put((await open(BUCKET, null)).store);
  const starts: number[] = [];
  s3.fault = (response) => {
    const start = Number(response.req.headers.range?.match(/\d+/)?.[0]);
    starts.push(start / 1024);
    response.writeHead(206, { "content-range": `bytes ${start}-${CHUNK - 1}/${CONTENT.length}` });
    response.end(CONTENT.subarray(start, start + CHUNK / 4));
  };
  const result = await object.get();
  expect(result.kind === "read" && equalBytes(result.bytes, CONTENT.subarray(0, CHUNK))).toBe(true);
  expect(starts).toEqual([0, 16, 32, 48]);
});

test("a server that asks for a long pause gets no request meanwhile", async () => {
  const s3 = await serveS3();
  const object = await put((await open(BUCKET, null)).store);
  let requests = 0;
  s3.fault = (response) => {
    requests++;
    refuse(response.setHeader("retry-after", 60), 503, "SlowDown");
  };
  for (const position of [0, 1])
    expect(await object.get(position)).toMatchObject({ reason: "unavailable" });
  expect(requests).toBe(1);
});

test("a name cannot leave its folder", async () => {
  const { store } = await open(scratch("objects"), null);
  const result = await store.perform({ kind: "delete", name: "../beside" });
  expect(result).toMatchObject({ reason: "unavailable", what: expect.stringMatching(/has \.\./) });
});
