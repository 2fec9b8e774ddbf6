// `cairn reachability`: checks that gossip packets reach each member and come back. It sends a ping
// query and compares the acks with the members that are alive.

import { plural } from "../../core/base/encoding/counts.ts";
import { EXIT } from "../../terminal/exit.ts";
import { printResult } from "../../terminal/terminal.ts";
import { findTarget, withClient } from "../connect.ts";
import type { OutputFlags } from "../hints.ts";

export interface Reachability {
  /** The members that gossip lists as alive. */
  readonly alive: readonly string[];
  readonly acked: readonly string[];
  /** Alive, but sent no ack. */
  readonly missing: readonly string[];
  /** Sent an ack, but is not listed as alive. */
  readonly unexpected: readonly string[];
  readonly duplicates: number;
}

/** The exit code is 1 if something is wrong. */
export async function runReachability(flags: OutputFlags): Promise<void> {
  const found = await withClient(findTarget(flags), {}, async (client) => {
    const { gossip } = await client.status();
    const alive = gossip.filter(({ status }) => status === "alive").map(({ name }) => name);
    const acked: string[] = [];
    let duplicates = 0;
    for await (const message of client.query({ name: "_serf_ping", payload: Buffer.alloc(0) })) {
      if (message.kind === "ack") acked.push(message.from);
      if (message.kind === "ended") duplicates = message.duplicates;
    }
    return compare(alive, acked, duplicates);
  });
  await printResult(flags, found, describeReachability(found));
  if (!isComplete(found)) process.exitCode = EXIT.failed;
}

export function compare(
  alive: readonly string[],
  acked: readonly string[],
  duplicates: number,
): Reachability {
  return {
    alive: alive.toSorted(),
    acked: acked.toSorted(),
    missing: alive.filter((name) => !acked.includes(name)).toSorted(),
    unexpected: acked.filter((name) => !alive.includes(name)).toSorted(),
    duplicates,
  };
}

function isComplete({ missing, unexpected, duplicates }: Reachability): boolean {
  return missing.length === 0 && unexpected.length === 0 && duplicates === 0;
}

/** The result, then possible causes and what to check. */
export function describeReachability(found: Reachability): readonly string[] {
  const { alive, acked, missing, unexpected, duplicates } = found;
  const lines = [`${plural(acked.length, "ack")} from ${plural(alive.length, "live member")}`];
  if (isComplete(found)) return [...lines, "all members can be reached"];
  for (const name of missing) {
    lines.push(
      `${name} did not ack. Try again: gossip misses a member now and then. If it happens again,` +
        " the node has failed, or UDP is blocked in one direction",
    );
  }
  for (const name of unexpected) {
    lines.push(
      `${name} acked, but is not listed as alive. It has just joined, or it was declared failed` +
        " by mistake, perhaps because it is overloaded",
    );
  }
  if (duplicates > 0) {
    lines.push(
      `${plural(duplicates, "ack")} more than expected: two members may have the same name`,
    );
  }
  return lines;
}
