// The codecs and the schema of a typed topic: checks the options that name them, and decodes records
// with them, for reads, groups and tables.

import { isUtf8 } from "node:buffer";
import { isThenable, keyBytes, oneOf, wrong } from "./arguments.ts";
import { CairnError } from "./errors.ts";
import { encodeJson } from "./json-values.ts";
import { refuseUnknown } from "./options.ts";
import type { LogRecord } from "./reads/reader.ts";

/**
 * Turns values into bytes and back. A null value never reaches a codec: it is stored as null, which
 * is also a tombstone.
 */
export interface Codec<Value> {
  /** Returns the bytes or text to store. If it throws, the append rejects with "malformed". */
  encode(value: Value): Uint8Array | string;
  /** Returns the value of stored bytes. If it throws, the read fails with "malformed". */
  decode(bytes: Uint8Array): Value;
}

/** A codec that may wait, such as the client of a schema registry. */
export interface AsyncCodec<Value> {
  /** As `Codec.encode`, but may return a promise. Appends still keep their order. */
  encode(value: Value): Later<Uint8Array | string>;
  /** As `Codec.decode`, but may return a promise. */
  decode(bytes: Buffer): Later<Value>;
}

export type Later<Value> = Value | PromiseLike<Value>;

/** What Cairn uses of a Standard Schema (standardschema.dev), such as one of Zod or Valibot. */
export interface Schema<Input, Output> {
  /** The validator and types that the schema library provides. */
  readonly "~standard": {
    readonly validate: (value: unknown) => Validation<Output> | Promise<Validation<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

type Validation<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** The second argument of `client.topic`. */
export interface TypedTopicOptions<Value, Input = Value, Key = string> {
  /** How values become bytes. Default "json", which refuses what JSON would lose, such as a `Map` or `NaN`. */
  readonly codec?: "json" | "text" | AsyncCodec<Input>;
  /**
   * Checks each value before it is appended and after it is read. Readers get its output. Default:
   * none.
   */
  readonly schema?: Schema<Input, Value>;
  /**
   * How keys become bytes. Equal keys must give equal bytes. Default: keys are text, and reading one
   * that is not UTF-8 fails with "malformed".
   */
  readonly keyCodec?: AsyncCodec<Key>;
}

/** As much of a record as could be decoded. `error` says why the rest could not. */
export interface DecodedRecord {
  readonly key?: unknown;
  readonly value?: unknown;
  readonly error?: CairnError;
}

const CODECS: Readonly<Record<"json" | "text", AsyncCodec<unknown>>> = {
  json: { encode: encodeJson, decode: (bytes) => JSON.parse(bytes.toString()) },
  text: { encode: (value) => value as string, decode: (bytes) => bytes.toString() },
};

/** The codec of a table whose topic has none. */
export const BYTES: Codec<Uint8Array> = { encode: (bytes) => bytes, decode: (bytes) => bytes };

/** The default codec for keys. It refuses invalid UTF-8, because replacement characters would merge different keys. */
const TEXT_KEYS: AsyncCodec<unknown> = {
  encode: (key) => key as string,
  decode: (bytes) => {
    const text = bytes.toString();
    if (!text.includes("\uFFFD") || isUtf8(bytes)) return text;
    throw new Error("its key is not UTF-8: give the topic a keyCodec, or read it without a codec");
  },
};

export class RecordCodecs {
  readonly topic: string;
  readonly value: AsyncCodec<unknown>;
  readonly key: AsyncCodec<unknown>;
  readonly #schema: Schema<unknown, unknown>["~standard"] | undefined;

  constructor(topic: string, options: TypedTopicOptions<unknown, unknown, unknown>) {
    refuseUnknown("topic", options, ["codec", "schema", "keyCodec"]);
    const { codec = "json", schema, keyCodec = TEXT_KEYS } = options;
    this.topic = topic;
    this.value =
      typeof codec === "string" ? CODECS[oneOf("topic: codec", ["json", "text"], codec)] : codec;
    if (!isCodec(this.value))
      throw wrong("topic: codec", '"json", "text" or { encode, decode }', codec);
    if (!isCodec(keyCodec)) throw wrong("topic: keyCodec", "{ encode, decode }", keyCodec);
    this.key = keyCodec;
    this.#schema = schema?.["~standard"];
    if (schema !== undefined && typeof this.#schema?.validate !== "function") {
      throw wrong("topic: schema", "a Standard Schema", schema);
    }
  }

  get hasSchema(): boolean {
    return this.#schema !== undefined;
  }

  decodeValue(bytes: Uint8Array | null): unknown {
    return bytes && this.value.decode(asBuffer(bytes));
  }

  validate(input: unknown): unknown {
    const schema = this.#schema;
    if (schema === undefined) return input;
    return andThen(input, (value) => andThen(schema.validate(value), outputOf));
  }

  /** Never throws or rejects. */
  decodeRecord(raw: LogRecord): Later<DecodedRecord> {
    return this.#decode(raw, raw.key, this.#isNull(raw) ? null : raw.value);
  }

  /**
   * Decodes a record for a table, and never throws or rejects. The record needs a key, and a tombstone
   * has no value for the schema to check. A program's codec gets copies, because what it returns may
   * keep its bytes, and with them a whole network message.
   */
  decodeRow(raw: LogRecord): Later<DecodedRecord> {
    if (raw.key === undefined) return this.#reject(raw, undefined, new Error("it has no key"));
    const key = this.key === TEXT_KEYS ? raw.key : new Uint8Array(raw.key);
    if (this.#isNull(raw)) return this.#decode(raw, key, undefined);
    const makesText = this.value === CODECS.json || this.value === CODECS.text;
    return this.#decode(raw, key, makesText ? raw.value : new Uint8Array(raw.value));
  }

  /** Returns a text that is the same for equal keys. */
  identify(key: object): string {
    const bytes = this.key.encode(key);
    if (!isThenable(bytes)) return asBuffer(keyBytes("the encoded key", bytes)).toString("latin1");
    bytes.then(undefined, () => undefined);
    const what = "keys that are objects need a keyCodec whose encode returns no promise";
    throw new CairnError("malformed", `table: ${what}`);
  }

  /** OLD DATA 0.7: an empty value that does not say whether it is null was JSON's null. */
  #isNull({ isNull, value }: LogRecord): boolean {
    return isNull ?? (value.length === 0 && this.value === CODECS.json);
  }

  /** Decodes the key alone if `value` is undefined. PERF: it makes no promise unless the program does. */
  #decode(
    raw: LogRecord,
    key: Uint8Array | undefined,
    value: Uint8Array | null | undefined,
  ): Later<DecodedRecord> {
    try {
      const decoded = key && this.key.decode(asBuffer(key));
      if (!isThenable(decoded)) return this.#addValue(raw, decoded, value);
      return Promise.resolve(decoded).then(
        (late) => this.#addValue(raw, late, value),
        (cause) => this.#reject(raw, undefined, cause, true),
      );
    } catch (cause) {
      return this.#reject(raw, undefined, cause);
    }
  }

  #addValue(raw: LogRecord, key: unknown, bytes?: Uint8Array | null): Later<DecodedRecord> {
    if (bytes === undefined) return { key };
    try {
      const input = this.decodeValue(bytes);
      if (!isThenable(input)) return this.#check(raw, key, input);
      return Promise.resolve(input).then(
        (late) => this.#check(raw, key, late),
        (cause) => this.#reject(raw, key, cause, true),
      );
    } catch (cause) {
      return this.#reject(raw, key, cause);
    }
  }

  #check(raw: LogRecord, key: unknown, input: unknown): Later<DecodedRecord> {
    try {
      const value = this.validate(input);
      if (!isThenable(value)) return { key, value };
      return value.then(
        (late) => ({ key, value: late }),
        (cause) => this.#reject(raw, key, cause),
      );
    } catch (cause) {
      return this.#reject(raw, key, cause);
    }
  }

  /**
   * Builds the result for an invalid record. `isLate` means that an async codec rejected, which may not
   * be the record's fault.
   */
  #reject(raw: LogRecord, key: unknown, cause: unknown, isLate = false): DecodedRecord {
    const [{ topic }, { partition = 0, offset }] = [this, raw];
    const message = `record ${offset} of ${topic}/${partition}: ${(cause as Error)?.message}`;
    const place = { topic, partition: `${partition}`, offset: `${offset}` };
    const facts = isLate ? { ...place, codec: "rejected" } : place;
    return { key, error: new CairnError("malformed", message, { facts, cause }) };
  }
}

/** Like `then`. PERF: it stays synchronous if `given` is no promise. */
export function andThen<Given, Result>(
  given: Later<Given>,
  next: (value: Given) => Later<Result>,
): Later<Result> {
  return isThenable(given)
    ? Promise.resolve(given as PromiseLike<Given>).then(next)
    : next(given as Given);
}

function isCodec(codec: AsyncCodec<unknown> | null): boolean {
  return typeof codec?.encode === "function" && typeof codec.decode === "function";
}

/** Wraps bytes in a Buffer without a copy, because the clients of schema registries require one. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

function outputOf<Output>(validation: Validation<Output>): Output {
  if (!validation.issues) return validation.value;
  const issues = validation.issues.map(({ path = [], message }) => {
    const keys = path.map((part) => String(typeof part === "object" ? part.key : part));
    return `${["value", ...keys].join(".")}: ${message}`;
  });
  throw new Error(issues.join("; "));
}
