// Notices a commit that may cover records whose calls to a backend have not succeeded. It proves no
// bug, because the commit may be for earlier records. But it is the likely cause of a loss.

import { TRANSACTION } from "../proxy/points.ts";
import type { Point } from "./faults.ts";

/** One life of the program. A restart makes a new object with the same name. */
interface Instance {
  readonly name: string;
}

export class EarlyCommits {
  /** For a run that fails. It names the first such commit. */
  hint: string | null = null;
  /** The backends that have gone away, and have answered no call since. */
  readonly #silent = new Set<string>();
  /** The backend of each instance's stalled call. The stall lasts until the instance ends. */
  readonly #stalled = new Map<Instance, string>();

  wentAway(backend: string): void {
    this.#silent.add(backend);
  }

  stalled(instance: Instance, backend: string): void {
    this.#stalled.set(instance, backend);
  }

  reached(instance: Instance, { at, site }: Point): void {
    if (at === "after-call") this.#silent.delete(site);
    if (at !== "after-commit") return;
    const what = site === TRANSACTION ? "a transaction" : `offsets of ${site}`;
    const commit = `If records are missing, the likely cause is that ${instance.name} committed ${what}`;
    const [silent] = this.#silent;
    const stalled = this.#stalled.get(instance);
    if (stalled !== undefined) this.hint ??= `${commit} while its call to ${stalled} still waited.`;
    if (silent !== undefined)
      this.hint ??= `${commit} after ${silent} went away, and before it had answered a call again.`;
  }
}
