// Finds free TCP ports on loopback for clusters on one machine. Another process may take a port
// before it is used; then listening on it fails.

import { randomInt } from "node:crypto";
import { createServer } from "node:net";

import { Failure } from "../../core/base/failure.ts";

/**
 * Below the range from which systems choose the ports of outgoing connections (Linux: 32768, RFC
 * 6335: 49152), so that none of our connections takes a port before it is used.
 */
const LOWEST = 20_000;
const HIGHEST = 32_000;
const TRIES = 200;

/** Ports are tried in order, because an earlier caller may not listen on its ports yet. */
let next = randomInt(LOWEST, HIGHEST);

/** `count` ports on which nothing listens at `host`, and which no recent call has returned. */
export async function findFreePorts(count: number, host = "127.0.0.1"): Promise<number[]> {
  const found: number[] = [];
  for (let tries = 0; found.length < count && tries < TRIES; tries++) {
    const port = next;
    next = port + 1 < HIGHEST ? port + 1 : LOWEST;
    if (await isFree(port, host)) found.push(port);
  }
  if (found.length < count) {
    throw new Failure(`no free ports on ${host} between ${LOWEST} and ${HIGHEST}`);
  }
  return found;
}

export function isFree(port: number, host: string): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = createServer();
    probe.on("error", () => resolve(false));
    probe.listen({ port, host, exclusive: true }, () => probe.close(() => resolve(true)));
  });
}
