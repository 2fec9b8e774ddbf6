// Limits the connections of the REST port without leaving a request unanswered. A connection gets its
// place with its first request. One that has no place, or has lost it, is closed after its answer,
// and until then the table of logins bounds it.

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Fault } from "../../core/base/faults.ts";
import { ConnectionTable } from "../sockets/connection-table.ts";
import type { LoginTable } from "../sockets/login-table.ts";
import { tcpOf } from "../tls/tls-acceptor.ts";

/** A request that was admitted. */
export interface RestExchange {
  readonly response: ServerResponse;
  /** Ends the request's wait for records, if it has one. */
  hurry: (() => void) | null;
}

const FULL: Fault = {
  code: "overloaded",
  what: "connections (rest-connections)",
  retryAfterMs: 1000,
};

export class RestConnections {
  readonly #table: ConnectionTable;
  readonly #logins: LoginTable;
  /** The last request of each connection, by its TCP socket. Node.js answers them in order. */
  readonly #latest = new WeakMap<Socket, RestExchange>();

  constructor(sizeMax: number, logins: LoginTable, refused: (why: string, host: string) => void) {
    this.#logins = logins;
    this.#table = new ConnectionTable(sizeMax, "REST clients", refused, (tcp) => this.#evict(tcp));
  }

  /** Returns the fault to answer with if the request's connection has no place. */
  admit({ socket }: IncomingMessage, response: ServerResponse): RestExchange | Fault {
    const tcp = tcpOf(socket);
    if (!this.#table.offer(tcp)) {
      response.setHeader("connection", "close");
      return FULL;
    }
    this.#logins.remove(tcp);
    const exchange = { response, hurry: null };
    this.#latest.set(tcp, exchange);
    response.on("close", () => this.#latest.get(tcp) === exchange && this.#latest.delete(tcp));
    return exchange;
  }

  /** Closes a connection at once if it is idle or its client does not read, and else after the answer. */
  #evict(tcp: Socket): void {
    const exchange = this.#latest.get(tcp);
    if (exchange === undefined || exchange.response.headersSent) tcp.destroy();
    else if (this.#logins.maybeAdd(tcp)) {
      exchange.response.setHeader("connection", "close");
      exchange.hurry?.();
    }
  }
}
