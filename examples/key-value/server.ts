// Runs the store on a real node, with a line protocol on standard input and output. Start three
// members, each with its own NAME and directory:
//
//   node dist/examples/key-value/server.js n1 127.0.0.1:8401 \
//     n1=127.0.0.1:8401,n2=127.0.0.1:8402,n3=127.0.0.1:8403 data/n1
//
//   set K V | delete K | get K | dump | leader       answers: ok | VALUE | (none) | error ...

import { createInterface } from "node:readline";
import { createNode } from "cairnlog/node";

import { KeyValueMachine } from "./machine.ts";
import { Store } from "./store.ts";

const [name = "", address = "", list = "", dataDir = ""] = process.argv.slice(2);
if (dataDir === "") {
  console.error("usage: server.js NAME HOST:PORT NAME=HOST:PORT,... DIRECTORY");
  process.exit(64);
}
const peers = Object.fromEntries(list.split(",").map((peer) => peer.split("="))) as Record<
  string,
  string
>;
const node = await createNode({
  name,
  address,
  peers,
  dataDir,
  machine: new KeyValueMachine(),
  electionTimeoutMs: Number(process.env["ELECTION_TIMEOUT_MS"] ?? 1000),
});
const store = new Store(node);
console.log("ready");

async function answer(line: string): Promise<string> {
  const [verb, key = "", ...rest] = line.trim().split(" ");
  if (verb === "set") return store.set(key, rest.join(" ")).then(() => "ok");
  if (verb === "delete") return store.delete(key).then(() => "ok");
  if (verb === "get") return (await store.get(key)) ?? "(none)";
  if (verb === "dump") return store.dump();
  if (verb === "leader") return node.status().leader ?? "(none)";
  return "error: expected set K V, delete K, get K, dump or leader";
}

void node.stopped.then((how) => {
  if (how.kind === "clean") return;
  console.error(how.why);
  process.exit(1);
});
// One line at a time, answered in order. The end of the input stops the node.
for await (const line of createInterface({ input: process.stdin })) {
  const said = await answer(line).catch((error: unknown) => `error: ${String(error)}`);
  console.log(said);
}
await node.stop();
