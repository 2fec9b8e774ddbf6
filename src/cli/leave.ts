// `cairn leave` and `cairn force-leave`: remove a member for good. A member is first removed from
// the cluster, then leaves gossip. A failed member is removed only after gossip has accepted that
// it is gone. Gossip alone never removes a member, because any gossip node could send that message.

import { type ConfirmFlags, warnAndAsk } from "../terminal/confirm.ts";
import { CommandError } from "../terminal/exit.ts";
import { printResult } from "../terminal/terminal.ts";
import { findTarget, withClient } from "./connect.ts";
import { type OutputFlags, quoted } from "./hints.ts";
import { predictVoterLoss } from "./voter-checks.ts";

/** Removes a member, then makes it leave gossip and stop. */
export async function runLeave(name: string, flags: OutputFlags & ConfirmFlags): Promise<void> {
  const target = findTarget(flags);
  if (flags.yes !== true) await warnAndAsk(await predictVoterLoss(target, name), flags);
  const address = await withClient(target, {}, async (client) => {
    const { members } = await client.status();
    const member = members.find((each) => each.name === name);
    if (member === undefined) {
      const names = members.map((each) => each.name).join(", ");
      throw new CommandError(`there is no member ${name}; the members are ${names}`);
    }
    return member.address;
  });
  await withClient({ ...target, addresses: [address] }, {}, async (member) => {
    if ((await member.status()).gossip.length === 0) {
      const remedy = `run \`cairn admin remove ${quoted(name)}\`, and then stop it`;
      throw new CommandError(`${name} does not gossip: ${remedy}`);
    }
    await withClient(target, {}, (client) => client.changeMembership({ kind: "remove", name }));
    await member.leave(name);
  });
  await printResult(flags, { left: name }, `${name} has left the cluster and stops`);
}

export interface ForceLeaveFlags extends OutputFlags {
  readonly prune?: boolean;
}

export async function runForceLeave(name: string, flags: ForceLeaveFlags): Promise<void> {
  const prune = flags.prune === true;
  const isRemoved = await withClient(findTarget(flags), {}, async (client) => {
    await client.forceLeave(name, { prune });
    const { members } = await client.status();
    const isMember = members.some((each) => each.name === name);
    if (isMember) await client.changeMembership({ kind: "remove", name });
    return isMember;
  });
  const text = `${name} has left gossip${isRemoved ? " and was removed from the cluster" : ""}`;
  await printResult(flags, { gone: name, pruned: prune, removed: isRemoved }, text);
}
