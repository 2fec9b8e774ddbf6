// Refuses a restore while other members run. Otherwise a pod whose values still have `restore` would,
// on losing its volume, start a second cluster behind the same Service.

import { lookup } from "node:dns/promises";
import { networkInterfaces } from "node:os";
import { splitAddress } from "../../agent/config/member-names.ts";
import { CommandError } from "../../terminal/exit.ts";

/** Throws if `name` resolves to an address that is neither this machine's nor that of `ownAddress`. */
export async function checkAlone(name: string, ownAddress: string | undefined): Promise<void> {
  const ownHost = splitAddress(ownAddress ?? "")?.host;
  const own = [
    ...Object.values(networkInterfaces()).flatMap((each) => each ?? []),
    ...(ownHost === undefined ? [] : await resolve(ownHost)),
  ].map(({ address }) => address);
  const other = (await resolve(name)).find(({ address }) => !own.includes(address));
  if (other === undefined) return;
  const why = `${name} has another machine, ${other.address}, so a restore would start a second cluster`;
  const remedy = "to let this node join the others, remove the restore from its setup";
  throw new CommandError(`--alone-in: ${why}; ${remedy}`);
}

/** Looks up a name's addresses. A failure counts as none, because a name without machines does not resolve. */
function resolve(name: string): Promise<readonly { readonly address: string }[]> {
  return lookup(name, { all: true }).catch(() => []);
}
