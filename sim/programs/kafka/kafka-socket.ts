// A client's connection to the Kafka broker of a simulated node. Requests travel as bytes, cut at
// random places. The connection may break at any time, also after the broker has acted.

import type { Connection as BrokerSide } from "../../../src/api/kafka/broker/connection.ts";
import type { Listener } from "../../../src/api/kafka/broker/listener.ts";
import { decodeResponse, encodeRequest } from "../../../src/api/kafka/protocol/client-messages.ts";
import { readRequest, readRequestHeader } from "../../../src/api/kafka/protocol/messages.ts";
import type { Api, DecodedOf, GivenOf } from "../../../src/api/kafka/protocol/schema.ts";
import { Reader } from "../../../src/api/kafka/protocol/wire.ts";
import { assert } from "../../../src/core/base/assert.ts";
import { concat } from "../../../src/core/base/encoding/bytes.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { COMPRESSION } from "../../../src/core/entries/kafka-batch.ts";
import type { KafkaRequest } from "../../observe/observer.ts";
import type { RunObservers } from "../../observe/observers.ts";
import type { NodeService } from "../node-service.ts";
import { type ChannelParts, SimConnection } from "../sim-channel.ts";
import { usualVersionOf } from "./usual-version.ts";

/** One response in this many is replaced by a reset, until the faults are over. */
const RESET_EVERY = 25;
/** After one response in this many the broker's socket is full for a moment. */
const CONGESTED_EVERY = 5;
const CONGESTION_MICROS = 3000;

/** A request is sent in one of these versions, as far as its API has them. */
export type VersionRange = readonly [first: number, last: number];

export function since(first: number): VersionRange {
  return [first, Infinity];
}

export const ANY_VERSION: VersionRange = since(0);

/** A producer's codec, and the versions of Produce that allow it. */
export function drawCompression(prng: Prng): { compression: number; versions: VersionRange } {
  const compression = prng.pick([COMPRESSION.none, ...Object.values(COMPRESSION)]);
  return { compression, versions: since(compression === COMPRESSION.zstd ? 7 : 0) };
}

export class KafkaSocket {
  isOpen = true;
  readonly #parts: ChannelParts;
  readonly #wire: SimConnection;
  readonly #broker: BrokerSide;
  readonly #arrived: (asked: KafkaRequest) => void;
  /** The requests that the broker has not answered, with their correlation ids. */
  readonly #unanswered: (readonly [KafkaRequest, number])[] = [];
  readonly #waiting: ((response: unknown) => void)[] = [];
  #correlationId = 0;

  constructor(
    service: NodeService,
    parts: ChannelParts,
    observers?: RunObservers,
    listener?: Listener,
  ) {
    const { prng, loop, context } = parts;
    this.#parts = parts;
    this.#arrived = (asked) => observers?.notify("kafkaAsked", service.computer, asked);
    this.#wire = new SimConnection(service, parts, () => this.close());
    this.#broker = service.broker.accept(
      { host: "client", port: 0, subject: "root" },
      {
        write: (bytes) => {
          const [asked, response] = this.#decode(concat(bytes).subarray(4));
          observers?.notify("kafkaAnswered", service.computer, asked, response);
          const isReset = !context.isClosing && prng.chance(1, RESET_EVERY);
          this.#wire.send("client", () =>
            isReset ? this.close() : this.#waiting.shift()?.(response),
          );
          if (!prng.chance(1, CONGESTED_EVERY)) return true;
          loop.after(CONGESTION_MICROS, () => service.run(() => this.#broker.drained()));
          return false;
        },
        setPaused: () => undefined,
        close: () => this.#wire.send("client", () => this.close()),
      },
      listener,
    );
  }

  /** Null if the connection closes first. Like real clients, it closes after a timeout. */
  async send<Of extends Api>(
    api: Of,
    request: GivenOf<Of["request"]>,
    timeoutMs = 1000,
    versions: number | VersionRange = usualVersionOf(api),
  ): Promise<DecodedOf<Of["response"]> | null> {
    if (!this.isOpen) return null;
    const { prng, context } = this.#parts;
    const [first, last] = typeof versions === "number" ? [versions, versions] : versions;
    const version = prng.between(Math.max(first, api.versions[0]), Math.min(last, api.versions[1]));
    const header = { version, correlationId: ++this.#correlationId, clientId: "sim" };
    const bytes = concat(encodeRequest(api, header, request));
    const reader = new Reader(bytes.slice(4));
    readRequestHeader(reader);
    const asked = { api, version, request: readRequest(reader, api, version) };
    this.#unanswered.push([asked, header.correlationId]);
    const cut = prng.below(bytes.length);
    this.#wire.send("server", () => this.#broker.received(bytes.subarray(0, cut)));
    this.#wire.send("server", () => {
      this.#arrived(asked);
      this.#broker.received(bytes.subarray(cut));
    });
    const timer = setTimeout(() => this.close(), timeoutMs);
    const response = await new Promise((resolve) => this.#waiting.push(resolve));
    clearTimeout(timer);
    if (response !== null) context.history.kafkaApis.add(api.name);
    return response;
  }

  #decode(frame: Uint8Array): [KafkaRequest, unknown] {
    const [asked, expectedId] = this.#unanswered.shift() ?? [];
    assert(asked !== undefined, "a response has a request");
    const { correlationId, response } = decodeResponse(asked.api, asked.version, frame);
    assert(correlationId === expectedId, "responses come in the order of requests");
    return [asked, response];
  }

  close(): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.#wire.close(() => this.#broker.close());
    for (const resolve of this.#waiting.splice(0)) resolve(null);
  }
}
