// What is reached inside of grpc-js is where the code expects it, and streams keep their promises:
// order, back-pressure, the end, and cancelling.

import { connect, constants } from "node:http2";
import {
  type ClientReadableStream,
  credentials,
  makeGenericClientConstructor,
  Server,
  ServerCredentials,
  ServerInterceptingCall,
  type ServerUnaryCall,
  type ServerWritableStream,
  type sendUnaryData,
} from "@grpc/grpc-js";
import { afterAll, beforeAll, expect, test } from "vitest";

import {
  FramedMessages,
  MESSAGE_HEADER_BYTES,
  putMessageHeader,
} from "../../../src/adapters/grpc/framed-messages.ts";
import {
  gatherWrites,
  releaseChunks,
  streamOf,
  widenWindows,
} from "../../../src/adapters/grpc/gathered-writes.ts";

const bytes = (buffer: Buffer) => buffer;
const COUNT = {
  path: "/test.Test/Count",
  requestStream: false,
  responseStream: true,
  requestSerialize: bytes,
  requestDeserialize: bytes,
  responseSerialize: bytes,
  responseDeserialize: bytes,
};
const ECHO = { ...COUNT, path: "/test.Test/Echo", responseStream: false };
const Client = makeGenericClientConstructor({ count: COUNT, echo: ECHO }, "test.Test");

/** What the server does with the next call. */
let serve: (call: ServerWritableStream<Buffer, Buffer>) => void;
/** The last call, as grpc-js has it. */
let last: object;
const server = new Server({
  interceptors: [
    (_, call) => {
      last = call;
      releaseChunks(call);
      return new ServerInterceptingCall(call);
    },
  ],
});
let port: number;
let client: InstanceType<typeof Client>;

beforeAll(async () => {
  widenWindows(server, 256 * 1024 * 1024);
  server.addService(
    { count: COUNT, echo: ECHO },
    {
      count: (call: ServerWritableStream<Buffer, Buffer>) => serve(call),
      echo: (call: ServerUnaryCall<Buffer, Buffer>, respond: sendUnaryData<Buffer>) =>
        respond(null, Buffer.concat([Buffer.from(String(keptBytes())), call.request])),
    },
  );
  port = await new Promise<number>((resolve, reject) => {
    server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, bound) =>
      error === null ? resolve(bound) : reject(error),
    );
  });
  client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
});

afterAll(() => {
  client.close();
  server.forceShutdown();
});

function ask(): ClientReadableStream<Buffer> {
  return client["count"]?.(Buffer.alloc(0)) as unknown as ClientReadableStream<Buffer>;
}

/** What grpc-js keeps of the chunks in which the message of the last call came. */
function keptBytes(): number {
  const { decoder } = last as {
    decoder: { readPartialMessage: Buffer[]; readCompressFlag: Buffer };
  };
  const kept = [...decoder.readPartialMessage, decoder.readCompressFlag];
  return kept.reduce((sum, { buffer }) => sum + buffer.byteLength, 0);
}

test("the chunks of a message are released once it is complete", async () => {
  for (const length of [0, 5, 300_000]) {
    const sent = Buffer.alloc(length, 7);
    const answer = await new Promise<Buffer>((resolve, reject) => {
      const done = (error: Error | null, got: Buffer) => (error ? reject(error) : resolve(got));
      (client["echo"] as (...args: unknown[]) => void)(sent, done);
    });
    expect(answer.equals(Buffer.concat([Buffer.from("1"), sent]))).toBe(true);
  }
});

test("messages of one round leave in one write, and arrive one by one and in order", async () => {
  const [sizes, writes] = [[3, 20_000, 0, 7, 7, 300_000, 1], [] as number[]];
  serve = (call) => {
    const stream = streamOf(call);
    expect(stream).not.toBeNull();
    const write = stream?.write.bind(stream) as (...args: unknown[]) => boolean;
    Object.assign(stream ?? {}, {
      write: (...args: unknown[]) => {
        writes.push((args[0] as Buffer).length);
        return write(...args);
      },
    });
    gatherWrites(call);
    for (let at = 0; at < 1000; at++) call.write(Buffer.from(String(at)));
    for (const size of sizes) call.write(Buffer.alloc(size, 7));
    call.end();
  };
  const received: Buffer[] = [];
  for await (const message of ask()) received.push(message);
  expect(received.slice(0, 1000).map(String)).toEqual(
    Array.from({ length: 1000 }, (_, at) => `${at}`),
  );
  expect(received.slice(1000).map(({ length }) => length)).toEqual(sizes);
  expect(writes.length).toBeLessThan(20);
});

test("messages in one buffer are one message each", () => {
  const sizes = [3, 0, 70_000, 1];
  const bytes = Buffer.alloc(sizes.reduce((sum, size) => sum + MESSAGE_HEADER_BYTES + size, 0));
  let end = 0;
  for (const size of sizes) {
    const begin = putMessageHeader(bytes, end, size);
    end = begin + size;
    bytes.fill(size, begin, end);
  }
  const messages = new FramedMessages(bytes, sizes.length).apart();
  expect(messages).toEqual(sizes.map((size) => Buffer.alloc(size, size)));
});

test("a client that does not read stops the sender, and one that leaves ends it", async () => {
  let written = 0;
  const left = new Promise<void>((resolve) => {
    serve = (call) => {
      gatherWrites(call);
      const chunk = Buffer.alloc(10_000);
      const more = () => {
        while (!call.cancelled && call.write(chunk)) written += chunk.length;
      };
      call.on("drain", more);
      call.on("cancelled", () => resolve());
      more();
    };
  });
  // A client of gRPC reads ahead; this one reads nothing.
  const session = connect(`http://127.0.0.1:${port}`);
  const headers = { ":method": "POST", ":path": COUNT.path, "content-type": "application/grpc" };
  const call = session.request({ ...headers, te: "trailers" });
  call.on("error", () => undefined);
  call.end(Buffer.alloc(5));
  await expect.poll(() => written, { timeout: 10_000 }).toBeGreaterThan(0);
  let before = -1;
  while (before !== written) {
    before = written;
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
  // The window of the client, what Node keeps for it, and what is unsent here.
  expect(written).toBeLessThan(2_000_000);
  call.close(constants.NGHTTP2_CANCEL);
  await left;
  session.close();
});
