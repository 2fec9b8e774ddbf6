// A topic whose values are objects of the program: a codec turns them into bytes and back, and a
// schema may check them. Keys and headers are text.

import type { TopicAppendOptions, TopicAppendResult } from "./appends/topic-appends.ts";
import { bytesOf, oneOf, type RecordInput, wrong } from "./arguments.ts";
import { CairnError } from "./errors.ts";
import { leavable } from "./leavable.ts";
import { strictOptions } from "./options.ts";
import { headerTexts, type LogRecord, textOf } from "./reads/reader.ts";
import { TOPIC_READ_OPTIONS, type Topic, type TopicReadOptions } from "./topics.ts";

/** A null value never reaches a codec: it is stored as null, which is also a tombstone. */
export interface Codec<Value> {
  encode(value: Value): Uint8Array | string;
  decode(bytes: Uint8Array): Value;
}

/** What Cairn uses of a Standard Schema (standardschema.dev), such as one of Zod or Valibot. */
export interface Schema<Input, Output> {
  readonly "~standard": {
    readonly validate: (value: unknown) => Validation<Output> | Promise<Validation<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

type Validation<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly Issue[] };

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

export interface TypedTopicOptions<Value, Input = Value> {
  /** Default "json". */
  readonly codec?: "json" | "text" | Codec<Input>;
  /** Checks each value before it is appended and after it is read. Readers get its output. */
  readonly schema?: Schema<Input, Value>;
}

export interface TypedRecordInput<Value> extends Omit<RecordInput, "value"> {
  readonly value: Value;
}

export interface TypedRecord<Value> {
  readonly partition: number;
  readonly offset: number;
  readonly timestampMs: number;
  readonly key: string | undefined;
  readonly value: Value;
  /** If a name occurs twice, the last value counts. */
  readonly headers: Readonly<Record<string, string>>;
  /** The record as bytes. */
  readonly raw: LogRecord;
}

const CODECS: Readonly<Record<"json" | "text", Codec<unknown>>> = {
  json: {
    encode: (value) => JSON.stringify(value),
    // An empty value is the other form of a tombstone.
    decode: (bytes) => (bytes.length === 0 ? null : JSON.parse(textOf(bytes))),
  },
  text: { encode: (value) => value as string, decode: textOf },
};

/** Get it with `client.topic(name, { codec, schema })`. */
export class TypedTopic<Value, Input = Value> {
  readonly name: string;
  /** The same topic with records as bytes, and with its other methods. */
  readonly raw: Topic;
  readonly #codec: Codec<unknown>;
  readonly #schema: Schema<Input, Value>["~standard"] | undefined;
  /** Settles when all earlier appends are queued. A schema may be asynchronous. */
  #queued: Promise<unknown> = Promise.resolve();

  constructor(raw: Topic, options: TypedTopicOptions<Value, Input>) {
    const { codec = "json", schema } = strictOptions("topic", options, ["codec", "schema"]);
    this.name = raw.name;
    this.raw = raw;
    this.#codec =
      typeof codec === "string" ? CODECS[oneOf("topic: codec", ["json", "text"], codec)] : codec;
    if (typeof this.#codec?.encode !== "function" || typeof this.#codec.decode !== "function") {
      throw wrong("topic: codec", '"json", "text" or { encode, decode }', codec);
    }
    this.#schema = schema?.["~standard"];
    if (schema !== undefined && typeof this.#schema?.validate !== "function") {
      throw wrong("topic: schema", "a Standard Schema", schema);
    }
  }

  /** As `Topic.append`. If a value is invalid, it appends nothing and rejects with "malformed". */
  async append(
    records: readonly TypedRecordInput<Input>[],
    options: TopicAppendOptions = {},
  ): Promise<TopicAppendResult> {
    const encoded = this.encode(records);
    const turn = Promise.allSettled([this.#queued, encoded]).then(() => undefined);
    this.#queued = turn;
    await turn;
    return this.raw.append(await encoded, options);
  }

  /** As `Topic.read`. Throws "malformed" at an invalid record, with its partition and offset. */
  read(options: TopicReadOptions = {}): AsyncGenerator<TypedRecord<Value>, void, undefined> {
    return leavable(
      options,
      "read",
      (signal) => this.#read({ ...options, signal }),
      TOPIC_READ_OPTIONS,
    );
  }

  async *#read(options: TopicReadOptions): AsyncGenerator<TypedRecord<Value>, void, undefined> {
    for await (const record of this.raw.read(options)) yield this.decode(record);
  }

  /** Checks and encodes records, for calls that take bytes. */
  async encode(records: readonly TypedRecordInput<Input>[]): Promise<RecordInput[]> {
    if (!Array.isArray(records)) throw wrong("append", "a list of records", records);
    let at = 0;
    try {
      const encoded: (RecordInput & { value: Uint8Array | null })[] = [];
      for (; at < records.length; at++) {
        encoded.push({ ...records[at], value: this.#bytesOf(records[at]?.value) });
      }
      // The schema checks what readers will get: JSON turns a Date into text, and NaN into null.
      for (at = 0; this.#schema !== undefined && at < encoded.length; at++) {
        const checked = this.#valueOf(encoded[at]?.value ?? null);
        if (checked instanceof Promise) await checked;
      }
      return encoded;
    } catch (cause) {
      throw new CairnError("malformed", `append: record ${at}: ${(cause as Error)?.message}`, {
        cause,
      });
    }
  }

  /** Decodes and checks a record that was read as bytes. */
  async decode(raw: LogRecord): Promise<TypedRecord<Value>> {
    const { partition = 0, offset, timestampMs } = raw;
    try {
      const value = await this.#valueOf(raw.isNull === true ? null : raw.value);
      const key = raw.key && textOf(raw.key);
      return { partition, offset, timestampMs, key, value, headers: headerTexts(raw), raw };
    } catch (cause) {
      const message = `record ${offset} of ${this.name}/${partition}: ${(cause as Error)?.message}`;
      const facts = { topic: this.name, partition: `${partition}`, offset: `${offset}` };
      throw new CairnError("malformed", message, { facts, cause });
    }
  }

  #bytesOf(value: unknown): Uint8Array | null {
    if (value === undefined) throw new Error("expected { value }");
    return value === null ? null : bytesOf("the encoded value", this.#codec.encode(value));
  }

  #valueOf(bytes: Uint8Array | null): Value | Promise<Value> {
    const value = bytes && this.#codec.decode(bytes);
    if (this.#schema === undefined) return value as Value;
    const validation = this.#schema.validate(value);
    return "then" in validation ? Promise.resolve(validation).then(outputOf) : outputOf(validation);
  }
}

function outputOf<Output>(validation: Validation<Output>): Output {
  if (!validation.issues) return validation.value;
  const issues = validation.issues.map(({ path = [], message }) => {
    const keys = path.map((part) => String(typeof part === "object" ? part.key : part));
    return `${["value", ...keys].join(".")}: ${message}`;
  });
  throw new Error(issues.join("; "));
}
