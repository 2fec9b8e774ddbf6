// Who may read the metrics.

import { expect, onTestFinished, test } from "vitest";
import { MetricsServer } from "../../src/adapters/telemetry/metrics-server.ts";

test("a client that may not read the metrics still gets the probes", async () => {
  const asked: string[] = [];
  const server = new MetricsServer({
    host: "127.0.0.1",
    port: 0,
    mayScrape: (host) => asked.push(host) === 0,
    metrics: async () => "names",
    isReady: () => true,
    isAlive: () => true,
  });
  const port = await server.listen();
  onTestFinished(() => server.close());
  const statuses = ["metrics", "readyz", "livez"].map(
    async (name) => (await fetch(`http://127.0.0.1:${port}/${name}`)).status,
  );
  expect([await Promise.all(statuses), asked]).toEqual([[403, 200, 200], ["127.0.0.1"]]);
});
