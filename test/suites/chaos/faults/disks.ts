// Faults of whole disks.

import type { NodeName } from "../rig/addresses.ts";
import type { Disk } from "../rig/disk.ts";
import { SECOND, sleep } from "../time.ts";
import { bounce, drawFollower, lastingMs, type Turn } from "./fault.ts";
import { drop, peersOf } from "./network.ts";

function diskOf({ agents }: Turn, node: NodeName): Disk {
  const disk = agents.disks.get(node);
  if (disk === undefined) throw new Error(`${node} has no disk of its own`);
  return disk;
}

async function hang(turn: Turn, node: NodeName, ms: number): Promise<void> {
  await diskOf(turn, node).freeze();
  await sleep(ms);
  await diskOf(turn, node).thaw();
}

export function hungLeader(turn: Turn): Promise<void> {
  return hang(turn, turn.leader, lastingMs(turn));
}

export function hungFollower(turn: Turn): Promise<void> {
  return hang(turn, drawFollower(turn), lastingMs(turn));
}

export async function slowDisk(turn: Turn): Promise<void> {
  const endMs = Date.now() + lastingMs(turn);
  while (Date.now() < endMs) await hang(turn, turn.leader, 800);
}

async function cutPower(turn: Turn, nodes: readonly NodeName[]): Promise<void> {
  // No node may see its disk fail.
  await Promise.all(nodes.map((node) => turn.agents.suspend(node)));
  for (const node of nodes) await diskOf(turn, node).losePower();
  await turn.agents.stop(nodes);
  for (const node of nodes) await diskOf(turn, node).regainPower();
}

/** It finds a missing sync. */
export async function powerAll(turn: Turn): Promise<void> {
  await cutPower(turn, turn.cluster.members);
  await bounce(turn, turn.cluster.members);
}

/**
 * An acknowledgement that does not wait for its sync is only a millisecond early, so a power cut
 * hardly ever finds it. Here the disks hang before the cut, which makes that seconds.
 */
export async function powerHungAll(turn: Turn): Promise<void> {
  for (const node of turn.cluster.members) await diskOf(turn, node).freeze();
  await sleep(2 * SECOND);
  await powerAll(turn);
}

export function powerWitness(turn: Turn): Promise<void> {
  return loseWitness(turn, () => sleep(4 * SECOND));
}

/** It finds a follower that acknowledges early, even if the leader waits for its own sync. */
export function powerHungWitness(turn: Turn): Promise<void> {
  return loseWitness(turn, async (witness) => {
    await sleep(2 * SECOND);
    await diskOf(turn, witness).freeze();
    await sleep(2 * SECOND);
  });
}

/**
 * Only one follower, the witness, gets the newest records. It loses power, and must then make a
 * majority with the follower that lacks them.
 */
async function loseWitness(turn: Turn, before: (witness: NodeName) => Promise<void>) {
  const { prng, cluster, leader, agents } = turn;
  const [witness, behind] = prng.shuffled(cluster.others(leader)) as [NodeName, NodeName];
  await drop(turn, peersOf(turn, behind), async () => {
    await before(witness);
    await cutPower(turn, [witness]);
    // Otherwise the leader could pass the records on between the two cuts.
    await agents.suspend(leader);
  });
  await drop(turn, peersOf(turn, leader), async () => {
    agents.resume(leader);
    agents.start(witness);
    await sleep(lastingMs(turn));
  });
}
