// Protobuf codecs of the messages that are sent rarely. Each message is described by one table of
// its fields, from which both directions follow. scripts/codecs.mjs generates the tables from the
// .proto files. Messages that carry records have hand-written codecs instead, which are several
// times faster. A protobuf library would add 40 ms to the start of every command.

import { encodeUtf8 } from "../../core/base/encoding/utf8.ts";
import { putVarint, varintLength } from "../../core/base/encoding/varint.ts";
import { isFault, type Malformed } from "../../core/base/faults.ts";
import { type Steps, withoutPauses } from "../../core/base/steps.ts";
import { MessageReader } from "./fields.ts";

export interface ProtoCodec<Message> {
  encode(message: Message): Buffer;
  /** Byte fields are views of `bytes`. */
  decode(bytes: Uint8Array): Message | Malformed;
  /** Like `encode`, but yields after each value, so that a long message can pause. */
  encodeInSteps?(message: Message): Steps<Buffer>;
  decodeInSteps?(bytes: Uint8Array): Steps<Message | Malformed>;
}

/** A message that can also be a field of another one. */
export interface MessageCodec<Message> extends ProtoCodec<Message> {
  readonly name: string;
  readonly tags: readonly number[];
  /** The message without any field. */
  readonly empty: Message;
  /** Reads fields into a copy of `before`, as protobuf merges a message that comes in parts. */
  merge(reader: MessageReader, before: Message): Message;
  encodeInSteps(message: Message): Steps<Buffer>;
}

/** A field's value on the wire: a varint, or the bytes of a text or message. */
type Wire = number | Uint8Array;
type Part = readonly [tag: number, value: Wire];

/** How a property of a message is encoded. `tag` is the field's number * 8 + wire type. */
export interface MessageField<Value> {
  readonly tag: number;
  /** The value when the field is absent. */
  readonly absent: Value;
  read(reader: MessageReader, before: Value): Value;
  parts(value: Value): readonly Part[];
  /** The pausable way to encode a list. */
  partsInSteps?(value: Value): Steps<readonly Part[]>;
}

/** A field with one value, which is left out when it is proto3's default. */
export interface Single<Value> extends MessageField<Value> {
  toWire(value: Value): Wire;
  /** The pausable way to encode a nested message. */
  toWireInSteps?(value: Value): Steps<Wire>;
}

const VARINT = 0;
const DELIMITED = 2;
/** A pseudo-tag for bytes that are already complete fields. */
const JOINED = 0;
/** The values of a long list are joined in runs of this many, so that their buffers are short-lived. */
const JOINED_PARTS = 256;

function single<Value>(
  number: number,
  absent: Value,
  read: (reader: MessageReader, before: Value) => Value,
  toWire: (value: Value) => Wire,
  wireType: number = typeof toWire(absent) === "number" ? VARINT : DELIMITED,
): Single<Value> {
  const tag = number * 8 + wireType;
  const parts = (value: Value): readonly Part[] => {
    const wire = toWire(value);
    const isDefault = typeof wire === "number" ? wire === 0 : wire.length === 0;
    return isDefault ? [] : [[tag, wire]];
  };
  return { tag, absent, read, parts, toWire };
}

/** A uint64 up to 2^53-1; larger values are malformed. */
export function uint(number: number): Single<number> {
  return single(
    number,
    0,
    (reader) => reader.uint(),
    (value) => value,
  );
}

export function uint32(number: number): Single<number> {
  return { ...uint(number), read: (reader) => reader.uint32() };
}

/** Any uint64; values above 2^53-1 become that number. */
export function clampedUint(number: number): Single<number> {
  return { ...uint(number), read: (reader) => reader.clampedUint() };
}

/** `words` has the values by their numbers. A word with several numbers is sent as the highest. */
export function enumerated<Word>(
  number: number,
  name: string,
  words: readonly Word[],
): Single<Word> {
  const absent = words[0] as Word;
  const read = (reader: MessageReader) => {
    const word = words[reader.uint()];
    if (word === undefined) reader.refuse(`the ${name} is none of 0 to ${words.length - 1}`);
    return word ?? absent;
  };
  return single(number, absent, read, (word) => words.lastIndexOf(word));
}

export function bool(number: number): Single<boolean> {
  return single(number, false, (reader) => reader.bool(), Number);
}

export function text(number: number): Single<string> {
  return single(number, "", (reader) => reader.string(), encodeUtf8);
}

export function bytes(number: number): Single<Uint8Array> {
  return single<Uint8Array>(
    number,
    new Uint8Array(0),
    (reader) => reader.bytes(),
    (value) => value,
  );
}

/** A message in a field. It is always sent: use it within `optional`, `repeated` or `oneof`. */
export function nested<Message>(number: number, type: MessageCodec<Message>): Single<Message> {
  const read = (reader: MessageReader, before: Message) => {
    const fields = reader.message(type.name, type.tags);
    const message = type.merge(fields, before);
    reader.close(fields);
    return message;
  };
  // Nothing may be encoded while modules load: the simulator's page has no Buffer.
  const field = single(number, type.empty, read, type.encode, DELIMITED);
  return { ...field, toWireInSteps: type.encodeInSteps };
}

/** Null when absent; a default is sent and read as a value. */
export function optional<Value>(field: Single<Value>): MessageField<Value | null> {
  return {
    tag: field.tag,
    absent: null,
    read: (reader, before) => field.read(reader, before ?? field.absent),
    parts: (value) => (value === null ? [] : [[field.tag, field.toWire(value)]]),
  };
}

/** Like `optional`, but a message without the field lacks the property. */
export function omissible<Value>(field: Single<Value>): MessageField<Value | undefined> {
  return {
    tag: field.tag,
    absent: undefined,
    read: (reader, before) => field.read(reader, before ?? field.absent),
    parts: (value) => (value === undefined ? [] : [[field.tag, field.toWire(value)]]),
  };
}

/** More than `countMax` values are malformed. */
export function repeated<Value>(
  field: Single<Value>,
  countMax: number = Number.POSITIVE_INFINITY,
): MessageField<readonly Value[]> {
  const absent: readonly Value[] = Object.freeze([]);
  return {
    tag: field.tag,
    absent,
    read: (reader, before) => {
      // Only the first value makes a list: copying it for each would take quadratic time.
      const values = before === absent ? [] : (before as Value[]);
      values.push(field.read(reader, field.absent));
      if (values.length > countMax) reader.refuse(`more than ${countMax} values`);
      return values;
    },
    parts: (values) => values.map((value) => [field.tag, field.toWire(value)]),
    *partsInSteps(values) {
      const [joined, parts]: [Part[], Part[]] = [[], []];
      for (const value of values) {
        const wire = field.toWireInSteps ? yield* field.toWireInSteps(value) : field.toWire(value);
        if (parts.push([field.tag, wire]) === JOINED_PARTS)
          joined.push([JOINED, join(parts.splice(0))]);
        yield 1;
      }
      return joined.concat(parts);
    },
  };
}

/** A map<string, string>. More than `countMax` entries are malformed. */
export function textMap(
  number: number,
  countMax: number = Number.POSITIVE_INFINITY,
): MessageField<Readonly<Record<string, string>>> {
  const entry = nested(number, MAP_ENTRY);
  const absent: Readonly<Record<string, string>> = Object.freeze({});
  return {
    tag: entry.tag,
    absent,
    read: (reader, before) => {
      const map = before === absent ? {} : before;
      const { key, value } = entry.read(reader, entry.absent);
      // An assignment to __proto__ would not add an entry.
      Object.defineProperty(map, key, { value, enumerable: true, writable: true });
      if (Number.isFinite(countMax) && Object.keys(map).length > countMax) {
        reader.refuse(`more than ${countMax} entries`);
      }
      return map;
    },
    parts: (map) =>
      Object.entries(map).map(([key, value]) => [entry.tag, entry.toWire({ key, value })]),
  };
}

/** The codec of a message whose properties are encoded as `fields` says, in that order. */
export function message<Message extends object>(
  name: string,
  fields: { readonly [Key in keyof Message]-?: MessageField<Message[Key]> },
): MessageCodec<Message> {
  const entries = Object.entries(fields) as [keyof Message, MessageField<unknown>][];
  const byTag = new Map(entries.map((entry) => [entry[1].tag, entry]));
  const tags = [...byTag.keys()];
  const required = entries.filter(([, { absent }]) => absent !== undefined);
  const empty = Object.fromEntries(required.map(([key, { absent }]) => [key, absent])) as Message;
  /** Reads the next field into `into`. Returns false at the end of the message. */
  const readField = (reader: MessageReader, into: Message): boolean => {
    const tag = reader.next();
    if (tag === 0) return false;
    const [key, field] = byTag.get(tag) as [keyof Message, MessageField<unknown>];
    into[key] = field.read(reader, into[key]) as Message[keyof Message];
    return true;
  };
  // PERF: a generator for each nested message would add a third to the memory of a command that lists.
  const merge = (reader: MessageReader, before: Message): Message => {
    const read = { ...before };
    while (readField(reader, read));
    return read;
  };
  function* decodeInSteps(from: Uint8Array): Steps<Message | Malformed> {
    const reader = MessageReader.over(name, from, tags);
    const read = { ...empty };
    while (readField(reader, read)) yield 1;
    return reader.malformed ?? read;
  }
  function* encodeInSteps(value: Message): Steps<Buffer> {
    const parts: Part[] = [];
    for (const [key, field] of entries) {
      const own = field.partsInSteps
        ? yield* field.partsInSteps(value[key])
        : field.parts(value[key]);
      for (const part of own) parts.push(part);
    }
    return join(parts);
  }
  return {
    name,
    tags,
    empty,
    merge,
    encode: (value) => withoutPauses(encodeInSteps(value)),
    decode: (from) => withoutPauses(decodeInSteps(from)),
    encodeInSteps,
    decodeInSteps,
  };
}

const MAP_ENTRY: MessageCodec<{ readonly key: string; readonly value: string }> = message(
  "MapEntry",
  { key: text(1), value: text(2) },
);

/** For responses without fields: any result is sent as no bytes, and is read as undefined. */
export const NO_RESULT: {
  encode(result: unknown): Buffer;
  decode(bytes: Uint8Array): undefined;
} = { encode: () => Buffer.alloc(0), decode: () => undefined };

/** A codec for another shape of the same message. `fromWire` may also refuse the message. */
export function reshaped<Message, Shape>(
  codec: ProtoCodec<Message>,
  toWire: (shape: Shape) => Message,
  fromWire: (message: Message) => Shape | Malformed,
): ProtoCodec<Shape> {
  const reshape = (read: Message | Malformed) => (isFault(read) ? read : fromWire(read));
  return {
    encode: (shape) => codec.encode(toWire(shape)),
    decode: (from) => reshape(codec.decode(from)),
    *encodeInSteps(shape) {
      const message = toWire(shape);
      return codec.encodeInSteps ? yield* codec.encodeInSteps(message) : codec.encode(message);
    },
  };
}

/** One of several properties, as protobuf's oneof has it: `kind` names the one that is there. */
export type OneOf<Choices> = {
  readonly [Kind in keyof Choices]: { readonly kind: Kind } & {
    readonly [Key in Kind]: Choices[Key];
  };
}[keyof Choices];

/** The codec of a message that consists of a oneof; without any of the choices it is malformed. */
export function oneof<Choices>(
  name: string,
  fields: { readonly [Kind in keyof Choices]: Single<Choices[Kind]> },
): ProtoCodec<OneOf<Choices>> {
  type Choice = { readonly kind: string } & Readonly<Record<string, unknown>>;
  const entries = Object.entries(fields) as [string, Single<unknown>][];
  const byTag = new Map(entries.map((entry) => [entry[1].tag, entry]));
  return {
    encode: (value) => {
      const choice = value as unknown as Choice;
      const field = (fields as Readonly<Record<string, Single<unknown>>>)[choice.kind];
      return join(field === undefined ? [] : [[field.tag, field.toWire(choice[choice.kind])]]);
    },
    decode: (from) => {
      const reader = MessageReader.over(name, from, [...byTag.keys()]);
      let choice: Choice | null = null;
      for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
        const [kind, field] = byTag.get(tag) as [string, Single<unknown>];
        const before: unknown = choice?.kind === kind ? choice[kind] : field.absent;
        choice = { kind, [kind]: field.read(reader, before) };
      }
      if (choice === null) reader.refuse(`one of ${Object.keys(fields).join(", ")} is needed`);
      return reader.malformed ?? (choice as unknown as OneOf<Choices>);
    },
  };
}

function join(parts: readonly Part[]): Buffer {
  let length = 0;
  for (const [tag, value] of parts) {
    if (typeof value === "number") length += varintLength(tag) + varintLength(value);
    else length += tag === JOINED ? value.length : varintLength(tag) + sizeOf(value);
  }
  const into = Buffer.allocUnsafe(length);
  let at = 0;
  for (const [tag, value] of parts) {
    if (tag !== JOINED) {
      at = putVarint(into, at, tag);
      at = putVarint(into, at, typeof value === "number" ? value : value.length);
    }
    if (typeof value === "number") continue;
    into.set(value, at);
    at += value.length;
  }
  return into;
}

function sizeOf(value: Uint8Array): number {
  return varintLength(value.length) + value.length;
}
