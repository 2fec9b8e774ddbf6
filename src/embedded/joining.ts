// Lets a later member add itself to its cluster. `createNode` and the simulator call it at each start.

import { describeError } from "../core/base/failure.ts";
import { UNKNOWN_NAME } from "../core/node/membership/change-plan.ts";
import type { EmbeddedNode } from "./embedded-node.ts";

/** Adds the node, or finishes that after an interruption. One that was removed does not add itself again. */
export async function joinCluster(node: EmbeddedNode, address: string): Promise<void> {
  const { name, lastIndex, members } = node.status();
  if (members.some(({ id, standing }) => id === name && standing === "voter")) return;
  // A node with a log was added before. Only the leader knows for sure whether it still is a member.
  const change =
    lastIndex > 0
      ? ({ kind: "promote", name } as const)
      : ({ kind: "add", name, address, asVoter: true } as const);
  try {
    await node.client.changeMembership(change);
  } catch (cause) {
    await node.stop();
    const why = describeError(cause);
    const removed = `${name} was removed from the cluster: let it join with an empty dataDir`;
    throw new Error(`createNode: join: ${why.includes(UNKNOWN_NAME) ? removed : why}`, { cause });
  }
}
