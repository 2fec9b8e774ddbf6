// Drops packets in the run's own network, with nftables.

import { readFile } from "node:fs/promises";
import { hostOf, type NodeName, portOf } from "./addresses.ts";
import { assertIsolated } from "./namespaces.ts";
import { execute } from "./programs.ts";

/** An expression of nftables that matches packets. */
export type Rule = string;

/** Drops the packets during the work, and returns how many those were. */
export async function dropDuring(
  rules: readonly Rule[],
  work: () => Promise<void>,
): Promise<number> {
  await load(rules);
  try {
    await work();
    const table = await execute(["nft", "list", "table", "ip", "chaos"]);
    return [...table.matchAll(/packets (\d+)/g)].reduce((sum, [, count]) => sum + Number(count), 0);
  } finally {
    await load([]);
  }
}

async function load(rules: readonly Rule[]): Promise<void> {
  assertIsolated();
  const lines = [
    "add table ip chaos",
    "delete table ip chaos",
    "add table ip chaos",
    "add chain ip chaos input { type filter hook input priority 0; }",
    ...rules.map((rule) => `add rule ip chaos input ${rule} counter drop`),
  ];
  await execute(["nft", "-f", "-"], { input: `${lines.join("\n")}\n` });
}

export function oneWay(sources: readonly NodeName[], targets: readonly NodeName[]): Rule[] {
  return sources.flatMap((source) =>
    targets.map((target) => `ip saddr ${hostOf(source)} ip daddr ${hostOf(target)}`),
  );
}

export function between(node: NodeName, peers: readonly NodeName[]): Rule[] {
  return [...oneWay([node], peers), ...oneWay(peers, [node])];
}

export function answersOf(node: NodeName): Rule {
  return `tcp sport ${portOf(node, "kafka")}`;
}

export function clientsOf(node: NodeName): Rule[] {
  return [answersOf(node), `tcp dport ${portOf(node, "kafka")}`];
}

/** For each open connection to one of these ports, the rules that match its two directions. */
export async function connectionsTo(ports: readonly number[]): Promise<Rule[][]> {
  const table = await readFile("/proc/net/tcp", "utf8");
  // The local port, the remote address and port, and the state "established".
  return [...table.matchAll(/:(\w{4}) \w{8}:(\w{4}) 01 /g)]
    .map(([, from = "", to = ""]) => [Number.parseInt(from, 16), Number.parseInt(to, 16)] as const)
    .filter(([, to]) => ports.includes(to))
    .map(([from, to]) => [
      `tcp sport ${from} tcp dport ${to}`,
      `tcp sport ${to} tcp dport ${from}`,
    ]);
}
