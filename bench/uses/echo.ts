// The floors of REST and gRPC: `node echo.js HTTP_ADDRESS GRPC_ADDRESS RECORD`. Each server parses a
// request and sends a prepared record or offset. They store nothing.

import { createServer } from "node:http";
import { createServer as createHttp2Server, type ServerHttp2Stream } from "node:http2";
import { json } from "node:stream/consumers";

const [httpAddress = "", grpcAddress = "", text = ""] = process.argv.slice(2);
const value = Buffer.from(text);
const FRAME_HEAD_BYTES = 5;

function parseAddress(address: string): { host: string; port: number } {
  const { hostname, port } = new URL(`http://${address}`);
  return { host: hostname, port: Number(port) };
}

function formatLine(_: unknown, offset: number): string {
  return `${JSON.stringify({ value: value.toString("base64"), offset, timestampMs: Date.now() })}\n`;
}

createServer(async (request, response) => {
  response.setHeader("content-type", "application/json");
  if (request.method === "GET") {
    const length = request.url?.includes("limit") ? 1000 : 1;
    response.end(Array.from({ length }, formatLine).join(""));
    return;
  }
  const { record, records = [record] } = (await json(request)) as {
    record: { value: string };
    records?: { value: string }[];
  };
  const places = records.map((each) => ({ offset: Buffer.from(each.value, "base64").length }));
  response.end(JSON.stringify(places));
}).listen(parseAddress(httpAddress));

const field = (tag: number, bytes: Buffer): Buffer =>
  Buffer.concat([Buffer.of(tag, (bytes.length & 127) | 128, bytes.length >> 7), bytes]);
const frame = (bytes: Buffer): Buffer =>
  Buffer.concat([Buffer.of(0, 0, 0, bytes.length >> 8, bytes.length & 255), bytes]);
const [RECORD, OFFSET] = [frame(field(18, field(10, value))), frame(Buffer.of(8, 1))];

function flood(stream: ServerHttp2Stream): void {
  while (!stream.closed && stream.write(Buffer.concat(Array(50).fill(RECORD))));
}

function answerEach(stream: ServerHttp2Stream, answer: Buffer): void {
  let held = Buffer.alloc(0);
  const findEnd = (): number =>
    held.length < FRAME_HEAD_BYTES ? Infinity : FRAME_HEAD_BYTES + held.readUInt32BE(1);
  stream.on("end", () => stream.end());
  stream.on("data", (chunk: Buffer) => {
    const answers: Buffer[] = [];
    for (held = Buffer.concat([held, chunk]); findEnd() <= held.length; answers.push(answer))
      held = held.subarray(findEnd());
    if (answers.length > 0) stream.write(Buffer.concat(answers));
  });
}

createHttp2Server()
  .on("sessionError", () => undefined)
  .on("stream", (stream: ServerHttp2Stream, { ":path": method = "" }) => {
    stream.on("error", () => undefined);
    stream.respond({ "content-type": "application/grpc" }, { waitForTrailers: true });
    stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
    if (method.endsWith("ConsumeStream")) flood(stream.on("drain", () => flood(stream)).resume());
    else answerEach(stream, method.includes("Produce") ? OFFSET : RECORD);
  })
  .listen(parseAddress(grpcAddress), () => process.stdout.write("serving\n"));
