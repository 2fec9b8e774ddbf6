// Finds free TCP ports on loopback for clusters on one machine. Processes that use this module never
// get the same port. Any other may take one before it is used; then listening on it fails.

import { randomInt } from "node:crypto";
import { createSocket, type Socket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";

import { Failure } from "../../core/base/failure.ts";

/**
 * Below the range from which systems choose the ports of outgoing connections (Linux: 32768, RFC
 * 6335: 49152), so that none of our connections takes a port before it is used.
 */
const LOWEST = 20_000;
const HIGHEST = 32_000;
const TRIES = 200;

/**
 * A process claims a block of ports by binding a UDP socket to the first, and hands out the others.
 * A probe alone is not enough, because a caller may listen on its ports much later.
 */
const BLOCK_PORTS = 24;
const CLAIMS_MAX = 32;
const claims: Socket[] = [];
const unused: number[] = [];

/** `count` ports on which nothing listens at `host`, and which no recent call has returned. */
export async function findFreePorts(count: number, host = "127.0.0.1"): Promise<number[]> {
  const found: number[] = [];
  for (let tries = 0; found.length < count && tries < TRIES; tries++) {
    const port = unused.shift();
    if (port === undefined) await claimBlock();
    else if (await isFree(port, host)) found.push(port);
  }
  if (found.length < count) {
    throw new Failure(`no free ports on ${host} between ${LOWEST} and ${HIGHEST}`);
  }
  return found;
}

/** Tries one block, and adds its ports to `unused` unless another process has it. */
async function claimBlock(): Promise<void> {
  const first = LOWEST + BLOCK_PORTS * randomInt((HIGHEST - LOWEST) / BLOCK_PORTS);
  const claim = createSocket("udp4");
  try {
    await once(claim.bind({ port: first, address: "127.0.0.1", exclusive: true }), "listening");
  } catch {
    claim.close();
    return;
  }
  if (claims.push(claim.unref()) > CLAIMS_MAX) claims.shift()?.close();
  for (let port = first + 1; port < first + BLOCK_PORTS; port++) unused.push(port);
}

export function isFree(port: number, host: string): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = createServer();
    probe.on("error", () => resolve(false));
    probe.listen({ port, host, exclusive: true }, () => probe.close(() => resolve(true)));
  });
}
