// The client's side of messages.ts, for tools, tests and the simulator. It is a file of its own so
// that a node does not load these codecs.

import { withoutPauses } from "../../../core/base/steps.ts";
import { ApiVersions } from "./cluster-apis.ts";
import { REQUEST_ENCODERS, RESPONSE_DECODERS } from "./generated/client.ts";
import type { RequestHeader } from "./messages.ts";
import type { Api, DecodedOf, GivenOf } from "./schema.ts";
import { findCodec, isFlexible, Reader, Writer } from "./wire.ts";

export function encodeRequest<Of extends Api>(
  api: Of,
  { version, correlationId, clientId }: Omit<RequestHeader, "key">,
  request: GivenOf<Of["request"]>,
): Uint8Array[] {
  const writer = new Writer();
  writer.int16(api.key);
  writer.int16(version);
  writer.int32(correlationId);
  writer.string(clientId);
  writer.isFlexible = isFlexible(api, version);
  writer.end();
  withoutPauses(findCodec(REQUEST_ENCODERS, api)(writer, version, request));
  return writer.finish();
}

export function decodeResponse<Of extends Api>(
  api: Of,
  version: number,
  bytes: Uint8Array,
): { readonly correlationId: number; readonly response: DecodedOf<Of["response"]> } {
  const reader = new Reader(bytes);
  reader.isFlexible = isFlexible(api, version);
  const correlationId = reader.int32();
  if (api.key !== ApiVersions.key) reader.end();
  const response = withoutPauses(findCodec(RESPONSE_DECODERS, api)(reader, version));
  return { correlationId, response };
}
