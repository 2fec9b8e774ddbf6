// Proves that no trim can be committed any more. A member's reserve has room for the entries that
// can be uncommitted. If the others went on while its disk was full, more than that may stand
// before the next trim. Once the cluster needs this member, only more space helps.

import type { Computer } from "../observe/observer.ts";

type Node = Pick<Computer, "name" | "host" | "raft" | "isLost" | "isOutside">;

/** Why the nodes that are left cannot commit a trim; null if they can. */
export function proveTooFull<One extends Node>(
  nodes: readonly One[],
  reserveBytes: number,
  hasQuorum: (counts: (node: One) => boolean) => boolean,
): string | null {
  const isStuck = ({ host, raft }: One) => {
    if (host === null || raft === null || raft.durableIndex >= raft.commitIndex) return false;
    const { room, backlogBytes } = host.log();
    return room === "full" && backlogBytes > reserveBytes;
  };
  // While all nodes are there, a trim must free any number of full disks.
  if (!hasQuorum((node) => !isStuck(node))) return null;
  if (hasQuorum((node) => !node.isLost && !node.isOutside && !isStuck(node))) return null;
  const names = nodes.filter(isStuck).map(({ name }) => name);
  if (names.length === 0) return null;
  return `a quorum needs ${names.join(" ")}, full and further behind than a reserve has room for`;
}
