// In Kubernetes, the cluster follows the replicas of its StatefulSet. The leader removes members
// whose pods are no longer wanted. Such a pod waits for that when it is stopped: if it stopped at
// once, a cluster of three that shrinks to one would lose its majority. A pod that only restarts
// stays a member, and so do all pods when the StatefulSet is deleted or scaled to 0.

import { setTimeout as sleep } from "node:timers/promises";

import type { Replicas } from "../adapters/kubernetes-api.ts";
import { SharedInterval } from "../adapters/shared-interval.ts";
import type { Fault } from "../core/base/faults.ts";
import type { NodeHost } from "../core/node/ports.ts";
import type { Telemetry } from "../core/ports/telemetry.ts";

const POLL_INTERVAL_MS = 2000;
const WAIT_MS = 50;

/** A pod's name ends with its number. */
export interface PodName {
  readonly set: string;
  readonly ordinal: number;
}

/** Null if `node` is no pod of the StatefulSet `set`. */
export function podNameOf(set: string, node: string): PodName | null {
  const digits = node.startsWith(`${set}-`) ? node.slice(set.length + 1) : "";
  return /^(?:0|[1-9]\d{0,8})$/.test(digits) ? { set, ordinal: Number(digits) } : null;
}

/** With no replicas at all, the cluster is stopped for a while and keeps its members. */
export function isSurplus({ ordinal }: PodName, { first, count }: Replicas): boolean {
  return count > 0 && (ordinal < first || ordinal >= first + count);
}

export interface StatefulSetPorts {
  readonly host: Pick<NodeHost, "status">;
  readonly telemetry: Telemetry;
  /** See readReplicas. */
  readonly read: (set: string) => Promise<Replicas | null>;
  readonly remove: (node: string) => Promise<Fault | null>;
  /** Gives leadership to another voter if this node leads. */
  readonly handOver: (withinMs: number) => Promise<void>;
}

export class StatefulSet {
  readonly #pod: PodName;
  readonly #ports: StatefulSetPorts;
  readonly #interval: SharedInterval;
  #replicas: Replicas | null = null;
  #isPolling = false;

  constructor(pod: PodName, ports: StatefulSetPorts) {
    this.#pod = pod;
    this.#ports = ports;
    this.#interval = new SharedInterval(POLL_INTERVAL_MS, () => void this.poll());
    void this.poll();
  }

  /** This pod is the only one that is wanted, so it need not wait for others. */
  get isSingle(): boolean {
    return this.#replicas?.count === 1;
  }

  /** Asks how many pods are wanted if this node may have to act on it. */
  async poll(): Promise<void> {
    const { role, lastIndex } = this.#ports.host.status();
    if (this.#isPolling || (role !== "leader" && lastIndex > 0)) return;
    this.#isPolling = true;
    this.#replicas = await this.#read();
    if (this.#replicas !== null) await this.#removeSurplus(this.#replicas);
    this.#isPolling = false;
  }

  /**
   * Before this node stops: if its pod is no longer wanted, waits until it is removed from the
   * cluster.
   */
  async leave(withinMs: number): Promise<void> {
    this.#interval.stop();
    const untilMs = performance.now() + withinMs;
    const { host, handOver } = this.#ports;
    const isMember = () => {
      const { name, members } = host.status();
      return members.length > 1 && members.some(({ id }) => id === name);
    };
    if (!isMember()) return;
    const replicas = await this.#read();
    if (replicas === null || !isSurplus(this.#pod, replicas)) return;
    await handOver(withinMs / 2);
    while (isMember() && performance.now() < untilMs) await sleep(WAIT_MS);
    if (isMember()) this.#notice("warn", "not-scaled-down", { member: host.status().name });
  }

  async #removeSurplus(replicas: Replicas): Promise<void> {
    const { host, remove } = this.#ports;
    for (const { id } of host.status().members) {
      const { name, role } = host.status();
      const pod = podNameOf(this.#pod.set, id);
      if (pod === null || !isSurplus(pod, replicas) || id === name || role !== "leader") continue;
      const fault = await remove(id);
      if (fault === null) this.#notice("info", "scaled-down", { member: id });
      else this.#notice("warn", "not-scaled-down", { member: id, why: fault.code });
    }
  }

  async #read(): Promise<Replicas | null> {
    try {
      return await this.#ports.read(this.#pod.set);
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error);
      this.#notice("warn", "replicas-unknown", { why });
      return null;
    }
  }

  #notice(level: "info" | "warn", what: string, facts: Record<string, string>): void {
    this.#ports.telemetry.notice({ level, what, facts });
  }
}
