// Takes each call from grpc-js, and serves it on its HTTP/2 stream. The call objects of grpc-js cost
// more than the node's own work for a small append, copy a large one, and hide their memory.
//
// grpc-js owns the connections, and refuses unknown methods and requests that are not gRPC.

import type { IncomingHttpHeaders, ServerHttp2Stream } from "node:http2";
import type { ServedMethods } from "./grpc-gate.ts";
import type { CallParts } from "./served-call.ts";
import { StreamingCall } from "./streaming-call.ts";
import { UnaryCall } from "./unary-call.ts";

/** The methods of a grpc-js server that are not public (library-check.ts). */
interface StreamTaker {
  _streamHandler(extra: unknown, stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void;
  /** Keeps the connection from being closed as idle. */
  onStreamOpened(stream: ServerHttp2Stream): void;
}

/** Call it before the server gets connections. Each method needs a row in the access table. */
export function serveMethods(server: object, served: ServedMethods, parts: CallParts): void {
  const taker = server as StreamTaker;
  const { _streamHandler: refuse, onStreamOpened } = taker;
  const methods = new Map(Object.entries(served));
  const begin: typeof refuse = (extra, stream, headers) => {
    const { session } = stream;
    // The stream is destroyed already.
    if (session === undefined) return;
    const method = methods.get(headers[":path"] ?? "");
    if (method === undefined || !headers["content-type"]?.startsWith("application/grpc")) {
      refuse.call(server, extra, stream, headers);
      return;
    }
    onStreamOpened.call(server, stream);
    const opened = { stream, session, headers };
    if (method.kind === "unary") new UnaryCall(parts, opened, method).begin();
    else new StreamingCall(parts, opened, method).begin();
  };
  const { passwords } = parts;
  taker._streamHandler = (extra, stream, headers) => {
    // "close" follows every error.
    stream.on("error", ignore);
    if (passwords === undefined) begin(extra, stream, headers);
    else passwords.check(stream, headers, () => begin(extra, stream, headers));
  };
}

function ignore(): void {}
