// A run has a network and mounts of its own, so that no fault can reach those of the machine.

import { readlinkSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { execute } from "./programs.ts";

/** Put before a command, it runs that in new namespaces. */
export const UNSHARE: readonly string[] = [
  ...["unshare", "--net", "--mount", "--propagation", "private"],
  ...(process.getuid?.() === 0 ? [] : ["--map-root-user"]),
];

export function currentNamespaces(): string[] {
  return ["net", "mnt"].map((kind) => readlinkSync(`/proc/self/ns/${kind}`));
}

let isIsolated = false;

/** Throws unless this process has left the namespaces `outer` for a network that is still empty. */
export async function beginIsolation(outer: readonly string[]): Promise<void> {
  const hasLeft = currentNamespaces().every((own, nth) => own !== (outer[nth] ?? own));
  if (!hasLeft || Object.keys(networkInterfaces()).length > 0) {
    throw new Error("a run needs namespaces of its own: start it with `npm run chaos`");
  }
  await execute(["ip", "link", "set", "lo", "up"]);
  isIsolated = true;
}

/** Call it before each change of packet filters or mounts. */
export function assertIsolated(): void {
  if (!isIsolated) throw new Error("this fault would reach the machine's own network or mounts");
}
