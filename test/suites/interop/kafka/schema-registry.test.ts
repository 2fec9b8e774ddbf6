// The schema registry that the manual recommends keeps its schemas in Cairn, and elects its primary there.

import { spawnSync } from "node:child_process";
import { expect, onTestFinished, test } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { excuse } from "../../deploy/tools.ts";
import { Running, useFolder, useProgram } from "../../e2e/program.ts";
import { LoneNode } from "../../e2e/storage/lone-node.ts";

useProgram();
const cwd = useFolder();
const here = `${import.meta.dirname}/karapace`;
const installed = spawnSync(`${here}/install`, { encoding: "utf8" });
const folder =
  installed.status === 0 ? installed.stdout.trim() : excuse("Karapace", installed.stderr.trim());
const PATIENCE = { timeout: 180_000, interval: 500 };

async function startRegistry(broker: string) {
  const [port] = await findFreePorts(1);
  const settings = [
    `PYTHONPATH=${folder}/src`,
    `KARAPACE_BOOTSTRAP_URI=${broker}`,
    "KARAPACE_KARAPACE_REGISTRY=true",
    "KARAPACE_ADVERTISED_HOSTNAME=127.0.0.1",
    `KARAPACE_PORT=${port}`,
    "KARAPACE_LOG_LEVEL=INFO",
  ];
  const program = [`${folder}/venv/bin/python`, `${here}/start.py`];
  const running = new Running("env", [...settings, ...program], { cwd });
  const kill = async () => {
    running.child.kill("SIGKILL");
    await running.ended;
  };
  onTestFinished(kill);
  const ask = async (path: string, schema?: object) => {
    const body = JSON.stringify({ schema: JSON.stringify(schema) });
    const headers = { "content-type": "application/vnd.schemaregistry.v1+json" };
    const request = schema === undefined ? {} : { method: "POST", headers, body };
    const response = await fetch(`http://127.0.0.1:${port}/${path}`, request).catch(() => null);
    return response?.ok ? response.json() : (response?.status ?? running.output);
  };
  return { ask, kill };
}

const order = (...fields: object[]) => ({
  type: "record",
  name: "Order",
  fields: [{ name: "id", type: "long" }, ...fields],
});

test.skipIf(folder === null)(
  "Karapace registers schemas, and a new one has them after a crash of both",
  { timeout: 900_000 },
  async () => {
    const node = await LoneNode.start(cwd, "data");
    const versions = "subjects/orders-value/versions";
    const first = await startRegistry(node.broker);
    await expect.poll(() => first.ask(versions, order()), PATIENCE).toEqual({ id: 1 });
    expect(await first.ask(versions, order({ name: "note", type: "string" }))).toBe(409);
    const { settings } = await node.client.describeTopic("_schemas");
    expect(settings.cleanup).toBe("compact");

    await Promise.all([first.kill(), node.kill()]);
    await node.start("data");
    const second = await startRegistry(node.broker);
    const later = order({ name: "note", type: "string", default: "" });
    await expect.poll(() => second.ask(versions, later), PATIENCE).toEqual({ id: 2 });
    expect(await second.ask(versions)).toEqual([1, 2]);
  },
);
