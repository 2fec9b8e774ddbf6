// A layout describes the bytes of a value once, for writing and for reading. Fields have no tags:
// they follow each other in the order of the description, as varints and length-delimited bytes.

import { decodeUtf8 } from "./utf8.ts";
import { FieldReader, FieldWriter } from "./varint.ts";

export interface Layout<Value> {
  write(writer: FieldWriter, value: Value): void;
  /** The result counts only if the reader is still ok. */
  read(reader: FieldReader): Value;
}

type Fields<Value> = { readonly [Name in keyof Value]: Layout<Value[Name]> };

export function encode<Value>(layout: Layout<Value>, value: Value): Uint8Array {
  const writer = new FieldWriter();
  layout.write(writer, value);
  return writer.written();
}

/** Null unless the bytes are exactly one value. */
export function decode<Value>(layout: Layout<Value>, bytes: Uint8Array): Value | null {
  const reader = new FieldReader(bytes);
  const value = layout.read(reader);
  return reader.ok && reader.done ? value : null;
}

/** Fails the reader, and returns a placeholder. */
export function invalid<Value>(reader: FieldReader): Value {
  reader.ok = false;
  return undefined as Value;
}

/** A whole number from 0 to 2^53-1. */
export function count<Value extends number = number>(): Layout<Value> {
  return {
    write: (writer, value) => writer.varint(value),
    read: (reader) => reader.varint() as Value,
  };
}

export const text: Layout<string> = {
  write: (writer, value) => writer.text(value),
  read: (reader) => decodeUtf8(reader.view()) ?? invalid(reader),
};

/** The value's position among `values`. */
export function oneOf<const Value>(...values: readonly Value[]): Layout<Value> {
  return {
    write: (writer, value) => writer.varint(values.indexOf(value)),
    read: (reader) => values[reader.varint()] ?? invalid(reader),
  };
}

export const flag: Layout<boolean> = oneOf(false, true);

/** A flag, then the value if there is one. */
export function nullable<Value>(layout: Layout<Value>): Layout<Value | null> {
  return {
    write(writer, value) {
      flag.write(writer, value !== null);
      if (value !== null) layout.write(writer, value);
    },
    read: (reader) => (flag.read(reader) ? layout.read(reader) : null),
  };
}

/** The number of items, then the items. */
export function list<Item>(layout: Layout<Item>): Layout<readonly Item[]> {
  return {
    write(writer, items) {
      writer.varint(items.length);
      for (const item of items) layout.write(writer, item);
    },
    read(reader) {
      const items: Item[] = [];
      for (let left = reader.varint(); left > 0 && reader.ok; left--)
        items.push(layout.read(reader));
      return items;
    },
  };
}

export function record<Value>(fields: Fields<Value>): Layout<Value> {
  const names = Object.keys(fields) as (keyof Value)[];
  return {
    write(writer, value) {
      for (const name of names) fields[name].write(writer, value[name]);
    },
    read(reader) {
      const value = {} as Value;
      for (const name of names) value[name] = fields[name].read(reader);
      return value;
    },
  };
}

/** The position of the value's kind, then its other fields. New kinds go to the end. */
export function union<Value extends { readonly kind: string }>(
  cases: { readonly [Kind in Value["kind"]]: Fields<Omit<Extract<Value, { kind: Kind }>, "kind">> },
): Layout<Value> {
  const kinds = oneOf(...Object.keys(cases));
  const records = new Map(
    Object.entries<object>(cases).map(([kind, fields]) => [kind, record<object>(fields)]),
  );
  return {
    write(writer, value) {
      kinds.write(writer, value.kind);
      records.get(value.kind)?.write(writer, value);
    },
    read(reader) {
      const kind = kinds.read(reader);
      return { kind, ...records.get(kind)?.read(reader) } as Value;
    },
  };
}
