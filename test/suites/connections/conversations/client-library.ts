// The client library in a process of its own, with an agent that advertises the proxy's address. So
// each new connection goes through the proxy, too. programs/client.mjs has the calls.

import type { Target } from "../rig/breaks.ts";
import type { Stage } from "../rig/stage.ts";
import { loneAgent } from "./client-port.ts";

export async function clientLibrary(stage: Stage): Promise<Target> {
  const proxy = await stage.proxy();
  const address = `127.0.0.1:${proxy.port}`;
  const agent = await loneAgent(stage, proxy.target, [], address);
  const { pems } = stage;
  const credentials =
    pems === null ? undefined : { ca: `${pems.ca}`, cert: `${pems.cert}`, key: `${pems.key}` };
  const client = await stage.program("client.mjs", { addresses: [address], credentials });
  return {
    proxy,
    levels: new Map([
      [client, {}],
      [agent, {}],
    ]),
    writer: { subject: client, port: proxy.port },
    isRetried: true,
    converse: () => client.ask("converse"),
  };
}
