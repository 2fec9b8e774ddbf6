// One connection to a Kafka broker, with one request at a time.

import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { Frames } from "../../api/kafka/broker/frames.ts";
import { decodeResponse, encodeRequest } from "../../api/kafka/protocol/client-messages.ts";
import { ApiVersions, Metadata } from "../../api/kafka/protocol/cluster-apis.ts";
import type { Api, DecodedOf, GivenOf } from "../../api/kafka/protocol/schema.ts";
import { splitHostPort } from "../../core/base/address.ts";
import { visible } from "../../core/base/encoding/visible-text.ts";
import { describeError } from "../../core/base/failure.ts";
import { UsageError } from "./flags.ts";

export type Response<Of extends Api> = DecodedOf<Of["response"]>;

export interface HostPort {
  readonly host: string;
  readonly port: number;
}

const SILENCE_MS_MAX = 30_000;
const RETRY_MS = 250;
const QUIET_MS = 2000;
/** A larger size shows another protocol, such as HTTP or TLS. */
const RESPONSE_BYTES_MAX = 256 * 1024 * 1024;

export class BrokerConnection {
  /** The APIs that the broker serves. */
  served: Response<typeof ApiVersions>["apiKeys"] = [];
  readonly #socket: Socket;
  readonly #chunks: AsyncIterator<Buffer>;
  readonly #frames = new Frames();
  #correlationId = 0;

  static async open(address: HostPort, silenceMs = SILENCE_MS_MAX): Promise<BrokerConnection> {
    const connection = new BrokerConnection(address, silenceMs);
    connection.served = (await connection.#exchange(ApiVersions, 0, {})).apiKeys;
    connection.#socket.setTimeout(SILENCE_MS_MAX);
    return connection;
  }

  private constructor({ host, port }: HostPort, silenceMs: number) {
    const socket = connect({ host, port, timeout: silenceMs });
    socket.on("timeout", () => socket.destroy(new Error(`${host}:${port} does not answer`)));
    // The next read reports it.
    socket.on("error", () => undefined);
    this.#socket = socket;
    this.#chunks = socket[Symbol.asyncIterator]();
  }

  /** Uses the highest version that both sides know. A failure closes the connection. */
  ask<Of extends Api>(api: Of, request: GivenOf<Of["request"]>): Promise<Response<Of>> {
    const { maxVersion = 0 } = this.served.find(({ apiKey }) => apiKey === api.key) ?? {};
    return this.#exchange(api, Math.min(maxVersion, api.versions[1]), request);
  }

  close(): void {
    this.#socket.destroy();
  }

  async #exchange<Of extends Api>(api: Of, version: number, request: GivenOf<Of["request"]>) {
    const header = { version, correlationId: ++this.#correlationId, clientId: "cairn-tool" };
    try {
      this.#socket.write(Buffer.concat(encodeRequest(api, header, request)));
      const { correlationId, response } = decodeResponse(api, version, await this.#read());
      if (correlationId === header.correlationId) return response;
      throw new Error("the answer is not that of a Kafka broker");
    } catch (error) {
      this.close();
      // A name with several addresses gives one error for each.
      throw error instanceof AggregateError ? error.errors[0] : error;
    }
  }

  async #read(): Promise<Uint8Array> {
    for (;;) {
      if ((this.#frames.size() ?? 0) > RESPONSE_BYTES_MAX)
        throw new Error("the answer is not that of a Kafka broker without TLS");
      const frame = this.#frames.take();
      if (frame !== null) return frame;
      const { done, value } = await this.#chunks.next();
      if (done === true) throw new Error("the broker has closed the connection");
      this.#frames.push(value);
    }
  }
}

export interface Reached {
  readonly connection: BrokerConnection;
  readonly cluster: Response<typeof Metadata>;
}

/** Tries the addresses of --bootstrap-server in turn, until a broker knows its leader. */
export async function reachCluster(list: string | undefined, timeoutMs: number): Promise<Reached> {
  if (list === undefined) throw new UsageError("--bootstrap-server must be specified");
  const addresses = list.split(",").map((item) => {
    const text = item.trim().replace(/^\w+:\/\//, "");
    // Java takes an empty host for this machine.
    const address = splitHostPort(text.replace(/^:/, "localhost:"), 0);
    if (address !== null && address.port > 0) return address;
    throw new UsageError(`--bootstrap-server: expected host:port, got ${item}`);
  });
  const beganMs = performance.now();
  for (let attempt = 0, hasTold = false; ; attempt++) {
    try {
      return await reach(addresses[attempt % addresses.length] as HostPort, timeoutMs / 2);
    } catch (error) {
      const [waitedMs, why] = [performance.now() - beganMs, describeError(error)];
      if (waitedMs >= timeoutMs) throw new Error(`Timed out waiting for ${list}: ${why}`);
      if (waitedMs >= QUIET_MS && !hasTold)
        process.stderr.write(`${visible(`waiting for ${list}: ${why}`)}\n`);
      hasTold = waitedMs >= QUIET_MS;
    }
    await sleep(RETRY_MS);
  }
}

async function reach(address: HostPort, silenceMs: number): Promise<Reached> {
  const connection = await BrokerConnection.open(address, silenceMs);
  const cluster = await connection.ask(Metadata, { topics: null, allowAutoTopicCreation: false });
  if (cluster.controllerId >= 0) return { connection, cluster };
  connection.close();
  throw new Error("the cluster has no leader");
}
