// The pods of a StatefulSet as real agents: each on a machine of its own, with the environment, the
// files and the names that a kubelet would give it.

import { setTimeout as sleep } from "node:timers/promises";

import { bracketed } from "../../../src/agent/config/member-names.ts";
import type { Running } from "../e2e/program.ts";
import { API_ADDRESS, type ClusterApi } from "./cluster-api.ts";
import { type Machine, type Network, NODE_PROCESS } from "./machines.ts";

const ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount";

export class Pod {
  readonly name: string;
  readonly machine: Machine;
  address: string;
  agent: Running | null = null;
  readonly #checkAgents: () => void;

  constructor(name: string, machine: Machine, address: string, checkAgents: () => void) {
    this.#checkAgents = checkAgents;
    this.name = name;
    this.machine = machine;
    this.address = address;
  }

  /** The answer to a probe: 200, 503, or 000 if nothing answers. */
  probe(what: "livez" | "readyz"): string {
    const url = `http://${bracketed(this.address)}:9464/${what}`;
    return this.machine
      .run(`curl -sg --noproxy '*' -o /dev/null -w '%{http_code}' ${url} || true`)
      .trim();
  }

  async untilReady(): Promise<void> {
    for (; this.probe("readyz") !== "200"; await sleep(100)) this.#checkAgents();
  }

  /** Runs a command of Cairn in the pod, as `kubectl exec` does. */
  exec(command: string): string {
    return this.machine.run(`CAIRN_PROFILE=/etc/cairn/profile.yaml ${command}`);
  }

  /** SIGTERM, as a kubelet does. Resolves when the agent has ended. */
  async stop(signal: "SIGKILL" | "SIGTERM" = "SIGTERM"): Promise<void> {
    const { agent } = this;
    this.agent = null;
    if (agent === null) return;
    // The agent is a child of nsenter, in a pid namespace of its own.
    this.machine.run(`pkill -${signal.slice(3)} -x '${NODE_PROCESS}'`);
    await agent.ended;
  }
}

type Api = Pick<ClusterApi, "authority" | "get" | "run">;

export class StatefulSetPods {
  readonly #api: Api;
  readonly #network: Network;
  readonly #set: string;
  /** What the addresses of pods begin with. */
  readonly #prefix: string;
  readonly #pods: Pod[] = [];
  #addresses = 0;

  constructor(api: Api, network: Network, set: string, prefix = "10.0.0.") {
    this.#prefix = prefix;
    this.#api = api;
    this.#network = network;
    this.#set = set;
  }

  get(ordinal: number): Pod {
    const pod = this.#pods[ordinal];
    if (pod === undefined) throw new Error(`there is no pod ${ordinal}`);
    return pod;
  }

  /** Throws if an agent has ended unasked. No kubelet restarts it here, so a test would wait in vain. */
  checkAgents(): void {
    for (const { name, agent } of this.#pods) {
      const end = agent?.child.exitCode ?? agent?.child.signalCode ?? null;
      if (end !== null) throw new Error(`the agent of ${name} ended (${end}):\n${agent?.output}`);
    }
  }

  /** Starts the pod's agent, at a new address. A volume that exists is used again. */
  async start(ordinal: number): Promise<Pod> {
    const name = `${this.#set}-${ordinal}`;
    const address = `${this.#prefix}${++this.#addresses}`;
    let pod = this.#pods[ordinal];
    if (pod === undefined) {
      pod = new Pod(name, await this.#network.add(name, address), address, () =>
        this.checkAgents(),
      );
      this.#pods[ordinal] = pod;
    } else {
      pod.address = address;
      pod.machine.setAddress(address);
    }
    const { spec } = this.#api.get("statefulset", this.#set).spec.template;
    this.#mount(pod, spec);
    // A kubelet gives a pod its own name before it starts, and the agent needs that.
    this.#publish(pod);
    for (const init of spec.initContainers ?? []) pod.machine.run(this.#commandOf(pod, init));
    pod.agent = pod.machine.start(this.#commandOf(pod, spec.containers[0]));
    await pod.agent.says(/"msg":"listening"/);
    return pod;
  }

  /** What the headless service says: the pods that run, ready or not. */
  #publish(starting: Pod): void {
    const service = `${this.#set}-pods.default.svc.cluster.local`;
    const running = this.#pods.filter((pod) => pod.agent !== null || pod === starting);
    const names = running.flatMap(({ name, address }) => [
      [`${name}.${service}`, address] as const,
      [service, address] as const,
    ]);
    for (const { machine } of this.#pods) machine.setNames(names);
  }

  #mount({ machine }: Pod, spec: PodSpec): void {
    const files = new Map<string, string>([
      [`${ACCOUNT}/ca.crt`, this.#api.authority],
      [`${ACCOUNT}/namespace`, "default"],
      [`${ACCOUNT}/token`, this.#api.run(`kubectl create token ${spec.serviceAccountName}`)],
    ]);
    for (const { name, mountPath } of spec.containers[0].volumeMounts) {
      const volume = spec.volumes.find((each) => each.name === name);
      const config = volume?.configMap && this.#api.get("configmap", volume.configMap.name).data;
      const secret = volume?.secret && this.#api.get("secret", volume.secret.secretName).data;
      for (const [file, text] of Object.entries<string>(config ?? {})) {
        files.set(`${mountPath}/${file}`, text);
      }
      for (const [file, text] of Object.entries<string>(secret ?? {})) {
        files.set(`${mountPath}/${file}`, Buffer.from(text, "base64").toString());
      }
    }
    for (const [file, text] of files) {
      machine.run(`mkdir -p "$(dirname ${file})"; cat > ${file} <<'END'\n${text.trim()}\nEND`);
    }
  }

  #commandOf({ name }: Pod, container: Container): string {
    const env = new Map([
      ["CAIRN_DATA_DIR", "/data/cairn"],
      ["KUBERNETES_SERVICE_HOST", API_ADDRESS],
      ["KUBERNETES_SERVICE_PORT", "6443"],
    ]);
    const expand = (text: string) => text.replace(/\$\((\w+)\)/g, (_, key) => env.get(key) ?? "");
    for (const { name: variable, value = name } of container.env) env.set(variable, expand(value));
    const words = [...env].map(([variable, value]) => `${variable}='${value}'`);
    return ["env", ...words, "cairn", ...container.args.map(expand)].join(" ");
  }
}

interface Container {
  readonly args: readonly string[];
  readonly env: readonly { readonly name: string; readonly value?: string }[];
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
}

interface PodSpec {
  readonly serviceAccountName: string;
  readonly initContainers?: readonly Container[];
  readonly containers: readonly [Container];
  readonly volumes: readonly {
    readonly name: string;
    readonly configMap?: { readonly name: string };
    readonly secret?: { readonly secretName: string };
  }[];
}
