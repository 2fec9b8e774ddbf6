// The broker's side of whole messages, with their headers. Encoders write the size that precedes a message
// on the wire. Decoders take the bytes after it, and throw MalformedMessage.

import { decodeUtf8Lossy } from "../../../core/base/encoding/utf8.ts";
import { type Steps, withoutPauses } from "../../../core/base/steps.ts";
import { ApiVersions } from "./cluster-apis.ts";
import { REQUEST_DECODERS, RESPONSE_ENCODERS } from "./generated/broker.ts";
import type { Api, RequestOf, ResponseOf } from "./schema.ts";
import { findCodec, isFlexible, type Reader, Writer } from "./wire.ts";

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
  reader.isFlexible = isFlexible(api, version);
  reader.end();
  return findCodec(REQUEST_DECODERS, api)(reader, version);
}

export function readRequest<Of extends Api>(
  reader: Reader,
  api: Of,
  version: number,
): RequestOf<Of> {
  return withoutPauses(readRequestInSteps(reader, api, version));
}

type ResponseHeader = Pick<RequestHeader, "version" | "correlationId">;

/** Writes a whole response. The writer then has its parts and its first error code. */
export function writeResponseInSteps<Of extends Api>(
  writer: Writer,
  api: Of,
  { version, correlationId }: ResponseHeader,
  response: ResponseOf<Of>,
): Steps<void> {
  writer.isFlexible = isFlexible(api, version);
  writer.int32(correlationId);
  // A client reads this header before it knows which versions the broker has.
  if (api.key !== ApiVersions.key) writer.end();
  return findCodec(RESPONSE_ENCODERS, api)(writer, version, response);
}

export function encodeResponse<Of extends Api>(
  api: Of,
  header: ResponseHeader,
  response: ResponseOf<Of>,
): Uint8Array[] {
  const writer = new Writer();
  withoutPauses(writeResponseInSteps(writer, api, header, response));
  return writer.finish();
}
