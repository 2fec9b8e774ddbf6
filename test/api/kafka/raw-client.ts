// Sends single Kafka requests over one connection, without retries.

import { connect, type Socket } from "node:net";
import { type ConnectionOptions, connect as connectTls } from "node:tls";
import { usualVersionOf } from "../../../sim/programs/kafka/usual-version.ts";
import { Frames } from "../../../src/api/kafka/broker/frames.ts";
import { decodeResponse, encodeRequest } from "../../../src/api/kafka/protocol/client-messages.ts";
import type { Api, DecodedOf, GivenOf } from "../../../src/api/kafka/protocol/schema.ts";

export class RawClient {
  readonly socket: Socket;
  readonly closed: Promise<null>;
  readonly #waiting: ((frame: Uint8Array) => void)[] = [];
  #correlationId = 0;

  constructor(address: string, tls?: ConnectionOptions) {
    const { hostname: host, port } = new URL(`kafka://${address}`);
    this.socket = tls
      ? connectTls({ host, port: Number(port), ...tls })
      : connect(Number(port), host);
    this.closed = new Promise((resolve) => this.socket.on("close", () => resolve(null)));
    const frames = new Frames();
    this.socket.on("error", () => undefined);
    this.socket.on("data", (chunk: Buffer) => {
      frames.push(chunk);
      for (let frame = frames.take(); frame !== null; frame = frames.take())
        this.#waiting.shift()?.(frame);
    });
  }

  /** Rejects if the connection closes first. */
  async send<Of extends Api>(
    api: Of,
    request: GivenOf<Of["request"]>,
    version = usualVersionOf(api),
  ): Promise<DecodedOf<Of["response"]>> {
    const header = { version, correlationId: ++this.#correlationId, clientId: "raw" };
    const frame = await this.exchange(encodeRequest(api, header, request));
    const { correlationId, response } = decodeResponse(api, version, frame);
    if (correlationId !== header.correlationId) throw new Error("a response is out of order");
    return response;
  }

  async exchange(parts: readonly Uint8Array[]): Promise<Uint8Array> {
    this.socket.write(Buffer.concat(parts));
    const frame = await Promise.race([
      new Promise<Uint8Array>((resolve) => this.#waiting.push(resolve)),
      this.closed,
    ]);
    if (frame === null) throw new Error("the connection is closed");
    return frame;
  }

  close(): void {
    this.socket.destroy();
  }
}

/** The distinct errors anywhere in a response. */
export function errorsIn(value: unknown): number[] {
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return [];
  const found = Object.entries(value).flatMap(([key, part]) =>
    /errorCode$/i.test(key) ? (part as number) || [] : errorsIn(part),
  );
  return [...new Set(found)];
}
