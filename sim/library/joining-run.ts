// A later member of the embedded library joins while it or the leader crashes, and leaves again.

import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../../src/core/base/prng.ts";
import type { CommandMachine } from "../../src/embedded/commands/command-machine.ts";
import type { AppFault } from "../tools/app/app-plan.ts";
import type { App } from "../tools/app/app-tools.ts";
import type { Ledger } from "./ledger.ts";
import { type LibraryChecks, promised } from "./library-checks.ts";

export const LATER_MEMBER: AppFault = { kind: "add-member", atMs: 0, forMs: 1000 };
const COMMANDS = 40;

export function joinAndLeave(seed: string, checks: LibraryChecks): App<CommandMachine<Ledger>> {
  return async ({ cluster, embed, healed, onMemberAdded, spawn, until }) => {
    const prng = new Prng(seed).fork("joining");
    const name = await new Promise<string>(onMemberAdded);
    const founders = await Promise.all(cluster.names.map(embed));
    const first = prng.pick(founders);
    for (let nth = 0; nth < COMMANDS; nth++) await first.submit({ tag: `c${nth}` });
    let hasJoined = false;
    const joined = spawn("later", async () => {
      const node = await embed(name);
      hasJoined = true;
      const known = founders.flatMap((founder) => founder.status().members);
      const isVoter = known.some(({ id, standing }) => id === name && standing === "voter");
      promised("join-votes", isVoter, `${name} has joined, and is no voter`);
      const count = await node.read(({ rows }) => rows.length);
      promised("read-fresh", count === COMMANDS, `${name} has ${count} of ${COMMANDS} commands`);
    });
    if (prng.chance(2, 3)) await until(() => cluster.status(name).lastIndex > 0);
    await sleep(prng.below(30));
    if (!hasJoined) checks.reached.add("join-interrupted");
    const struck = prng.chance(2, 3) ? name : await cluster.leader();
    await cluster[prng.pick(["kill", "cutPower"] as const)](struck);
    await sleep(prng.pick([100, 3000]));
    await cluster.restart(struck);
    await Promise.all([joined, healed]);

    await (await embed(name)).leave();
    // It may have stopped before it had the entry of its removal. Then it starts, and its calls fail.
    const error = await embed(name)
      .then((node) => node.read(() => null))
      .catch((thrown: unknown) => thrown);
    promised(
      "removed-stays-out",
      /was removed/.test(`${error}`),
      `${name} has left, and gets ${error}`,
    );
  };
}
