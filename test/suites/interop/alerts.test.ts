// Prometheus' own tool reads the metrics of an agent and evaluates the alert rules with the cases
// in alerts.yaml. scripts/ci-tools installs it.

import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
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

/** A series' name and labels, the leader's value in each minute, and that of a follower. */
const OF_THE_LEADER: readonly [string, string, (minute: number) => number, 0 | "stale"][] = [
  ["cairn_raft_peer_lag_entries", 'peer="n9"', () => 20_000, "stale"],
  ["cairn_group_behind_records", 'group="g",topic="t"', (minute) => 2000 + minute, "stale"],
  ["cairn_group_stuck_seconds", 'group="g",topic="t",reason="outage"', (at) => 60 * at, "stale"],
  ["cairn_group_members", 'group="g"', () => 1, "stale"],
  ["cairn_group_overdue_retries", 'group="g",topic="r"', () => 1, "stale"],
  ["cairn_dead_letters_waiting", 'topic="d"', () => 1, "stale"],
  ["cairn_rpc_handled_total", 'code="RESOURCE_EXHAUSTED"', (minute) => 600 * (minute % 9), "stale"],
  ["cairn_transaction_oldest_seconds", "", (minute) => 60 * minute, 0],
  ["cairn_groups_omitted", "", () => 1, 0],
  ["cairn_offload_held", "", () => 1, 0],
  ["cairn_offload_refusing", "", () => 1, 0],
];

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

  test("keeps each alert on while the leader changes, with a scrape during each election", () => {
    const leaders = Array.from({ length: 101 }, (_, at) =>
      at % 9 === 8 ? null : Math.floor(at / 9) % 3,
    );
    const series = OF_THE_LEADER.flatMap(([name, labels, valueAt, otherwise]) =>
      [0, 1, 2].map((node) => ({
        series: `${name}{job="cairn",instance="n${node}",${labels}}`,
        values: leaders.map((leader, at) => (leader === node ? valueAt(at) : otherwise)).join(" "),
      })),
    );
    const alerts =
      "FollowerBehind GroupBehind GroupStuck RetriesOverdue DeadLetters Refusals TransactionOpen GroupsOmitted OffloadHeld OffloadRefusing";
    const file = path.join(folder, "leaders.yaml");
    writeFileSync(
      file,
      `rule_files: [${JSON.stringify(rules)}]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series: ${JSON.stringify(series)}
    promql_expr_test:
      - expr: min by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="CairnNoLeader"}[29m30s]))
        eval_time: 100m
        exp_samples: [${alerts.split(" ").map((name) => `{ labels: '{alertname="Cairn${name}"}', value: 30 }`)}]`,
    );
    expect(promtool(["test", "rules", file])).toBe("fine");
  });

  test("alerts of what befalls a cluster, and not before", () => {
    const cases = readFileSync(path.join(repository, "test/suites/interop/alerts.yaml"), "utf8");
    const file = path.join(folder, "cases.yaml");
    writeFileSync(file, `rule_files: [${JSON.stringify(rules)}]\n${cases}`);
    expect(promtool(["test", "rules", file])).toBe("fine");
  });
});
