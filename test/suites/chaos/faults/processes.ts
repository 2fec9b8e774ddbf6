// Faults of processes, and changes that an operator makes.

import { rename } from "node:fs/promises";
import { TOMBSTONE_MS } from "../check/topics.ts";
import { createTopic, deleteTopic } from "../clients/admin.ts";
import { Producer } from "../clients/producer.ts";
import { draw } from "../clients/writers.ts";
import { addressOf } from "../rig/addresses.ts";
import { SECOND, sleep, within } from "../time.ts";
import { bounce, drawFollower, drawMs, healed, lastingMs, readFrom, type Turn } from "./fault.ts";

export function killOne(turn: Turn): Promise<void> {
  return bounce(turn, [turn.node], { downMs: drawMs(turn, 0, 5) });
}

export function killLeader(turn: Turn): Promise<void> {
  return bounce(turn, [turn.leader], { downMs: drawMs(turn, 0, 5) });
}

export function killAll(turn: Turn): Promise<void> {
  return bounce(turn, turn.cluster.members, { downMs: drawMs(turn, 0, 2) });
}

export function restart(turn: Turn): Promise<void> {
  return bounce(turn, [turn.node], { signal: "SIGTERM" });
}

export function transfer(turn: Turn): Promise<void> {
  return turn.cluster.makeLeader(drawFollower(turn));
}

export async function pause(turn: Turn): Promise<void> {
  const node = turn.prng.chance(7, 10) ? turn.leader : turn.node;
  await turn.agents.suspend(node);
  await sleep(drawMs(turn, 2, 10));
  turn.agents.resume(node);
}

/** The others archive, compact and delete what the node lacks. */
export async function longDown(turn: Turn): Promise<void> {
  const downMs = 2.3 * turn.setup.roundMs + drawMs(turn, 8, 20);
  await bounce(turn, [turn.node], { meanwhile: () => recreateTopic(turn), downMs });
  await disturbCatchingUp(turn);
  await readFrom(turn, turn.node);
}

export async function wipe(turn: Turn): Promise<void> {
  await bounce(turn, [turn.node], { meanwhile: () => turn.agents.wipe(turn.node) });
  await disturbCatchingUp(turn);
  await readFrom(turn, turn.node);
}

/** Half of the time, kills the node or the leader. */
async function disturbCatchingUp(turn: Turn): Promise<void> {
  const { prng, cluster, node } = turn;
  if (prng.chance(1, 2)) return;
  await within(30 * SECOND, () => cluster.isAlive(node), 100);
  await sleep(drawMs(turn, 0, 2));
  await bounce(turn, [prng.chance(3, 5) ? node : await cluster.leader()]);
}

/** The others drop tombstones that the removed member has not seen. */
export async function removeAndAdd(turn: Turn): Promise<void> {
  const { cluster, node, setup } = turn;
  await bounce(turn, [node], {
    meanwhile: () => cluster.command(["admin", "remove", node, "--yes"]),
    downMs: Math.min(60 * SECOND, 6 * setup.roundMs + 2 * TOMBSTONE_MS),
  });
  await cluster.insist(["admin", "add", node, addressOf(node, "grpc")]);
  await readFrom(turn, node);
}

export async function recreateTopic(turn: Turn): Promise<void> {
  const { ledger, prng } = turn;
  await deleteTopic(turn, "temp");
  await createTopic(turn, "temp");
  ledger.tempWriter = `temp-${ledger.records.length}`;
  const settings = { "enable.idempotence": true, "batch.num.messages": 50 };
  const producer = new Producer(turn, ledger.tempWriter, settings);
  const length = prng.between(100, 1500);
  await producer.send(Array.from({ length }, () => draw(turn, prng, "temp")));
  await producer.finish();
}

/** Meanwhile a member leads whose cache of objects is empty. */
export async function storeAway(turn: Turn): Promise<void> {
  const { agents, cluster, node } = turn;
  await restart(turn);
  await cluster.catchUp(turn.span.name);
  await rename(agents.store, `${agents.store}-away`);
  await cluster.makeLeader(node);
  await sleep(lastingMs(turn));
  await rename(`${agents.store}-away`, agents.store);
  healed(turn);
}
