// Serves the store over HTTP on loopback. The first members name each other, and a later one joins:
//
//   node examples/key-value/server.ts --name n1 --address 127.0.0.1:8401 --http 8081 --data data/n1 \
//     --peer n1=127.0.0.1:8401 --peer n2=127.0.0.1:8402 --peer n3=127.0.0.1:8403
//   node examples/key-value/server.ts --name n4 --address 127.0.0.1:8404 --http 8084 --data data/n4 \
//     --join 127.0.0.1:8401
//
//   curl localhost:8081 -H 'idempotency-key: 1' --json '{"op":"put","key":"color","value":"blue"}'
//   curl localhost:8084/color

import { createServer, type IncomingMessage } from "node:http";
import { json } from "node:stream/consumers";
import { parseArgs } from "node:util";
import { CairnError, createNode } from "cairnlog/node";

import { type Command, newMachine } from "./store.ts";

const [text, list] = [
  { type: "string", default: "" },
  { type: "string", multiple: true },
] as const;
const options = { name: text, address: text, http: text, data: text, peer: list, join: list };
const { name, address, http, data, peer = [], join } = parseArgs({ options }).values;
const members = join
  ? { join }
  : { peers: Object.fromEntries(peer.map((each) => each.split("="))) };
const node = await createNode({ name, address, dataDir: data, machine: newMachine(), ...members });

async function answer(request: IncomingMessage): Promise<unknown> {
  const key = decodeURIComponent(request.url?.slice(1) ?? "");
  if (request.method === "GET") return node.read((store) => store.get(key));
  const id = request.headers["idempotency-key"]?.toString();
  return node.submit((await json(request)) as Command, { id });
}

const server = createServer(async (request, response) => {
  try {
    response.end(`${JSON.stringify(await answer(request))}\n`);
  } catch (error) {
    response.writeHead(error instanceof CairnError ? 503 : 400).end(`${error}\n`);
  }
}).listen(Number(http), "127.0.0.1", () => console.log(`${name} serves on port ${http}`));

process.once("SIGTERM", () => node.stop());
await node.whileLeading((_signal, term) => console.log(`${name} leads in term ${term}`));
server.close();
