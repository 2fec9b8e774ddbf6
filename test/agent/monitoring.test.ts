// Compares the dashboard and the alert rules with the existing metrics.

import { readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { parse } from "yaml";

import { Metrics } from "../../src/adapters/telemetry/metrics.ts";
import { NodeMetrics } from "../../src/adapters/telemetry/node-metrics.ts";

const metrics = new Metrics("1");
const nothing = () => {
  throw new Error("only names are asked for");
};
new NodeMetrics(metrics.registry, {
  host: {
    status: nothing,
    raft: nothing,
    log: nothing,
    mail: nothing,
    topicMetrics: nothing,
    limits: nothing,
    offload: nothing,
  },
  clients: nothing,
  gossip: nothing,
  certificates: nothing,
  droppedLines: nothing,
  indexKind: "mmap",
});

interface Described {
  readonly name: string;
  readonly help: string;
  readonly type: string;
  readonly labels: readonly string[];
}

const described = (await metrics.registry.getMetricsAsJSON())
  .filter(({ name }) => name.startsWith("cairn_"))
  .map(({ name, help, type }): Described => {
    const metric = metrics.registry.getSingleMetric(name) as unknown as { labelNames: string[] };
    return { name, help, type: String(type), labels: metric.labelNames };
  });

/** Names as a query may say them. */
const known = new Map(
  described.flatMap((metric) =>
    metric.type === "histogram"
      ? ["_bucket", "_sum", "_count"].map((end) => [`${metric.name}${end}`, metric] as const)
      : [[metric.name, metric] as const],
  ),
);

const GIVEN_BY_PROMETHEUS = ["le", "instance", "job", "cairn_cluster"];

/** What a query says that no metric of ours has. */
function unknownIn(query: string): string[] {
  const names = query.match(/\bcairn_(?!cluster\b)\w+/g) ?? [];
  const metricsOf = names.map((name) => known.get(name));
  const wrong = names.filter((name) => !known.has(name));
  const inBraces = [...query.matchAll(/\{([^}]*)\}/g)].flatMap(([, inner = ""]) =>
    [...inner.matchAll(/(\w+)\s*(?:=~|!~|!=|=)/g)].map(([, label = ""]) => label),
  );
  const by = [...query.matchAll(/\bby \(([^)]*)\)/g)].flatMap(([, inner = ""]) =>
    inner.split(",").map((label) => label.trim()),
  );
  const labels = new Set(metricsOf.flatMap((metric) => metric?.labels ?? []));
  const strange = [...inBraces, ...by].filter(
    (label) => !labels.has(label) && !GIVEN_BY_PROMETHEUS.includes(label),
  );
  return [...wrong, ...strange];
}

const dashboard = JSON.parse(readFileSync("deploy/helm/monitoring/dashboard.json", "utf8")) as {
  panels: { title: string; targets: { expr: string; legendFormat: string }[] }[];
};
const alerts = parse(readFileSync("deploy/helm/monitoring/alerts.yaml", "utf8")) as {
  groups: { rules: { alert: string; expr: string; annotations: Record<string, string> }[] }[];
};

describe("a query", () => {
  test.each([
    ["rate(cairn_made_up[1m])", ["cairn_made_up"]],
    ['cairn_raft_role{place="x"}', ["place"]],
    ["sum by (made) (cairn_raft_term)", ["made"]],
    ["cairn_disk_operation_seconds", ["cairn_disk_operation_seconds"]],
  ])("with a mistake is found: %s", (query, wrong) => {
    expect(unknownIn(query)).toEqual(wrong);
  });

  const panels = dashboard.panels.flatMap(({ title, targets }) =>
    targets.map(({ expr }) => [title, expr] as const),
  );
  test.each(panels)("of the dashboard's “%s” has names that exist: %s", (_title, expr) => {
    expect(expr).toMatch(/cairn_/);
    expect(unknownIn(expr)).toEqual([]);
  });

  const rules = alerts.groups.flatMap((group) => group.rules);
  test.each(rules.map(({ alert, expr }) => [alert, expr] as const))(
    "of the alert %s has names that exist: %s",
    (_alert, expr) => {
      expect(unknownIn(expr)).toEqual([]);
    },
  );

  test("of an alert has instructions", () => {
    for (const { alert, annotations } of rules) {
      expect(annotations["summary"], alert).toBeTruthy();
      expect(annotations["what_to_do"], alert).toBeTruthy();
    }
  });
});

test("the dashboard shows every metric except those for probes or tables", () => {
  const shown = new Set(
    dashboard.panels
      .flatMap(({ targets }) => targets.map(({ expr }) => expr))
      .concat(alerts.groups.flatMap(({ rules }) => rules.map(({ expr }) => expr)))
      .flatMap((expr) => expr.match(/\bcairn_\w+/g) ?? [])
      .map((name) => known.get(name)?.name),
  );
  const rest = described.map(({ name }) => name).filter((name) => !shown.has(name));
  expect(rest.sort()).toEqual([
    "cairn_build_info",
    "cairn_gossip_rumors_evicted_total",
    "cairn_log_cached_bytes",
    "cairn_log_index",
    "cairn_log_scrub_passes_total",
    "cairn_log_segments",
    "cairn_raft_holed",
    "cairn_rpc_messages_total",
    "cairn_rpc_started_total",
  ]);
});
