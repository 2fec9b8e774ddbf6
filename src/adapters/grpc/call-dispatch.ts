// Routes each HTTP/2 stream to its gRPC method, or refuses it. It bypasses the call objects of grpc-js,
// which cost more than the node's own work on a small append, copy a large one, and hide their memory.

import type { IncomingHttpHeaders, OutgoingHttpHeaders } from "node:http2";
import { status as Status } from "@grpc/grpc-js";
import type { ServedMethods } from "./grpc-gate.ts";
import type { StreamHandler } from "./http2-sessions.ts";
import type { CallParts } from "./served-call.ts";
import { StreamingCall } from "./streaming-call.ts";
import { UnaryCall } from "./unary-call.ts";

/** Matches gRPC's content types. It excludes gRPC-Web, whose framing differs. */
const GRPC_CONTENT_TYPE = /^application\/grpc(?:$|[+;])/;

/** Returns the handler that routes streams to `served`. Each method needs a row in the access table. */
export function dispatchCalls(served: ServedMethods, parts: CallParts): StreamHandler {
  const methods = new Map(Object.entries(served));
  const begin: StreamHandler = (stream, headers) => {
    const { session } = stream;
    // The stream is destroyed already.
    if (session === undefined) return;
    const path = headers[":path"] ?? "";
    const method = methods.get(path);
    const refusal = checkProtocol(headers);
    if (refusal !== null || method === undefined) {
      if (!stream.closed) stream.respond(refusal ?? unimplemented(path), { endStream: true });
      return;
    }
    const opened = { stream, session, headers };
    if (method.kind === "unary") new UnaryCall(parts, opened, method).begin();
    else new StreamingCall(parts, opened, method).begin();
  };
  return (stream, headers) => {
    // "close" follows every error.
    stream.on("error", ignore);
    if (parts.passwords === undefined) begin(stream, headers);
    else parts.passwords.check(stream, headers, () => begin(stream, headers));
  };
}

/** The response to a request that is not gRPC, or null. */
function checkProtocol(headers: IncomingHttpHeaders): OutgoingHttpHeaders | null {
  if (!GRPC_CONTENT_TYPE.test(headers["content-type"] ?? "")) return { ":status": 415 };
  return headers[":method"] === "POST" ? null : { ":status": 405, allow: "POST" };
}

function unimplemented(path: string): OutgoingHttpHeaders {
  return {
    "content-type": "application/grpc+proto",
    "grpc-status": Status.UNIMPLEMENTED,
    "grpc-message": `The server does not implement the method ${encodeURI(path.slice(0, 200))}`,
  };
}

function ignore(): void {}
