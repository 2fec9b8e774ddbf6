// One run of a node in this process, from its start until it is killed. It is the node of
// `cairn agent` on real files and sockets, with a switch that cuts it off from its peers.

import { mkdir } from "node:fs/promises";
import { chooseIndex } from "../adapters/disk/index-maps.ts";
import type { AgentConfig } from "../agent/config/config.ts";
import { NodeAssembly, openStoreOf } from "../agent/node-assembly.ts";
import { millis } from "../core/base/ids.ts";
import { GROUP_OPTIONS } from "../core/groups/groups.ts";
import type { Network } from "../core/ports/network.ts";
import type { Telemetry } from "../core/ports/telemetry.ts";

export async function startNode(
  config: AgentConfig,
  telemetry: Telemetry,
  isIsolated: () => boolean,
  turnBegins: () => void = () => undefined,
): Promise<NodeAssembly> {
  await mkdir(config.dataDir, { recursive: true });
  const node = new NodeAssembly(config, {
    serverTls: null,
    peerTls: null,
    authorizer: { allows: () => true },
    anonymousSubject: "loopback",
    telemetry,
    index: chooseIndex(config.index).maps,
    machine: null,
    store: await openStoreOf(config),
    watchers: [],
    measured: (disk) => disk,
    recorder: () => ({ turnBegins, turnEnds: () => undefined }),
    network: (links) => withSwitch(links, isIsolated),
    // The members of a test's group start together, so the leader need not wait long for more.
    overrides: { groups: { ...GROUP_OPTIONS, gathering: millis(10), firstJoinDelay: millis(100) } },
  });
  try {
    await node.listen();
    await node.servers.listen();
    node.host.start();
    if (await node.untilServing()) return node;
    const end = await node.stopped;
    throw new Error(`${config.nodeName} did not start${"why" in end ? `: ${end.why}` : ""}`);
  } catch (error) {
    await killNode(node);
    throw error;
  }
}

/** The node gets no further turn: it neither hands over leadership nor closes its log. */
export async function killNode(node: NodeAssembly): Promise<void> {
  await node.release();
  await node.closeServers(0);
}

/** Frames vanish in both directions while the connections stay open, as behind a broken switch. */
function withSwitch(network: Network, isCut: () => boolean): Network {
  return {
    dial: (...target) => network.dial(...target),
    close: (link, why) => network.close(link, why),
    send: (link, parts) => isCut() || network.send(link, parts),
    attach: (inbox) =>
      network.attach({
        nextLinkId: () => inbox.nextLinkId(),
        linkOpened: (...opened) => inbox.linkOpened(...opened),
        linkClosed: (link, why) => inbox.linkClosed(link, why),
        linkFrame: (link, frame) => isCut() || inbox.linkFrame(link, frame),
      }),
  };
}
