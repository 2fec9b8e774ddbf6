// Every kind of gRPC call on one connection, with plain and compressed requests. The streams stay
// open to the end, and two of them are never read.

import { once } from "node:events";
import { type ClientHttp2Session, type ClientHttp2Stream, connect, constants } from "node:http2";
import { gzipSync } from "node:zlib";
import { expect } from "vitest";
import { frameAll } from "../../../../src/adapters/grpc/framed-messages.ts";
import { methodTypes } from "../../../api/proto/reference-proto.ts";
import type { Target } from "../rig/breaks.ts";
import type { Stage } from "../rig/stage.ts";
import {
  LARGE,
  loginHeaders,
  loneAgent,
  serverTarget,
  tlsOptions,
  withSocket,
} from "./client-port.ts";

/** Calls with this header compress their requests. */
export const GZIP = { "grpc-encoding": "gzip" } as const;
export const FETCH_BACKLOG = {
  add: [{ id: 1, topic: "backlog" }],
  creditBytes: 4_000_000,
} as const;

export async function grpc(stage: Stage): Promise<Target> {
  const proxy = await stage.proxy();
  const agent = await loneAgent(stage, proxy.target);
  const target = serverTarget(agent, proxy, () =>
    withSession(stage, proxy.port, (session) => converse(session, loginHeaders(stage))),
  );
  // Node.js can hang if an HTTP/2 connection closes at just one of these writes.
  return { ...target, isEveryWriteCut: stage.security === "plaintext" };
}

export function withSession(
  stage: Stage,
  port: number,
  talk: (session: ClientHttp2Session) => Promise<void>,
): Promise<void> {
  const tls = tlsOptions(stage);
  return withSocket(port, tls && { ...tls, ALPNProtocols: ["h2"] }, (socket) => {
    const session = connect(`http://127.0.0.1:${port}`, { createConnection: () => socket });
    return talk(session.on("error", () => undefined));
  });
}

async function converse(session: ClientHttp2Session, login: object): Promise<void> {
  const call = (method: string, headers: object = {}) =>
    new Call(session, method, { ...login, ...headers });
  const small = { topic: "live", records: [{ value: Buffer.from("small") }] };
  const large = { topic: "live", records: [{ value: LARGE }] };
  const { offset } = await call("Append").unary(small);

  // As in a worker, the stream of fetches is the oldest open call.
  const fetch = call("Fetch").send({
    add: [{ id: 1, topic: "live", offset }],
    creditBytes: 4_000_000,
  });
  const follower = call("ReadStream").send({ topic: "live", offset }).end();
  await Promise.all([fetch.answered(), follower.answered()]);
  const stopped = [
    call("Fetch").send(FETCH_BACKLOG),
    call("ReadStream").send({ topic: "backlog", offset: 0 }).end(),
  ];
  call("Read").send({ topic: "backlog", latest: true, maxWaitMs: 60_000 }).end();
  await Promise.all(stopped.map(({ stream }) => once(stream, "response")));

  for (const headers of [{}, GZIP]) {
    await call("AppendStream", headers).send(small).send(small).answered();
    await call("Append", headers).unary(large);
  }
  // An answer that needs no disk is written in another phase of the event loop.
  await fetch
    .send({ add: [{ id: 2, topic: "live", offset, endOffset: Number(offset) + 1 }] })
    .answered();
  stopped[0]?.stream.close(constants.NGHTTP2_CANCEL);
  const { endOffset } = await call("CheckTail").unary({ topic: "live" });
  expect(endOffset).toBeGreaterThan(Number(offset));
}

/** A call of cairn.v1.Log on a bare HTTP/2 stream. It reads nothing until it is asked to. */
export class Call {
  readonly stream: ClientHttp2Stream;
  readonly #types: ReturnType<typeof methodTypes>;
  readonly #isCompressed: boolean;

  constructor(session: ClientHttp2Session, method: string, headers: object = {}) {
    const path = `/cairn.v1.Log/${method}`;
    this.#types = methodTypes(path);
    this.#isCompressed = "grpc-encoding" in headers;
    this.stream = session.request({
      ":method": "POST",
      ":path": path,
      "content-type": "application/grpc",
      ...headers,
    });
    this.stream.on("error", () => undefined);
  }

  send(fields: object): this {
    const [type] = this.#types;
    const message = Buffer.from(type.encode(type.fromObject(fields)).finish());
    const framed = frameAll([this.#isCompressed ? gzipSync(message, { level: 0 }) : message]);
    framed[0] = Number(this.#isCompressed);
    this.stream.write(framed);
    return this;
  }

  end(): this {
    this.stream.end();
    return this;
  }

  /** Waits for the next bytes. Later ones are read and dropped. */
  async answered(): Promise<void> {
    await once(this.stream, "data");
  }

  async unary(fields: object): Promise<Record<string, unknown>> {
    const chunks: Buffer[] = [];
    await once(
      this.send(fields)
        .end()
        .stream.on("data", (chunk: Buffer) => chunks.push(chunk)),
      "end",
    );
    expect(chunks).not.toHaveLength(0);
    const [, type] = this.#types;
    return type.toObject(type.decode(Buffer.concat(chunks).subarray(5)), {
      longs: Number,
      defaults: true,
    });
  }
}
