// A path in a bucket of S3, or of a server that speaks its protocol. The AWS SDK is an optional
// dependency, loaded on first use: most commands do not need it.
//
// It uses only requests that all such servers know: no multipart uploads, no deletes of several
// objects, and no checksums in trailers, which many refuse.

import https from "node:https";
import type {
  PutObjectCommandInput,
  PutObjectOutput,
  S3Client,
  S3ClientConfig,
} from "@aws-sdk/client-s3";
import { concat } from "../../core/base/encoding/bytes.ts";
import { http } from "../node-http.ts";
import { lookup } from "../sockets/name-lookups.ts";
import { chunksOf, hashOf } from "./object-cipher.ts";
import {
  type ObjectPage,
  type ObjectStore,
  PartialRead,
  type RangeStore,
  StoreError,
  type Watch,
} from "./object-store.ts";
import { receive } from "./s3-download.ts";
import { BucketLifecycle, type ObjectFacts, type ReadRules } from "./s3-lifecycle.ts";
import { uploadBody } from "./s3-upload.ts";
import { SilenceLimit } from "./silence-limit.ts";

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

/** What each upload asks the server for. */
export type UploadOptions = Pick<
  PutObjectCommandInput,
  "ServerSideEncryption" | "SSEKMSKeyId" | "StorageClass"
>;

export interface S3Options {
  readonly uploads?: UploadOptions;
  /** Called for every request. Absent: the environment, a profile or a role has them. */
  readonly credentials?: () => S3Credentials;
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Aborts requests. */
  readonly signal: AbortSignal;
  /** Called when an object was read that the bucket will delete, with the rule and the date. */
  readonly expires?: ((expiry: string) => void) | undefined;
}

/** The first limit for requests whose caller brings no watch. */
const SILENT_MS = 30_000;
const RETRY_AFTER_MS_MAX = 60_000;
/** Most servers other than Amazon's accept it. */
const ANY_REGION = "us-east-1";
/** In an endpoint, it asks for the bucket's own host name. */
const BUCKET_HOST = "//{bucket}.";
const NOT_FOUND = 404;
const TOO_MANY_REQUESTS = 429;
const BEYOND_THE_END = 416;
const NOT_IMPLEMENTED = 501;
const KEYS_MAX = 1000;

/** s3://bucket/path as its parts; null if it is no such address. */
export function s3PlaceOf(address: string, endpoint: string | null): S3Place | null {
  const [, bucket, path = ""] = /^s3:\/\/([a-z0-9][a-z0-9._-]{1,62})(\/.*)?$/.exec(address) ?? [];
  if (bucket === undefined) return null;
  return { bucket, path: path.replace(/^\/+|\/+$/g, ""), endpoint };
}

export class S3Store implements ObjectStore, RangeStore {
  readonly name: string;
  readonly #sdk: Sdk;
  #config: S3ClientConfig;
  /** Null unless a profile has named the region for a server other than Amazon's. */
  #profileRegion: string | null = null;
  readonly #uploads: UploadOptions;
  readonly #limit = new SilenceLimit("timed out: the server", SILENT_MS);
  #client: S3Client;
  readonly #bucket: string;
  readonly #prefix: string;
  readonly #signal: AbortSignal;
  readonly #expires: S3Options["expires"];
  readonly #lifecycle: BucketLifecycle;
  /**
   * Whether the server supports creating an object only if it does not exist; false after it
   * refused.
   */
  #isConditional = true;
  /** The key of the last object that `write` refused for a lifecycle rule. Retries check it instead of uploading. */
  #expiringKey: string | null = null;

  private constructor(sdk: Sdk, { bucket, path, endpoint }: S3Place, options: S3Options) {
    this.name = `s3://${bucket}${path === "" ? "" : `/${path}`}`;
    this.#sdk = sdk;
    this.#bucket = bucket;
    this.#prefix = path === "" ? "" : `${path}/`;
    this.#signal = options.signal;
    this.#expires = options.expires;
    this.#lifecycle = new BucketLifecycle(
      endpoint === null ? null : (signal) => this.#readRules(signal),
    );
    this.#uploads = options.uploads ?? {};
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
    const store = new S3Store(sdk, place, options);
    if (place.endpoint !== null && store.#config.region === undefined) {
      store.#profileRegion = await regionOfProfile().catch(() => null);
      store.#renewClient({ ...store.#config, region: store.#profileRegion ?? ANY_REGION });
    }
    return store;
  }

  get(key: string, download: PartialRead = new PartialRead()): Promise<Uint8Array | null> {
    return this.read(key, 0, Infinity, undefined, download);
  }

  async read(
    key: string,
    position: number,
    length: number,
    watch: Watch | undefined,
    download: PartialRead,
  ): Promise<Uint8Array | null> {
    const [start, end] = [position + download.bytes, position + length];
    const last = end === Infinity ? "" : end - 1;
    const range = start === 0 && last === "" ? {} : { Range: `bytes=${start}-${last}` };
    const command = new this.#sdk.GetObjectCommand({ ...this.#at(key), ...range });
    try {
      if (start < end)
        await this.#request(watch, async (own) => {
          const answer = await this.#client.send(command, { abortSignal: own.signal });
          await receive(answer, [start, end], download, own);
          // The object has arrived, so a failure to read the rules must not fail the read.
          const expiry = this.#expires && (await this.#findExpiry(key, answer, own).catch(ignore));
          if (expiry) this.#expires?.(expiry);
        });
    } catch (error) {
      if (nameOf(error) === "NoSuchKey") return null;
      if (statusOf(error) !== BEYOND_THE_END) throw this.#described(`reading ${key}`, error);
      // The part that has arrived may be of a longer, earlier version.
      download.continueWith("shorter");
    }
    return concat(download.parts);
  }

  /** Fails if the bucket will delete the object, because it may become the only copy of its records. */
  async write(key: string, parts: readonly Uint8Array[], watch: Watch): Promise<void> {
    if (this.#expiringKey !== null) {
      const command = new this.#sdk.HeadObjectCommand(this.#at(this.#expiringKey));
      const sent = this.#client.send(command, { abortSignal: watch.signal });
      await this.#refuseExpiry(this.#expiringKey, await sent.catch(() => ({})), watch);
      this.#expiringKey = null;
    }
    const answer = await this.#upload(key, parts, {}, watch).catch((error: unknown) => {
      throw this.#described(`writing ${key}`, error);
    });
    await this.#refuseExpiry(key, answer, watch).catch((error: unknown) => {
      this.#expiringKey = key;
      throw error;
    });
  }

  async #refuseExpiry(key: string, facts: ObjectFacts, watch: Watch): Promise<void> {
    const expiry = await this.#findExpiry(key, facts, watch);
    if (expiry === null) return;
    this.#lifecycle.forget();
    const what = `a lifecycle rule would delete offloaded records (${expiry})`;
    throw new StoreError(`${this.name}: ${what}: let it expire only old versions`, false);
  }

  async expiryOf(key: string): Promise<number | null> {
    const command = new this.#sdk.HeadObjectCommand(this.#at(key));
    try {
      const expiry = await this.#request(undefined, async (own) =>
        this.#findExpiry(key, await this.#client.send(command, { abortSignal: own.signal }), own),
      );
      return Date.parse(/expiry-date="(.*?)"/.exec(expiry ?? "")?.[1] ?? "") || null;
    } catch (error) {
      if (isTemporary(error)) throw this.#described(`reading ${key}`, error);
      return null;
    }
  }

  get areRulesUnknown(): boolean {
    return this.#lifecycle.isUnknown;
  }

  #findExpiry(key: string, facts: ObjectFacts, { signal }: Watch): Promise<string | null> {
    return this.#lifecycle.findExpiry(this.#prefix + key, facts, signal);
  }

  async #readRules(abortSignal: AbortSignal): ReturnType<ReadRules> {
    const command = new this.#sdk.GetBucketLifecycleConfigurationCommand({ Bucket: this.#bucket });
    try {
      return (await this.#client.send(command, { abortSignal })).Rules ?? [];
    } catch (error) {
      if (abortSignal.aborted || isTemporary(error))
        throw this.#described("reading its lifecycle rules", error);
      // The bucket has no rules, or the server knows no such thing.
      return [NOT_FOUND, NOT_IMPLEMENTED].includes(statusOf(error)) ? [] : null;
    }
  }

  async put(key: string, bytes: Uint8Array, isNew = false): Promise<boolean> {
    // Some servers ignore the condition of a write.
    if (isNew && (await this.get(key)) !== null) return false;
    const isConditional = isNew && this.#isConditional;
    const parts = await chunksOf([bytes]);
    const signed = { "x-amz-content-sha256": (await hashOf("sha256", parts)).toString("hex") };
    try {
      await this.#upload(key, parts, { ...signed, ...(isConditional && { "if-none-match": "*" }) });
      return true;
    } catch (error) {
      if (statusOf(error) === 412) return false;
      const isUnknown =
        statusOf(error) === NOT_IMPLEMENTED ||
        /^(NotImplemented|InvalidArgument)$/.test(nameOf(error));
      if (!isConditional || !isUnknown) throw this.#described(`writing ${key}`, error);
      await this.put(key, bytes);
      this.#isConditional = false;
      return true;
    }
  }

  async #upload(
    key: string,
    parts: readonly Uint8Array[],
    headers: Readonly<Record<string, string>>,
    watch?: Watch,
  ): Promise<PutObjectOutput> {
    const input = {
      ...this.#at(key),
      ...this.#uploads,
      ContentLength: parts.reduce((sum, part) => sum + part.length, 0),
      // Buckets with Object Lock require a checksum, and this one needs no trailer.
      ContentMD5: (await hashOf("md5", parts)).toString("base64"),
    };
    try {
      return await this.#request(watch, (own) => {
        const command = new this.#sdk.PutObjectCommand({ ...input, Body: uploadBody(parts, own) });
        command.middlewareStack.add(
          (next) => (args) => {
            Object.assign((args.request as { headers: object }).headers, headers);
            return next(args);
          },
          { step: "build" },
        );
        return this.#client.send(command, { abortSignal: own.signal });
      });
    } catch (error) {
      // The SDK gives no verdict on a stream.
      const status = statusOf(error);
      const mayPass =
        status < 300 ||
        status === TOO_MANY_REQUESTS ||
        status >= 500 ||
        /Timeout|Throttl|LimitExceeded/.test(nameOf(error));
      if (mayPass && ADVICE[nameOf(error)] === undefined) retryable.add(Object(error));
      throw error;
    }
  }

  async list(prefix: string, token: string | null, watch?: Watch): Promise<ObjectPage> {
    const command = new this.#sdk.ListObjectsV2Command({
      Bucket: this.#bucket,
      Prefix: this.#prefix + prefix,
      ...(token === null ? {} : { ContinuationToken: token }),
      MaxKeys: KEYS_MAX,
    });
    // The SDK reads any other answer as an empty listing, after which an empty node would bootstrap.
    command.middlewareStack.add((next) => async (args) => {
      const answer = await next(args);
      const { headers } = answer.response as { headers: Record<string, string> };
      const { IsTruncated, KeyCount, Contents } = answer.output;
      if ((IsTruncated ?? KeyCount ?? Contents) === undefined)
        throw new StoreError(
          headers["content-type"]?.startsWith("text/html") ? WEB_PAGE : NO_LISTING,
          true,
        );
      return answer;
    });
    try {
      const page = await this.#request(watch, ({ signal: abortSignal }) => {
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
      await this.#request(watch, ({ signal: abortSignal }) =>
        this.#client.send(command, { abortSignal }),
      );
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

  /** Makes a second attempt with a new client after a refusal or a redirect. */
  async #request<Result>(
    watch: Watch | undefined,
    attempt: (watch: Watch) => Promise<Result>,
  ): Promise<Result> {
    if (watch === undefined)
      return this.#limit.run(this.#signal, (own) => this.#request(own, attempt));
    const used = this.#config;
    // A refused upload keeps its connection until it is aborted.
    const first = new AbortController();
    watch.signal.throwIfAborted();
    watch.signal.addEventListener("abort", () => first.abort());
    try {
      return await attempt({ ...watch, signal: first.signal });
    } catch (error) {
      const config = this.#configAfter(error, used);
      if (config === null) throw error;
      first.abort();
      this.#renewClient(config);
      return attempt(watch);
    }
  }

  /** The settings with which a new client may succeed after this error, or null. */
  #configAfter(error: unknown, used: S3ClientConfig): S3ClientConfig | null {
    // The SDK could follow the redirect itself, but would send a body that it has already used up.
    const named = bucketRegionOf(error);
    if (named !== null && named !== used.region) return { ...used, region: named };
    // A client keeps the credentials that it has found. A new one looks again.
    const isRefused = [400, 401, 403].includes(statusOf(error)) && !isTemporary(error);
    if (!isRefused || nameOf(error) === "InvalidObjectState") return null;
    // The profile may be meant for Amazon, so a server that refuses its region gets the usual one.
    const region = used.region === ANY_REGION ? this.#profileRegion : ANY_REGION;
    const isOfRegion =
      this.#profileRegion !== null && /Region|Authorization|Signature/.test(nameOf(error));
    return isOfRegion && region !== null ? { ...used, region } : this.#config;
  }

  #renewClient(config: S3ClientConfig): void {
    const { requestHandler, systemClockOffset } = this.#client.config;
    this.#config = config;
    this.#client = new this.#sdk.S3Client({ ...config, requestHandler, systemClockOffset });
  }

  #described(doing: string, error: unknown): Error {
    if (this.#signal.aborted) return this.#signal.reason;
    const status = statusOf(error);
    const name = nameOf(error);
    const said = plain(error as Error);
    // Only the server knows which right or rule has refused the request.
    const hasReason =
      name === "AccessDenied" && !/^(access denied\.?|unknown(error)?|)$/i.test(said);
    // This error names the expected region, if that is its cause.
    const remedy =
      name === "AuthorizationHeaderMalformed" ? "; set AWS_REGION to the server's region" : "";
    const why = hasReason ? `access denied: ${said}` : (ADVICE[name] ?? said + remedy);
    const code = [name, status === 0 ? "" : status].filter((part) => part !== "").join(" ");
    return new StoreError(
      `${this.name}: ${doing}: ${why} [${code}]`,
      isTemporary(error),
      error,
      retryAfterMsOf(error),
    );
  }
}

/** The SDK's own search would go on to ask Amazon's metadata service. */
async function regionOfProfile(): Promise<string | null> {
  const { loadConfig } = await import("@smithy/core/config");
  return loadConfig<string | null>({
    environmentVariableSelector: () => undefined,
    configFileSelector: (profile) => profile["region"],
    default: null,
  })();
}

/** The region to which the server redirects, or null. Amazon's newer regions do that with 400. */
function bucketRegionOf(error: unknown): string | null {
  const region = headerOf(error, "x-amz-bucket-region");
  return [301, 307, 400].includes(statusOf(error)) && /^[a-z0-9-]+$/.test(region) ? region : null;
}

function headerOf(error: unknown, name: string): string {
  const { $response } = Object(error) as { $response?: { headers?: Record<string, string> } };
  return $response?.headers?.[name] ?? "";
}

/** Retry-After has seconds or a date. Without it, a rate limit gets a second, as R2 needs for each key. */
function retryAfterMsOf(error: unknown): number {
  const given = headerOf(error, "retry-after");
  const ms = /^\d+$/.test(given) ? 1000 * Number(given) : Date.parse(given) - Date.now();
  if (ms > 0) return Math.min(ms, RETRY_AFTER_MS_MAX);
  return statusOf(error) === TOO_MANY_REQUESTS ? 1000 : 0;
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

/** `timeout` closes only idle connections. */
const SOCKETS = { keepAlive: true, timeout: SILENT_MS, lookup };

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
  // Node.js sets this if it was told to use the proxy of the environment.
  const sockets = { ...SOCKETS, proxyEnv: https.globalAgent.options.proxyEnv };
  return {
    retryStrategy: RETRY_STRATEGY,
    // Without a logger the SDK prints a warning for each stream that fails.
    logger: { debug: ignore, info: ignore, warn: ignore, error: ignore },
    requestHandler: { httpAgent: new http.Agent(sockets), httpsAgent: new https.Agent(sockets) },
    requestChecksumCalculation: "WHEN_REQUIRED",
    responseChecksumValidation: "WHEN_REQUIRED",
    // Otherwise the SDK looks for files and roles, as all programs with it do.
    ...(isGiven ? { credentials } : { ignoreCache: true }),
    // The SDK asks again for credentials that have expired.
    ...(read === undefined
      ? {}
      : { credentials: async () => ({ ...read(), expiration: new Date() }) }),
    ...(region === undefined ? {} : { region }),
    // Other servers rarely have a host name for each bucket.
    ...(endpoint === null
      ? {}
      : {
          endpoint: endpoint.replace(BUCKET_HOST, "//"),
          forcePathStyle: !endpoint.includes(BUCKET_HOST),
        }),
  };
}

const WEB_PAGE = "the answer is a web page, probably of a proxy";
const NO_LISTING =
  "the answer is not a listing: check that the endpoint does not end in the bucket's name";
const OTHER_REGION = "the bucket is in another region: set AWS_REGION";
const UNTRUSTED =
  "the server's certificate is not of a known authority: set NODE_EXTRA_CA_CERTS to a file with it";

/** What to do about errors that operators cause, by the names that S3 gives them. */
const ADVICE: Readonly<Record<string, string>> = {
  NoSuchBucket: "the bucket does not exist",
  AccessDenied:
    "access denied: the key or role needs s3:ListBucket, s3:GetObject, s3:PutObject and, to " +
    "delete old backups or records, s3:DeleteObject",
  InvalidObjectState: "the object is archived: restore it, and remove the lifecycle rule",
  InvalidAccessKeyId: "the server does not know the access key",
  SignatureDoesNotMatch: "the secret key is wrong",
  ExpiredToken: "the credentials have expired",
  PermanentRedirect: OTHER_REGION,
  TemporaryRedirect: OTHER_REGION,
  IllegalLocationConstraintException: OTHER_REGION,
  EPROTO: "the server does not speak TLS at this port: begin the endpoint with http://",
  DEPTH_ZERO_SELF_SIGNED_CERT: UNTRUSTED,
  SELF_SIGNED_CERT_IN_CHAIN: UNTRUSTED,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNTRUSTED,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNTRUSTED,
  RequestTimeTooSkewed: "the clock of this machine is wrong",
  CredentialsProviderError:
    "no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, a profile, or a role",
};

/** An error message without the parts that are about the SDK itself, and without a proxy's password. */
function plain(error: Error): string {
  // Each address of the host has failed.
  if (error instanceof AggregateError) return error.errors.map(plain).join(", ");
  return error.message
    .replace(/^@smithy\/\S+ - | \(configured by .*$/g, "")
    .replace(/(?<=:\/\/)[^\s/]*@/g, "");
}

function isTemporary(error: unknown): boolean {
  if (error instanceof StoreError) return error.isTemporary;
  const status = statusOf(error);
  if (status === NOT_IMPLEMENTED) return false;
  if (nameOf(error) === "ERR_PROXY_TUNNEL") return !isRefusedByProxy(error);
  if (retryable.has(Object(error))) return true;
  if (ADVICE[nameOf(error)] !== undefined) return false;
  // Beyond the SDK's list: a proxy's timeout, and a conflict of two conditional writes.
  if (status >= 300) return status === 408 || status === 409;
  // The answer was garbled, or this machine's network is down.
  return "$response" in Object(error) || "syscall" in Object(error);
}

/** Node.js gives a tunnel's error a status only if the proxy has answered. */
function isRefusedByProxy(error: unknown): boolean {
  const { statusCode: status = 0 } = error as { statusCode?: number };
  return status >= 400 && status < 500 && status !== 408 && status !== TOO_MANY_REQUESTS;
}

function statusOf(error: unknown): number {
  const { $metadata } = (error ?? {}) as { $metadata?: { httpStatusCode?: number } };
  return $metadata?.httpStatusCode ?? 0;
}

function nameOf(error: unknown): string {
  const { name = "", code } = (error ?? {}) as { name?: string; code?: unknown };
  return typeof code === "string" ? code : name;
}
