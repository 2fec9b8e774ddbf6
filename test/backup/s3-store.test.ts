// The S3 adapter with the real SDK, against a server on loopback that misbehaves on request.

import dns from "node:dns";
import { writeFileSync } from "node:fs";
import path from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { S3Store } from "../../src/adapters/object-store/s3-store.ts";
import { openBucket } from "../../src/backup/bucket/open.ts";
import { temporaryFolder } from "../cli/temporary.ts";
import { BUCKET, refuse, serveS3 } from "./s3-server.ts";

const folder = temporaryFolder();
const { signal } = new AbortController();

function storeAt(endpoint: string): Promise<S3Store> {
  const place = { bucket: "vault", path: "", endpoint };
  return S3Store.open(place, { environment: process.env, signal });
}

function bucketAt(endpoint: string, credentialsDir: string | null = null) {
  const place = { address: BUCKET, named: "--to", endpoint, keyFile: null, credentialsDir };
  return openBucket(place, { signal, failed: () => undefined });
}

test("a listing follows its tokens, also after an empty page", async () => {
  const s3 = await serveS3();
  const bucket = await bucketAt(s3.endpoint);
  for (let n = 0; n < 7; n++) await bucket.store.put(`files/${n}`, Buffer.from("x"));
  expect((await bucket.files()).size).toBe(7);
  s3.fault = (response) => response.end("<R><IsTruncated>true</IsTruncated></R>");
  await expect(bucket.files()).rejects.toMatchObject({ isTemporary: false });
});

test.each([
  [503, "SlowDown", true],
  [400, "RequestTimeout", true],
  [400, "BandwidthLimitExceeded", true],
  [409, "ConditionalRequestConflict", true],
  [403, "AccessDenied", false],
  [404, "NoSuchBucket", false],
  [501, "NotImplemented", false],
])("%i %s is temporary: %s", async (status, code, isTemporary) => {
  const s3 = await serveS3();
  s3.fault = (response) => refuse(response, status, code);
  await expect((await storeAt(s3.endpoint)).get("a")).rejects.toMatchObject({ isTemporary });
});

test.each([
  ["EAI_AGAIN", new Error("the cause")],
  ["EHOSTUNREACH", new AggregateError([new Error("the cause")])],
])("the network error %s is temporary, and is explained", async (code, error) => {
  const { endpoint } = await serveS3();
  const lookup = vi.spyOn(dns, "lookup").mockImplementation((...args: unknown[]) => {
    setImmediate(args.at(-1) as (error: Error) => void, Object.assign(error, { code }));
  });
  onTestFinished(() => lookup.mockRestore());
  const store = await storeAt(endpoint.replace("127.0.0.1", "localhost"));
  const message = expect.stringContaining(`the cause [${code}]`);
  await expect(store.get("a")).rejects.toMatchObject({ isTemporary: true, message });
});

test("a slow download goes on while it makes progress, and a trickle ends", async () => {
  const s3 = await serveS3();
  const store = await storeAt(s3.endpoint);
  vi.useFakeTimers({ toFake: ["performance", "setInterval", "clearInterval"] });
  onTestFinished(() => void vi.useRealTimers());
  const downloadFor300s = (bytesASecond: number) => {
    s3.fault = async (response) => {
      for (let part = 0; part < 30; part++) {
        response.write(Buffer.alloc(10 * bytesASecond));
        await new Promise((resolve) => setTimeout(resolve, 2));
        if (response.destroyed || !vi.isFakeTimers()) return;
        vi.advanceTimersByTime(10_000);
      }
      response.end();
    };
    return store.get("a");
  };
  expect((await downloadFor300s(8000))?.length).toBe(300 * 8000);
  await expect(downloadFor300s(1)).rejects.toMatchObject({ isTemporary: true });
});

test.each(["directory", "profile"])("rotated credentials in a %s are used", async (kind) => {
  const s3 = await serveS3();
  const write = (name: string, text: string) => writeFileSync(path.join(folder, name), `${text}\n`);
  const rotate = (key: string) => {
    s3.accessKey = key;
    write("AWS_ACCESS_KEY_ID", key);
    write("AWS_SECRET_ACCESS_KEY", "secret");
    write("profile", `[default]\naws_access_key_id=${key}\naws_secret_access_key=secret`);
  };
  rotate("old");
  if (kind === "profile") {
    vi.stubEnv("AWS_ACCESS_KEY_ID", undefined);
    vi.stubEnv("AWS_SHARED_CREDENTIALS_FILE", path.join(folder, "profile"));
  }
  const { store } = await bucketAt(s3.endpoint, kind === "directory" ? folder : null);
  await store.put("a", Buffer.from("x"));
  rotate("new");
  expect(await store.get("a")).toHaveLength(1);
});
