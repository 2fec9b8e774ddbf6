// Closes a TLS connection whose reset Node.js has missed (src/core/base/reset-socket.ts). Its calls then fail
// and are retried within a second. Otherwise they would wait for a keepalive, and the socket would leak.

import type { Socket } from "node:net";
import type { ChannelCredentials } from "@grpc/grpc-js";
import { isReset, RESET_POLL_MS } from "../../core/base/reset-socket.ts";

/** Watches each connection that is made with these credentials. Connectors are an experimental API. */
export function watchForResets(credentials: ChannelCredentials): void {
  const createConnector = credentials._createSecureConnector.bind(credentials);
  credentials._createSecureConnector = (...args) => {
    const connector = createConnector(...args);
    const connect = connector.connect.bind(connector);
    connector.connect = async (tcp) => {
      const connected = await connect(tcp);
      watch(connected.socket);
      return connected;
    };
    return connector;
  };
}

function watch(socket: Socket): void {
  const polling = setInterval(() => isReset(socket) && socket.destroy(), RESET_POLL_MS).unref();
  socket.once("close", () => clearInterval(polling));
}
