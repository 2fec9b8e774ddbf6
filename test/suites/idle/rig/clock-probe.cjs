// Loaded into each Node.js process that has a shifted clock. It obeys two orders of clock.ts, one
// byte each, and answers with one byte. It does not keep the process alive.
//
//   "s"  Settle: run the timers that are due, and finish the operations on files.
//   "h"  Hold: settle, and then block until the clocks have moved.

const { openSync, readSync } = require("node:fs");
const { connect } = require("node:net");
const { isMainThread } = require("node:worker_threads");

// Taken now, because the program may fake its timers.
const { setImmediate, setTimeout } = require("node:timers");

const CALM_TURNS = 3;
/** Where the file of offsets counts the jumps. */
const JUMPS_POSITION = 16;

const isBusy = () => process.getActiveResourcesInfo().some((kind) => /Req|Job/.test(kind));

/** Calls `then` in a turn of the event loop in which nothing waits for the thread pool. */
function whenCalm(then, turns = 0) {
  if (isBusy()) setTimeout(whenCalm, 1, then, 0);
  else if (turns < CALM_TURNS) setImmediate(whenCalm, then, turns + 1);
  else then();
}

function obey(file) {
  const offsets = openSync(file, "r");
  const [count, nothing] = [new Uint32Array(1), new Int32Array(new SharedArrayBuffer(4))];
  // A file without that count means that the test is over.
  const jumps = () =>
    readSync(offsets, count, 0, 4, JUMPS_POSITION) === 4 ? count[0] : Number.NaN;
  const socket = connect(`${file}.socket`).unref();
  socket.on("error", () => undefined);
  socket.on("data", (order) =>
    whenCalm(() => {
      const before = jumps();
      socket.write(".");
      if (order.toString() === "h") while (jumps() === before) Atomics.wait(nothing, 0, 0, 2);
    }),
  );
}

if (isMainThread) obey(process.env.SHIFTED_CLOCK);
