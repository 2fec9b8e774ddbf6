// Decompresses gRPC requests on Node's thread pool. A server decompresses one message at a time,
// because no pool can count a message before its size is known.

import { gunzip, inflate } from "node:zlib";
import { status as Status } from "@grpc/grpc-js";
import type { SentStatus } from "./grpc-status.ts";

const CODECS: ReadonlyMap<string, typeof gunzip> = new Map([
  ["gzip", gunzip],
  ["deflate", inflate],
]);

/** The message, or the status that ends its call. Null if the call no longer wanted it. */
export type Decompressed = Buffer | SentStatus | null;

export class MessageDecompressor {
  #last: Promise<void> = Promise.resolve();

  /** `take` is called when it is the message's turn, so the queue itself holds no bytes. */
  decompress(encoding: string, bytesMax: number, take: () => Buffer | null): Promise<Decompressed> {
    const result = this.#last.then(() => {
      const message = take();
      return message === null ? null : decompressOne(encoding, message, bytesMax);
    });
    this.#last = result.then(() => undefined);
    return result;
  }
}

function decompressOne(
  encoding: string,
  message: Buffer,
  bytesMax: number,
): Promise<Buffer | SentStatus> | SentStatus {
  const codec = CODECS.get(encoding);
  if (codec === undefined) {
    const details = `Received message compressed with unsupported encoding "${encoding}"`;
    return { code: Status.UNIMPLEMENTED, details };
  }
  return new Promise((resolve) => {
    codec(message, { maxOutputLength: bytesMax }, (error, bytes) => {
      resolve(error === null ? bytes : describeFailure(error, bytesMax));
    });
  });
}

function describeFailure({ code }: NodeJS.ErrnoException, bytesMax: number): SentStatus {
  if (code !== "ERR_BUFFER_TOO_LARGE")
    return { code: Status.INTERNAL, details: "Failed to decompress message" };
  const details = `Received message that decompresses to a size larger than ${bytesMax}`;
  return { code: Status.RESOURCE_EXHAUSTED, details };
}
