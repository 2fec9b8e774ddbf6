// The vocabulary of the API tables. One table gives a message's decoder, its encoder and both
// TypeScript types, for all versions.
//
// A decoded message has every field: those that its version lacks have their defaults. A message to
// encode may leave out any field, and may have fields that its version lacks.

import { EMPTY_BYTES, hexOf, putId } from "../../../core/base/encoding/bytes.ts";
import { decodeUtf8, encodeUtf8 } from "../../../core/base/encoding/utf8.ts";
import {
  type LengthBytes,
  lengthOf,
  MalformedMessage,
  type Reader,
  STRING_BYTES_MAX,
  type Writer,
} from "./wire.ts";

const NO_VERSION = 0x7fff;

interface Type<Decoded, Given> {
  /** As in Kafka's schemas. */
  readonly name: string;
  readonly zero: Decoded;
  /** For types that begin with a length, or with the byte of an optional struct. Only they can be null. */
  readonly width?: LengthBytes;
  readonly element?: AnyField;
  readonly fields?: Fields;
  read(reader: Reader, length: number): Decoded;
  write(writer: Writer, value: Given): void;
}

interface Rules<Decoded> {
  readonly since: number;
  readonly until: number;
  readonly nullableSince: number;
  readonly default: Decoded;
  readonly tag?: number;
}

export class Field<Decoded, Given = Decoded> {
  readonly type: Type<Decoded, Given>;
  readonly rules: Rules<Decoded>;

  constructor(type: Type<Decoded, Given>, rules: Partial<Rules<Decoded>> = {}) {
    this.type = type;
    this.rules = {
      since: 0,
      until: NO_VERSION,
      nullableSince: NO_VERSION,
      default: type.zero,
      ...rules,
    };
  }

  /** The first version that has the field. */
  since(since: number): Field<Decoded, Given> {
    return new Field(this.type, { ...this.rules, since });
  }

  /** The last version that has the field. */
  until(until: number): Field<Decoded, Given> {
    return new Field(this.type, { ...this.rules, until });
  }

  /** Versions before `nullableSince` encode null as the empty value. */
  nullable(nullableSince = 0): Field<Decoded | null, Given | null> {
    return new Field<Decoded | null, Given | null>(this.type, { ...this.rules, nullableSince });
  }

  /** A field after those of its struct, in flexible versions. It is written, but never read. */
  tagged(tag: number): Field<Decoded, Given> {
    return new Field(this.type, { ...this.rules, tag, since: NO_VERSION });
  }

  /** The default, if it is not zero or empty. */
  or(value: Decoded): Field<Decoded, Given> {
    return new Field(this.type, { ...this.rules, default: value });
  }

  read(reader: Reader): Decoded {
    const { type, rules } = this;
    if (reader.version < rules.since || reader.version > rules.until) return rules.default;
    const length = type.width === undefined ? 0 : reader.length(type.width);
    if (length >= 0) return type.read(reader, length);
    if (reader.version < rules.nullableSince)
      throw new MalformedMessage("a required field is null");
    return null as Decoded;
  }

  write(writer: Writer, given: Given | undefined): void {
    const { type, rules } = this;
    if (writer.version < rules.since || writer.version > rules.until) return;
    const value = given === undefined ? rules.default : given;
    if (value !== null) type.write(writer, value as Given);
    else writer.length(type.width as LengthBytes, writer.version < rules.nullableSince ? 0 : -1);
  }
}

export type AnyField = Field<unknown, unknown>;
export type Fields = Readonly<Record<string, AnyField>>;

export type DecodedOf<Of extends AnyField> = Of["type"]["zero"];
export type GivenOf<Of extends AnyField> = Parameters<Of["type"]["write"]>[1];

type DecodedStruct<Of extends Fields> = { readonly [Name in keyof Of]: DecodedOf<Of[Name]> };
type GivenStruct<Of extends Fields> = {
  readonly [Name in keyof Of]?: GivenOf<Of[Name]> | undefined;
};
type Struct<Of extends Fields> = Field<DecodedStruct<Of>, GivenStruct<Of>>;
type List<Of extends AnyField> = Field<readonly DecodedOf<Of>[], readonly GivenOf<Of>[]>;

/** Stands for a long array whose elements were encoded earlier, in slices. */
export class EncodedList extends Array<never> {
  /** The first error of an element, for metrics. */
  errorCode = 0;
  count = 0;
  readonly parts: Uint8Array[] = [];
}

function integer(name: "int8" | "int16" | "int32" | "int64"): Field<number> {
  return new Field({
    name,
    zero: 0,
    read: (from) => from[name](),
    write: (to, value) => to[name](value),
  });
}

export const int8: Field<number> = integer("int8");
export const int16: Field<number> = integer("int16");
export const int32: Field<number> = integer("int32");
/** Rounded beyond 2^53. */
export const int64: Field<number> = integer("int64");

export const uint16: Field<number> = new Field({
  name: "uint16",
  zero: 0,
  read: (reader) => reader.int16() & 0xffff,
  write: (writer, value) => writer.int16(value),
});

export const float64: Field<number> = new Field({
  name: "float64",
  zero: 0,
  read: (reader) => new DataView(new Uint8Array(reader.view(8)).buffer).getFloat64(0),
  write(writer, value) {
    const view = new DataView(new ArrayBuffer(8));
    view.setFloat64(0, value);
    writer.bytes(new Uint8Array(view.buffer));
  },
});

export const bool: Field<boolean> = new Field<boolean>({
  name: "bool",
  zero: false,
  read: (reader) => reader.int8() !== 0,
  write: (writer, value) => writer.int8(value ? 1 : 0),
});

export const NO_UUID: string = "0".repeat(32);

/** As 32 hex digits. */
export const uuid: Field<string> = new Field({
  name: "uuid",
  zero: NO_UUID,
  read: (reader) => hexOf(reader.view(16)),
  write(writer, value) {
    const id = new Uint8Array(16);
    putId(id, 0, value);
    writer.bytes(id);
  },
});

export const string: Field<string> = new Field({
  name: "string",
  zero: "",
  width: 2,
  read(reader, length) {
    const text = length > STRING_BYTES_MAX ? null : decodeUtf8(reader.view(length));
    if (text === null) throw new MalformedMessage("a string is too long or not UTF-8");
    return text;
  },
  write(writer, value) {
    const encoded = encodeUtf8(value);
    writer.length(2, encoded.length);
    writer.bytes(encoded);
  },
});

/** Decoded as a copy, so that keeping it does not keep the whole request. */
export const bytes: Field<Uint8Array> = new Field<Uint8Array>({
  name: "bytes",
  zero: EMPTY_BYTES,
  width: 4,
  read: (reader, length) => (length === 0 ? EMPTY_BYTES : new Uint8Array(reader.view(length))),
  write(writer, value) {
    writer.length(4, value.length);
    writer.bytes(value);
  },
});

type Parts = Uint8Array | readonly Uint8Array[];

/** Record batches. They are decoded as a view, and can be given in parts. */
export const records: Field<Uint8Array, Parts> = new Field<Uint8Array, Parts>({
  name: "records",
  zero: EMPTY_BYTES,
  width: 4,
  read: (reader, length) => reader.view(length),
  write(writer, value) {
    const parts = value instanceof Uint8Array ? [value] : value;
    writer.length(4, lengthOf(parts));
    for (const part of parts) writer.bytes(part);
  },
});

export function struct<Of extends Fields>(fields: Of): Struct<Of> {
  const list = Object.entries(fields).map(([name, field]) => ({ name, field }));
  const tagged = list.filter(({ field }) => field.rules.tag !== undefined);
  const zero = Object.fromEntries(list.map(({ name, field }) => [name, field.rules.default]));
  return new Field<DecodedStruct<Of>, GivenStruct<Of>>({
    name: "struct",
    zero: zero as DecodedStruct<Of>,
    fields,
    read(reader) {
      const value: Record<string, unknown> = {};
      for (const { name, field } of list) value[name] = field.read(reader);
      reader.skipTaggedFields();
      return value as DecodedStruct<Of>;
    },
    write(writer, value) {
      for (const { name, field } of list) field.write(writer, value[name]);
      writer.taggedCount(tagged.length);
      for (const { name, field } of tagged) {
        const given = value[name] ?? field.rules.default;
        writer.tagged(field.rules.tag as number, (to) => field.type.write(to, given));
      }
    },
  });
}

/** A struct that may be null, as it is by default. A byte before it says which. */
export function optional<Of extends Fields>(
  fields: Of,
): Field<DecodedStruct<Of> | null, GivenStruct<Of> | null> {
  const { type } = struct(fields);
  const marked: typeof type = {
    ...type,
    width: 1,
    write(writer, value) {
      writer.length(1, 1);
      type.write(writer, value);
    },
  };
  return new Field(marked).nullable().or(null);
}

export function array<Of extends AnyField>(element: Of): List<Of>;
export function array<Of extends Fields>(fields: Of): List<Struct<Of>>;
export function array(of: AnyField | Fields): AnyField {
  const element: AnyField = of instanceof Field ? of : struct(of);
  return new Field<readonly unknown[]>({
    name: "array",
    zero: [],
    width: 4,
    element,
    read(reader, length) {
      reader.expectElements(length);
      const values = new Array<unknown>(length);
      for (let at = 0; at < length; at++) values[at] = element.read(reader);
      return values;
    },
    write(writer, values) {
      if (values instanceof EncodedList) {
        writer.length(4, values.count);
        for (const part of values.parts) writer.bytes(part);
        return;
      }
      writer.length(4, values.length);
      for (const value of values) element.write(writer, value);
    },
  });
}

interface ApiHead {
  readonly name: string;
  readonly key: number;
  readonly versions: readonly [min: number, max: number];
  readonly flexibleSince: number | null;
  /** Kafka announces Produce 0 without serving it, because librdkafka would not compress otherwise. */
  readonly announcedSince?: number;
}

export interface Api<Request extends AnyField = AnyField, Response extends AnyField = AnyField>
  extends ApiHead {
  readonly request: Request;
  readonly response: Response;
}

/** A request as a handler gets it. */
export type RequestOf<Of extends Api> = DecodedOf<Of["request"]>;
/** A response as a handler gives it. */
export type ResponseOf<Of extends Api> = GivenOf<Of["response"]>;
/** An element of an array in a message, such as `Item<ResponseOf<typeof Metadata>["topics"]>`. */
export type Item<Of extends readonly unknown[] | null | undefined> = NonNullable<Of>[number];

export function api<Request extends Fields, Response extends Fields>(
  head: ApiHead,
  request: Request,
  response: Response,
): Api<Struct<Request>, Struct<Response>> {
  return { ...head, request: struct(request), response: struct(response) };
}
