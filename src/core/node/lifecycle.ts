// The phase of a node, and what it answers to requests in each.
//
//   new -> opening -> serving -> stopping -> stopped
//             |          |          ^
//             v          v          |
//          refused <-----+----> poisoned

import type { Fault } from "../base/faults.ts";
import type { Stopped } from "./protocol.ts";

export type Phase = "new" | "opening" | "serving" | "poisoned" | "stopping" | "stopped" | "refused";

export class Lifecycle {
  phase: Phase = "new";
  /** The failed write or fsync that has poisoned the disk. */
  poison: Fault | null = null;
  /** Why the log was refused, for operators. */
  damage: string | null = null;
  #ending: Stopped | null = null;

  get isServing(): boolean {
    return this.phase === "serving";
  }

  /** How the node ends once its log is closed; null unless it stops by itself. */
  get ending(): Stopped | null {
    return this.#ending;
  }

  /** Makes the node stop in this turn. The first reason counts. */
  end(how: Stopped): void {
    this.#ending ??= how;
  }

  /** The answer to requests while the node does not serve. */
  get refusal(): Fault {
    const { phase } = this;
    if (this.poison !== null) return this.poison;
    if (phase === "new" || phase === "opening") return { code: "not-serving", state: "opening" };
    return { code: "not-serving", state: phase === "stopping" ? "stopping" : "stopped" };
  }
}
