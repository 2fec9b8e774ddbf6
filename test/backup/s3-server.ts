// A MemoryStore behind as much of S3's protocol as Cairn uses, on loopback. It serves one bucket.

import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { onTestFinished, vi } from "vitest";
import { MemoryStore } from "./memory-store.ts";

export const BUCKET = "s3://vault";
const EXPIRY = 'expiry-date="Fri, 01 Jan 2100 00:00:00 GMT", rule-id="tidy%20up"';

export interface S3Server {
  readonly endpoint: string;
  readonly store: MemoryStore;
  /** The only access key that is accepted. */
  accessKey: string;
  /** Requests for other regions are redirected, before their bodies are read. */
  region?: string;
  /** It never sends "100 Continue". */
  isExpectIgnored?: boolean;
  /** A lifecycle rule, which answers name unless it is unannounced. With `xml`, the bucket has versions, and shows the rule. */
  rule?: { readonly xml?: string; readonly isUnannounced?: true } | undefined;
  /** Answers in place of the store. */
  fault: ((response: ServerResponse) => void) | null;
}

export function refuse(response: ServerResponse, status: number, code: string): void {
  response.writeHead(status).end(`<Error><Code>${code}</Code></Error>`);
}

/** Answers as Amazon does, unless the request is signed for `region`. */
export function isRedirected(response: ServerResponse, region: string): boolean {
  if (response.req.headers.authorization?.includes(`/${region}/s3/`)) return false;
  response.setHeader("x-amz-bucket-region", region);
  refuse(response, 301, "PermanentRedirect");
  return true;
}

/** Until the test ends, the environment leads the SDK to this server and nowhere else. */
export async function serveS3(store = new MemoryStore()): Promise<S3Server> {
  const server = createServer((request, response) => void answer(s3, request, response));
  server.on("checkContinue", (request, response) => server.emit("request", request, response));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const s3: S3Server = { endpoint, store, accessKey: "first", fault: null };
  for (const name of Object.keys(process.env)) {
    if (name.startsWith("AWS_")) vi.stubEnv(name, undefined);
  }
  vi.stubEnv("AWS_ENDPOINT_URL", endpoint);
  vi.stubEnv("AWS_ACCESS_KEY_ID", s3.accessKey);
  vi.stubEnv("AWS_SECRET_ACCESS_KEY", "secret");
  vi.stubEnv("AWS_EC2_METADATA_DISABLED", "true");
  vi.stubEnv("AWS_CONFIG_FILE", "/dev/null");
  vi.stubEnv("AWS_SHARED_CREDENTIALS_FILE", "/dev/null");
  onTestFinished(() => {
    vi.unstubAllEnvs();
    server.close().closeAllConnections();
  });
  return s3;
}

export async function answer(s3: S3Server, request: IncomingMessage, response: ServerResponse) {
  const { store, fault, accessKey } = s3;
  const { pathname, searchParams: query } = new URL(request.url ?? "", s3.endpoint);
  const key = pathname.split("/").slice(2).join("/");
  if (s3.region !== undefined && isRedirected(response, s3.region)) return;
  if ("expect" in request.headers && s3.isExpectIgnored !== true) response.writeContinue();
  const body = await request.toArray().then(Buffer.concat, () => null);
  if (body === null) return response.destroy();
  if (fault !== null) return fault(response);
  if (request.headers.authorization?.includes(`Credential=${accessKey}/`) !== true) {
    return refuse(response, 403, "InvalidAccessKeyId");
  }
  if (query.has("lifecycle")) {
    if (s3.rule === undefined) return refuse(response, 404, "NoSuchLifecycleConfiguration");
    if (!s3.rule.xml) return refuse(response, 403, "AccessDenied");
    const rule = `<Rule><ID>tidy up</ID><Status>Enabled</Status>${s3.rule.xml}</Rule>`;
    return response.end(`<LifecycleConfiguration>${rule}</LifecycleConfiguration>`);
  }
  if (s3.rule !== undefined && !s3.rule.isUnannounced)
    response.setHeader("x-amz-expiration", EXPIRY);
  if (s3.rule?.xml !== undefined) response.setHeader("x-amz-version-id", "1");
  if (query.has("list-type")) return response.end(await listing(store, query));
  if (request.method === "PUT") {
    // As a bucket with Object Lock does.
    if (!("content-md5" in request.headers)) return refuse(response, 400, "InvalidRequest");
    const isWritten = await store.put(key, body, "if-none-match" in request.headers);
    return isWritten ? response.end() : refuse(response, 412, "PreconditionFailed");
  }
  if (request.method === "DELETE") return store.remove(key).then(() => response.end());
  const found = await store.get(key);
  if (found === null) return refuse(response, 404, "NoSuchKey");
  const [first, last = found.length] = request.headers.range?.match(/\d+/g)?.map(Number) ?? [];
  if (first === undefined) return response.end(found);
  if (first >= found.length) return refuse(response, 416, "InvalidRange");
  const part = found.subarray(first, last + 1);
  response.setHeader("content-range", `bytes ${first}-${first + part.length - 1}/${found.length}`);
  response.statusCode = 206;
  return response.end(part);
}

async function listing(store: MemoryStore, query: URLSearchParams): Promise<string> {
  const tag = (name: string, text: unknown) => `<${name}>${text}</${name}>`;
  const token = query.get("continuation-token")?.slice(1) ?? null;
  const { objects, next } = await store.list(query.get("prefix") ?? "", token);
  const rows = objects.map(({ key, bytes, writtenMs }) => {
    const written = tag("LastModified", new Date(writtenMs).toISOString());
    return tag("Contents", tag("Key", key) + tag("Size", bytes) + written);
  });
  rows.push(tag("IsTruncated", next !== null));
  if (next !== null) rows.push(tag("NextContinuationToken", `t${next}`));
  return tag("ListBucketResult", rows.join(""));
}
