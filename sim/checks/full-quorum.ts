// Proves that no trim can be committed any more. A member's reserve has room for the entries that
// can be uncommitted. If the others went on while its disk was full, more than that may stand
// before the next trim. Once the cluster needs this member, only more space helps.

import { freeze } from "../../src/base/bytes.ts";
import type { LogIndex } from "../../src/base/ids.ts";
import { baseOfStore } from "../../src/log/file-names.ts";
import type { Computer } from "../observe/observer.ts";
import { scanStore } from "./scanned-store.ts";

type Node = Pick<Computer, "name" | "disk" | "host" | "raft" | "isLost" | "isOutside">;

/** Why the nodes that are left cannot commit a trim; null if they can. */
export function proveTooFull<One extends Node>(
  nodes: readonly One[],
  reserveBytes: number,
  hasQuorum: (counts: (node: One) => boolean) => boolean,
): string | null {
  const isStuck = ({ host, raft }: One) => {
    if (host === null || raft === null || raft.durableIndex >= raft.commitIndex) return false;
    const { room, backlogBytes } = host.log();
    return room === "full" && backlogBytes + unsentBytes(nodes, raft.lastIndex) > reserveBytes;
  };
  // While all nodes are there, a trim must free any number of full disks.
  if (!hasQuorum((node) => !isStuck(node))) return null;
  if (hasQuorum((node) => !node.isLost && !node.isOutside && !isStuck(node))) return null;
  const names = nodes.filter(isStuck).map(({ name }) => name);
  if (names.length === 0) return null;
  return `a quorum needs ${names.join(" ")}, full and further behind than a reserve has room for`;
}

/** The size of the committed entries after `lastIndex`. A full member is not sent them all. */
function unsentBytes(nodes: readonly Node[], lastIndex: LogIndex): number {
  const leader = nodes.find(({ raft, isOutside }) => raft?.role === "leader" && !isOutside);
  const commitIndex = leader?.raft?.commitIndex ?? 0;
  let bytes = 0;
  for (const [file, content] of leader?.disk.writtenImage() ?? []) {
    if (baseOfStore(file) === null) continue;
    for (const { entry } of scanStore(freeze(content))?.entries ?? [])
      if (entry.index > lastIndex && entry.index <= commitIndex) bytes += entry.frame.length;
  }
  return bytes;
}
