// `cairn rtt`: prints the round-trip time between two members, as the member that is asked
// estimates it.

import { printResult } from "../../terminal/terminal.ts";
import { findTarget, withClient } from "../connect.ts";
import type { OutputFlags } from "../hints.ts";

/** Without `other`: between `one` and the member that is asked. */
export async function runRtt(one: string, other: string | undefined, flags: OutputFlags) {
  const [from, to] = other === undefined ? ["", one] : [one, other];
  const estimate = await withClient(findTarget(flags), {}, (client) => client.roundTrip(from, to));
  const ms = estimate.micros / 1000;
  const line = `${estimate.from} <-> ${estimate.to}: ${ms.toFixed(3)} ms, estimated`;
  await printResult(flags, { from: estimate.from, to: estimate.to, ms }, line);
}
