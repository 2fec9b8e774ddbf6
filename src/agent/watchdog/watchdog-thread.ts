// The watchdog's thread. It kills the process after 12 ticks in which the main thread was stuck. It
// counts its own ticks and reads no clock, so the time in which the process was paused does not count.

import type { WatchdogData } from "./watchdog.ts";

// PERF: an import would load everything that these modules export, which takes memory.
const { readFileSync, write } = process.getBuiltinModule("node:fs");
const { workerData } = process.getBuiltinModule("node:worker_threads");
const { tickMs, heartbeat, inspector, fields, prefixes } = workerData as WatchdogData;

const TICKS_MAX = 12;
/** A process that uses less of one core than this is waiting, not looping. */
const CPU_SHARE_MIN = 0.05;
/** How long to wait for the main thread's stack, and for a line to be written. */
const TIMEOUT_MS = 3000;

const HANGS = "the main thread hangs, so the agent ends now; please report this as a bug";
const WAITS = "the main thread is waiting for the disk or for the processor";
const IS_DEBUGGED = "the main thread does not respond, but an inspector is open";

interface Inspection {
  readonly isInspectorOpen: boolean;
  readonly stack: string;
}

/** Runs on the main thread, and returns an Inspection. */
const INSPECT = `({
  isInspectorOpen: process.getBuiltinModule("node:inspector").url() !== undefined,
  stack: new Error().stack.split("\\n").slice(2).join("\\n"),
})`;

/** Returns at the next heartbeat. */
async function watchSilence(): Promise<void> {
  let stuckTicks = 0;
  for (let ticks = 1; ; ticks++) {
    const cpuBefore = process.cpuUsage();
    await sleep(tickMs);
    if (Atomics.exchange(heartbeat, 0, 0) === 1) return;
    if (isStuck(process.cpuUsage(cpuBefore))) stuckTicks++;
    const silentMs = ticks * tickMs;
    if (stuckTicks === TICKS_MAX) {
      await killUnlessDebugged(silentMs);
      stuckTicks = 0;
    } else if (ticks % TICKS_MAX === 0 && stuckTicks < TICKS_MAX / 2) {
      await log("warn", "main-thread-waits", { silentMs, why: WAITS });
    }
  }
}

/**
 * Whether the main thread loops or waits for a lock. A restart would not help one that waits for the
 * disk, or that a busy machine does not run.
 */
function isStuck({ user, system }: NodeJS.CpuUsage): boolean {
  const channel = waitChannel();
  if (channel !== null) return channel.includes("futex");
  return (user + system) / 1000 >= CPU_SHARE_MIN * tickMs;
}

/** The kernel function in which the main thread sleeps. Null if it runs, or if this is not Linux. */
function waitChannel(): string | null {
  try {
    const name = readFileSync("/proc/self/wchan", "latin1");
    return name === "0" ? null : name;
  } catch {
    return null;
  }
}

async function killUnlessDebugged(silentMs: number): Promise<void> {
  // SIGUSR1 may have opened an inspector since the last heartbeat.
  const { isInspectorOpen = Atomics.load(inspector, 0) === 1, stack } = (await inspect()) ?? {};
  if (Atomics.load(heartbeat, 0) === 1) return;
  if (isInspectorOpen) return log("warn", "main-thread-waits", { silentMs, why: IS_DEBUGGED });
  await log("fatal", "main-thread-hangs", { silentMs, stack, why: HANGS });
  process.kill(process.pid, "SIGKILL");
  if (process.pid === 1) crash();
}

/**
 * Ends the first process of a container without an init, which ignores its own SIGKILL. A thread
 * cannot call `process.abort`, so this calls V8's.
 */
function crash(): void {
  // Lets a script call the functions of V8 whose names begin with %.
  process.getBuiltinModule("node:v8").setFlagsFromString("--allow-natives-syntax");
  process.getBuiltinModule("node:vm").runInThisContext('%AbortJS("the main thread hangs")');
}

/** Interrupts the main thread to ask where it is. One that is in native code does not answer. */
async function inspect(): Promise<Inspection | undefined> {
  if (!process.features.inspector) return undefined;
  const { Session } = process.getBuiltinModule("node:inspector/promises");
  const session = new Session();
  try {
    session.connectToMainThread();
    const answer = session.post("Runtime.evaluate", { expression: INSPECT, returnByValue: true });
    return (await Promise.race([answer, sleep(TIMEOUT_MS)]))?.result.value;
  } catch {
    return undefined;
  } finally {
    session.disconnect();
  }
}

/** Writes a line in the format of agent-log.ts. A blocked output must not keep the agent alive. */
async function log(level: keyof typeof prefixes, msg: string, facts: object): Promise<void> {
  const line = JSON.stringify({
    level,
    time: new Date(),
    ...fields,
    pid: process.pid,
    ...facts,
    msg,
  });
  const written = new Promise((resolve) => write(1, `${prefixes[level]}${line}\n`, resolve));
  await Promise.race([written, sleep(TIMEOUT_MS)]);
}

function sleep(ms: number): Promise<undefined> {
  return new Promise((resolve) => setTimeout(() => resolve(undefined), ms));
}

for (;;) await watchSilence();
