// An agent that was killed again and again says so, and its probes still pass.

import { expect, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { temporaryFolder } from "../../cli/temporary.ts";
import { cairn, start, useProgram } from "./program.ts";

useProgram();
const folder = temporaryFolder();

test("repeated kills show in the log, the status, the probes and the metrics", {
  timeout: 180_000,
}, async () => {
  const [rpc, metrics] = await findFreePorts(2);
  const ports = ["--rpc-port", `${rpc}`, "--metrics-addr", `127.0.0.1:${metrics}`];
  const run = () =>
    start(["agent", "--bootstrap", "--allow-everyone", "--data-dir", folder, ...ports]);
  for (let n = 0; n < 3; n++) {
    const killed = run();
    await killed.says(/"serving"/);
    killed.child.kill("SIGKILL");
    await killed.ended;
  }
  const agent = run();
  await agent.says(/"restarting".*"condition-began"/);
  await agent.says(/"became-leader"/);
  expect(
    JSON.stringify(await cairn(["status", "--plaintext", "--addr", `127.0.0.1:${rpc}`])),
  ).toContain("[restarting]");
  for (const [path, text] of [
    ["/livez", "restarting: "],
    ["/readyz", "restarting: "],
    ["/metrics", 'cairn_node_condition{condition="restarting"} 1'],
  ] as const) {
    const get = () => fetch(`http://127.0.0.1:${metrics}${path}`);
    await expect.poll(async () => (await get()).status, { timeout: 20_000 }).toBe(200);
    expect(await (await get()).text()).toContain(text);
  }
});
