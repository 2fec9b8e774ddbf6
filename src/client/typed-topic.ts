// A topic whose values are objects of the program: a codec turns them into bytes and back, and a
// schema may check them. Headers are text, and so are keys unless they have a codec, too.

import { isUtf8 } from "node:buffer";
import type { RecordHeader } from "../core/entries/record-batch.ts";
import { unlessAborted } from "./abort-signals.ts";
import type { OpenAppends } from "./appends/open-appends.ts";
import { NEVER, type TopicAppendOptions, type TopicAppendResult } from "./appends/topic-appends.ts";
import {
  bytesOf,
  copyIfBytes,
  headersOf,
  isThenable,
  keyBytes,
  oneOf,
  type RecordInput,
  wrong,
} from "./arguments.ts";
import { brand } from "./brands.ts";
import { CairnError } from "./errors.ts";
import { leavable } from "./leavable.ts";
import { strictOptions } from "./options.ts";
import { headerTexts, type LogRecord, textOf } from "./reads/reader.ts";
import { candidatesFor, isSame } from "./stored-values.ts";
import { TOPIC_READ_OPTIONS, type Topic, type TopicReadOptions } from "./topics.ts";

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

type Later<Value> = Value | PromiseLike<Value>;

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
  /** How values become bytes. Default "json". */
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

/** A record to append to a typed topic. */
export interface TypedRecordInput<Value, Key = string> extends Omit<RecordInput, "value" | "key"> {
  /** The key to encode. Without a `keyCodec` it is text or bytes. Default: none. */
  readonly key?: (string extends Key ? Key | Uint8Array : Key) | undefined;
  /** The value to encode. Null is stored as a tombstone. */
  readonly value: Value;
}

/** A record of a typed topic, with its value decoded. */
export interface TypedRecord<Value, Key = string> {
  /** The partition, counted from 0. */
  readonly partition: number;
  /** The record's number in its partition. */
  readonly offset: number;
  /** The record's `createdMs`, or else the time of its append, in milliseconds since 1970. */
  readonly timestampMs: number;
  /** The decoded key, if the record has one. */
  readonly key: Key | undefined;
  /** The decoded value, or the schema's output. A tombstone is null. */
  readonly value: Value;
  /** The headers as text. If a name occurs twice, the last value counts. */
  readonly headers: Readonly<Record<string, string>>;
  /** The record as bytes. */
  readonly raw: LogRecord;
}

const CODECS: Readonly<Record<"json" | "text", Codec<unknown>>> = {
  json: {
    encode: (value) => JSON.stringify(value),
    decode: (bytes) => JSON.parse(textOf(bytes)),
  },
  text: { encode: (value) => value as string, decode: textOf },
};

/** Replacement characters would make one key of different ones. */
const TEXT_KEYS: Codec<unknown> = {
  encode: (key) => key as string,
  decode: (bytes) => {
    if (isUtf8(bytes)) return textOf(bytes);
    throw new Error("its key is not UTF-8: give the topic a keyCodec, or read it without a codec");
  },
};

/** A transform that reads the clock gives two outputs now and then, which is no reason to refuse. */
const ROUNDS_MAX = 3;

/**
 * A topic whose values are encoded and checked. Get it with `client.topic(name, { codec, schema
 * })`.
 */
export class TypedTopic<Value, Input = Value, Key = string> {
  /** The topic's name. */
  readonly name: string;
  /** The same topic with records as bytes, and with its other methods. */
  readonly raw: Topic;
  /** The codecs and schema, as they were given to `client.topic`. */
  readonly options: object;
  readonly #codec: AsyncCodec<unknown>;
  readonly #keyCodec: AsyncCodec<unknown>;
  readonly #schema: Schema<Input, Value>["~standard"] | undefined;
  /** Settles when all earlier appends are queued. A codec or schema may be asynchronous. */
  #queued: Promise<unknown> = Promise.resolve();

  readonly #appends: OpenAppends;

  constructor(raw: Topic, options: TypedTopicOptions<Value, Input, Key>, appends: OpenAppends) {
    const given = strictOptions("topic", options, ["codec", "schema", "keyCodec"]);
    const { codec = "json", schema, keyCodec = TEXT_KEYS } = given;
    this.name = raw.name;
    this.raw = raw;
    this.#appends = appends;
    this.options = options;
    this.#codec =
      typeof codec === "string" ? CODECS[oneOf("topic: codec", ["json", "text"], codec)] : codec;
    if (!isCodec(this.#codec))
      throw wrong("topic: codec", '"json", "text" or { encode, decode }', codec);
    if (!isCodec(keyCodec)) throw wrong("topic: keyCodec", "{ encode, decode }", keyCodec);
    this.#keyCodec = keyCodec;
    this.#schema = schema?.["~standard"];
    if (schema !== undefined && typeof this.#schema?.validate !== "function") {
      throw wrong("topic: schema", "a Standard Schema", schema);
    }
  }

  /** As `Topic.append`. If a value is invalid, it appends nothing and rejects with "malformed". */
  async append(
    records: readonly TypedRecordInput<Input, Key>[],
    options: TopicAppendOptions = {},
  ): Promise<TopicAppendResult> {
    // Every append gets a signal: one without a signal would overtake those with one.
    const signal = isSignal(options?.signal) ? options.signal : NEVER;
    const given = typeof options === "object" ? { ...options } : options;
    const encoded = unlessAborted(this.encode(records), signal);
    const turn = Promise.allSettled([this.#queued, encoded]).then(() => undefined);
    this.#queued = turn;
    const open = this.#appends.begin();
    try {
      await unlessAborted(turn, signal);
      return await this.raw.append(await encoded, given);
    } finally {
      open.end();
    }
  }

  /** As `Topic.read`. Throws "malformed" at an invalid record, with its partition and offset. */
  read(options: TopicReadOptions = {}): AsyncGenerator<TypedRecord<Value, Key>, void, undefined> {
    return leavable(
      options,
      "read",
      (signal) => this.#read({ ...options, signal }),
      TOPIC_READ_OPTIONS,
    );
  }

  async *#read(
    options: TopicReadOptions,
  ): AsyncGenerator<TypedRecord<Value, Key>, void, undefined> {
    for await (const record of this.raw.read(options))
      yield unlessAborted(this.decode(record), options.signal);
  }

  /**
   * Checks and encodes records, for calls that take bytes. Rejects with "malformed" if one is
   * invalid.
   */
  async encode(records: readonly TypedRecordInput<Input, Key>[]): Promise<RecordInput[]> {
    if (!Array.isArray(records)) throw wrong("append", "a list of records", records);
    let at = 0;
    try {
      // All codecs are called before the first wait, after which the program may change its records.
      const values: unknown[] = [];
      const begun: Later<EncodedRecord>[] = [];
      for (; at < records.length; at++) {
        values.push(records[at]?.value);
        begun.push(handled(this.#encodeOne(records[at])));
      }
      const encoded: EncodedRecord[] = [];
      for (at = 0; at < begun.length; at++) {
        const record = begun[at] as Later<EncodedRecord>;
        encoded.push(isThenable(record) ? await record : record);
      }
      for (at = 0; this.#schema !== undefined && at < encoded.length; at++) {
        const record = encoded[at] as EncodedRecord;
        // The schema checks what readers will get: JSON turns a Date into text, and NaN into null.
        let output = this.#validate(this.#decode(record.value));
        if (isThenable(output)) output = await output;
        if (record.value !== null && !isSame(values[at], output))
          record.value = await this.#storedFor(record.value, output);
      }
      return encoded;
    } catch (cause) {
      throw new CairnError("malformed", `append: record ${at}: ${(cause as Error)?.message}`, {
        cause,
      });
    }
  }

  /**
   * Decodes and checks a record that was read as bytes. Rejects with "malformed" if it is invalid.
   */
  async decode(raw: LogRecord): Promise<TypedRecord<Value, Key>> {
    const { partition = 0, offset, timestampMs } = raw;
    let isWaiting = false;
    try {
      // OLD DATA 0.7: an empty value that does not say whether it is null was JSON's null.
      const { isNull = raw.value.length === 0 && this.#codec === CODECS.json } = raw;
      let input = this.#decode(isNull ? null : raw.value);
      isWaiting = isThenable(input);
      if (isWaiting) input = await input;
      isWaiting = false;
      let key = raw.key && this.#keyCodec.decode(asBuffer(raw.key));
      isWaiting = isThenable(key);
      if (isWaiting) key = await key;
      isWaiting = false;
      const value = (await this.#validate(input)) as Value;
      const headers = headerTexts(raw);
      return { partition, offset, timestampMs, key: key as Key | undefined, value, headers, raw };
    } catch (cause) {
      const message = `record ${offset} of ${this.name}/${partition}: ${(cause as Error)?.message}`;
      const place = { topic: this.name, partition: `${partition}`, offset: `${offset}` };
      const facts = isWaiting ? { ...place, codec: "rejected" } : place;
      throw new CairnError("malformed", message, { facts, cause });
    }
  }

  /** The bytes from which every reader gets the schema's output. See stored-values.ts. */
  async #storedFor(given: Uint8Array, first: unknown): Promise<Uint8Array> {
    const input = () => this.#decode(given);
    let cause: unknown;
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const output = round === 0 ? first : await this.#validate(input());
      for await (const value of candidatesFor(output, input, (each) => this.#validate(each))) {
        try {
          const bytes = await this.#bytesOf(value);
          // A value must not turn into a tombstone.
          if (bytes === null) continue;
          if (isSame(await this.#validate(this.#decode(bytes)), output)) return bytes;
        } catch (error) {
          cause = error;
        }
      }
    }
    const what = "the schema's output differs each time, so readers would get different values";
    throw new Error(`${what}: generate the value before the append`, { cause });
  }

  /** Encodes the value and the key, and copies the headers. */
  #encodeOne(given: TypedRecordInput<Input, Key> | undefined): Later<EncodedRecord> {
    const record = { ...given } as EncodedRecord;
    const value = handled(this.#bytesOf(given?.value));
    const { key = null, headers = null } = given ?? {};
    if (headers !== null) record.headers = copyHeaders(headers);
    const encodedKey = key === null ? null : handled(encodeWith(this.#keyCodec, "key", key));
    return andThen(value, (bytes) =>
      andThen(encodedKey, (keyBytes) => {
        record.value = bytes;
        if (keyBytes !== null) record.key = keyBytes;
        return record;
      }),
    );
  }

  #bytesOf(value: unknown): Later<Uint8Array | null> {
    if (value === undefined) throw new Error("expected { value }");
    if (value === null) return null;
    return encodeWith(this.#codec, "value", value);
  }

  #decode(bytes: Uint8Array | null): unknown {
    return bytes && this.#codec.decode(asBuffer(bytes));
  }

  #validate(input: unknown): unknown {
    const schema = this.#schema;
    if (schema === undefined) return input;
    return andThen(input, (value) => andThen(schema.validate(value), outputOf));
  }
}

brand(TypedTopic, "TypedTopic");

type EncodedRecord = { -readonly [Name in keyof RecordInput]: RecordInput[Name] } & {
  value: Uint8Array | null;
};

function isCodec(codec: AsyncCodec<unknown> | null): boolean {
  return typeof codec?.encode === "function" && typeof codec.decode === "function";
}

/** Returns bytes that neither the program nor the codec can change: either may reuse a buffer. */
function encodeWith(
  codec: AsyncCodec<unknown>,
  part: "key" | "value",
  given: unknown,
): Later<Uint8Array> {
  // A codec that waits may read its bytes later. This copy keeps their class.
  const own = given instanceof Uint8Array ? Uint8Array.prototype.slice.call(given) : given;
  const place = part === "key" ? "the encoded key" : "the encoded value";
  const check = part === "key" ? keyBytes : bytesOf;
  return andThen(codec.encode(own), (encoded) =>
    check(place, encoded === own && own !== given ? encoded : copyIfBytes(place, encoded)),
  );
}

function copyHeaders(headers: object): RecordHeader[] {
  return headersOf("headers", headers).map((each) => ({ ...each, value: Buffer.from(each.value) }));
}

/** The clients of schema registries insist on a Buffer. */
function asBuffer({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length);
}

/** Keeps a promise that is awaited late, or never, from being an unhandled rejection. */
function handled<Value>(later: Later<Value>): Later<Value> {
  if (isThenable(later)) later.then(undefined, () => undefined);
  return later;
}

/** PERF: makes no promise for a value that is there. */
function andThen<Given, Result>(
  given: Later<Given>,
  next: (value: Given) => Later<Result>,
): Later<Result> {
  return isThenable(given)
    ? Promise.resolve(given as PromiseLike<Given>).then(next)
    : next(given as Given);
}

/** `Topic.append` refuses any other. */
function isSignal(signal: AbortSignal | undefined): signal is AbortSignal {
  return typeof signal?.addEventListener === "function";
}

function outputOf<Output>(validation: Validation<Output>): Output {
  if (!validation.issues) return validation.value;
  const issues = validation.issues.map(({ path = [], message }) => {
    const keys = path.map((part) => String(typeof part === "object" ? part.key : part));
    return `${["value", ...keys].join(".")}: ${message}`;
  });
  throw new Error(issues.join("; "));
}
