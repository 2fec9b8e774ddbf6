// Decides when a worker may begin its next call: not while it is paused, not above its rate limit, and
// during an outage only as a probe, one at a time. Nothing else waits here, so the worker goes on with its
// heartbeats, commits and handovers.

import type { MemberClock } from "../groups/member-ports.ts";
import type { OutageWatch } from "./outage-watch.ts";
import type { RateLimit } from "./worker-options.ts";

export interface GatePorts {
  readonly clock: MemberClock;
  readonly rateLimit: RateLimit | undefined;
  readonly outages: Pick<OutageWatch, "probeAtMs">;
  isPaused(): boolean;
  /** Called when the gate's timer has expired, so that the worker calls `check` again. */
  reopened(): void;
}

export class WorkerGate {
  readonly #ports: GatePorts;
  /** A ring with the times at which the last calls began, as many as the rate limit allows. */
  readonly #beganMs: number[] = [];
  #oldest = 0;
  #hasProbe = false;
  #alarm: { readonly atMs: number; cancel(): void } | null = null;

  constructor(ports: GatePorts) {
    this.#ports = ports;
  }

  /** Whether the next call would be a probe. */
  get isProbing(): boolean {
    return this.#ports.outages.probeAtMs !== null;
  }

  /** Whether a call may begin now. If it only has to wait for some time, `reopened` follows. */
  check(): boolean {
    const { clock, outages, rateLimit } = this.#ports;
    if (this.#ports.isPaused() || (this.isProbing && this.#hasProbe)) return false;
    let atMs = outages.probeAtMs ?? -Infinity;
    if (this.#beganMs.length === rateLimit?.calls)
      atMs = Math.max(atMs, (this.#beganMs[this.#oldest] as number) + rateLimit.perMs);
    if (atMs === -Infinity || atMs <= clock.now()) return true;
    this.#wakeAt(atMs);
    return false;
  }

  /** Counts a call that begins. Returns whether it is a probe, which must be followed by `probeEnded`. */
  pass(): boolean {
    const { clock, rateLimit } = this.#ports;
    if (rateLimit !== undefined) {
      this.#beganMs[this.#oldest] = clock.now();
      this.#oldest = (this.#oldest + 1) % rateLimit.calls;
    }
    this.#hasProbe ||= this.isProbing;
    return this.isProbing;
  }

  probeEnded(): void {
    this.#hasProbe = false;
  }

  close(): void {
    this.#alarm?.cancel();
    this.#alarm = null;
  }

  #wakeAt(atMs: number): void {
    const { clock, reopened } = this.#ports;
    if (this.#alarm?.atMs === atMs) return;
    this.#alarm?.cancel();
    const cancel = clock.alarm(Math.ceil(atMs - clock.now()), () => {
      this.#alarm = null;
      reopened();
    });
    this.#alarm = { atMs, cancel };
  }
}
