// `cairn dev --rest`, with the command that it prints and the first example of docs/interfaces/rest-grpc.md.

import { readFileSync, writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { until } from "../../until.ts";
import { cairn, mainFile, repository, shell, start, useFolder, useProgram } from "./program.ts";

useProgram();
const cwd = useFolder();
const hasCurl = (await shell("curl --version")).code === 0;

const findThreePorts = () =>
  until(async () => {
    const [first = 0, , third] = await findFreePorts(3);
    return third === first + 2 && first;
  });

test.skipIf(!hasCurl)("the manual's example runs, and each node serves", async () => {
  const port = await findThreePorts();
  const dev = start(["dev", "--rest", `${port}`], { cwd });
  const [, curl = ""] = await dev.says(/^ {2}(curl .*)\n/m);
  const page = readFileSync(`${repository}docs/interfaces/rest-grpc.md`, "utf8");
  const [, example = ""] = /```sh\n(.*?)```/s.exec(page) ?? [];
  writeFileSync(`${cwd}/orders.ndjson`, '{"id":1}\n');
  const prelude = `set -e; cairn() { "${process.execPath}" "${mainFile}" "$@"; }`;
  const ran = await shell(`${prelude}\n${example.replace("8402", `${port}`)}`, { cwd });
  expect(ran).toMatchObject({ code: 0, stdout: expect.stringContaining('"value":{"id":19}') });
  for (const each of [port, port + 1, port + 2]) {
    const list = async () => (await shell(curl.replace(`:${port}`, `:${each}`), { cwd })).stdout;
    await expect.poll(list).toContain('"endOffset":4');
  }
  dev.child.kill("SIGTERM");
  expect((await dev.ended).code).toBe(0);
});

test("ports that are invalid, or also Kafka's, are refused", async () => {
  const invalid = await cairn(["dev", "--rest", "65535"], { cwd });
  expect(invalid.stderr).toContain("--rest: expected the first of three ports");
  const port = `${await findThreePorts()}`;
  const shared = await cairn(["dev", "--kafka", port, "--rest", port], { cwd });
  expect(shared.stderr).toContain("choose three others with --rest PORT");
});
