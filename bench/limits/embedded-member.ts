// A member whose state machine takes as many bytes as the last record of the topic `sizes` says:
// `node embedded-member.js NAME DIRECTORY PEERS`. It prints its notices, and each size that it reaches.

import { createNode, decodeBatch, type StateMachine } from "../../src/exports/node.ts";

const [name = "", dataDir = "", peersJson = ""] = process.argv.slice(2);
const peers: Record<string, string> = JSON.parse(peersJson);
let bytes = 0;

function resize(to: number): void {
  bytes = to;
  process.stdout.write(`size ${bytes}\n`);
}

const machine: StateMachine = {
  topics: ["sizes"],
  apply: (_, body) => resize(Number(Buffer.from(decodeBatch(body)?.[0]?.value ?? []))),
  snapshot: () => Buffer.alloc(bytes, 1),
  restore: (snapshot) => resize(snapshot.length),
};

await createNode({
  name,
  dataDir,
  address: peers[name] as string,
  peers,
  machine,
  onNotice: ({ what, facts }) => process.stdout.write(`${what} ${JSON.stringify(facts)}\n`),
});
