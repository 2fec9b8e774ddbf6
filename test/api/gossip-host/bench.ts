// Runs the tests of the membership API either on loopback sockets in real time or in the simulator
// in virtual time.

import { GossipWorld, USUAL_NETWORK } from "../../../sim/cluster/gossip-world.ts";
import {
  type GossipMembership,
  type MembershipOptions,
  openMembership,
} from "../../../src/api/gossip-host/membership-api.ts";
import { createMembership } from "../../../src/exports/gossip.ts";

export interface MembershipBench {
  /** `startJoinAddrs` are the `localAddr` of others. */
  open(options: MembershipOptions): Promise<GossipMembership>;
  /** Stops a member without leaving. */
  kill(member: GossipMembership): Promise<void>;
  /** Waits for a condition; throws after `withinMs` of the bench's time. */
  until(isSo: () => boolean, withinMs: number): Promise<void>;
  /** Awaits a promise that needs the bench's time to pass. */
  settle<T>(promise: Promise<T>): Promise<T>;
  close(): Promise<void>;
}

export function onSockets(): MembershipBench {
  const opened: GossipMembership[] = [];
  return {
    open: async (options) => {
      const member = await createMembership({ ...options, bindAddr: "127.0.0.1:0" });
      opened.push(member);
      return member;
    },
    kill: (member) => member.stop(),
    until: async (isSo, withinMs) => {
      const deadline = performance.now() + withinMs;
      while (!isSo()) {
        if (performance.now() > deadline) throw new Error(`not so within ${withinMs} ms`);
        await new Promise((resolve) => setTimeout(resolve, 10));
      }
    },
    settle: (promise) => promise,
    close: async () => {
      for (const member of opened) await member.stop();
    },
  };
}

export function inTheSimulator(seed: string): MembershipBench & { readonly world: GossipWorld } {
  const world = new GossipWorld({ seed, network: USUAL_NETWORK, driftPpmMax: 100 });
  const settle = <T>(promise: Promise<T>) => world.settle(promise);
  return {
    world,
    open: async (options) => {
      const seat = world.seat(options.nodeName);
      return settle(openMembership(options, seat.ports));
    },
    kill: (member) => settle(member.stop()),
    until: async (isSo, withinMs) => {
      if (!(await world.until(isSo, withinMs))) throw new Error(`not so within ${withinMs} ms`);
    },
    settle,
    close: async () => undefined,
  };
}
