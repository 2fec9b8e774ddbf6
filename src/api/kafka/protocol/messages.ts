// Whole requests and responses, with their headers. Encoders write the size that precedes a message
// on the wire. Decoders take the bytes after it, and throw MalformedMessage.

import { decodeUtf8Lossy } from "../../../core/base/encoding/utf8.ts";
import { ApiVersions } from "./cluster-apis.ts";
import {
  type AnyField,
  type Api,
  type DecodedOf,
  type EncodedList,
  type GivenOf,
  type RequestOf,
  type ResponseOf,
  string,
} from "./schema.ts";
import { Reader, Writer } from "./wire.ts";

export interface RequestHeader {
  readonly key: number;
  readonly version: number;
  readonly correlationId: number;
  readonly clientId: string;
}

/** The part of the header that is the same for all APIs and versions. */
export function readRequestHeader(reader: Reader): RequestHeader {
  return {
    key: reader.int16(),
    version: reader.int16(),
    correlationId: reader.int32(),
    clientId: decodeUtf8Lossy(reader.view(Math.max(0, reader.int16()))),
  };
}

/** Continues after `readRequestHeader`. Like Kafka, it ignores bytes after the last field. */
export function readRequest<Of extends Api>(
  reader: Reader,
  api: Of,
  version: number,
): RequestOf<Of> {
  useVersion(reader, api, version);
  reader.skipTaggedFields();
  return api.request.read(reader);
}

export function encodeRequest<Of extends Api>(
  api: Of,
  { version, correlationId, clientId }: Omit<RequestHeader, "key">,
  request: GivenOf<Of["request"]>,
): Uint8Array[] {
  const writer = new Writer();
  writer.int16(api.key);
  writer.int16(version);
  writer.int32(correlationId);
  string.write(writer, clientId);
  useVersion(writer, api, version);
  writer.taggedCount(0);
  api.request.write(writer, request);
  return writer.finish();
}

export function encodeResponse<Of extends Api>(
  api: Of,
  { version, correlationId }: Pick<RequestHeader, "version" | "correlationId">,
  response: ResponseOf<Of>,
): Uint8Array[] {
  const writer = new Writer();
  useVersion(writer, api, version);
  writer.int32(correlationId);
  // A client reads this header before it knows which versions the broker has.
  if (api.key !== ApiVersions.key) writer.taggedCount(0);
  api.response.write(writer, response);
  return writer.finish();
}

/** Adds elements to a list that stands for the array `name` of a response. */
export function encodeSlice(
  api: Api,
  version: number,
  name: string,
  list: EncodedList,
  elements: readonly unknown[],
): void {
  const writer = new Writer();
  useVersion(writer, api, version);
  const field = api.response.type.fields?.[name]?.type.element as AnyField;
  for (const element of elements) field.write(writer, element);
  list.count += elements.length;
  // Without the size of a message.
  list.parts.push(...writer.finish().map((part, nth) => (nth === 0 ? part.subarray(4) : part)));
}

export function decodeResponse<Of extends Api>(
  api: Of,
  version: number,
  bytes: Uint8Array,
): { readonly correlationId: number; readonly response: DecodedOf<Of["response"]> } {
  const reader = new Reader(bytes);
  useVersion(reader, api, version);
  const correlationId = reader.int32();
  if (api.key !== ApiVersions.key) reader.skipTaggedFields();
  return { correlationId, response: api.response.read(reader) };
}

function useVersion(codec: Reader | Writer, { flexibleSince }: Api, version: number): void {
  codec.version = version;
  codec.isFlexible = flexibleSince !== null && version >= flexibleSince;
}
