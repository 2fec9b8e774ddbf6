// The last release without packs refuses a directory that has some, and opens one that was held back.

import { readFileSync } from "node:fs";
import path from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { connect } from "../../src/client/client.ts";
import { ACCESS_LEVEL, PACKS_LEVEL } from "../../src/core/base/features.ts";
import { addressOf, recordsOf } from "../backup/archived-node.ts";
import { imageOf, PackedNode, packsIn } from "../backup/packed-node.ts";
import { cairn, mainFile, Running, useFolder, useProgram } from "../e2e/program.ts";
import { releasedMain } from "./releases.ts";

const RELEASED = releasedMain("7cf93b03") ?? "";
const RECORDS = Array.from({ length: 100 }, (_, nth) => `k${nth}=value ${nth}`);
const folder = useFolder();
useProgram();
const address = await addressOf();
const certs = path.join(folder, "certs");
await cairn(["certs", "init", "--dir", certs]);
await cairn(["certs", "client", "root", "--dir", certs]);
await cairn(["certs", "node", "a", "--dir", certs, "--host", "127.0.0.1"]);
const pem = (name: string) => readFileSync(path.join(certs, `${name}.pem`));
const credentials = { ca: pem("ca"), cert: pem("root-client"), key: pem("root-client-key") };

/** A directory whose archive is cold. */
function directoryAt(featureLevelMax: number): string {
  const node = new PackedNode(address, { options: { featureLevelMax } });
  node.create("orders");
  node.produceEach("orders", ...RECORDS);
  node.archive();
  // A merge packs, too.
  node.churn(100);
  node.node.wait(40_000);
  return node.copyTo(path.join(folder, `level-${featureLevelMax}`));
}

function agentOn(directory: string, main: string, ...flags: readonly string[]): Running {
  const own = ["--node-name=a", `--data-dir=${directory}`, `--peers=a=${address}`];
  const args = [main, "agent", ...own, `--certs-dir=${certs}`, ...flags];
  const agent = new Running(process.execPath, args, {});
  onTestFinished(() => void agent.child.kill("SIGKILL"));
  return agent;
}

/** Reads the records, and stops the agent. */
async function ordersOf(agent: Running): Promise<string[] | undefined> {
  const client = connect({ addresses: [address], credentials, timeoutMs: 60_000 });
  const ended = agent.ended.then(() => Promise.reject(new Error(agent.output)));
  const { orders } = await Promise.race([recordsOf(client), ended]).finally(() => client.close());
  agent.child.kill("SIGTERM");
  expect((await agent.ended).code).toBe(0);
  return orders;
}

describe.skipIf(RELEASED === "")("release 0.5", () => {
  test("refuses a directory with packs, and changes nothing in it", async () => {
    const directory = directoryAt(PACKS_LEVEL);
    expect(packsIn(directory)).not.toHaveLength(0);
    const filesOf = () => [...imageOf(directory)].filter(([name]) => !name.startsWith("."));
    const before = filesOf();
    const recover = [RELEASED, "recover", directory, "--yes"];
    for (const start of [
      () => agentOn(directory, RELEASED),
      () => new Running(process.execPath, recover, {}),
    ]) {
      const { code, stdout, stderr } = await start().ended;
      expect([code === 0, stdout + stderr]).toEqual([false, expect.stringMatching(/newer/)]);
      expect(filesOf()).toEqual(before);
    }
    expect(await ordersOf(agentOn(directory, mainFile))).toEqual(RECORDS);
  });

  test("opens a directory that was held at feature level 4", async () => {
    const directory = directoryAt(ACCESS_LEVEL);
    expect(await ordersOf(agentOn(directory, mainFile, "--feature-level=4"))).toEqual(RECORDS);
    expect(packsIn(directory)).toHaveLength(0);
    expect(await ordersOf(agentOn(directory, RELEASED))).toEqual(RECORDS);
  });
});
