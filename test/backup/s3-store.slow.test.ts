// The S3 adapter with the real SDK, against a server on loopback that misbehaves on request.

import dns from "node:dns";
import { writeFileSync } from "node:fs";
import path from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { openS3, type UploadSettings } from "../../src/adapters/object-store/open.ts";
import { S3Store } from "../../src/adapters/object-store/s3-store.ts";
import { Subfolder } from "../../src/adapters/object-store/subfolder.ts";
import { openBackupPath } from "../../src/backup/bucket/open.ts";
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
  return openBackupPath(place, { signal, failed: () => undefined }).then(({ first }) => first);
}

test("an object's expiry is that of a rule for current versions", async () => {
  const s3 = await serveS3();
  const { store } = await bucketAt(s3.endpoint);
  const folder = new Subfolder(store, "files");
  await folder.put("a", Buffer.from("x"));
  expect(await folder.expiryOf("a")).toBeNull();
  s3.rule = {};
  expect(await folder.expiryOf("a")).toBe(Date.UTC(2100, 0));
  expect(await folder.expiryOf("missing")).toBeNull();
  s3.rule = { xml: "<NoncurrentVersionExpiration></NoncurrentVersionExpiration>" };
  expect(await folder.expiryOf("a")).toBeNull();
});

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

test.each([
  ["continues where it broke off", "v1", [undefined, "bytes=3-"], "abcdef"],
  ["begins anew if the object was replaced", "v2", [undefined, "bytes=3-", undefined], "ABCdef"],
])("a download %s", async (_, etag, expectedRanges, expected) => {
  const s3 = await serveS3();
  const ranges: unknown[] = [];
  s3.fault = (response) => {
    const { range } = response.req.headers;
    if (ranges.push(range) === 1)
      response.writeHead(206, { etag: "v1", "content-range": "bytes 0-5/6" }).end("abc");
    else if (range === undefined) response.writeHead(200, { etag }).end("ABCdef");
    else response.writeHead(206, { etag, "content-range": "bytes 3-5/6" }).end("def");
  };
  const bytes = await (await bucketAt(s3.endpoint)).store.get("a");
  expect([ranges, Buffer.from(bytes ?? []).toString()]).toEqual([expectedRanges, expected]);
});

test.each([
  [503, { "retry-after": "7" }, "", { isTemporary: true, retryAfterMs: 7000 }],
  [429, {}, "", { isTemporary: true, retryAfterMs: 1000 }],
  [206, { "content-range": "bytes 2-3/4" }, "cd", { isTemporary: true }],
  [200, { "content-type": "text/html" }, "<p>later</p>", { isTemporary: true }],
  [
    403,
    {},
    "<Error><Code>AccessDenied</Code><Message>kms:Decrypt</Message></Error>",
    { message: expect.stringContaining("kms:Decrypt") },
  ],
  [
    403,
    {},
    "<Error><Code>AccessDenied</Code></Error>",
    { message: expect.stringContaining("s3:GetObject") },
  ],
])("the answer %i %j %s is understood", async (status, headers, body, error) => {
  const s3 = await serveS3();
  s3.fault = (response) => response.writeHead(status, headers).end(body);
  await expect((await storeAt(s3.endpoint)).get("a")).rejects.toMatchObject(error);
});

test("a web page is not an empty listing", async () => {
  const s3 = await serveS3();
  s3.fault = (response) =>
    response.setHeader("content-type", "text/html").end("<html><p>later</p></html>");
  await expect((await storeAt(s3.endpoint)).list("", null)).rejects.toThrow("web page");
});

test.each([
  ["application/octet-stream", ""],
  ["application/xml", "<ListAllMyBucketsResult><Buckets/></ListAllMyBucketsResult>"],
  ["application/xml", "<Folder><Name>vault</Name></Folder>"],
  ["application/json", "{}"],
  ["text/plain", "OK"],
])("an answer of type %s with %j is not an empty listing", async (type, body) => {
  const s3 = await serveS3();
  s3.fault = (response) => response.setHeader("content-type", type).end(body);
  await expect((await storeAt(s3.endpoint)).list("", null)).rejects.toThrow("listing it");
});

test.each([
  [400, "AuthorizationHeaderMalformed"],
  [400, "IllegalLocationConstraintException"],
  [307, "TemporaryRedirect"],
])("%i %s without a header that names the region advises setting it", async (status, code) => {
  const s3 = await serveS3();
  s3.fault = (response) => refuse(response, status, code);
  await expect((await storeAt(s3.endpoint)).get("a")).rejects.toThrow("set AWS_REGION");
});

test.each(["ignores", "refuses"])("a server that %s conditions replaces no object", async (how) => {
  const s3 = await serveS3();
  let writes = 0;
  s3.fault = (response) => {
    const { method, headers } = response.req;
    if (method === "GET" && writes === 0) return refuse(response, 404, "NoSuchKey");
    if (how === "refuses" && "if-none-match" in headers)
      return refuse(response, 400, "NotImplemented");
    if (method === "PUT") writes++;
    response.end();
  };
  const store = await storeAt(s3.endpoint);
  const put = () => store.put("a", Buffer.from("x"), true);
  expect([await put(), await put(), writes]).toEqual([true, false, 1]);
});

test("empty variables count as not set", async () => {
  const s3 = await serveS3();
  const file = path.join(folder, "credentials");
  writeFileSync(file, "[default]\naws_access_key_id=first\naws_secret_access_key=secret\n");
  vi.stubEnv("AWS_SHARED_CREDENTIALS_FILE", file);
  vi.stubEnv("AWS_DEFAULT_REGION", "eu-west-9");
  const names =
    "ACCESS_KEY_ID SECRET_ACCESS_KEY SESSION_TOKEN PROFILE REGION ENDPOINT_URL_S3 DEFAULTS_MODE";
  for (const name of names.split(" ")) vi.stubEnv(`AWS_${name}`, "");
  s3.fault = (response) => response.end(response.req.headers.authorization);
  const place = { address: BUCKET, named: "--to", endpoint: null, keyFile: null };
  const store = await openS3(place, new AbortController().signal);
  expect(Buffer.from((await store.get("a")) ?? []).toString()).toMatch(/=first\/\d+\/eu-west-9\//);
});

test("the profile's region signs requests until the server refuses it", async () => {
  const s3 = await serveS3();
  writeFileSync(path.join(folder, "config"), "[default]\nregion = eu-west-9\n");
  vi.stubEnv("AWS_CONFIG_FILE", path.join(folder, "config"));
  const regions: unknown[] = [];
  s3.fault = (response) => {
    if (regions.push(response.req.headers.authorization?.split("/")[2]) > 1) response.end();
    else refuse(response, 400, "AuthorizationHeaderMalformed");
  };
  const store = await storeAt(s3.endpoint);
  for (const key of "ab") await store.get(key);
  expect(regions).toEqual(["eu-west-9", "us-east-1", "us-east-1"]);
});

test.each([100, 3_000_000, 30_000_000])(
  "an upload of %i bytes follows a redirect to another region",
  async (bytes) => {
    const s3 = await serveS3();
    vi.stubEnv("AWS_REGION", "us-east-1");
    s3.region = "eu-west-1";
    const { store } = await bucketAt(s3.endpoint);
    await store.put("a", Buffer.alloc(bytes));
    expect((await s3.store.get("a"))?.length).toBe(bytes);
    delete s3.region;
    s3.fault = (response) => response.end(response.req.headers.authorization);
    expect(Buffer.from((await store.get("a")) ?? []).toString()).toContain("/eu-west-1/");
  },
);

test.each(["eu-west-1", "not/a.region"])(
  "endless redirects to %s end with advice",
  async (region) => {
    const s3 = await serveS3();
    vi.stubEnv("AWS_REGION", "us-east-1");
    s3.fault = (response) =>
      refuse(response.setHeader("x-amz-bucket-region", region), 301, "PermanentRedirect");
    const { store } = await bucketAt(s3.endpoint);
    await expect(store.put("a", Buffer.from("x"))).rejects.toThrow("another region");
  },
);

test("a large upload reaches a server that ignores Expect", async () => {
  const s3 = await serveS3();
  vi.stubEnv("AWS_REGION", "us-east-1");
  s3.isExpectIgnored = true;
  await (await storeAt(s3.endpoint)).put("a", Buffer.alloc(3_000_000));
  expect((await s3.store.get("a"))?.length).toBe(3_000_000);
});

test("an upload has the host, encryption and storage class of the settings", async () => {
  const s3 = await serveS3();
  const lookup = vi.spyOn(dns, "lookup").mockImplementation((...args: unknown[]) => {
    setImmediate(args.at(-1) as (...all: unknown[]) => void, null, [
      { address: "127.0.0.1", family: 4 },
    ]);
  });
  onTestFinished(() => lookup.mockRestore());
  const endpoint = s3.endpoint.replace("127.0.0.1", "{bucket}.localhost");
  const open = (uploads: UploadSettings) =>
    openS3({ address: BUCKET, named: "--to", endpoint, keyFile: null, uploads }, signal);
  const seen: object[] = [];
  s3.fault = (response) => seen.push(response.end().req.headers);
  const store = await open({ s3Encryption: "aws:kms=alias/a", s3StorageClass: "GLACIER_IR" });
  await store.put("a", Buffer.from("x"));
  expect(seen).toMatchObject([
    {
      host: expect.stringMatching(/^vault\.localhost:/),
      "x-amz-content-sha256": expect.stringMatching(/^2d7116/),
      "x-amz-server-side-encryption": "aws:kms",
      "x-amz-server-side-encryption-aws-kms-key-id": "alias/a",
      "x-amz-storage-class": "GLACIER_IR",
    },
  ]);
  await expect(open({ s3Encryption: "yes" })).rejects.toThrow("s3-encryption");
  await expect(open({ s3StorageClass: "GLACIER" })).rejects.toThrow("read at once");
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
