// Counts the request bytes of the calls that grpc-js serves (see direct-calls.ts). It has no option
// for that, so this reads the fields of its call. library-check.ts makes sure that they exist.

import { finished } from "node:stream";
import { type ServerInterceptor, status as Status } from "@grpc/grpc-js";
import { assert } from "../../core/base/assert.ts";
import { type Arrivals, afterEachChunk, TOO_MUCH_ARRIVES } from "./arrivals.ts";
import { streamBelow } from "./gathered-writes.ts";
import { grpcStatusOf } from "./grpc-status.ts";

interface LibraryCall {
  readonly decoder: {
    readPartialMessage: Buffer[];
    readonly readMessageSize: number;
    readonly readMessageRemaining: number;
  };
  readonly readQueue: { compressedMessage: Buffer | null; parsedMessage: unknown }[];
  decompressMessage(message: Buffer, encoding: string): Buffer | Promise<Buffer>;
}

/** Earlier requests of such a stream may have been appended, so "nothing happened" would be wrong. */
const STREAM_REFUSED = {
  code: Status.UNAVAILABLE,
  details: "too many bytes of requests are arriving (grpc-arriving-bytes)",
};

export function withArrivals(arrivals: Arrivals, intercept: ServerInterceptor): ServerInterceptor {
  /** Messages are decompressed one at a time, because their size is unknown until then. */
  let lastUnpacked: Promise<unknown> = Promise.resolve();
  return (method, call) => {
    const intercepted = intercept(method, call);
    const stream = streamBelow(call);
    assert(stream !== null, "a call of grpc-js has its stream");
    const inner = call as unknown as LibraryCall;
    const { decoder, readQueue, decompressMessage } = inner;
    /** grpc-js keeps a single request until its call ends. */
    let keptBytes = 0;
    let isOver = false;
    const arriving = {
      get heldBytes(): number {
        if (isOver) return 0;
        let bytes = keptBytes + stream.readableLength;
        if (decoder.readMessageRemaining > 0)
          bytes += decoder.readMessageSize - decoder.readMessageRemaining;
        for (const { compressedMessage, parsedMessage } of readQueue)
          bytes +=
            (Buffer.isBuffer(parsedMessage) ? parsedMessage : compressedMessage)?.length ?? 0;
        return bytes;
      },
      refuse(): void {
        isOver = true;
        decoder.readPartialMessage = [];
        readQueue.length = 0;
        // A complete request may be running already.
        const mayHaveRun = method.requestStream || stream.readableEnded;
        intercepted.sendStatus(mayHaveRun ? STREAM_REFUSED : grpcStatusOf(TOO_MUCH_ARRIVES));
        stream.removeAllListeners("data").resume();
        // With unsent data, `close` would put off the reset. Node.js then loops for ever if the
        // stream is destroyed meanwhile.
        finished(stream, { readable: false }, () => setImmediate(() => stream.close()));
      },
    };
    const keep = (message: Buffer): Buffer => {
      if (!method.requestStream) keptBytes += message.length;
      return message;
    };
    inner.decompressMessage = (message, encoding) => {
      const unpack = () => decompressMessage.call(inner, message, encoding);
      if (encoding === "identity") return keep(unpack() as Buffer);
      const unpacked = lastUnpacked
        .then(() => (isOver ? Promise.reject(STREAM_REFUSED) : unpack()))
        .then(keep);
      lastUnpacked = unpacked.then(
        () => arrivals.update(arriving),
        () => undefined,
      );
      return unpacked;
    };
    afterEachChunk(stream, () => arrivals.update(arriving));
    stream.once("close", () => {
      isOver = true;
      arrivals.remove(arriving);
    });
    return intercepted;
  };
}
