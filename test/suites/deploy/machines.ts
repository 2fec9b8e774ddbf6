// Machines for tests: each has its own network namespace, host name, processes and a writable copy
// of this system's files. One switch connects them, and nothing else. They end with the test file.
// Needs root, as containers do.

import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll } from "vitest";

import { cleanEnvironment, Running, repository } from "../e2e/program.ts";
import { excuse, run, systemProgram } from "./tools.ts";

/** A pattern for the name of a Node.js process. Since Node.js 24, that is the name of its main thread. */
export const NODE_PROCESS = "node|.*MainThread";

/** Makes a writable copy of the root file system, and waits in it. */
const MACHINE = String.raw`
set -eu
mount -t tmpfs none "$1"
mkdir "$1/changed" "$1/work" "$1/root"
mount -t overlay overlay -o "lowerdir=/,upperdir=$1/changed,workdir=$1/work" "$1/root"
mount --rbind /dev "$1/root/dev"
mount -t proc proc "$1/root/proc"
ip link set lo up
hostname "$2"
echo 'hosts: files' > "$1/root/etc/nsswitch.conf"
echo 'multi on' > "$1/root/etc/host.conf"
echo '127.0.0.1 localhost' > "$1/root/etc/hosts"
printf '#!/bin/sh\nexec node %s "$@"\n' "$3" > "$1/root/usr/local/bin/cairn"
chmod 755 "$1/root/usr/local/bin/cairn"
# Other users may run the program, too, wherever the repository is.
parent=$3
while [ "$parent" != / ]; do
  parent=$(dirname "$parent")
  chmod o+rx "$1/root$parent"
done
exec chroot "$1/root" sleep infinity
`;

/** Null if this system can have such machines. */
export const whyNoMachines: string | null = obstacle();
export const hasMachines: boolean = whyNoMachines === null;

function obstacle(): string | null {
  if (process.getuid?.() !== 0) return "namespaces need root";
  const missing = ["unshare", "nsenter", "ip"].find((name) => systemProgram(name) === null);
  if (missing !== undefined) return `${missing} is not installed`;
  const { status, stderr } = spawnSync("unshare", ["--net", "--mount", "true"]);
  if (status === 0) return null;
  excuse("namespaces", String(stderr));
  return `namespaces are not available: ${stderr}`;
}

export class Machine {
  readonly name: string;
  readonly #holder: ChildProcess;
  readonly #pid: number;

  constructor(name: string, holder: ChildProcess, pid: number) {
    this.name = name;
    this.#holder = holder;
    this.#pid = pid;
  }

  #words(line: string): string[] {
    const target = ["--target", String(this.#pid), "--mount", "--uts", "--net", "--pid"];
    return [...target, "--root", "bash", "-c", `cd /root\n${line}`];
  }

  /** Runs lines of bash to their end. Throws if any of them fails. */
  run(line: string): string {
    return run("nsenter", this.#words(`set -e\n${line}`), { env: cleanEnvironment() });
  }

  /** Runs a line of bash while the test goes on. */
  start(line: string, env: Readonly<Record<string, string>> = {}): Running {
    return new Running("nsenter", this.#words(`exec ${line}`), { env });
  }

  /** Gives the machine another address. Connections to the old one are dead. */
  setAddress(address: string): void {
    const net = address.includes(":") ? "64 nodad" : "24";
    this.run(`ip address flush dev eth0; ip address add ${address}/${net} dev eth0`);
  }

  /** What all names mean on this machine. A name may have several addresses. */
  setNames(names: readonly (readonly [name: string, address: string])[]): void {
    const lines = [["localhost", "127.0.0.1"], ...names].map(([name, at]) => `${at} ${name}`);
    // A lookup must not see the file half written.
    this.run(
      `cat > /etc/hosts.new <<'END'\n${lines.join("\n")}\nEND\nmv /etc/hosts.new /etc/hosts`,
    );
  }

  end(): void {
    this.#holder.kill("SIGKILL");
  }
}

export class Network {
  readonly #folder = mkdtempSync(path.join(tmpdir(), "cairn-machines-"));
  readonly #machines: Machine[] = [];
  readonly #switch = hold(["--net"], ["sleep", "infinity"]);
  #switchPid = 0;

  async open(): Promise<void> {
    this.#switchPid = await childOf(this.#switch);
    this.#ip("link add hub type bridge");
    this.#ip("link set hub up");
  }

  async add(name: string, address: string): Promise<Machine> {
    const place = path.join(this.#folder, name);
    mkdirSync(place);
    const main = path.join(repository, "dist", "bundle", "command", "main.js");
    const own = ["--net", "--mount", "--uts", "--pid"];
    const holder = hold(own, ["bash", "-c", MACHINE, "machine", place, name, main]);
    const pid = await childOf(holder);
    while (readFileSync(`/proc/${pid}/comm`, "utf8").trim() !== "sleep") await sleep(5);
    const port = `port${this.#machines.length}`;
    this.#ip(`link add ${port} type veth peer name eth0 netns ${pid}`);
    this.#ip(`link set ${port} master hub up`);
    const machine = new Machine(name, holder, pid);
    machine.run("ip link set eth0 up");
    machine.setAddress(address);
    this.#machines.push(machine);
    return machine;
  }

  close(): void {
    for (const machine of this.#machines) machine.end();
    this.#switch.kill("SIGKILL");
    rmSync(this.#folder, { recursive: true, force: true });
  }

  #ip(line: string): void {
    run("nsenter", ["--target", String(this.#switchPid), "--net", "ip", ...line.split(" ")]);
  }
}

/** A network for the tests of one `describe`. */
export function useNetwork(): Network {
  const network = new Network();
  beforeAll(() => network.open());
  afterAll(() => network.close());
  return network;
}

/** Keeps namespaces for as long as the returned process runs. */
function hold(namespaces: readonly string[], command: readonly string[]): ChildProcess {
  const own = [...namespaces, "--fork", "--kill-child"];
  return spawn("unshare", [...own, "--", ...command], { stdio: ["ignore", "ignore", "inherit"] });
}

/** The process that `unshare --fork` has started. */
async function childOf({ pid = 0 }: ChildProcess): Promise<number> {
  for (;;) {
    const file = `/proc/${pid}/task/${pid}/children`;
    if (!existsSync(file)) throw new Error("unshare has ended");
    const child = Number(readFileSync(file, "utf8").trim());
    if (child > 0) return child;
    await sleep(5);
  }
}
