// Runs Serf's events and queries while members crash, leave, pause and are cut off, and packets are
// lost. After the faults, the members must find each other again, and all must get every new event
// and tag, and the queries that are meant for them. Last, a newcomer takes a member's name, and must lose it.

import type { Micros } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { LAN_PROFILE } from "../../../src/core/gossip/profiles.ts";
import { demand, demandAll } from "../expectations.ts";
import { type FleetNode, id, seconds } from "./fleet.ts";
import { nameOf, Senders } from "./senders.ts";

/** Members that rumors have missed get an event by push/pull. Each starts three in this time. */
const DISSEMINATION = (3 * LAN_PROFILE.pushPullInterval) as Micros;
/** Something happens in one step of this many. */
const STEPS_APART = 10;
const QUESTIONS = 4;

export class SerfRun {
  readonly senders: Senders;
  readonly #prng: Prng;

  constructor(prng: Prng) {
    this.#prng = prng;
    this.senders = new Senders(`${prng.uint32()}`, prng.between(4, 7), () => prng.chance(1, 3));
    this.senders.run(seconds(8));
  }

  step(): void {
    const [prng, senders] = [this.#prng, this.senders];
    if (!prng.chance(1, STEPS_APART)) return;
    const node = prng.pick(senders.fleet.nodes);
    if (prng.chance(1, 3)) this.#strike(node);
    else if (node.isUp && prng.chance(1, 2)) senders.fire(node);
    else if (isRunning(node) && senders.fleet.now >= node.pausedUntil) senders.ask(node);
    senders.run(prng.between(0, seconds(3)) as Micros);
  }

  end(): void {
    const [prng, senders] = [this.#prng, this.senders];
    const { fleet } = senders;
    this.#heal();
    const events = Array.from({ length: 6 }, () => senders.fire(prng.pick(fleet.nodes)));
    const tagged = prng.pick(fleet.nodes);
    const tags = new Map([...tagged.options.tags, ["zone", "west"]]);
    fleet.ask(tagged, (requestId) => ({ kind: "set-tags", requestId, tags }));
    senders.run(DISSEMINATION);
    for (const node of fleet.nodes) {
      const known = node.gossip.status().members.find((member) => member.node === tagged.name);
      demand(known?.tags.get("zone") === "west", "every member gets new tags", { node: node.name });
      const roundTrip = node.gossip.roundTrip(id(node.name), id(tagged.name));
      demand(Number.isFinite(roundTrip), "every member can estimate a round trip", {
        node: node.name,
      });
      const missed = events.filter((one) => !senders.sentTo(node).has(one));
      demand(missed.length === 0, "every member gets every event", { node: node.name, missed });
    }
    for (const { asker, life, ends } of senders.asked)
      demand(asker.life !== life || ends === 1, "a query ends", { asker: asker.name });
    this.#checkFilters();
    this.#contestName();
  }

  /** A rumor may miss a member, so each question is asked by every member. */
  #checkFilters(): void {
    const { senders } = this;
    for (let left = QUESTIONS; left > 0; left--) {
      const filters = senders.drawFilters();
      const queries = senders.fleet.nodes.map((node) => senders.ask(node, filters));
      senders.run(seconds(2));
      const answers = queries.flatMap((each) => each.answers);
      const silent = [...(queries[0]?.meant ?? [])].filter((name) => !answers.includes(name));
      demand(silent.length === 0, "all members that match reply", { filters, silent });
    }
  }

  #contestName(): void {
    const { fleet } = this.senders;
    const [owner, contact] = this.#prng.shuffled(fleet.nodes) as [FleetNode, FleetNode];
    const newcomer = fleet.start(owner.name);
    fleet.join(newcomer, contact);
    const hasLost = fleet.runUntil(() => !isRunning(newcomer), DISSEMINATION);
    demandAll(
      { hasLost, isOwnerRunning: isRunning(owner) },
      "only the newcomer loses a contested name",
      {
        owner: owner.name,
      },
    );
    fleet.kill(newcomer);
    fleet.nodes.pop();
  }

  #strike(node: FleetNode): void {
    const prng = this.#prng;
    const { fleet } = this.senders;
    const others = prng.shuffled(fleet.nodes.filter((other) => other !== node));
    const what = prng.below(8);
    if (what === 0) fleet.kill(node);
    else if (what === 1) {
      fleet.restart(node);
      fleet.join(node, ...others.slice(0, 3));
    } else if (what === 2) fleet.pause(node, prng.between(0, seconds(5)) as Micros);
    else if (what === 3) {
      const side = new Set(fleet.nodes.filter(() => prng.chance(1, 2)).map(nameOf));
      fleet.isOpen = (from, to) => side.has(from) === side.has(to);
    } else if (what === 4) fleet.isOpen = () => true;
    else if (what === 5) fleet.lossPercent = prng.below(40);
    else if (node.isUp) {
      const other = { node: id(prng.pick(others).name), prune: prng.chance(1, 4) };
      fleet.ask(node, (requestId) =>
        what === 6 ? { kind: "leave", requestId } : { kind: "force-leave", requestId, ...other },
      );
    }
  }

  /** Members that know no other one join again, as with a configured list. */
  #heal(): void {
    const { senders } = this;
    const { fleet } = senders;
    const [first, second] = fleet.nodes as [FleetNode, FleetNode];
    fleet.isOpen = () => true;
    fleet.lossPercent = 0;
    // A paused member may still have to leave.
    senders.run(seconds(6));
    for (const node of fleet.nodes.filter((each) => !isRunning(each))) fleet.restart(node);
    for (let left = 40; left > 0 && !fleet.isWhole(); left--) {
      for (const node of fleet.nodes) fleet.join(node, node === first ? second : first);
      senders.run(seconds(10));
    }
    // All joins must end, because a member that is joining gets no earlier events.
    senders.run(seconds(15));
    demand(fleet.isWhole(), "all members know each other after the faults");
  }
}

function isRunning({ isUp, gossip }: FleetNode): boolean {
  return isUp && gossip.status().state === "running";
}
