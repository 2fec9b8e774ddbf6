// A topic whose values are objects of the program: a codec turns them into bytes and back, and a
// schema may check them. Headers are text, and so are keys unless they have a codec, too.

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
  maybeFunction,
  type RecordInput,
  wrong,
} from "./arguments.ts";
import { brand } from "./brands.ts";
import { CairnError } from "./errors.ts";
import { leavable } from "./leavable.ts";
import { headerTexts, type LogRecord } from "./reads/reader.ts";
import {
  type AsyncCodec,
  andThen,
  type Later,
  RecordCodecs,
  type TypedTopicOptions,
} from "./record-codecs.ts";
import { candidatesFor, isSame } from "./stored-values.ts";
import { TOPIC_READ_OPTIONS, type Topic, type TopicReadOptions } from "./topics.ts";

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
  /** The record as bytes. If you append this typed record, its time and its unchanged headers come from here. */
  readonly raw: LogRecord;
}

/** The options of a typed topic's `read`. */
export interface TypedReadOptions extends TopicReadOptions {
  /**
   * Called for each record that a codec or the schema rejects. The read then goes on without it, unless
   * this function throws. Such a record counts against `limit`. Default: the read throws "malformed".
   */
  readonly onInvalid?: (error: CairnError, record: LogRecord) => void;
}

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
  readonly #codecs: RecordCodecs;
  /** Settles when all earlier appends are queued. A codec or schema may be asynchronous. */
  #queued: Promise<unknown> = Promise.resolve();

  readonly #appends: OpenAppends;

  constructor(raw: Topic, options: TypedTopicOptions<Value, Input, Key>, appends: OpenAppends) {
    this.name = raw.name;
    this.raw = raw;
    this.#appends = appends;
    this.options = options;
    this.#codecs = new RecordCodecs(raw.name, options);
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

  /**
   * As `Topic.read`. Throws "malformed" at an invalid record, with its partition and offset, unless you
   * pass `onInvalid`.
   */
  read(options: TypedReadOptions = {}): AsyncGenerator<TypedRecord<Value, Key>, void, undefined> {
    const begin = (signal: AbortSignal) => this.#read({ ...options, signal });
    return leavable(options, "read", begin, [...TOPIC_READ_OPTIONS, "onInvalid"]);
  }

  async *#read({
    onInvalid,
    ...options
  }: TypedReadOptions): AsyncGenerator<TypedRecord<Value, Key>, void, undefined> {
    const report = maybeFunction("read: onInvalid", onInvalid);
    for await (const raw of this.raw.read(options)) {
      let record: TypedRecord<Value, Key>;
      try {
        record = await unlessAborted(this.decode(raw), options.signal);
      } catch (error) {
        if (report === undefined || (error as CairnError).code !== "malformed") throw error;
        await unlessAborted(Promise.resolve(report(error as CairnError, raw)), options.signal);
        continue;
      }
      yield record;
    }
  }

  /**
   * Checks and encodes records, for calls that take bytes. Rejects with "malformed" if one is
   * invalid.
   */
  async encode(records: readonly TypedRecordInput<Input, Key>[]): Promise<RecordInput[]> {
    if (!Array.isArray(records)) throw wrong("append", "a list of records", records);
    let at = 0;
    try {
      // Calls all codecs before the first await, after which the program may change its records.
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
      for (at = 0; this.#codecs.hasSchema && at < encoded.length; at++) {
        const record = encoded[at] as EncodedRecord;
        // The schema checks what readers will get: JSON turns a Date into text, and NaN into null.
        let output = this.#codecs.validate(this.#codecs.decodeValue(record.value));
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
    const { key, value, error } = await this.#codecs.decodeRecord(raw);
    if (error !== undefined) throw error;
    const headers = headerTexts(raw);
    return { partition, offset, timestampMs, key, value, headers, raw } as TypedRecord<Value, Key>;
  }

  /** The bytes from which every reader gets the schema's output. See stored-values.ts. */
  async #storedFor(given: Uint8Array, first: unknown): Promise<Uint8Array> {
    const input = () => this.#codecs.decodeValue(given);
    let cause: unknown;
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const output = round === 0 ? first : await this.#codecs.validate(input());
      for await (const value of candidatesFor(output, input, (each) =>
        this.#codecs.validate(each),
      )) {
        try {
          const bytes = await this.#bytesOf(value);
          // A value must not turn into a tombstone.
          if (bytes === null) continue;
          if (isSame(await this.#codecs.validate(this.#codecs.decodeValue(bytes)), output))
            return bytes;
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
    const { key = null, headers = null, createdMs } = given ?? {};
    const { raw } = record as Partial<TypedRecord<unknown>>;
    if (headers !== null) record.headers = copyHeaders(restoreHeaders(headers, raw));
    if (createdMs === undefined && raw?.createdMs !== undefined) record.createdMs = raw.createdMs;
    const encodedKey = key === null ? null : handled(encodeWith(this.#codecs.key, "key", key));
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
    return encodeWith(this.#codecs.value, "value", value);
  }
}

brand(TypedTopic, "TypedTopic");

type EncodedRecord = { -readonly [Name in keyof RecordInput]: RecordInput[Name] } & {
  value: Uint8Array | null;
};

/** Returns bytes that neither the program nor the codec can change: either may reuse a buffer. */
function encodeWith(
  codec: AsyncCodec<unknown>,
  part: "key" | "value",
  given: unknown,
): Later<Uint8Array> {
  // Copies the bytes, keeping their class, because an async codec may read them later.
  const own = given instanceof Uint8Array ? Uint8Array.prototype.slice.call(given) : given;
  const place = part === "key" ? "the encoded key" : "the encoded value";
  const check = part === "key" ? keyBytes : bytesOf;
  return andThen(codec.encode(own), (encoded) =>
    check(place, encoded === own && own !== given ? encoded : copyIfBytes(place, encoded)),
  );
}

/**
 * Takes the headers of a record that was read from its `raw`, unless the program has changed them.
 * Their text lacks binary and null values, and repeated names.
 */
function restoreHeaders(given: object, raw: LogRecord | undefined): object {
  if (raw?.headers === undefined || Array.isArray(given)) return given;
  const read = headerTexts(raw);
  const isKept = (name: string) => Object.hasOwn(read, name) && given[name as never] === read[name];
  const changed = headersOf("headers", given).filter(({ name }) => !isKept(name));
  return [...raw.headers.filter(({ name }) => isKept(name)), ...changed];
}

function copyHeaders(headers: object): RecordHeader[] {
  return headersOf("headers", headers).map((each) => ({ ...each, value: Buffer.from(each.value) }));
}

/** Keeps a promise that is awaited late, or never, from being an unhandled rejection. */
function handled<Value>(later: Later<Value>): Later<Value> {
  if (isThenable(later)) later.then(undefined, () => undefined);
  return later;
}

/** `Topic.append` refuses any other. */
function isSignal(signal: AbortSignal | undefined): signal is AbortSignal {
  return typeof signal?.addEventListener === "function";
}
