// The commands of docs/production.md, on three machines and an operator's computer.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import path from "node:path";
import { pipeline } from "node:stream";
import { expect, onTestFailed, onTestFinished, test } from "vitest";
import { quoted } from "../../src/base/encoding/shell-word.ts";
import { serveS3 } from "../backup/s3-server.ts";
import { repository, useProgram } from "../e2e/program.ts";
import { requireDriver } from "../interop/kafka/cluster.ts";
import { type Machine, Network, whyNoMachines } from "./machines.ts";
import { blocksOf } from "./page.ts";
import { deployFolder, fetchTool } from "./tools.ts";

useProgram();
const PAGE = "docs/production.md";
const unit = readFileSync(path.join(deployFolder, "systemd", "cairn.service"), "utf8");
const command = /^ExecStart=(.*)$/m.exec(unit)?.[1] ?? "";
/** In place of `npm install`, which needs a registry. */
const INSTALL = `ln -sfn ${repository} "$(npm root --global)/cairnlog"`;

/** It does not block this process, which serves the bucket. */
async function type(machine: Machine, ...blocks: string[]): Promise<string> {
  const shell = machine.start(`bash -e -o pipefail -c ${quoted(blocks.join("\n"))}`);
  // After a failure, an agent in the background keeps the output open.
  const [code] = await once(shell.child, "exit");
  expect(code, shell.output).toBe(0);
  return (await shell.ended).stdout;
}

/** Serves the test's bucket on port 9000 of a machine. Machines share only /dev with this process. */
async function serveBucketOn(machine: Machine): Promise<void> {
  const port = Number(new URL((await serveS3()).endpoint).port);
  const socket = `/dev/shm/cairn-bucket-${process.pid}`;
  const relay = createServer((from) =>
    pipeline(from, connect(port, "127.0.0.1"), from, () => undefined),
  );
  await once(relay.listen(socket), "listening");
  onTestFinished(() => void relay.close());
  const script = `net.createServer((from) => stream.pipeline(from, net.connect("${socket}"), from, () => {}))`;
  await machine.start(`node -e '${script}.listen(9000, () => console.log("open"))'`).says(/open/);
}

/** Resolves with the agent's pid on that machine. */
async function setUp(machine: Machine, operator: Machine): Promise<number> {
  const archive = `${machine.name}.tar`;
  machine.run(
    `${INSTALL}; echo ${operator.run(`base64 -w0 cluster/${archive}`)} | base64 -d > ${archive}`,
  );
  await type(machine, ...blocksOf("On each machine", PAGE));
  // As under systemd, it gets none of the operator's variables.
  const user = "setpriv --reuid cairn --regid cairn --clear-groups";
  const agent = machine.start(
    `env -i PATH="$PATH" AWS_EC2_METADATA_DISABLED=true ${user} ${command}`,
  );
  onTestFailed(() => console.error(agent.output.slice(-3000)));
  return Number((await agent.says(/"pid":(\d+).*"msg":"serving"/))[1]);
}

test("three empty machines become a cluster without a finding", { timeout: 600_000 }, async ({
  skip,
}) => {
  if (whyNoMachines !== null) skip(whyNoMachines);
  const usr = path.join(requireDriver("kcat", skip), "../../../root/usr");
  const promtool = fetchTool("path", "prometheus", "promtool") ?? skip("promtool is missing");
  const network = new Network();
  onTestFinished(() => network.close());
  await network.open();
  const operator = await network.add("operator", "10.0.0.9");
  await serveBucketOn(operator);
  operator.run(`${INSTALL}; mkdir cluster`);
  const prelude = `cd cluster
    kcat() { LD_LIBRARY_PATH=${usr}/lib/$(uname -m)-linux-gnu ${usr}/bin/kcat "$@"; }
    promtool() { ${promtool} "$@"; }`;
  const step = (heading: string) => type(operator, prelude, ...blocksOf(heading, PAGE));

  await step("1. Create the secrets");
  await step("2. Write the configuration");
  for (const n of [1, 2]) await setUp(await network.add(`n${n}`, `10.0.0.${n}`), operator);
  const n3 = await network.add("n3", "10.0.0.3");
  const pid = await setUp(n3, operator);
  expect(await step("3. Add a topic and a user")).toMatch(/^hello$/m);
  expect(await step("4. Set up alerts")).toMatch(/\d\d rules found/);
  const scrape = `node -e 'fetch("http://" + process.argv[1] + "/metrics").then((r) => r.text()).then(console.log)'`;
  const metrics = await type(
    operator,
    `grep -o '10[0-9.:]*' cluster/prometheus.yml | xargs -n1 ${scrape}`,
  );
  expect(metrics.match(/^cairn_node_knows_leader 1$/gm)).toHaveLength(3);
  expect(await step("5. Try a restore, and check the cluster")).toMatch(/^hello$.*^no faults/ms);

  // A lost machine comes back by the same steps.
  n3.run(`kill -KILL ${pid}; rm -r /etc/cairn /var/lib/cairn`);
  expect(await type(operator, prelude, "! cairn doctor")).toContain("[member-unreachable]");
  await setUp(n3, operator);
  const doctor = () => type(operator, prelude, "cairn doctor");
  await expect.poll(doctor, { timeout: 90_000, interval: 5000 }).toBe("no faults, no warnings\n");
});
