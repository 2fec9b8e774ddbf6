// Makes the randomness of node:crypto and of the global `crypto` follow the seed. The real functions
// still check the arguments, and their results are then overwritten.

import nodeCrypto from "node:crypto";

import type { Prng } from "../../../../src/core/base/prng.ts";
import type { EventLoop } from "../../../programs/event-loop.ts";

type Bytes = NodeJS.ArrayBufferView;

const { createHash, randomBytes, randomFillSync, randomInt } = nodeCrypto;
const real = { createHash, randomBytes, randomFillSync, randomInt };

/** Call it inside the run, whose end restores everything. */
export function provideCrypto(loop: EventLoop, prng: Prng): void {
  const randomFillSync = (given: Bytes | ArrayBuffer, offset = 0, size?: number) => {
    real.randomFillSync(given as Bytes, offset, size);
    const view = ArrayBuffer.isView(given) ? given : new Uint8Array(given);
    const unit = "BYTES_PER_ELEMENT" in view ? view.BYTES_PER_ELEMENT : 1;
    const length = size === undefined ? view.byteLength - offset * unit : size * unit;
    new Uint8Array(view.buffer, view.byteOffset + offset * unit, length).set(prng.bytes(length));
    return given;
  };
  const randomInt = (first: number, second?: number) => {
    const [min, max] = second === undefined ? [0, first] : [first, second];
    real.randomInt(min, max);
    const fraction = Buffer.from(prng.bytes(6)).readUIntBE(0, 6) / 2 ** 48;
    return min + Math.floor(fraction * (max - min));
  };
  const randomBytes = (size: number) => randomFillSync(real.randomBytes(size));
  loop.replace(nodeCrypto, "randomFillSync", randomFillSync);
  loop.replace(nodeCrypto, "randomFill", withCallback(randomFillSync));
  loop.replace(nodeCrypto, "randomBytes", withCallback(randomBytes));
  loop.replace(nodeCrypto, "randomInt", withCallback(randomInt));
  loop.replace(nodeCrypto, "randomUUID", crypto.randomUUID);
  loop.replace(crypto, "getRandomValues", (view: Bytes) => randomFillSync(view));
  // The real one works on another thread, so it would never answer.
  loop.replace(crypto.subtle, "digest", digest);
}

/** If the last argument is a function, it gets the result. */
function withCallback(call: (...args: never[]) => unknown): (...args: never[]) => unknown {
  return (...args) => {
    const done: unknown = args.at(-1);
    if (typeof done !== "function") return call(...args);
    const result = call(...args.slice(0, -1));
    return queueMicrotask(() => done(null, result));
  };
}

async function digest(algorithm: string | { name: string }, data: Bytes | ArrayBuffer) {
  const hash = real.createHash(typeof algorithm === "string" ? algorithm : algorithm.name);
  hash.update(ArrayBuffer.isView(data) ? data : new Uint8Array(data));
  return Uint8Array.from(hash.digest()).buffer;
}
