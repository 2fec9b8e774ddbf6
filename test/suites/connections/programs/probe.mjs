// Is loaded into a process under test, and answers the commands of rig/subject.ts. It reports what the
// process holds, and breaks a connection in a chosen turn of the event loop. No write moves to another turn.

import { readSync } from "node:fs";
import { Socket } from "node:net";
import { Duplex } from "node:stream";
import { Arrivals } from "../../../../dist/src/adapters/grpc/arrivals.js";
import { BodyReader } from "../../../../dist/src/adapters/rest/rest-bodies.js";
import { ConnectionTable } from "../../../../dist/src/adapters/sockets/connection-table.js";
import { LoginTable } from "../../../../dist/src/adapters/sockets/login-table.js";
import { InFlight } from "../../../../dist/src/api/service/in-flight.js";
import { Budget } from "../../../../dist/src/api/service/memory/budget.js";
import { ChargedReads } from "../../../../dist/src/api/service/memory/charged-reads.js";

/** Calls `observe` with the object before each call of a method. */
function before({ name, prototype }, method, observe) {
  const original = prototype[method];
  if (original === undefined) throw new Error(`${name} has no method ${method}`);
  prototype[method] = function (...args) {
    observe(this);
    return original.apply(this, args);
  };
}

/** Each class of pool, with a method that fills it. */
const POOLS = [
  [Arrivals, "update"],
  [BodyReader, "read"],
  [Budget, "charge"],
  [ChargedReads, "ask"],
  [ConnectionTable, "maybeAdd"],
  [InFlight, "ask"],
  [LoginTable, "maybeAdd"],
];
const pools = new Set();
for (const [kind, method] of POOLS) before(kind, method, (pool) => pools.add(pool));

/** Every socket and HTTP/2 stream that has been read or written, and is not destroyed yet. */
const streams = new Set();
before(Duplex, "read", (stream) => streams.add(stream));

function usage() {
  const used = {};
  const add = (name, amount) => {
    if (amount !== 0) used[name] = (used[name] ?? 0) + amount;
  };
  for (const pool of pools) add(pool.constructor.name, pool.bytes ?? pool.size);
  for (const stream of streams) {
    const isStandardOutput = stream.fd !== undefined;
    if (stream.destroyed || isStandardOutput) streams.delete(stream);
    else if (stream instanceof Socket || "session" in stream) add(stream.constructor.name, 1);
  }
  for (const name of process.getActiveResourcesInfo()) if (name === "TCPSocketWrap") add(name, 1);
  return used;
}

/** The socket of an HTTP/2 stream, or the stream itself. `session.socket` cannot be destroyed. */
function socketOf(stream) {
  const { session } = stream;
  if (!session) return stream;
  return session[Object.getOwnPropertySymbols(session).find((key) => key.description === "socket")];
}

let planned = null;
let turns = 0;
let isTurnCounted = false;

function onWrite(stream) {
  streams.add(stream);
  if (planned === null || isTurnCounted) return;
  const socket = socketOf(stream);
  if (![socket?.localPort, socket?.remotePort].includes(planned.port)) return;
  isTurnCounted = true;
  process.nextTick(() => {
    isTurnCounted = false;
  });
  if (++turns !== planned.turn) return;
  if (planned.kind === "reset") waitForReset(socket);
  // Node.js destroys a socket some turns after its half-close has arrived. This is that turn.
  else process.nextTick(() => socket.destroy());
}

/** Blocks the process until the proxy has reset the connection, so that the write meets the reset. */
function waitForReset({ localPort, remotePort }) {
  process.send({ reset: { localPort, remotePort } });
  for (;;) {
    try {
      readSync(0, Buffer.alloc(1));
      return;
    } catch (error) {
      // Standard input does not block once anything in the process has opened it as a stream.
      if (error.code !== "EAGAIN") throw error;
    }
  }
}

before(Duplex, "write", onWrite);
before(Duplex, "end", onWrite);

/** A program may add its own. */
export const commands = {
  usage,
  /** Counts the turns that write to a connection of `port`, and closes it in the chosen one. */
  breakAtWrite(plan) {
    planned = plan;
    turns = 0;
  },
  /** Returns the number of turns that have written. */
  cancelBreak() {
    planned = null;
    return turns;
  },
};

process.on("message", async ({ id, command, argument }) => {
  try {
    process.send({ id, result: await commands[command](argument) });
  } catch (error) {
    process.send({ id, error: error.stack });
  }
});
process.on("disconnect", () => process.exit());
