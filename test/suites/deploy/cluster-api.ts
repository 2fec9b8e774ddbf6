// Kubernetes' API server with etcd on a machine of its own. No kubelet and no controller runs, so
// the tests do what those would do.

import type { Machine } from "./machines.ts";

export const API_ADDRESS = "10.0.0.100";
const TOKEN = "admin-of-the-tests";
const FOLDER = "/opt/kubernetes";

export class ClusterApi {
  readonly #machine: Machine;
  readonly #programs: string;

  /** `programs` is the folder of etcd, kube-apiserver, kubectl and helm. */
  constructor(machine: Machine, programs: string) {
    this.#machine = machine;
    this.#programs = programs;
  }

  async open(): Promise<void> {
    const machine = this.#machine;
    machine.run(`mkdir ${FOLDER}
      openssl genrsa -out ${FOLDER}/accounts.key 2048 2>&1
      echo '${TOKEN},admin,admin,system:masters' > ${FOLDER}/tokens.csv`);
    const etcd = `${this.#programs}/etcd --data-dir ${FOLDER}/etcd --unsafe-no-fsync --log-level error`;
    machine.start(etcd);
    const server = machine.start(
      [
        `${this.#programs}/kube-apiserver --etcd-servers http://127.0.0.1:2379`,
        `--advertise-address ${API_ADDRESS} --cert-dir ${FOLDER} --token-auth-file ${FOLDER}/tokens.csv`,
        "--authorization-mode RBAC --service-cluster-ip-range 10.96.0.0/16",
        "--service-account-issuer https://kubernetes.default.svc",
        `--service-account-key-file ${FOLDER}/accounts.key`,
        `--service-account-signing-key-file ${FOLDER}/accounts.key`,
      ].join(" "),
    );
    await server.says(/Serving securely/);
    machine.run(`cat > ${FOLDER}/config <<END
apiVersion: v1
kind: Config
clusters: [{ name: test, cluster: { server: 'https://${API_ADDRESS}:6443', certificate-authority: ${FOLDER}/apiserver.crt } }]
users: [{ name: admin, user: { token: ${TOKEN} } }]
contexts: [{ name: test, context: { cluster: test, user: admin } }]
current-context: test
END`);
    machine.run(`until ${this.#programs}/kubectl --kubeconfig ${FOLDER}/config get namespace default
      do sleep 0.2; done 2>&1`);
  }

  /** Runs a line with kubectl and helm, in the repository. */
  run(line: string, folder = "/"): string {
    const setup = `export PATH=${this.#programs}:$PATH KUBECONFIG=${FOLDER}/config; cd ${folder}`;
    return this.#machine.run(`${setup}\n${line}`);
  }

  /** An object as the API has it. */
  // biome-ignore lint/suspicious/noExplicitAny: any kind of object
  get(kind: string, name: string): any {
    return JSON.parse(this.run(`kubectl get ${kind} ${name} -o json`));
  }

  /** The certificate with which the API server proves itself. */
  get authority(): string {
    return this.#machine.run(`cat ${FOLDER}/apiserver.crt`);
  }
}
