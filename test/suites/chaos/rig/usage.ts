// The most memory and disk space that any member has used.

import { readdir, readFile, stat } from "node:fs/promises";
import path from "node:path";
import { SECOND, sleep } from "../time.ts";
import type { NodeName } from "./addresses.ts";
import type { Agents } from "./agents.ts";

export class Usage {
  #memoryKiB = 0;
  #diskKiB = 0;

  /** Never returns. */
  async watch(agents: Agents): Promise<void> {
    for (;;) {
      await sleep(5 * SECOND);
      // A fault may take the process or its files away at any moment.
      for (const node of agents.members) await this.#sample(agents, node).catch(() => undefined);
    }
  }

  toString(): string {
    return `${this.#memoryKiB >> 10} MiB of memory and ${this.#diskKiB >> 10} MiB of disk`;
  }

  async #sample(agents: Agents, node: NodeName): Promise<void> {
    const status = await readFile(`/proc/${agents.pidOf(node)}/status`, "utf8");
    this.#memoryKiB = Math.max(this.#memoryKiB, Number(/VmHWM:\s+(\d+)/.exec(status)?.[1] ?? 0));
    const data = agents.dataOf(node);
    let blocks = 0;
    for (const name of await readdir(data)) blocks += (await stat(path.join(data, name))).blocks;
    this.#diskKiB = Math.max(this.#diskKiB, blocks / 2);
  }
}
