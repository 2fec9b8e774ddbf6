// Members are killed, restarted, partitioned, paused and slowed down at random while packets are
// lost. After the faults, all members agree on which ones are present.
import { expect, test } from "vitest";
import { Fleet, type FleetNode, id, seconds } from "../../../sim/fuzzers/gossip/fleet.ts";
import type { Micros } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";

const SEEDS = Number(process.env["CAIRN_GOSSIP_SEEDS"] ?? 12);

type InjectedFault = (fleet: Fleet, node: FleetNode, prng: Prng) => void;

function returnWith(fleet: Fleet, node: FleetNode, prng: Prng): void {
  fleet.restart(node);
  // A restarted member joins through all others, as with a configured list.
  fleet.join(node, ...prng.shuffled(fleet.up.filter((other) => other !== node)).slice(0, 3));
}

const FAULTS: readonly InjectedFault[] = [
  (fleet, node) => fleet.kill(node),
  (fleet, node, prng) => returnWith(fleet, node, prng),
  (fleet, node, prng) => fleet.pause(node, prng.between(0, seconds(8)) as Micros),
  (_, node, prng) => {
    node.lag = prng.between(0, seconds(3)) as Micros;
  },
  (fleet, node) => {
    if (node.isUp) fleet.ask(node, (requestId) => ({ kind: "leave", requestId }));
  },
  (fleet, node, prng) => {
    const tags = new Map([["mark", `${prng.below(1000)}`]]);
    if (node.isUp) fleet.ask(node, (requestId) => ({ kind: "set-tags", requestId, tags }));
  },
  (fleet, node, prng) => {
    const name = id(prng.pick(fleet.nodes).name);
    const prune = prng.chance(1, 4);
    if (!node.isUp || name === node.name) return;
    fleet.ask(node, (requestId) => ({ kind: "force-leave", requestId, node: name, prune }));
  },
  (fleet, _, prng) => {
    const side = new Set(fleet.nodes.filter(() => prng.chance(1, 2)).map(({ name }) => name));
    fleet.isOpen = (from, to) => side.has(from) === side.has(to);
  },
  (fleet, node) => {
    fleet.isOpen = (_, to) => to !== node.name;
  },
  (fleet) => {
    fleet.isOpen = () => true;
  },
  (fleet, _, prng) => {
    fleet.lossPercent = prng.below(40);
  },
];

/** A cluster after random faults, with none left. */
function troubled(seed: string): Fleet {
  const prng = new Prng(seed);
  const fleet = new Fleet(seed);
  fleet.startAll(prng.between(3, 9));
  fleet.run(seconds(5));
  for (let count = 0; count < 24; count++) {
    prng.pick(FAULTS)(fleet, prng.pick(fleet.nodes), prng);
    fleet.run(prng.between(0, seconds(8)) as Micros);
  }
  fleet.isOpen = () => true;
  fleet.lossPercent = 0;
  for (const node of fleet.nodes) {
    node.lag = 0 as Micros;
    // Restarts all members that left, and some of those that crashed.
    const isGone = !node.isUp || node.gossip.status().state !== "running";
    if (isGone && (node.isUp || prng.chance(1, 2))) returnWith(fleet, node, prng);
  }
  return fleet;
}

/** Members that know no other one join again, because those they asked may have left. */
function joinAgain(fleet: Fleet): void {
  for (const node of fleet.up) {
    const others = fleet.up.filter((other) => other !== node);
    const knowsAny = others.some(({ name }) => node.statusOf(name) === "alive");
    if (!knowsAny) fleet.join(node, ...others);
  }
}

/** What a running member may show for one that is gone. */
function showsGone(fleet: Fleet): boolean {
  const down = fleet.nodes.filter(({ isUp }) => !isUp);
  return down.every(({ name }) =>
    fleet.up.every((node) => ["failed", "left", null].includes(node.statusOf(name))),
  );
}

/** All members show each other's latest tags. */
function showsTags(fleet: Fleet): boolean {
  return fleet.up.every((node) =>
    fleet.up.every((other) => {
      const own = other.gossip.status().members.find((member) => member.node === other.name);
      const seen = node.gossip.status().members.find((member) => member.node === other.name);
      return own?.tags.get("mark") === seen?.tags.get("mark");
    }),
  );
}

for (let at = 1; at <= SEEDS; at++) {
  test(`after the faults of seed ${at}, every member has the correct list of members`, () => {
    const fleet = troubled(`swarm/${at}`);
    const isSettled = () => fleet.isWhole() && showsGone(fleet) && showsTags(fleet);
    const timeout = seconds(400);
    const began = fleet.now;
    // Checked only now and then, because a check costs more than a step.
    while (fleet.now - began < timeout && !isSettled()) {
      fleet.run(seconds(1));
      if ((fleet.now - began) % seconds(30) === 0) joinAgain(fleet);
    }
    expect(isSettled(), `${(fleet.now - began) / 1e6} s`).toBe(true);
    fleet.run(seconds(60));
    expect(isSettled()).toBe(true);
  });
}
