// What a fault gets, and the steps that many faults share.

import type { Prng } from "../../../../src/core/base/prng.ts";
import { scan } from "../clients/scan.ts";
import type { NodeName } from "../rig/addresses.ts";
import { SECOND, sleep } from "../time.ts";
import type { World } from "../world.ts";

/** The time of one fault. Pauses count from its beginning. */
export interface Span {
  readonly name: string;
  beganMs: number;
  /** When the last cause was removed. If a fault does not say, that is when it returns. */
  healedMs: number | null;
}

export interface Turn extends World {
  readonly prng: Prng;
  /** A random member. */
  readonly node: NodeName;
  /** The leader when the fault begins. */
  readonly leader: NodeName;
  readonly span: Span;
}

export type Inject = (turn: Turn) => Promise<void>;

export function healed({ span }: Turn): void {
  span.healedMs = Date.now();
}

export function drawMs({ prng }: Turn, leastSeconds: number, mostSeconds: number): number {
  return prng.between(leastSeconds * SECOND, mostSeconds * SECOND);
}

/** How long a network, a disk or the store fails. */
export function lastingMs(turn: Turn): number {
  return turn.setup.faultMs ?? drawMs(turn, 10, 25);
}

export function drawFollower({ prng, cluster, leader }: Turn): NodeName {
  return prng.pick(cluster.others(leader));
}

interface Bounce {
  readonly signal?: "SIGTERM";
  readonly meanwhile?: () => Promise<unknown>;
  readonly downMs?: number;
}

/** Kills nodes, and starts them again. */
export async function bounce(turn: Turn, nodes: readonly NodeName[], how: Bounce = {}) {
  await turn.agents.stop(nodes, how.signal);
  await how.meanwhile?.();
  await sleep(how.downMs ?? 0);
  for (const node of nodes) turn.agents.start(node);
  healed(turn);
}

/** Makes a node the leader, so that its own copy of every record is checked. */
export async function readFrom(turn: Turn, node: NodeName): Promise<void> {
  await turn.cluster.catchUp(turn.span.name);
  await turn.cluster.makeLeader(node);
  healed(turn);
  await scan(turn, `${node} after ${turn.span.name}`);
}
