// One of the two clusters, as its operator sees it: a client, backups, restores and power cuts.

import type { CairnClient } from "../../src/client/client.ts";
import { NEVER } from "../../src/core/base/ids.ts";
import type { HistoryCall } from "../clients/history.ts";
import type { SimCluster } from "../cluster/cluster.ts";
import type { PlannedFault } from "../plan/plan.ts";
import { type ProgramEnvironment, sleep } from "../programs/program-host.ts";
import { persist } from "../programs/schedule.ts";
import type { World } from "../world.ts";

const DOWN_MS = 300;
const LOOK_MS = 10;

export class OperatedCluster {
  readonly addresses: readonly string[];
  client: CairnClient;
  readonly #world: World;
  readonly #cluster: SimCluster;
  readonly #environment: ProgramEnvironment;
  /** The fault that restores the last backup. */
  #restore: Extract<PlannedFault, { kind: "restore" }> | null = null;

  constructor(world: World, cluster: SimCluster, environment: ProgramEnvironment) {
    this.#world = world;
    this.#cluster = cluster;
    this.#environment = environment;
    this.addresses = cluster.computers.map(({ address }) => address);
    this.client = this.#connect();
  }

  /** Resolves when the cluster answers. */
  async serving(): Promise<void> {
    await persist(() => this.client.checkTail());
  }

  /** Resolves with whether the backup has succeeded. A failed one leaves nothing to restore. */
  async backUp(): Promise<boolean> {
    const { calls } = this.#world.history;
    const [node, count] = [this.#cluster.find("leader").place, calls.length];
    const atMs = Math.ceil(this.#world.now / 1000);
    const restore = { kind: "restore", node, ageMs: 0, atMs, downMs: DOWN_MS } as const;
    this.#cluster.replacements.prepare(restore);
    while ((calls[count]?.end ?? NEVER) === NEVER) await sleep(LOOK_MS);
    const { client, outcome } = calls[count] as HistoryCall;
    // The other cluster's backups are taken by a client with the same number.
    this.#world.history.beginAnew(client);
    this.#restore = outcome === "ok" ? restore : null;
    return this.#restore !== null;
  }

  get hasBackup(): boolean {
    return this.#restore !== null;
  }

  /** Replaces the cluster by one that has its last backup. */
  async restore(): Promise<void> {
    if (this.#restore === null) return;
    this.client.destroy();
    this.#world.strike(this.#restore);
    this.#restore = null;
    await sleep(2 * DOWN_MS);
    this.client = this.#connect();
    await this.serving();
  }

  async crashLeader(): Promise<void> {
    const [node, atMs] = [this.#cluster.find("leader").place, Math.ceil(this.#world.now / 1000)];
    this.#world.strike({ kind: "crash", node, how: "power", atMs, effect: null, downMs: DOWN_MS });
    await sleep(2 * DOWN_MS);
    await this.serving();
  }

  #connect(): CairnClient {
    return this.#environment.connect({ addresses: this.addresses, attemptTimeoutMs: 500 });
  }
}
