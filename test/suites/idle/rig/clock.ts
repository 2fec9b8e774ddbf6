// Lets real processes live through days in seconds. Each process that is started with `clock.env`
// reads its wall and monotonic clocks with shared offsets (clock.c), and so do Node's timers, grpc-js,
// OpenSSL and librdkafka. The test's own process and the machine keep the real time.
// It needs Linux and a C compiler. ../README.md lists what a jump cannot show.
//
//   const clock = await ShiftedClock.create();
//   const agent = start(["agent", ...], { env: clock.env });
//   clock.waitsFor(() => isBackupRunning);
//   await clock.pass(30 * DAY);    // in jumps of an hour
//   await clock.jump(2 * DAY, 0);  // the machine sleeps: only the wall clock moves
//   clock.close();

import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { closeSync, ftruncateSync, mkdtempSync, openSync, rmSync, writeSync } from "node:fs";
import { createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

export const SECOND = 1000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

/** In real time. */
const SETTLE_TIMEOUT_MS = 60_000;

const beside = (name: string) => path.join(import.meta.dirname, name);

export class ShiftedClock {
  /** Add this to the environment of a process. Its children inherit the clock. */
  readonly env: Readonly<Record<string, string>>;
  readonly #folder = mkdtempSync(path.join(tmpdir(), "clock-"));
  readonly #path = path.join(this.#folder, "offsets");
  readonly #file = openSync(this.#path, "w");
  /** The offsets in nanoseconds, and the number of jumps. */
  readonly #shared = { wall: 0n, monotonic: 0n, jumps: 0n };
  /** One for each Node.js process (clock-probe.cjs). */
  readonly #probes = new Set<Socket>();
  readonly #server = createServer((probe) => {
    this.#probes.add(probe);
    probe.on("error", () => undefined).on("close", () => this.#probes.delete(probe));
    probe.resume();
  });
  readonly #busy: (() => boolean)[] = [];

  private constructor() {
    const preload = path.join(this.#folder, "clock.so");
    execFileSync("cc", [
      "-std=c23",
      "-O2",
      "-shared",
      "-fPIC",
      "-o",
      preload,
      beside("clock.c"),
      "-ldl",
    ]);
    this.#publish();
    this.env = {
      SHIFTED_CLOCK: this.#path,
      LD_PRELOAD: preload,
      NODE_OPTIONS: `--require ${JSON.stringify(beside("clock-probe.cjs"))}`,
    };
  }

  static async create(): Promise<ShiftedClock> {
    const clock = new ShiftedClock();
    await once(clock.#server.listen(`${clock.#path}.socket`), "listening");
    return clock;
  }

  /** What `Date.now()` returns in the processes. */
  nowMs(): number {
    return Date.now() + Number(this.#shared.wall / 1_000_000n);
  }

  /** No jump happens while `isBusy` returns true, for example while a mock serves a request. */
  waitsFor(isBusy: () => boolean): void {
    this.#busy.push(isBusy);
  }

  /**
   * Moves the clocks at a moment when no Node.js process waits for its thread pool. Resolves when
   * each has run the timers that fell due. `wallMs` may be negative.
   */
  async jump(wallMs: number, monotonicMs = wallMs): Promise<void> {
    if (monotonicMs < 0) throw new Error("a monotonic clock cannot go back");
    for (let isMoved = false; !isMoved;) {
      await this.#notBusy();
      await this.#order("h");
      // A process may have begun a request just before it was held.
      isMoved = !this.#isBusy;
      if (isMoved) {
        this.#shared.wall += BigInt(Math.round(wallMs)) * 1_000_000n;
        this.#shared.monotonic += BigInt(Math.round(monotonicMs)) * 1_000_000n;
      }
      this.#shared.jumps++;
      this.#publish();
    }
    await this.#order("s");
  }

  /** Lets that time pass in jumps. A periodic timer fires once in each. */
  async pass(ms: number, stepMs = HOUR): Promise<void> {
    for (let leftMs = ms; leftMs > 0; leftMs -= stepMs) await this.jump(Math.min(leftMs, stepMs));
  }

  /** Releases the processes that are still held. Their clocks keep the last offsets. */
  close(): void {
    ftruncateSync(this.#file, 16);
    closeSync(this.#file);
    this.#server.close();
    for (const probe of this.#probes) probe.destroy();
    rmSync(this.#folder, { recursive: true, force: true });
  }

  get #isBusy(): boolean {
    return this.#busy.some((isBusy) => isBusy());
  }

  async #notBusy(): Promise<void> {
    const deadline = performance.now() + SETTLE_TIMEOUT_MS;
    while (this.#isBusy) {
      if (performance.now() > deadline) throw new Error(`still busy: ${this.#busy.join(", ")}`);
      await sleep(2);
    }
  }

  /** Resolves when each process has answered or ended. */
  async #order(order: "h" | "s"): Promise<void> {
    const answer = (probe: Socket) =>
      new Promise<void>((resolve, reject) => {
        const late = () => reject(new Error("a process does not settle; is it stopped?"));
        const timer = setTimeout(late, SETTLE_TIMEOUT_MS);
        const answered = () => {
          clearTimeout(timer);
          probe.off("data", answered).off("close", answered);
          resolve();
        };
        probe.on("data", answered).on("close", answered).write(order);
      });
    await Promise.all([...this.#probes].map(answer));
  }

  #publish(): void {
    writeSync(this.#file, BigInt64Array.from(Object.values(this.#shared)), 0, 24, 0);
  }
}
