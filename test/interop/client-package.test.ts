// The package `cairnlog-client`, installed with npm into an empty project.

import { execFile } from "node:child_process";
import { lstatSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";

import { startCluster } from "../../src/exports/testing.ts";
import { repository, useFolder } from "../e2e/program.ts";

const folder = useFolder();
const run = (file: string, ...args: string[]) => promisify(execFile)(file, args, { cwd: folder });
const inside = (...names: string[]) => path.join(folder, ...names);

const PROGRAM = `import { connect } from "cairnlog-client";
import { registerCairnResolver } from "cairnlog-client/resolver";
registerCairnResolver();
const client = connect({ addresses: process.argv.slice(2) });
await client.append([{ value: "hello" }]);
for await (const record of client.read()) console.log(record.text());
client.close();`;

test("it is small, needs no install script, has its types, and works", async () => {
  await run(process.execPath, path.join(repository, "scripts/client-package.mjs"), "client");
  writeFileSync(inside("package.json"), '{ "type": "module" }');
  await run("npm", "install", "--install-links", "--ignore-scripts", "./client");
  const { packages } = JSON.parse(readFileSync(inside("package-lock.json"), "utf8"));
  const files = readdirSync(inside("node_modules"), { recursive: true, encoding: "utf8" });
  const bytes = files.reduce((sum, file) => sum + lstatSync(inside("node_modules", file)).size, 0);
  console.log(
    Object.keys(packages).length,
    bytes,
    Object.keys(packages).filter((name) => packages[name].hasInstallScript),
  );
  expect(Object.keys(packages).length).toBeLessThan(40);
  expect(bytes).toBeLessThan(15e6);

  writeFileSync(inside("main.ts"), PROGRAM);
  const tsc = path.join(repository, "node_modules/.bin/tsc");
  await run(tsc, "--strict", "--module", "nodenext", "--types", "node", "main.ts");
  await using cluster = await startCluster();
  expect((await run(process.execPath, "main.js", ...cluster.addresses)).stdout).toBe("hello\n");
});
