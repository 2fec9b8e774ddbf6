// Serves Kafka's protocol on top of the service. Its host brings connections and time: the listener
// in src/adapters/kafka, or the simulator.

import {
  type BrokerPorts,
  type Client,
  Connection,
  type ConnectionLimits,
  type Shared,
  type Transport,
} from "./connection.ts";
import type { ApiHandler, BrokerContext } from "./handler.ts";
import { HANDLERS } from "./handlers.ts";
import { type Listener, SOLE_LISTENER } from "./listener.ts";
import { readRoom } from "./records/connection-reads.ts";
import { CatchUps } from "./records/rack-reads.ts";
import { StatusHistory } from "./status-history.ts";
import { RequestUploads, type UploadLimits } from "./uploads.ts";

export type BrokerLimits = ConnectionLimits & UploadLimits;

export class Broker {
  readonly #shared: Shared;

  constructor(
    context: BrokerContext,
    limits: BrokerLimits,
    ports: BrokerPorts,
    handlers: readonly ApiHandler[] = HANDLERS,
  ) {
    this.#shared = {
      ...ports,
      context,
      limits,
      handlers: new Map(handlers.map((handler) => [handler.api.key, handler])),
      uploads: new RequestUploads(limits),
      history: new StatusHistory(context),
      catchUps: new CatchUps(context),
      readRoom: readRoom(limits.aheadBytesMax),
      connections: new Set(),
    };
  }

  accept(client: Client, transport: Transport, listener: Listener = SOLE_LISTENER): Connection {
    return new Connection(this.#shared, client, transport, listener);
  }

  /** Closes connections that have passed a time limit. Call it about once a second. */
  expire(): void {
    this.#shared.history.update();
    const now = this.#shared.context.clock.now();
    for (const connection of this.#shared.connections) connection.expire(now);
    this.#shared.uploads.evictSlow(now);
  }

  /** Closes each connection once its appends have their responses. */
  finish(): void {
    for (const connection of this.#shared.connections) connection.finish();
  }
}
