// Tells whether anything listens at an address.

import { connect } from "node:net";
import { splitHostPort } from "../../core/base/address.ts";

/** Opens a TCP connection and closes it. The kernel accepts one even for a process that is busy. */
export function acceptsConnection(address: string, timeoutMs: number): Promise<boolean> {
  const place = splitHostPort(address, 0);
  if (place === null) return Promise.resolve(false);
  return new Promise((resolve) => {
    const socket = connect({ host: place.host, port: place.port });
    const end = (isOpen: boolean): void => {
      socket.destroy();
      resolve(isOpen);
    };
    socket.setTimeout(timeoutMs, () => end(false));
    socket.once("connect", () => end(true));
    socket.once("error", () => end(false));
  });
}
