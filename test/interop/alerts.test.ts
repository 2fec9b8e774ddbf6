// Prometheus' own tool reads the metrics of an agent and evaluates the alert rules with the cases
// in alerts.yaml. scripts/ci-tools installs it.

import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { findFreePorts } from "../../src/adapters/sockets/free-ports.ts";
import { repository, start, useProgram } from "../e2e/program.ts";

useProgram();
const rules = path.join(repository, "deploy/helm/monitoring/alerts.yaml");
const folder = mkdtempSync(path.join(tmpdir(), "cairn-alerts-"));
const found = spawnSync(`${repository}scripts/ci-tools`, ["path", "prometheus", "promtool"], {
  encoding: "utf8",
});
const isExcused = found.status !== 0 && process.env["CAIRN_REQUIRE_ALL"] !== "1";
if (isExcused) process.stderr.write(`alerts.test.ts is not run: ${found.stderr}\n`);

afterAll(() => rmSync(folder, { recursive: true, force: true }));

function promtool(text: readonly string[], input = ""): string {
  const options = { encoding: "utf8", input } as const;
  const { status, stdout, stderr } = spawnSync(found.stdout.trim(), text, options);
  return status === 0 ? "fine" : `${stdout}${stderr}`;
}

describe.skipIf(isExcused)("Prometheus", () => {
  test("can read the alert rules", () => {
    expect(promtool(["check", "rules", rules])).toBe("fine");
  });

  test("finds nothing wrong with the metrics of an agent", async () => {
    const [rpc, metrics] = await findFreePorts(2);
    const agent = start([
      ...["agent", "--bootstrap", "--data-dir", path.join(folder, "data")],
      ...["--rpc-port", String(rpc), "--metrics-addr", `127.0.0.1:${metrics}`],
    ]);
    await agent.says(/"became-leader"/);
    const text = await (await fetch(`http://127.0.0.1:${metrics}/metrics`)).text();
    expect(text).toMatch(/^cairn_raft_term [1-9]/m);
    expect(promtool(["check", "metrics"], text)).toBe("fine");
    agent.child.kill();
    await agent.ended;
  });

  test("alerts of what befalls a cluster, and not before", () => {
    const cases = readFileSync(path.join(repository, "test/interop/alerts.yaml"), "utf8");
    const file = path.join(folder, "cases.yaml");
    writeFileSync(file, `rule_files: [${JSON.stringify(rules)}]\n${cases}`);
    expect(promtool(["test", "rules", file])).toBe("fine");
  });
});
