// Passwords and memory limits rely on private members of grpc-js, which any of its releases may
// change. So a node first passes one call through a server without sockets, and refuses to start
// unless it finds each of those members in use.

import type { Http2Server } from "node:http2";
import { PassThrough } from "node:stream";
import { Server, ServerCredentials, ServerInterceptingCall } from "@grpc/grpc-js";
import { describeError, Failure } from "../../core/base/failure.ts";

/** The newest release that the tests have passed with. */
export const TESTED_GRPC_VERSION = "1.14.7";

/** The type of each member, by its path from the server or from the stream that a handler gets. */
const PRIVATE_MEMBERS: Readonly<Record<string, string>> = {
  "server.onStreamOpened": "function",
  "stream.call.nextCall.stream.write": "function",
  "stream.call.nextCall.deadline": "number",
  "stream.call.nextCall.deadlineTimer": "object",
  "stream.call.nextCall.decompressMessage": "function",
  "stream.call.nextCall.decoder.write": "function",
  "stream.call.nextCall.decoder.readCompressFlag": "object",
  "stream.call.nextCall.decoder.readPartialMessage.length": "number",
  "stream.call.nextCall.decoder.readMessageSize": "number",
  "stream.call.nextCall.decoder.readMessageRemaining": "number",
  "stream.call.nextCall.readQueue.0.compressedMessage": "object",
  "stream.call.nextCall.readQueue.0.parsedMessage": "object",
};

const PATH = "/cairn.Check/Call";
/** A flag and a length. */
const EMPTY_MESSAGE = Buffer.alloc(5);

/** Throws a Failure that names what is missing. */
export function checkGrpcLibrary(): void {
  const server = new Server({
    "grpc.enable_channelz": 0,
    interceptors: [(_, call) => new ServerInterceptingCall(call)],
  });
  try {
    const roots = { server, stream: makeCall(server) };
    for (const [path, type] of Object.entries(PRIVATE_MEMBERS)) {
      const member = path.split(".").reduce<unknown>((owner, name) => Object(owner)[name], roots);
      if (typeof member !== type) throw new Error(`${path} is missing`);
    }
  } catch (error) {
    throw new Failure(
      [
        `Cairn cannot enforce passwords and memory limits with this @grpc/grpc-js: ${describeError(error)}`,
        `Version ${TESTED_GRPC_VERSION} works. Select it in package.json: "overrides": { "@grpc/grpc-js": "${TESTED_GRPC_VERSION}" }`,
      ],
      "bad-input",
    );
  } finally {
    server.forceShutdown();
  }
}

/** Returns the stream that the handler got. One message waits in it. */
function makeCall(server: Server): unknown {
  let handled: unknown;
  const same = (bytes: Buffer): Buffer => bytes;
  const handle = (stream: unknown): void => {
    handled = stream;
  };
  server.register(PATH, handle, same, same, "bidi");
  const created = watch(server, "createHttp2Server");
  const dispatched = watch(server, "_streamHandler");
  server.createConnectionInjector(ServerCredentials.createInsecure());
  const stream = new PassThrough();
  const headers = { ":path": PATH, "content-type": "application/grpc" };
  (created().result as Http2Server).emit("stream", stream, headers);
  const { args } = dispatched();
  if (args[1] !== stream || args[2] !== headers)
    throw new Error("server._streamHandler has other parameters");
  stream.emit("data", EMPTY_MESSAGE);
  return handled;
}

interface MethodCall {
  readonly args: readonly unknown[];
  readonly result: unknown;
}

/** Patches a method as the node does. The result returns its last call, and throws without one. */
function watch(server: Server, name: string): () => MethodCall {
  const method = Reflect.get(server, name);
  let last: MethodCall | null = null;
  Reflect.set(server, name, (...args: unknown[]) => {
    last = { args, result: method.apply(server, args) };
    return last.result;
  });
  return () => {
    if (last === null) throw new Error(`server.${name} is not called`);
    return last;
  };
}
