// Tells the workloads whether to go on.

import { sleep } from "../time.ts";

export class Phases {
  /** "quiet": nobody writes for a while. "draining": the readers finish what was written. */
  now: "busy" | "quiet" | "draining" | "over" = "busy";

  /** Waits this long, and until a quiet phase is over. Returns false if the writers must finish. */
  async nextWrite(ms: number): Promise<boolean> {
    await sleep(ms);
    while (this.now === "quiet") await sleep(100);
    return this.now === "busy";
  }

  get isReading(): boolean {
    return this.now !== "over";
  }
}
