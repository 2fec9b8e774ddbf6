// All messages that a client or a server decodes, and random contents for any of them.

import type protobuf from "protobufjs";
// @ts-expect-error The script has no types.
import { RENAMED } from "../../../scripts/codecs.mjs";
import * as appends from "../../../src/api/proto/cairn-append.ts";
import * as reads from "../../../src/api/proto/cairn-read.ts";
import * as generated from "../../../src/api/proto/generated/messages.ts";
import * as book from "../../../src/api/proto/log-v1.ts";
import { NO_RESULT } from "../../../src/api/proto/message.ts";
import { RPC } from "../../../src/api/proto/rpcs.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { messageType, methodTypes } from "./reference-proto.ts";

export interface AnyCodec {
  encode(message: never): Buffer;
  decode(bytes: Uint8Array): unknown;
}

const LOG_V1 = ["GetServersRequest", "GetServersResponse", "Server"];

/** By the full name of the message. */
export const GENERATED_CODECS: Readonly<Record<string, AnyCodec>> = Object.fromEntries(
  Object.entries(generated).flatMap(([typeName, codec]) => {
    const name = Object.keys(RENAMED).find((each) => RENAMED[each] === typeName) ?? typeName;
    return "decode" in codec
      ? [[`${LOG_V1.includes(name) ? "log" : "cairn"}.v1.${name}`, codec]]
      : [];
  }),
);

/** The decoders that the server and the client use, including those with another shape. */
function decodersOfRpcs() {
  return Object.values(RPC).flatMap((rpc) => {
    const codecs = ["request" in rpc ? rpc.request : null, "response" in rpc ? rpc.response : null];
    return methodTypes(rpc.path).flatMap(({ fullName }, at) => {
      return codecs[at] ? [[fullName.slice(1), codecs[at].decode] as const] : [];
    });
  });
}

export const DECODERS: Readonly<Record<string, (bytes: Uint8Array) => unknown>> = {
  "log.v1.ProduceRequest": book.decodeProduceRequest,
  "log.v1.ConsumeRequest": book.decodeConsumeRequest,
  "cairn.v1.AppendRequest": appends.decodeAppendRequest,
  "cairn.v1.AppendOnceRequest": appends.decodeAppendOnceRequest,
  "cairn.v1.AppendResponse": appends.decodeAppendResponse,
  "cairn.v1.AppendBatchesRequest": (bytes) => {
    const request = appends.appendBatchesRequest.decode(bytes);
    return "appends" in request
      ? request.appends.map((each) => appends.decodeAppendRequest(each))
      : request;
  },
  "cairn.v1.ReadRequest": reads.decodeReadRequest,
  "cairn.v1.ReadResponse": reads.decodeReadResponse,
  ...Object.fromEntries(decodersOfRpcs().filter(([, decode]) => decode !== NO_RESULT.decode)),
};

const TEXTS = ["", "n1", "cursor/ä", "10.0.0.1:8400", "x".repeat(300)];
const NUMBERS = [0, 1, 127, 128, 300, 65_536, 2 ** 31, 2 ** 53 - 1];

/** A message of this type as protobufjs encodes it; any of its fields may be absent. */
export function randomMessage(name: string, prng: Prng): Uint8Array {
  const type = messageType(name);
  return type.encode(type.fromObject(contentOf(type, prng))).finish();
}

function contentOf(type: protobuf.Type, prng: Prng, depth = 0): Record<string, unknown> {
  const fields: Record<string, unknown> = {};
  for (const field of type.fieldsArray) {
    if (prng.chance(1, 4)) continue;
    const value = () => contentOfField(field.resolve(), prng, depth);
    const several = () => Array.from({ length: prng.below(4) }, value);
    if (field.map) fields[field.name] = Object.fromEntries(several().map((each, at) => [at, each]));
    else fields[field.name] = field.repeated ? several() : value();
  }
  return fields;
}

function contentOfField(field: protobuf.Field, prng: Prng, depth: number): unknown {
  const { resolvedType } = field;
  if (resolvedType !== null && "fieldsArray" in resolvedType) {
    return depth > 3 ? {} : contentOf(resolvedType, prng, depth + 1);
  }
  if (resolvedType !== null) return prng.below(Object.keys(resolvedType.values).length + 1);
  if (field.type === "string") return prng.pick(TEXTS);
  if (field.type === "bytes") return prng.bytes(prng.below(80));
  if (field.type === "bool") return prng.chance(1, 2);
  return prng.pick(NUMBERS);
}
