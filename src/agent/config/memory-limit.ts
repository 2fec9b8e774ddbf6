// Finds the memory limit of the process's container.

import { readFileSync } from "node:fs";

/** Infinity without a limit. `reported` is the limit according to Node.js. */
export function memoryLimit(
  read: (file: string) => string = readOrNothing,
  reported: number | undefined = process.constrainedMemory(),
): number {
  const groups = read("/proc/self/cgroup");
  // The limit may be on a slice or a pod above the process's own cgroup, which Node.js does not read.
  const limitsAlong = (group: string | undefined, root: string, file: string): number[] =>
    (group?.split("/") ?? [])
      .map((_, at, names) => Number(read(`${root}${names.slice(0, at + 1).join("/")}/${file}`)))
      .filter((bytes) => bytes > 0);
  const groupV1 = /^\d+:(?:\w+,)*memory(?:,\w+)*:(.*)$/m.exec(groups)?.[1];
  const hardV1 = limitsAlong(groupV1, "/sys/fs/cgroup/memory", "memory.limit_in_bytes");
  // With cgroup v1, Node.js reports the soft limit if that is lower, although it is only a reservation.
  if (hardV1.length > 0) return Math.min(...hardV1);
  const limitsV2 = limitsAlong(/^0::(.*)$/m.exec(groups)?.[1], "/sys/fs/cgroup", "memory.max");
  // Without a limit, Node.js reports 0, nothing or a huge number, depending on its version.
  return Math.min(reported || Number.POSITIVE_INFINITY, ...limitsV2);
}

function readOrNothing(file: string): string {
  try {
    return readFileSync(file, "utf8");
  } catch {
    return "";
  }
}
