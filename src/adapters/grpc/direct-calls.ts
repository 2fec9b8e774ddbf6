// Serves unary calls and streams of appends on their HTTP/2 streams, without the call objects of
// grpc-js. These cost more than the node's own work for a small append, and copy a large one.
//
// grpc-js still owns the connections, and gets all other calls: streams of answers, compressed
// requests and invalid headers. Clients see no difference (test/adapters/grpc/direct-calls.test.ts).

import type { IncomingHttpHeaders, ServerHttp2Stream } from "node:http2";
import type { CallParts } from "./direct-call.ts";
import { DirectDuplexCall } from "./direct-duplex-call.ts";
import { DirectUnaryCall } from "./direct-unary-call.ts";
import type { ServedMethods } from "./grpc-gate.ts";

/** The methods of a grpc-js server that are not public (library-check.ts). */
interface StreamTaker {
  _streamHandler(extra: unknown, stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void;
  /** Keeps the connection from being closed as idle. */
  onStreamOpened(stream: ServerHttp2Stream): void;
}

/** Call it before the server gets connections. */
export function serveDirectly(server: object, served: ServedMethods, parts: CallParts): void {
  const taker = server as StreamTaker;
  const { _streamHandler: usual, onStreamOpened } = taker;
  const methods = new Map(Object.entries(served));
  const begin: typeof usual = (extra, stream, headers) => {
    const method = methods.get(headers[":path"] ?? "");
    const timeoutMs = timeoutMsOf(headers["grpc-timeout"]);
    const { session } = stream;
    // Destroys a stream that its client has reset, because Node.js would not close a paused one.
    // That must wait for the next turn: Node.js emits "aborted" in the middle of closing the stream,
    // and loops forever if the stream is gone before its unsent data was dropped.
    if (method?.kind === "duplex") stream.on("aborted", () => setImmediate(() => stream.destroy()));
    const isKnown = method !== undefined && method.kind !== "server-stream";
    if (!isKnown || timeoutMs === null || !isPlain(headers) || !session) {
      usual.call(server, extra, stream, headers);
      return;
    }
    onStreamOpened.call(server, stream);
    const opened = { stream, session, headers, timeoutMs };
    if (method.kind === "unary") new DirectUnaryCall(parts, opened, method).begin();
    else new DirectDuplexCall(parts, opened, method).begin();
  };
  const { passwords } = parts;
  taker._streamHandler =
    passwords === undefined
      ? begin
      : (extra, stream, headers) =>
          passwords.check(stream, headers, () => begin(extra, stream, headers));
}

function isPlain(headers: IncomingHttpHeaders): boolean {
  const isGrpc = headers["content-type"]?.startsWith("application/grpc") === true;
  return isGrpc && (headers["grpc-encoding"] ?? "identity") === "identity";
}

const TIMEOUT = /^(\d{1,8})([HMSmun])$/;
const UNIT_MS = { H: 3_600_000, M: 60_000, S: 1000, m: 1, u: 1e-3, n: 1e-6 } as const;
/** setTimeout turns a longer delay into 1 ms. The client still keeps its own deadline. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;

/** Infinite without a timeout; null if the header is invalid. */
function timeoutMsOf(header: string | string[] | undefined): number | null {
  if (header === undefined) return Number.POSITIVE_INFINITY;
  const parts = TIMEOUT.exec(String(header));
  if (parts === null) return null;
  const ms = Math.floor(Number(parts[1]) * UNIT_MS[parts[2] as keyof typeof UNIT_MS]);
  return ms > TIMEOUT_MS_MAX ? Number.POSITIVE_INFINITY : ms;
}
