// Faults of the network. Clients still reach a member that has only lost its peers.

import { say } from "../findings.ts";
import { addressOf, type NodeName, portOf } from "../rig/addresses.ts";
import {
  answersOf,
  between,
  clientsOf,
  connectionsTo,
  dropDuring,
  oneWay,
  type Rule,
} from "../rig/packet-filter.ts";
import { SECOND, sleep } from "../time.ts";
import { bounce, drawFollower, drawMs, healed, lastingMs, readFrom, type Turn } from "./fault.ts";

export const IDLE_CUTS = "cuts that dropped no packet";

export async function drop(
  turn: Turn,
  rules: readonly Rule[],
  work: () => Promise<void> = () => sleep(lastingMs(turn)),
): Promise<void> {
  const packets = await dropDuring(rules, work);
  if (packets === 0) turn.findings.count(IDLE_CUTS);
  turn.findings.count("packets dropped", packets);
  healed(turn);
}

export function peersOf({ cluster }: Turn, node: NodeName): Rule[] {
  return between(node, cluster.others(node));
}

export function isolateLeader(turn: Turn): Promise<void> {
  return drop(turn, peersOf(turn, turn.leader));
}

export function isolateFollower(turn: Turn): Promise<void> {
  return drop(turn, peersOf(turn, drawFollower(turn)));
}

export function isolateAll(turn: Turn): Promise<void> {
  return drop(turn, oneWay(turn.cluster.members, turn.cluster.members));
}

export function deafLeader(turn: Turn): Promise<void> {
  return drop(turn, oneWay(turn.cluster.others(turn.leader), [turn.leader]));
}

export function muteLeader(turn: Turn): Promise<void> {
  return drop(turn, oneWay([turn.leader], turn.cluster.others(turn.leader)));
}

/** The leader can dial the others, but they cannot dial it. */
export function closedPort(turn: Turn): Promise<void> {
  const { cluster, leader } = turn;
  const toPort = (rule: Rule) => `${rule} tcp dport ${portOf(leader, "grpc")}`;
  return drop(turn, oneWay(cluster.others(leader), [leader]).map(toPort));
}

/** Only the third member reaches both others. */
export function bridge(turn: Turn): Promise<void> {
  return drop(turn, between(turn.leader, [drawFollower(turn)]));
}

export function cutClients(turn: Turn): Promise<void> {
  return drop(turn, clientsOf(turn.leader));
}

export function loseAnswers(turn: Turn): Promise<void> {
  return drop(turn, [answersOf(turn.leader)]);
}

export function unplugLeader(turn: Turn): Promise<void> {
  return drop(turn, [...peersOf(turn, turn.leader), ...clientsOf(turn.leader)]);
}

export function unplugFollower(turn: Turn): Promise<void> {
  const node = drawFollower(turn);
  return drop(turn, [...peersOf(turn, node), ...clientsOf(node)]);
}

export function packetLoss(turn: Turn): Promise<void> {
  const { members } = turn.cluster;
  const percent = turn.prng.pick([5, 15, 30]);
  say(`   ${percent} %`);
  const sometimes = (rule: Rule) => `${rule} numgen random mod 100 < ${percent}`;
  return drop(turn, [...oneWay(members, members), ...members.flatMap(clientsOf)].map(sometimes));
}

/** Half of the open connections fall silent, as when a firewall forgets them. New ones work. */
export async function blackHole(turn: Turn): Promise<void> {
  const ports = turn.cluster.members.flatMap((node) => [
    portOf(node, "grpc"),
    portOf(node, "kafka"),
  ]);
  const connections = turn.prng.shuffled(await connectionsTo(ports));
  await drop(turn, connections.slice(connections.length >> 1).flat());
}

export async function flapping(turn: Turn): Promise<void> {
  const { prng, cluster, setup } = turn;
  for (let round = 0; round < 4; round++) {
    const cutMs = prng.between(setup.electionMs, 4 * setup.electionMs);
    await drop(turn, peersOf(turn, await cluster.leader()), () => sleep(cutMs));
    await sleep(drawMs(turn, 0, 2));
  }
}

/** A leader is asked to remove a member and is cut off. Then all are killed. */
export async function removeWhileCut(turn: Turn): Promise<void> {
  const { cluster, leader } = turn;
  const node = drawFollower(turn);
  const removal = cluster.command(["admin", "remove", node, "--yes"], leader);
  await sleep(drawMs(turn, 0, 1));
  await drop(turn, peersOf(turn, leader), async () => {
    await sleep(drawMs(turn, 2, 6));
    await bounce(turn, cluster.members);
    await sleep(8 * SECOND);
  });
  await removal;
  await cluster.insist(["admin", "add", node, addressOf(node, "grpc")]);
  await readFrom(turn, node);
}
