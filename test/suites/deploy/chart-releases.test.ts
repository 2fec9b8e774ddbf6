// Releases of the chart on a real API server on loopback, with Helm 3 and 4. No pod runs.

import { writeFileSync } from "node:fs";
import path from "node:path";
import { beforeAll, describe, expect, test, vi } from "vitest";
import { parseAllDocuments } from "yaml";

import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { Running, useFolder, useProgram } from "../e2e/program.ts";
import { VARIANTS } from "./chart-values.ts";
import { blocksOf } from "./page.ts";
import {
  deployFolder,
  fetchTool,
  helmVersions,
  offlineChart,
  releasedChart,
  run,
} from "./tools.ts";

const programs = fetchTool("conda");
const chart = path.join(deployFolder, "helm");
useProgram();
const cwd = useFolder();
const offline = offlineChart(cwd);

describe.skipIf(programs === null)("on an API server", () => {
  const env = { HOME: cwd, PATH: `${programs}:${process.env["PATH"]}` };
  const shell = (lines: string) => run("bash", ["-ec", lines], { cwd, env });
  const get = (what: string) => JSON.parse(shell(`kubectl get ${what} -o json`));

  beforeAll(async () => {
    const [port, ...others] = await findFreePorts(3);
    const [etcd, peers] = others.map((each) => `http://127.0.0.1:${each}`);
    const start = (line: string) => new Running("sh", ["-c", `exec ${programs}/${line}`], { cwd });
    shell(`openssl genrsa -out key 2048; echo test,admin,admin,system:masters > tokens
      ln -s ${deployFolder} deploy`);
    start(`etcd --unsafe-no-fsync --listen-peer-urls ${peers} \
      --listen-client-urls ${etcd} --advertise-client-urls ${etcd}`);
    // No controller runs, so no deletion may wait for the garbage collector.
    await start(`kube-apiserver --etcd-servers ${etcd} --enable-garbage-collector=false \
      --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --secure-port ${port} \
      --disable-admission-plugins ServiceAccount \
      --endpoint-reconciler-type none --cert-dir . --token-auth-file tokens \
      --service-account-issuer test --service-account-key-file key \
      --service-account-signing-key-file key`).says(/Serving securely/);
    shell(`kubectl config set-cluster test --server https://127.0.0.1:${port}
      kubectl config set-cluster test --certificate-authority apiserver.crt
      kubectl config set-credentials test --token test
      kubectl config set-context test --cluster test --user test
      kubectl config use-context test`);
    await vi.waitFor(() => shell("kubectl get --raw /readyz"), { timeout: 120_000, interval: 500 });
  }, 240_000);

  describe.each(helmVersions())("Helm %i", { timeout: 240_000 }, (version, helm) => {
    function enter(namespace: string): void {
      shell(`kubectl create namespace ${namespace}
        kubectl config set-context test --namespace ${namespace}`);
    }

    test("installs digits as text, extra volumes, and a version as Flux writes it", () => {
      enter(`203${version}`);
      shell(`${helm} package ${chart} --version 1.0.0+abc
        ${helm} install 17 cairn-1.0.0+abc.tgz --set fullnameOverride=log \
          --set-json image.tag=20310115 --set podAnnotations.scrape=true,nodeSelector.rack=7 \
          --set certificates.source=secret,certificates.secretName=own \
          --set podSecurityContext.runAsNonRoot=true,replicas=1,restore.from=s3://a/b \
          --set-json 'extraEnv=[{"name":"N","value":1}]' \
          --set-json 'extraVolumes=[{"name":"ca","configMap":{"name":"ca"}}]' \
          --set-json 'extraVolumeMounts=[{"name":"ca","mountPath":"/ca"}]'`);
      const { spec } = get("statefulset log").spec.template;
      for (const { image, env, volumeMounts } of [spec.containers[0], spec.initContainers[0]]) {
        expect(image).toBe("cairn:20310115");
        expect(env).toContainEqual({ name: "N", value: "1" });
        expect(volumeMounts).toContainEqual({ name: "ca", mountPath: "/ca" });
      }
      expect(spec.securityContext).not.toHaveProperty("runAsUser");
      expect(get("secret log-gossip").data).toHaveProperty("keyring");
    });

    test("installs only with a choice about backups, and about plain offloaded records", () => {
      enter(`choice-${version}`);
      const install = (values: string) => shell(`${helm} install cairn ${chart} --set ${values}`);
      expect(() => install("replicas=3")).toThrow("backups.to: missing");
      const stores = "backups.to=s3://a/b,backups.keySecret=k,offload.to=s3://a/c";
      expect(() => install(stores)).toThrow("offload.keySecret: missing");
      install("backups.to=none");
      expect(get("configmap cairn").data["cairn.yaml"]).not.toContain("backup");
    });

    test("generates secrets in a new namespace, and in dry runs", () => {
      const release = `cairn ${chart} --namespace new-${version} --set backups.to=none`;
      const install = `${helm} install ${release} --create-namespace`;
      expect(() => shell(`${install} --dry-run=client`)).toThrow("--dry-run=server");
      for (const line of [
        `${install} --dry-run=server`,
        `${install} && ${helm} upgrade ${release} --dry-run=client`,
      ])
        expect(shell(line)).toContain("cairn-authority");
    });

    test("upgrades the released chart, and keeps its secrets", ({ skip }) => {
      const released = releasedChart(shell("mktemp -d -p $PWD").trim()) ?? skip();
      enter(`upgrade-${version}`);
      shell(`${helm} install cairn ${released}`);
      const client = get("secret cairn-client-root").data;
      const upgrade = `${helm} upgrade cairn ${chart} --reuse-values`;
      expect(() => shell(`${upgrade} --set replicas=5`)).toThrow("replicas=3");
      shell(upgrade);
      const keys = get("secret cairn-gossip").data;
      shell(`${upgrade} --set replicas=5`);
      expect(get("secret cairn-gossip").data).toEqual(keys);
      expect(get("secret cairn-client-root").data).toEqual(client);
    });

    test("refuses an upgrade that would leave the volumes behind", () => {
      enter(`rename-${version}`);
      const apply = (release: string, name: string) =>
        shell(`${helm} upgrade --install ${release} ${chart} \
          --set backups.to=none,fullnameOverride=${name}`);
      apply("a", "log");
      apply("b", "other");
      for (const name of ["new", ""]) expect(() => apply("a", name)).toThrow("Set it to log");
      shell("kubectl delete statefulset log --cascade=orphan");
      apply("a", "log");
    });

    const write = (file: string, value: object) =>
      writeFileSync(path.join(cwd, file), JSON.stringify(value));

    test("renders objects and pods that Kubernetes accepts, for every value", () => {
      enter(`values-${version}`);
      for (const values of Object.values(VARIANTS)) {
        write("values.json", values);
        const items = parseAllDocuments(shell(`${helm} template cairn ${offline} -f values.json`))
          .flatMap((document) => document.toJS() ?? [])
          // This server lacks the kinds of cert-manager and the Prometheus operator.
          .filter(({ apiVersion }) => !/cert-manager|coreos/.test(apiVersion));
        // Some faults of a template show only in its pods.
        const { metadata, spec } = items.find(({ kind }) => kind === "StatefulSet").spec.template;
        const volumes = [...spec.volumes, { name: "data", emptyDir: {} }];
        items.push({
          apiVersion: "v1",
          kind: "Pod",
          metadata: { ...metadata, name: "pod" },
          spec: { ...spec, volumes },
        });
        write("objects.json", { apiVersion: "v1", kind: "List", items });
        const created = shell("kubectl create --dry-run=server --validate=strict -f objects.json");
        expect(created.trim().split("\n")).toHaveLength(items.length);
      }
    });

    test("refuses only the upgrades that would stop the majority", ({ skip }) => {
      const released = releasedChart(shell("mktemp -d -p $PWD").trim(), "dcc0bcb8") ?? skip();
      enter(`down-${version}`);
      shell(`${helm} install cairn ${released} --set policy=#a
        for n in 0 1 2; do kubectl run cairn-$n --image cairn; done`);
      const setReady = (status: string, ...pods: number[]) => {
        write("status.json", { status: { conditions: [{ type: "Ready", status }] } });
        for (const pod of pods)
          shell(`kubectl patch pod cairn-${pod} --subresource status --patch-file status.json`);
      };
      const upgrade = (values: string) =>
        shell(`${helm} upgrade cairn ${chart} --reuse-values --set ${values}`);
      setReady("True", 1, 2);
      expect(() => upgrade("image.tag=a")).toThrow("not ready: cairn-0.");
      upgrade("image.tag=a,allowOutage=true");
      upgrade("policy=#b,allowOutage=false");
      expect(() => upgrade("settings.log-level=warn")).toThrow("would stop the majority");
      setReady("True", 0);
      upgrade("image.tag=b");
      // The last pod is replaced first, so a bad update can be corrected.
      setReady("False", 2);
      upgrade("image.tag=c");
      expect(get("statefulset cairn").spec.template.spec.containers[0].image).toBe("cairn:c");
    });

    test("scales, and grows volumes, by the steps of the manual", () => {
      enter(`grow-${version}`);
      shell(`${helm} install cairn ${chart} --set persistence.size=1.5Gi,backups.to=none
        kubectl scale statefulset/cairn --replicas=5
        ${helm} upgrade cairn ${chart} --reuse-values ${version > 3 ? "--force-conflicts" : ""}`);
      const steps = blocksOf("Kubernetes").find((block) => block.includes("orphan")) ?? "";
      const lines = steps.replace(/^helm/m, helm).trim();
      expect(() => shell(lines.split("\n").at(-1) ?? "")).toThrow("--cascade=orphan");
      shell(lines);
      const [claim] = get("statefulset cairn").spec.volumeClaimTemplates;
      expect(claim.spec.resources.requests.storage).toBe("100Gi");
    });
  });
});
