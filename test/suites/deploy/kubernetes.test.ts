// The Helm chart on a real API server, with its pods as real agents. What went wrong for other
// replicated services on Kubernetes happens here in a row: growing from one node, a pod that
// restarts meanwhile, an update, new addresses for all pods at once, and scaling down.

import { setTimeout as sleep } from "node:timers/promises";
import { beforeAll, describe, expect, test } from "vitest";

import { repository, useProgram } from "../e2e/program.ts";
import { API_ADDRESS, ClusterApi } from "./cluster-api.ts";
import { hasMachines, useNetwork } from "./machines.ts";
import { blocksOf } from "./page.ts";
import { type Pod, StatefulSetPods } from "./pods.ts";
import { fetchTool } from "./tools.ts";

const programs = fetchTool("conda");
const lines = blocksOf("Kubernetes").join("\n").split("\n");
const install = lines.find((line) => line.startsWith("helm install")) ?? "";
useProgram();

describe.skipIf(programs === null || !hasMachines)("a cluster on Kubernetes", () => {
  const network = useNetwork();
  let api: ClusterApi;
  let pods: StatefulSetPods;
  let written = 0;

  beforeAll(async () => {
    api = new ClusterApi(await network.add("api", API_ADDRESS), programs ?? "");
    await api.open();
    api.run(`${install} --set replicas=1,gossip.encrypt=false`, repository);
    pods = new StatefulSetPods(api, network, "cairn");
  }, 120_000);

  function scale(replicas: number): void {
    api.run(`kubectl scale statefulset/cairn --replicas=${replicas}`);
  }

  /** Writes a record, and reads all that were acknowledged before from each pod. */
  function use(...all: readonly Pod[]): void {
    all[0]?.exec(`cairn produce <<< ${written}`);
    written += 1;
    const expected = Array.from({ length: written }, (_, at) => String(at)).join("\n");
    for (const pod of all) {
      const own = `--addr ${pod.name}.cairn-pods.default.svc.cluster.local:8400`;
      const files = "--tls-ca-file ca.crt --tls-cert-file tls.crt --tls-key-file tls.key";
      const read = `cd /root-client; cairn consume --from 0 --count ${written} ${own} ${files}`;
      expect(pod.machine.run(read).trim()).toBe(expected);
    }
  }

  function votersOf(pod: Pod): string[] {
    const lines = pod.exec("cairn members --json").trim().split("\n");
    const members = lines.map((line) => JSON.parse(line));
    return members.filter(({ standing }) => standing === "voter").map(({ id }) => id);
  }

  async function untilVoters(pod: Pod, count: number): Promise<void> {
    for (; votersOf(pod).length !== count; await sleep(300)) pods.checkAgents();
  }

  test("begins with one pod", async () => {
    const first = await pods.start(0);
    await first.untilReady();
    use(first);
  });

  test("grows to three, though the first pod restarts meanwhile", async () => {
    scale(3);
    const first = pods.get(0);
    await pods.start(1);
    await untilVoters(first, 2);
    await first.stop();
    expect(pods.get(1).probe("livez")).toBe("200");
    await pods.start(2);
    await pods.start(0);
    await untilVoters(first, 3);
    use(first, pods.get(1), pods.get(2));
  });

  test("lists its members with the command of the page", () => {
    const line = lines.find((each) => each.startsWith("kubectl exec"));
    const [, name, command] = /^kubectl exec (\S+) -- (.*)$/.exec(line ?? "") ?? [];
    const pod = pods.get(Number(name?.split("-")[1]));
    expect(pod.exec(command ?? "")).toMatch(/cairn-0 [\s\S]*cairn-1 [\s\S]*cairn-2 /);
  });

  test("hands over leadership during an update that encrypts gossip", async () => {
    api.run("helm upgrade cairn deploy/helm --set replicas=3 --force-conflicts", repository);
    const outputs: string[] = [];
    for (const ordinal of [2, 1, 0]) {
      const { agent } = pods.get(ordinal);
      await pods.get(ordinal).stop();
      outputs.push(agent?.output ?? "");
      await (await pods.start(ordinal)).untilReady();
    }
    expect(outputs.join("")).toContain('"msg":"handed-over"');
    expect(outputs.join("")).not.toContain('"msg":"scaled-down"');
    const keyring = Buffer.from(api.get("secret", "cairn-gossip").data.keyring, "base64");
    expect(pods.get(0).exec("cairn keys list")).toContain(JSON.parse(`${keyring}`)[0]);
    use(pods.get(0), pods.get(1), pods.get(2));
  });

  test("comes back when all pods get new addresses at once", async () => {
    const all = [0, 1, 2].map((ordinal) => pods.get(ordinal));
    const before = all.map(({ address }) => address);
    await Promise.all(all.map((pod) => pod.stop("SIGKILL")));
    const again = await Promise.all([0, 1, 2].map((ordinal) => pods.start(ordinal)));
    await Promise.all(again.map((pod) => pod.untilReady()));
    expect(all.map(({ address }) => address)).not.toContain(before[0]);
    use(...all);
  });

  test("is alive and not ready without a majority", async () => {
    await Promise.all([1, 2].map((ordinal) => pods.get(ordinal).stop("SIGKILL")));
    const first = pods.get(0);
    while (first.probe("readyz") !== "503") expect(first.probe("livez")).toBe("200");
    expect(first.probe("livez")).toBe("200");
  });

  test("gives a pod with an empty volume the log, and keeps its members at 0 replicas", async () => {
    scale(0);
    await pods.get(0).stop();
    scale(3);
    pods.get(2).machine.run("rm -r /data");
    await Promise.all([0, 1, 2].map((ordinal) => pods.start(ordinal)));
    await untilVoters(pods.get(0), 3);
    await pods.get(2).untilReady();
    use(pods.get(0), pods.get(1), pods.get(2));
  });

  test("shrinks to one pod though two stop at once, and grows with the old volumes", async () => {
    scale(1);
    await Promise.all([1, 2].map((ordinal) => pods.get(ordinal).stop()));
    expect(votersOf(pods.get(0))).toEqual(["cairn-0"]);
    use(pods.get(0));
    scale(3);
    await Promise.all([1, 2].map((ordinal) => pods.start(ordinal)));
    await untilVoters(pods.get(0), 3);
    use(pods.get(0), pods.get(1), pods.get(2));
  });

  test("keeps its certificate authority when the chart is installed again", () => {
    const authority = () => api.get("secret", "cairn-certificate").data["ca.crt"];
    const before = authority();
    api.run("helm uninstall cairn");
    api.run(`${install} --set certificates.podsMax=12`, repository);
    expect(authority()).toBe(before);
  });

  test("is restored from a backup after all volumes were lost", async () => {
    const all = [0, 1, 2].map((ordinal) => pods.get(ordinal));
    pods.get(0).exec("cairn backup --to /backup");
    await Promise.all(all.map((pod) => pod.stop("SIGKILL")));
    for (const { machine } of all) machine.run("rm -r /data/cairn");
    api.run("helm uninstall cairn; echo '{}' > /root/values.yaml");
    const [restore = "", grow = ""] = lines
      .filter((line) => line.includes("values.yaml"))
      .map((line) => line.replace("values.yaml", "/root/$&").replace(/s3:\S+/, "/backup"));
    api.run(restore, repository);
    // The second start must not restore again.
    for (const _ of [1, 2]) {
      await (await pods.start(0)).untilReady();
      use(pods.get(0));
      await pods.get(0).stop();
    }
    api.run(grow, repository);
    await Promise.all([0, 1, 2].map((ordinal) => pods.start(ordinal)));
    await untilVoters(pods.get(0), 3);
    use(...all);
  }, 240_000);

  test("starts three empty pods at once after the unchanged command of the page", async () => {
    const all = [0, 1, 2].map((ordinal) => pods.get(ordinal));
    await Promise.all(all.map((pod) => pod.stop("SIGKILL")));
    for (const { machine } of all) machine.run("rm -r /data/cairn");
    written = 0;
    api.run("helm uninstall cairn");
    api.run(install, repository);
    await Promise.all([0, 1, 2].map((ordinal) => pods.start(ordinal)));
    await Promise.all(all.map((pod) => pod.untilReady()));
    await untilVoters(pods.get(0), 3);
    use(...all);
  }, 240_000);
});
