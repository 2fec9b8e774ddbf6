// Programs load large packages only when they need them. V8's coverage lists every script of a process.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { build } from "rolldown";
import { afterEach, beforeEach, expect, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { cleanEnvironment, repository } from "./program.ts";

const LARGE = ["@grpc/grpc-js", "@prometheus-io/client", "casbin", "undici", "yaml", "zod"];

let folder = "";
beforeEach(() => {
  folder = mkdtempSync(path.join(tmpdir(), "cairn-loaded-"));
});
afterEach(() => rmSync(folder, { recursive: true }));

/** Runs Node.js until it ends or says that it serves, and returns the large packages that it has loaded. */
async function loadedBy(...words: string[]): Promise<string[]> {
  const coverage = mkdtempSync(path.join(folder, "coverage-"));
  const child = spawn(process.execPath, words, {
    cwd: repository,
    env: { ...cleanEnvironment(), NODE_V8_COVERAGE: coverage },
    stdio: ["ignore", "ignore", "inherit", "ipc"],
  });
  child.once("message", () => child.kill());
  expect(await once(child, "exit")).toEqual([0, null]);
  const scripts = readdirSync(coverage).map((file) =>
    readFileSync(path.join(coverage, file), "utf8"),
  );
  return LARGE.filter((name) => new RegExp(`(node_modules|deps)/${name}/`).test(scripts.join()));
}

test("a test file with startCluster loads only grpc-js", async () => {
  const program = `
    import "cairnlog";
    import { startCluster } from "cairnlog/testing";
    await (await startCluster({ nodes: 1, topics: { jobs: 1 } })).stop();`;
  expect(await loadedBy("--input-type=module", "--eval", program)).toEqual(["@grpc/grpc-js"]);
});

test("an agent loads Casbin for rules, and Prometheus' library for metrics", async () => {
  const [port, metricsPort] = await findFreePorts(2);
  const agent = ["dist/src/main.js", "agent", "--bootstrap", "--bootstrap-wait-ms=0"];
  agent.push(`--data-dir=${folder}/data`, `--rpc-port=${port}`);
  expect(await loadedBy(...agent, "--allow-everyone")).toEqual(["@grpc/grpc-js"]);
  expect(await loadedBy(...agent, `--metrics-addr=127.0.0.1:${metricsPort}`)).toEqual([
    "@grpc/grpc-js",
    "@prometheus-io/client",
    "casbin",
  ]);
});

test("a bundled program reads a profile without node_modules", async () => {
  const [input = "", file = "", profile = ""] = ["main.mjs", "bundle.mjs", "profile.yaml"].map(
    (name) => path.join(folder, name),
  );
  const subjects = "subjects: { root: { cert: main.mjs, key: main.mjs } }";
  writeFileSync(profile, `addresses: { n1: "127.0.0.1:1" }\nca: main.mjs\n${subjects}\n`);
  writeFileSync(
    input,
    `import { fromProfile } from "${path.join(repository, "dist/bundle/library/client.js")}";
    console.log(fromProfile({ file: "${profile}" }).addresses.join());`,
  );
  await build({ input, platform: "node", output: { file } });
  expect(execFileSync(process.execPath, [file], { encoding: "utf8" })).toBe("127.0.0.1:1\n");
});
