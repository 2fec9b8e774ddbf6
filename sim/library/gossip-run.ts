// Runs members of `cairnlog/gossip` whose handlers all reject, while others join, crash and send events.
// No rejection may reach the process, each must be reported, and the members must go on.

import { openMembership } from "../../src/api/gossip-host/membership-api.ts";
import { Prng } from "../../src/core/base/prng.ts";
import { GossipWorld, USUAL_NETWORK } from "../cluster/gossip-world.ts";
import { promised } from "./library-checks.ts";

const MEMBERS = ["a", "b", "c"];
const WITHIN_MS = 120_000;

export async function runRejectingHandlers(seed: string): Promise<void> {
  const unhandled: unknown[] = [];
  const listener = (reason: unknown): void => void unhandled.push(reason);
  process.on("unhandledRejection", listener);
  try {
    await gossip(seed);
  } finally {
    process.off("unhandledRejection", listener);
    promised("handler-contained", unhandled.length === 0, `${unhandled[0]} would end the process`);
  }
}

async function gossip(seed: string): Promise<void> {
  const world = new GossipWorld({ seed, network: USUAL_NETWORK, driftPpmMax: 100 });
  const open = async (nodeName: string, startJoinAddrs: string[]) => {
    const { ports, notices } = world.seat(nodeName);
    const calls: string[] = [];
    const reject =
      (kind: string) =>
      async ({ name }: { readonly name: string }): Promise<void> => {
        calls.push(`${kind} ${name}`);
        throw new Error(`the rejection of ${nodeName} at ${kind} ${name}`);
      };
    const handler = { join: reject("join"), fail: reject("fail"), event: reject("event") };
    const options = { nodeName, startJoinAddrs, retryJoinMs: 1000, handler };
    return { nodeName, calls, notices, member: await world.settle(openMembership(options, ports)) };
  };
  const all: Awaited<ReturnType<typeof open>>[] = [];
  for (const name of MEMBERS)
    all.push(await open(name, all[0] === undefined ? [] : [all[0].member.localAddr]));
  const hear = async (call: string, but = ""): Promise<void> => {
    const isHeard = () => all.every((each) => each.nodeName === but || each.calls.includes(call));
    promised("handler-contained", await world.until(isHeard, WITHIN_MS), `"${call}" is not heard`);
  };
  for (const name of MEMBERS) await hear(`join ${name}`, name);
  const crashed = new Prng(seed).pick(MEMBERS);
  world.crash(crashed);
  await hear(`fail ${crashed}`, crashed);
  for (const { nodeName, member } of all.filter((each) => each.nodeName !== crashed)) {
    await world.settle(member.userEvent(nodeName));
    await hear(`event ${nodeName}`, crashed);
  }
  for (const { nodeName, calls, notices } of all) {
    const reported = notices.filter(({ facts }) => `${facts["error"]}`.includes("the rejection"));
    const what = `${nodeName} reports ${reported.length} of ${calls.length} rejections`;
    promised("handler-reported", reported.length === calls.length, what);
  }
}
