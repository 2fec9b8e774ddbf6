// The chart's pods as real agents, with addresses of only one family. They have no API server.

import { describe, expect, test } from "vitest";
import { parseAllDocuments } from "yaml";
import { useFolder, useProgram } from "../e2e/program.ts";
import { hasMachines, useNetwork } from "./machines.ts";
import { StatefulSetPods } from "./pods.ts";
import { fetchTool, offlineChart, run } from "./tools.ts";

useProgram();
const chart = offlineChart(useFolder());
const helm = fetchTool("apart", "kubernetes-helm=4", "helm");

describe.skipIf(helm === null || !hasMachines).each(["fd00::", "10.0.0."])(
  "pods at %s",
  (prefix) => {
    const network = useNetwork();

    test("form a cluster by gossip, and serve probes and clients", {
      timeout: 300_000,
    }, async () => {
      const values = "--set=kafka.enabled=true,settings.topics=orders:3";
      const text = run(helm ?? "", ["template", "cairn", chart, values]);
      const objects = parseAllDocuments(text).flatMap((document) => document.toJS() ?? []);
      const get = (kind: string, name: string) =>
        objects.find((each) => each.kind.toLowerCase() === kind && each.metadata.name === name);
      const pods = new StatefulSetPods(
        { authority: "", get, run: () => "" },
        network,
        "cairn",
        prefix,
      );
      for (const ordinal of [0, 1, 2]) await pods.start(ordinal);
      for (const ordinal of [0, 1, 2]) await pods.get(ordinal).untilReady();
      const pod = pods.get(2);
      pod.exec("cairn produce --topic orders <<< hello");
      expect(pod.exec("cairn consume --topic orders")).toBe("hello\n");
      const doctor = () => pod.exec("cairn doctor || true");
      await expect.poll(doctor, { interval: 1000 }).toContain("no faults");
      expect(doctor()).not.toMatch(/listener-|one-voter/);
      pod.exec("cairn reachability");
    });
  },
);
