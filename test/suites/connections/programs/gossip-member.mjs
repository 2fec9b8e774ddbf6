// A member of gossip that joins through a given port, as often as the test asks.

import { createMembership, GossipKeyring } from "../../../../dist/src/exports/gossip.js";
import { commands } from "./probe.mjs";

const { keyringFile } = JSON.parse(process.argv[2]);
const keyring = keyringFile === null ? undefined : GossipKeyring.open(keyringFile);
const membership = await createMembership({ nodeName: "guest", bindAddr: "127.0.0.1:0", keyring });

/** Returns the names of the members. */
commands.join = async (port) => {
  await membership.join([`127.0.0.1:${port}`]);
  return membership
    .members()
    .map(({ name }) => name)
    .sort();
};
process.stdout.write("ready\n");
