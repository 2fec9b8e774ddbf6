// The thread of spin-watch.ts. It is source text, so that it also starts from a user's bundle or test
// runner. It counts the time in which the process computes, so a debugger or a busy machine adds none.

/** Begins the watch of a run. Null ends it. */
export interface SpinOrder {
  readonly limitMs: number;
  readonly seed: string;
  /** The call that repeats the run. */
  readonly replay: string;
}

export const SPIN_THREAD: string = String.raw`
const { writeSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { parentPort, workerData: { cells, threadId } } = require("node:worker_threads");

const TICK_MS = 100;
/** A loop that is not stopped ends the process after this many times the limit. */
const PATIENCE = 3;
const ANSWER_MS = 10_000;
const STACK = "(Error.stackTraceLimit = 40, new Error().stack)";
const cpuMs = ({ user, system } = process.cpuUsage()) => (user + system) / 1000;

let timer;
parentPort.on("message", (order) => {
  clearInterval(timer);
  if (order === null) return;
  let [now, usedMs, stuckMs] = [null, cpuMs(), 0];
  timer = setInterval(() => {
    const before = { now, usedMs };
    [now, usedMs] = [Atomics.load(cells, 0), cpuMs()];
    stuckMs = now === before.now ? stuckMs + Math.min(usedMs - before.usedMs, TICK_MS) : 0;
    Atomics.store(cells, 1, stuckMs > order.limitMs ? 1 : 0);
    if (stuckMs <= Math.max(PATIENCE * order.limitMs, order.limitMs + 2000)) return;
    clearInterval(timer);
    void end(order, stuckMs);
  }, TICK_MS);
});

async function end({ seed, replay }, stuckMs) {
  const inTime = (promise) => Promise.race([promise, sleep(ANSWER_MS)]).catch(() => undefined);
  const evaluate = await inTime(connect());
  let frames = [];
  // An interrupt that comes between two promise callbacks finds no frame of the program.
  for (let tries = 0; frames.length === 0 && tries < 1000; tries++) {
    const stack = (await inTime(evaluate?.(STACK)))?.result?.value;
    if (stack === undefined) break;
    frames = stack.split("\n").slice(2).filter((line) => !/[( ]node:/.test(line));
  }
  const seconds = Math.round(stuckMs / 1000);
  const what = "The program has run for " + seconds + " s without waiting for a timer or a call:";
  const why = "Nothing can stop this loop, so the process ends. If it is no loop, raise busyLimitMs.";
  try {
    writeSync(2, ["seed " + seed + ":", what, ...frames, why, "To replay it: " + replay, ""].join("\n"));
    // Node.js would add that it waits for a debugger.
    if (threadId === 0) require("node:fs").closeSync(2);
    await inTime(evaluate?.("process.reallyExit(1)"));
  } finally {
    if (threadId === 0 || evaluate === undefined) process.kill(process.pid, "SIGKILL");
  }
}

/** Returns a function that interrupts the run's thread, and evaluates an expression there. */
async function connect() {
  const session = new (require("node:inspector/promises").Session)();
  session.connectToMainThread();
  const method = "Runtime.evaluate";
  if (threadId === 0) return (expression) => session.post(method, { expression });
  const sessionId = await new Promise((found) => {
    session.on("NodeWorker.attachedToWorker", ({ params }) => {
      if (params.workerInfo.title.startsWith("[worker " + threadId + "]")) found(params.sessionId);
    });
    session.post("NodeWorker.enable", { waitForDebuggerOnStart: false }).catch(() => undefined);
  });
  return async (expression) => {
    const answer = require("node:events").once(session, "NodeWorker.receivedMessageFromWorker");
    const message = JSON.stringify({ id: 1, method, params: { expression } });
    await session.post("NodeWorker.sendMessageToWorker", { sessionId, message });
    return JSON.parse((await answer)[0].params.message).result;
  };
}
`;
