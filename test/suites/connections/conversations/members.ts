// The conversations between members: the links of two voters, and the streams of gossip. Both the end
// that dials and the end that accepts are under test.

import { writeFileSync } from "node:fs";
import path from "node:path";
import { expect } from "vitest";
import { generateGossipKey } from "../../../../src/adapters/gossip/gossip-keyring.ts";
import type { Target } from "../rig/breaks.ts";
import { CERTS_FLAG, freePort, type Stage } from "../rig/stage.ts";
import { LARGE, serverTarget } from "./client-port.ts";

/** The follower is behind the proxy. A commit needs both voters, so it proves that their links work. */
export async function peers(stage: Stage): Promise<Target> {
  const proxies = [await stage.proxy(), await stage.proxy()] as const;
  const flags = [
    `--peers=n1=127.0.0.1:${proxies[0].port},n2=127.0.0.1:${proxies[1].port}`,
    "--election-timeout-ms=3000",
  ];
  const agents = await Promise.all([
    stage.agent("n1", proxies[0].target, flags),
    stage.agent("n2", proxies[1].target, flags),
  ]);
  const servers = await stage.withClient(proxies[0].target, async (client) => {
    await client.createTopic("live", { ifMissing: true });
    return client.servers();
  });
  const [leader, follower] = servers.some(({ id, isLeader }) => id === "n1" && isLeader)
    ? ([0, 1] as const)
    : ([1, 0] as const);
  const proxy = proxies[follower];
  // Each member dials two lanes, and accepts two.
  const links = { Socket: 4, TLSSocket: 4, TCPSocketWrap: 4 };
  return {
    proxy,
    levels: new Map(agents.map((agent) => [agent, links])),
    writer: { subject: agents[leader], port: proxy.port },
    isRetried: true,
    converse() {
      // So the conversation includes the handshakes.
      proxy.closeUnbroken();
      return stage.withClient(proxies[leader].port, async (client) => {
        const [first] = await client.topic("live").append([{ value: LARGE }]);
        const [second] = await client.topic("live").append([{ value: "small" }]);
        expect(second?.offset).toBeGreaterThan(first?.offset ?? Infinity);
      });
    },
  };
}

/** A member joins an agent, and exchanges its state with it. */
export async function gossip(stage: Stage): Promise<Target> {
  const proxy = await stage.proxy();
  const flags = [
    CERTS_FLAG,
    "--bootstrap",
    "--bootstrap-wait-ms=0",
    `--bind-addr=127.0.0.1:${proxy.target}`,
  ];
  const keyringFile = stage.security === "a keyring" ? path.join(stage.folder, "keyring") : null;
  if (keyringFile !== null) {
    writeFileSync(keyringFile, JSON.stringify([generateGossipKey()]));
    flags.push(`--gossip-keyring-file=${keyringFile}`);
  }
  const agent = await stage.agent("n1", await freePort(), flags);
  await agent.says(/"became-leader"/);
  const member = await stage.program("gossip-member.mjs", { keyringFile });
  const target = serverTarget(agent, proxy, async () => {
    expect(await member.ask("join", proxy.port)).toEqual(["guest", "n1"]);
  });
  return {
    ...target,
    levels: new Map([
      [agent, {}],
      [member, {}],
    ]),
  };
}
