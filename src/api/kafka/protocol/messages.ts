// Whole requests and responses, with their headers. Encoders write the size that precedes a message
// on the wire. Decoders take the bytes after it, and throw MalformedMessage.

import { decodeUtf8Lossy } from "../../../core/base/encoding/utf8.ts";
import { type Steps, withoutPauses } from "../../../core/base/steps.ts";
import { ApiVersions } from "./cluster-apis.ts";
import {
  type Api,
  type DecodedOf,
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
export function readRequestInSteps<Of extends Api>(
  reader: Reader,
  api: Of,
  version: number,
): Steps<RequestOf<Of>> {
  useVersion(reader, api, version);
  reader.skipTaggedFields();
  return api.request.readInSteps(reader);
}

export function readRequest<Of extends Api>(
  reader: Reader,
  api: Of,
  version: number,
): RequestOf<Of> {
  return withoutPauses(readRequestInSteps(reader, api, version));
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

type ResponseHeader = Pick<RequestHeader, "version" | "correlationId">;

export interface EncodedResponse {
  readonly parts: Uint8Array[];
  /** The first error code in the response, or 0. */
  readonly errorCode: number;
}

export function* encodeResponseInSteps<Of extends Api>(
  api: Of,
  { version, correlationId }: ResponseHeader,
  response: ResponseOf<Of>,
): Steps<EncodedResponse> {
  const writer = new Writer();
  useVersion(writer, api, version);
  writer.int32(correlationId);
  // A client reads this header before it knows which versions the broker has.
  if (api.key !== ApiVersions.key) writer.taggedCount(0);
  yield* api.response.writeInSteps(writer, response);
  return { parts: writer.finish(), errorCode: writer.errorCode };
}

export function encodeResponse<Of extends Api>(
  api: Of,
  header: ResponseHeader,
  response: ResponseOf<Of>,
): Uint8Array[] {
  return withoutPauses(encodeResponseInSteps(api, header, response)).parts;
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
