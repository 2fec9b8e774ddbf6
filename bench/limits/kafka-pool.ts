// Connections to one broker, one for each request in flight.

import { type ConnectionOptions, connect, type TLSSocket } from "node:tls";
import { Frames } from "../../src/api/kafka/broker/frames.ts";
import { decodeResponse, encodeRequest } from "../../src/api/kafka/protocol/client-messages.ts";
import { ApiVersions } from "../../src/api/kafka/protocol/cluster-apis.ts";
import type { Api, DecodedOf, GivenOf } from "../../src/api/kafka/protocol/schema.ts";

/** The broker has answered with an error code, or has closed the connection. */
export class KafkaRefusal extends Error {}

interface Connection {
  readonly socket: TLSSocket;
  /** Null while it is idle. */
  waiter: PromiseWithResolvers<Uint8Array> | null;
}

export class KafkaPool {
  readonly #options: ConnectionOptions;
  readonly #connections: Connection[] = [];

  constructor(address: string, tls: ConnectionOptions) {
    const { hostname: host, port } = new URL(`tcp://${address}`);
    this.#options = { ...tls, host, port: Number(port) };
  }

  /** Uses an idle connection, or opens one. */
  async send<Of extends Api>(
    api: Of,
    version: number,
    request: GivenOf<Of["request"]>,
  ): Promise<DecodedOf<Of["response"]>> {
    return decodeResponse(api, version, await this.exchange(api, version, request)).response;
  }

  /** Like `send`, for a response that has more elements than the decoder takes. */
  exchange<Of extends Api>(
    api: Of,
    version: number,
    request: GivenOf<Of["request"]>,
  ): Promise<Uint8Array> {
    const isIdle = ({ socket, waiter }: Connection) => waiter === null && !socket.destroyed;
    return this.#exchangeOn(this.#connections.find(isIdle) ?? this.#open(), api, version, request);
  }

  /** Opens one more connection, and waits until the broker has answered on it. */
  async add(): Promise<void> {
    await this.#exchangeOn(this.#open(), ApiVersions, 0, {});
  }

  #exchangeOn<Of extends Api>(
    connection: Connection,
    api: Of,
    version: number,
    request: GivenOf<Of["request"]>,
  ): Promise<Uint8Array> {
    connection.waiter = Promise.withResolvers();
    const header = { version, correlationId: 1, clientId: "limits" };
    connection.socket.write(Buffer.concat(encodeRequest(api, header, request)));
    return connection.waiter.promise;
  }

  /** The connections that the broker has not closed. */
  get size(): number {
    return this.#connections.filter(({ socket }) => !socket.destroyed).length;
  }

  #open(): Connection {
    const socket = connect(this.#options);
    const connection: Connection = { socket, waiter: null };
    const frames = new Frames();
    socket.setNoDelay();
    socket.on("data", (chunk: Buffer) => {
      frames.push(chunk);
      const frame = frames.take();
      if (frame === null) return;
      connection.waiter?.resolve(frame);
      connection.waiter = null;
    });
    socket.on("error", () => undefined);
    socket.on("close", () => connection.waiter?.reject(new KafkaRefusal("connection closed")));
    this.#connections.push(connection);
    return connection;
  }

  close(): void {
    for (const { socket } of this.#connections.splice(0)) socket.destroy();
  }
}
