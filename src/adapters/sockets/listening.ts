// How every TCP server of an agent begins to listen.

import type { AddressInfo, Server, Socket } from "node:net";
import { ACCEPT_BURSTS } from "./accept-bursts.ts";

/** Connections that wait to be accepted. With fewer, a crowd makes others repeat their attempts. */
const BACKLOG = 4096;

/**
 * An empty host or `::` means all addresses, also on a machine without IPv6.
 * Resolves with the port. Rejects with an Error for the operator if the server cannot listen; it
 * may be called again then. Afterwards `lost` receives errors about single connections, for example
 * when no memory is left for one. The port stays open.
 */
export function listenOn(
  server: Server,
  { host, port }: { readonly host: string; readonly port: number },
  lost: (error: Error) => void = () => undefined,
): Promise<number> {
  return new Promise((resolve, reject) => {
    const refuse = (error: Error): void => {
      server.off("listening", begin);
      reject(new Error(`cannot listen on ${host}:${port}: ${error.message}`, { cause: error }));
    };
    const begin = (): void => {
      server.off("error", refuse);
      // Without a listener, an error would end the process.
      server.on("error", lost);
      server.on("connection", ACCEPT_BURSTS.accepted);
      resolve((server.address() as AddressInfo).port);
    };
    server.once("error", refuse);
    server.once("listening", begin);
    server.listen({
      host: host === "" || host === "::" ? undefined : host,
      port,
      backlog: BACKLOG,
    });
  });
}

/** Waits for the first byte: load balancers also connect just to check whether the port is open. */
export function whenItSends(socket: Socket, msMax: number, go: () => void): void {
  const timeout = setTimeout(() => socket.destroy(), msMax);
  socket.once("close", () => clearTimeout(timeout));
  const poll = (): void => {
    // At the end of a connection that sent nothing.
    if (socket.readableLength === 0) return;
    socket.off("readable", poll);
    clearTimeout(timeout);
    go();
  };
  socket.on("readable", poll);
}
