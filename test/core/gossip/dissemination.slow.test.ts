// How far and at what cost user events and queries spread. sim/fuzzers/gossip checks each delivery.
import { expect, test } from "vitest";
import { seconds } from "../../../sim/fuzzers/gossip/fleet.ts";
import { Senders } from "../../../sim/fuzzers/gossip/senders.ts";
import { SerfRun } from "../../../sim/fuzzers/gossip/serf-run.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { retransmitLimit } from "../../../src/core/gossip/formulas.ts";
import { LAN_PROFILE } from "../../../src/core/gossip/profiles.ts";

test.each([1, 2, 3, 4])(
  "after the faults of seed %i, rumors alone miss only a few members",
  (seed) => {
    const prng = new Prng(`talk/${seed}`);
    const run = new SerfRun(prng);
    for (let step = 0; step < 400; step++) run.step();
    run.end();
    const { senders } = run;
    const { nodes } = senders.fleet;
    const events = Array.from({ length: 6 }, () => senders.fire(prng.pick(nodes)));
    const before = senders.asked.length;
    for (let count = 0; count < 4; count++) senders.ask(prng.pick(nodes));
    senders.run(seconds(4));
    const soon = nodes.flatMap((node) => events.filter((one) => senders.sentTo(node).has(one)));
    expect(soon.length).toBeGreaterThan(0.8 * events.length * nodes.length);
    const asked = senders.asked.slice(before);
    const meant = asked.reduce((sum, one) => sum + one.meant.size, 0);
    const acked = asked.reduce((sum, one) => sum + one.acks.length, 0);
    expect(acked).toBeGreaterThan(0.8 * meant);
  },
);

test("the cost of an event for each member does not grow with the cluster", () => {
  const perEvent = [8, 32, 64].map((size) => {
    const senders = new Senders(`cost/${size}`, size);
    senders.run(seconds(20));
    expect(senders.fleet.isWhole()).toBe(true);
    const { fleet } = senders;
    const sent = () => fleet.nodes.reduce((sum, node) => sum + node.packetsSent, 0) / size;
    const packetsIn = (run: () => void) => {
      const before = sent();
      run();
      return sent() - before;
    };
    const atRest = packetsIn(() => senders.run(seconds(20)));
    const sending = packetsIn(() => {
      for (let count = 0; count < 10; count++) {
        senders.fire(senders.prng.pick(fleet.nodes));
        senders.run(seconds(2));
      }
    });
    return { size, packets: (sending - atRest) / 10 };
  });
  for (const { size, packets } of perEvent) {
    const limit = retransmitLimit(LAN_PROFILE.retransmitMult, size);
    expect(packets, `${size} members`).toBeLessThanOrEqual(limit);
    expect(packets, `${size} members`).toBeGreaterThan(limit / 3);
  }
});
