// A path in a bucket of S3, or of a server that speaks its protocol. The AWS SDK is an optional
// dependency, loaded on first use: most commands do not need it.
//
// It uses only requests that all such servers know: no multipart uploads, no deletes of several
// objects, and no checksums in trailers, which many refuse.

import { createHash } from "node:crypto";
import { Readable } from "node:stream";
import { finished } from "node:stream/promises";
import type { S3Client, S3ClientConfig } from "@aws-sdk/client-s3";
import { concat } from "../../base/encoding/bytes.ts";
import { inRounds } from "./object-cipher.ts";
import {
  type ObjectPage,
  type ObjectStore,
  type RangeStore,
  StoreError,
  type Watch,
} from "./object-store.ts";

type Sdk = typeof import("@aws-sdk/client-s3");

export interface S3Place {
  readonly bucket: string;
  /** Without a slash at either end; may be empty. */
  readonly path: string;
  /** URL of a server other than Amazon's; null for Amazon's. */
  readonly endpoint: string | null;
}

export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

export interface S3Options {
  /** Called for every request. Absent: the environment, a profile or a role has them. */
  readonly credentials?: () => S3Credentials;
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Aborts requests. */
  readonly signal: AbortSignal;
}

const CONNECT_MS = 10_000;
/** A connection that is silent for this long is closed. */
const SILENT_MS = 30_000;
/** Each byte that a request moves extends its time limit, as if it went at this speed. */
const BYTES_A_MS_MIN = 4;
const BEYOND_THE_END = 416;
const NOT_IMPLEMENTED = 501;
const KEYS_MAX = 1000;
/** About the size of a full page of a listing. */
const PAGE_BYTES = 400 * KEYS_MAX;

/** s3://bucket/path as its parts; null if it is no such address. */
export function s3PlaceOf(address: string, endpoint: string | null): S3Place | null {
  const [, bucket, path = ""] = /^s3:\/\/([a-z0-9][a-z0-9._-]{1,62})(\/.*)?$/.exec(address) ?? [];
  if (bucket === undefined) return null;
  return { bucket, path: path.replace(/^\/+|\/+$/g, ""), endpoint };
}

export class S3Store implements ObjectStore, RangeStore {
  readonly name: string;
  readonly #sdk: Sdk;
  readonly #config: S3ClientConfig;
  #client: S3Client;
  readonly #bucket: string;
  readonly #prefix: string;
  readonly #signal: AbortSignal;
  /**
   * Whether the server supports creating an object only if it does not exist; false after it
   * refused.
   */
  #isConditional = true;

  private constructor(sdk: Sdk, { bucket, path, endpoint }: S3Place, options: S3Options) {
    this.name = `s3://${bucket}${path === "" ? "" : `/${path}`}`;
    this.#sdk = sdk;
    this.#bucket = bucket;
    this.#prefix = path === "" ? "" : `${path}/`;
    this.#signal = options.signal;
    this.#config = configOf(endpoint, options);
    this.#client = new sdk.S3Client(this.#config);
  }

  static async open(place: S3Place, options: S3Options): Promise<S3Store> {
    let sdk: Sdk;
    // The installed version supports every Node that this package does.
    process.env["AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED"] ??= "true";
    try {
      sdk = await import("@aws-sdk/client-s3");
    } catch (error) {
      const remedy = "install it beside cairnlog: npm install @aws-sdk/client-s3";
      throw new StoreError(`s3:// needs the package @aws-sdk/client-s3; ${remedy}`, false, error);
    }
    return new S3Store(sdk, place, options);
  }

  get(key: string): Promise<Uint8Array | null> {
    return this.#download(key, null);
  }

  read(key: string, position: number, length: number, watch: Watch): Promise<Uint8Array | null> {
    return this.#download(key, [position, position + length], watch);
  }

  async #download(
    key: string,
    range: readonly [start: number, end: number] | null,
    watch?: Watch,
  ): Promise<Uint8Array | null> {
    const part = range === null ? {} : { Range: `bytes=${range[0]}-${range[1] - 1}` };
    const command = new this.#sdk.GetObjectCommand({ ...this.#at(key), ...part });
    try {
      return await this.#request(0, watch, async (abortSignal, moved) => {
        const answer = await this.#client.send(command, { abortSignal });
        const { Body: body, ContentLength: length, ContentRange: sent } = answer;
        const bytes = await download(body as Readable, moved);
        if (length !== undefined && length !== bytes.length)
          throw new StoreError(`the answer has ${bytes.length} of ${length} bytes`, true);
        // A server may answer a range with the whole object.
        return range === null || sent !== undefined ? bytes : bytes.slice(...range);
      });
    } catch (error) {
      if (nameOf(error) === "NoSuchKey") return null;
      if (statusOf(error) === BEYOND_THE_END) return new Uint8Array(0);
      throw this.#described(`reading ${key}`, error);
    }
  }

  /** The body is a stream, because the SDK would hash an array in one step of the event loop. */
  async write(key: string, parts: readonly Uint8Array[], watch: Watch): Promise<void> {
    const md5 = createHash("md5");
    await inRounds(parts, (part) => md5.update(part));
    const bytes = parts.reduce((sum, part) => sum + part.length, 0);
    const input = { ...this.#at(key), ContentLength: bytes, ContentMD5: md5.digest("base64") };
    try {
      await this.#request(bytes, watch, (abortSignal) => {
        const body = Readable.from(watched(parts, watch), { objectMode: false });
        const command = new this.#sdk.PutObjectCommand({ ...input, Body: body });
        return this.#client.send(command, { abortSignal });
      });
    } catch (error) {
      // The SDK gives no verdict on a stream.
      const status = statusOf(error);
      const mayPass = status < 300 || status === 429 || status >= 500;
      if (mayPass && ADVICE[nameOf(error)] === undefined) retryable.add(Object(error));
      throw this.#described(`writing ${key}`, error);
    }
  }

  async put(key: string, bytes: Uint8Array, isNew = false): Promise<boolean> {
    if (isNew && !this.#isConditional && (await this.get(key)) !== null) return false;
    const condition = isNew && this.#isConditional ? { IfNoneMatch: "*" } : {};
    // Buckets with Object Lock require a checksum, and this one needs no trailer.
    const checksum = { ContentMD5: createHash("md5").update(bytes).digest("base64") };
    const input = { ...this.#at(key), Body: bytes, ...checksum, ...condition };
    const command = new this.#sdk.PutObjectCommand(input);
    try {
      await this.#request(bytes.length, undefined, (abortSignal) => {
        return this.#client.send(command, { abortSignal });
      });
      return true;
    } catch (error) {
      if (statusOf(error) === 412) return false;
      if (isNew && this.#isConditional && statusOf(error) === NOT_IMPLEMENTED) {
        this.#isConditional = false;
        return this.put(key, bytes, isNew);
      }
      throw this.#described(`writing ${key}`, error);
    }
  }

  async list(prefix: string, token: string | null, watch?: Watch): Promise<ObjectPage> {
    const command = new this.#sdk.ListObjectsV2Command({
      Bucket: this.#bucket,
      Prefix: this.#prefix + prefix,
      ...(token === null ? {} : { ContinuationToken: token }),
      MaxKeys: KEYS_MAX,
    });
    try {
      const page = await this.#request(PAGE_BYTES, watch, (abortSignal) => {
        return this.#client.send(command, { abortSignal });
      });
      const { Contents: found = [], IsTruncated: hasMore, NextContinuationToken: next = "" } = page;
      const objects = found.map(({ Key: key = "", Size: bytes = 0, LastModified: written }) => {
        const writtenMs = written?.getTime() ?? 0;
        return { key: key.slice(this.#prefix.length), bytes, writtenMs };
      });
      if (hasMore !== true) return { objects, next: null };
      if (next !== "" && next !== token) return { objects, next };
      throw new StoreError("the server truncated the listing without a new token", false);
    } catch (error) {
      throw this.#described("listing it", error);
    }
  }

  async remove(key: string, watch?: Watch): Promise<void> {
    const command = new this.#sdk.DeleteObjectCommand(this.#at(key));
    try {
      await this.#request(0, watch, (abortSignal) => this.#client.send(command, { abortSignal }));
    } catch (error) {
      if (nameOf(error) !== "NoSuchKey") throw this.#described(`deleting ${key}`, error);
    }
  }

  close(): void {
    this.#client.destroy();
  }

  #at(key: string): { Bucket: string; Key: string } {
    return { Bucket: this.#bucket, Key: this.#prefix + key };
  }

  /** A client keeps the credentials that it has found. After a refusal, a new one looks again. */
  async #request<Result>(
    bytes: number,
    watch: Watch | undefined,
    attempt: Attempt<Result>,
  ): Promise<Result> {
    const run = () => (watch ? attempt(watch.signal, watch.moved) : this.#limited(bytes, attempt));
    try {
      return await run();
    } catch (error) {
      if (![400, 401, 403].includes(statusOf(error)) || isTemporary(error)) throw error;
      const { requestHandler, systemClockOffset } = this.#client.config;
      this.#client = new this.#sdk.S3Client({ ...this.#config, requestHandler, systemClockOffset });
      return run();
    }
  }

  /** Ends an attempt that trickles. `bytes` are those whose progress the SDK does not show. */
  async #limited<Result>(bytes: number, attempt: Attempt<Result>): Promise<Result> {
    this.#signal.throwIfAborted();
    const over = new AbortController();
    const abort = () => over.abort();
    let deadlineMs = performance.now() + 2 * SILENT_MS;
    const moved = (more: number) => {
      deadlineMs += more / BYTES_A_MS_MIN;
    };
    moved(bytes);
    const timer = setInterval(() => performance.now() > deadlineMs && abort(), SILENT_MS);
    this.#signal.addEventListener("abort", abort);
    try {
      return await attempt(over.signal, moved);
    } catch (error) {
      if (!over.signal.aborted) throw error;
      throw new StoreError(`timed out: slower than ${BYTES_A_MS_MIN} kB/s`, true, error);
    } finally {
      clearInterval(timer);
      this.#signal.removeEventListener("abort", abort);
    }
  }

  #described(doing: string, error: unknown): Error {
    if (this.#signal.aborted) return this.#signal.reason;
    const status = statusOf(error);
    const name = nameOf(error);
    const why = ADVICE[name] ?? plain(error as Error);
    const code = [name, status === 0 ? "" : status].filter((part) => part !== "").join(" ");
    return new StoreError(`${this.name}: ${doing}: ${why} [${code}]`, isTemporary(error), error);
  }
}

type Attempt<Result> = (signal: AbortSignal, moved: (bytes: number) => void) => Promise<Result>;

function* watched(parts: readonly Uint8Array[], { moved }: Watch): Generator<Uint8Array> {
  for (const part of parts) {
    yield part;
    moved();
  }
}

async function download(body: Readable, moved: (bytes: number) => void): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  // PERF: iterating over the stream would copy the parts that arrive together.
  body.on("data", (part: Uint8Array) => {
    parts.push(part);
    moved(part.length);
  });
  try {
    await finished(body);
  } catch (error) {
    throw new StoreError(`the answer was cut off: ${plain(error as Error)}`, true, error);
  }
  return concat(parts);
}

/** The errors that the SDK would have retried. */
const retryable = new WeakSet<object>();

/** Only notes the SDK's verdict. RetryingStore retries, also downloads that break off. */
const RETRY_STRATEGY: NonNullable<S3ClientConfig["retryStrategy"]> = {
  acquireInitialRetryToken: async () => ({ getRetryCount: () => 0, getRetryDelay: () => 0 }),
  refreshRetryTokenForRetry: async (_, { error, errorType }) => {
    if (error !== undefined && errorType !== "CLIENT_ERROR") retryable.add(error);
    throw error;
  },
  recordSuccess: () => undefined,
};

const ignore = (): void => undefined;

function configOf(
  endpoint: string | null,
  { environment, credentials: read }: S3Options,
): S3ClientConfig {
  const { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret } = environment;
  const { AWS_SESSION_TOKEN: token, AWS_PROFILE: profile } = environment;
  const region = environment["AWS_REGION"] ?? environment["AWS_DEFAULT_REGION"];
  const isGiven = id !== undefined && secret !== undefined && profile === undefined;
  const credentials = {
    accessKeyId: id ?? "",
    secretAccessKey: secret ?? "",
    ...(token === undefined ? {} : { sessionToken: token }),
  };
  return {
    retryStrategy: RETRY_STRATEGY,
    // Without a logger the SDK prints a warning for each stream that fails.
    logger: { debug: ignore, info: ignore, warn: ignore, error: ignore },
    requestHandler: { connectionTimeout: CONNECT_MS, socketTimeout: SILENT_MS },
    requestChecksumCalculation: "WHEN_REQUIRED",
    responseChecksumValidation: "WHEN_REQUIRED",
    // Otherwise the SDK looks for files and roles, as all programs with it do.
    ...(isGiven ? { credentials } : { ignoreCache: true }),
    // The SDK asks again for credentials that have expired.
    ...(read === undefined
      ? {}
      : { credentials: async () => ({ ...read(), expiration: new Date() }) }),
    ...(region === undefined ? {} : { region }),
    // Other servers rarely have a host name for each bucket, and any region.
    ...(endpoint === null
      ? { followRegionRedirects: true }
      : { endpoint, forcePathStyle: true, region: region ?? "us-east-1" }),
  };
}

const UNTRUSTED =
  "the server's certificate is not of a known authority: set NODE_EXTRA_CA_CERTS to a file with it";

/** What to do about errors that operators cause, by the names that S3 gives them. */
const ADVICE: Readonly<Record<string, string>> = {
  NoSuchBucket: "the bucket does not exist",
  AccessDenied:
    "access denied: the key or role needs s3:ListBucket, s3:GetObject, s3:PutObject and, to " +
    "delete old backups or records, s3:DeleteObject",
  InvalidAccessKeyId: "the server does not know the access key",
  SignatureDoesNotMatch: "the secret key is wrong",
  ExpiredToken: "the credentials have expired",
  PermanentRedirect: "the bucket is in another region: set AWS_REGION",
  EPROTO: "the server does not speak TLS at this port: begin the endpoint with http://",
  DEPTH_ZERO_SELF_SIGNED_CERT: UNTRUSTED,
  SELF_SIGNED_CERT_IN_CHAIN: UNTRUSTED,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNTRUSTED,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNTRUSTED,
  RequestTimeTooSkewed: "the clock of this machine is wrong",
  CredentialsProviderError:
    "no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, a profile, or a role",
};

/** An error message without the parts that are about the SDK itself. */
function plain(error: Error): string {
  // Each address of the host has failed.
  if (error instanceof AggregateError) return error.errors.map(plain).join(", ");
  return error.message.replace(/^@smithy\/\S+ - | \(configured by .*$/g, "");
}

function isTemporary(error: unknown): boolean {
  if (error instanceof StoreError) return error.isTemporary;
  const status = statusOf(error);
  if (status === NOT_IMPLEMENTED) return false;
  if (retryable.has(Object(error))) return true;
  if (ADVICE[nameOf(error)] !== undefined) return false;
  // Beyond the SDK's list: a proxy's timeout, and a conflict of two conditional writes.
  if (status >= 300) return status === 408 || status === 409;
  // The answer was garbled, or this machine's network is down.
  return "$response" in Object(error) || "syscall" in Object(error);
}

function statusOf(error: unknown): number {
  const { $metadata } = (error ?? {}) as { $metadata?: { httpStatusCode?: number } };
  return $metadata?.httpStatusCode ?? 0;
}

function nameOf(error: unknown): string {
  const { name = "", code } = (error ?? {}) as { name?: string; code?: unknown };
  return typeof code === "string" ? code : name;
}
