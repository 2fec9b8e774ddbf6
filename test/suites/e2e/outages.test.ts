// Real outages of three agents. In each, the doctor's first line must be the cause, and its only fault.

import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { beforeAll, expect, onTestFinished, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { fetchTool, run } from "../deploy/tools.ts";
import { cairn, mainFile, Running, start, useFolder, useProgram } from "./program.ts";

useProgram();
const folder = useFolder();
const canMount = spawnSync("unshare", ["-rm", "mount", "-t", "tmpfs", "none", folder]).status === 0;
/** OpenSSL does not ask `Date` for the time. */
const faketime = fetchTool("apart", "libfaketime", "faketime");
const libfaketime = faketime
  ? run(faketime, ["-m", "-f", "+0", "printenv", "LD_PRELOAD"]).trim()
  : "";
beforeAll(async () => {
  await cairn("certs cluster n1=127.0.0.1 n2=127.0.0.1 n3=127.0.0.1".split(" "), { cwd: folder });
});

class Cluster {
  readonly cwd = mkdtempSync(path.join(folder, "cluster-"));
  readonly agents = new Map<string, Running>();
  readonly addresses: readonly string[];

  constructor(ports: readonly number[]) {
    this.addresses = ports.map((port) => `127.0.0.1:${port}`);
  }

  at(name: string): string {
    return path.join(this.cwd, name);
  }

  /** `dir` begins with the node's name. */
  wordsOf(dir: string, addresses = this.addresses): string[] {
    const peers = addresses.slice(0, 3).map((address, at) => `n${at + 1}=${address}`);
    return `agent --node-name ${dir.slice(0, 2)} --data-dir ${dir} --certs-dir ../certs --peers ${peers} --segment-bytes 64K`.split(
      " ",
    );
  }

  async start(dir: string, words = this.wordsOf(dir), env = {}): Promise<void> {
    await this.#add(dir, start(words, { cwd: this.cwd, env }));
  }

  /** Only the agent has this mount, so it ends with the agent. */
  async startOnSmallDisk(dir: string): Promise<void> {
    mkdirSync(this.at(dir));
    const script = `mount -t tmpfs -o size=96m,nr_inodes=200 none ${dir} && exec "$@"`;
    const words = [
      "-rm",
      "sh",
      "-c",
      script,
      "sh",
      process.execPath,
      mainFile,
      ...this.wordsOf(dir),
    ];
    await this.#add(dir, new Running("unshare", words, { cwd: this.cwd }));
  }

  async #add(dir: string, agent: Running): Promise<void> {
    this.agents.set(dir, agent);
    await agent.says(/"serving"/);
  }

  /** Runs the script on the small disk until that refuses more, and then gives the agent work. */
  async exhaust(dir: string, script: string): Promise<void> {
    execFileSync("sh", ["-c", `${script}; true`], {
      cwd: `/proc/${this.agents.get(dir)?.child.pid}/cwd/${dir}`,
      stdio: "ignore",
    });
    await this.produce();
  }

  async produce(): Promise<void> {
    for (const _ of [1, 2]) await this.succeeds("produce", `${"x".repeat(100_000)}\n`);
  }

  async kill(...dirs: string[]): Promise<void> {
    for (const dir of dirs) this.agents.get(dir)?.child.kill("SIGKILL");
    for (const dir of dirs) await this.agents.get(dir)?.ended;
  }

  ask(line: string, input = "") {
    return cairn(`${line} --certs-dir ../certs --addr ${this.addresses.slice(0, 3)}`.split(" "), {
      cwd: this.cwd,
      input,
    });
  }

  async succeeds(line: string, input = ""): Promise<void> {
    await expect.poll(() => this.ask(line, input), { interval: 500 }).toMatchObject({ code: 0 });
  }
}

interface Outage {
  readonly name: string;
  readonly hasSmallDisk?: true;
  readonly needsFaketime?: true;
  readonly strike: (cluster: Cluster) => Promise<unknown>;
  /** Matches the first line and its remedy. */
  readonly cause: RegExp;
  readonly faults?: number;
}

const OUTAGES: readonly Outage[] = [
  {
    name: "a failed disk",
    async strike(cluster) {
      for (const file of readdirSync(cluster.at("n2")))
        rmSync(cluster.at(`n2/${file}`), { recursive: true, force: true });
      await cluster.produce();
    },
    cause: /n2: its disk has failed.*: .+ \[disk-failed]\n.*keep its directory/,
  },
  {
    name: "a full disk",
    hasSmallDisk: true,
    strike: (cluster) => cluster.exhaust("n2", "cat /dev/zero > .other"),
    cause: /n2: .*\[disk-(nearly-)?full]\n.*add space/,
  },
  {
    name: "a disk without inodes",
    hasSmallDisk: true,
    strike: (cluster) => cluster.exhaust("n2", "touch $(seq -f .other%g 200)"),
    cause: /n2: .*\[no-inodes]\n.*df -i/,
  },
  {
    name: "a clock by which the certificates end soon",
    async strike(cluster) {
      writeFileSync(
        cluster.at("clock.cjs"),
        "const { now } = Date; Date.now = () => now() + 360 * 86_400_000;",
      );
      await cluster.kill("n2");
      await cluster.start("n2", undefined, { NODE_OPTIONS: "--require ./clock.cjs" });
    },
    cause: /n2: .*\[clock-wrong]\n.*NTP/,
  },
  {
    name: "a clock before all certificates",
    needsFaketime: true,
    async strike(cluster) {
      await cluster.kill("n2");
      await cluster.start("n2", undefined, {
        LD_PRELOAD: libfaketime,
        FAKETIME: "-2d",
        FAKETIME_DONT_FAKE_MONOTONIC: "1",
      });
      await cluster.agents.get("n2")?.says(/CERT_NOT_YET_VALID.*this machine's clock/);
    },
    cause: /n2: .*\[certificate-refused]\n.*check its machine's clock/,
  },
  {
    name: "a lost majority",
    strike: (cluster) => cluster.kill("n2", "n3"),
    cause: /n2, n3: .*\[majority-lost]\n.*bring them back.*only if.*cairn recover/,
  },
  {
    name: "old machines that return after a recovery",
    async strike(cluster) {
      await cluster.kill("n1", "n2", "n3");
      renameSync(cluster.at("n1"), cluster.at("old"));
      expect(await cairn("recover old --into n1 --yes".split(" "), cluster)).toMatchObject({
        code: 0,
      });
      await Promise.all(["n1", "n2", "n3"].map((name) => cluster.start(name)));
    },
    cause: /.*older one still runs on n2 at \S+, n3 at .*\[clusters-differ]\n.*stop and disable/,
  },
  {
    name: "a clone",
    async strike(cluster) {
      await cluster.kill("n2");
      execFileSync("cp", ["-a", "n2", "n2-clone"], { cwd: cluster.cwd });
      await cluster.start("n2");
      await cluster.start(
        "n2-clone",
        cluster.wordsOf("n2-clone", cluster.addresses.with(1, `${cluster.addresses[3]}`)),
      );
    },
    cause: /n2: .*\[member-runs-twice]\n.*stop the clone/,
  },
  {
    name: "removed members that still run",
    async strike(cluster) {
      for (const name of ["n3", "n2"]) await cluster.succeeds(`admin remove ${name} --yes`);
    },
    cause: /n[23]: .*\[not-a-member]\n.*stop and disable/,
    faults: 2,
  },
];

test.for(OUTAGES)(
  "$name",
  { timeout: 240_000 },
  async ({ hasSmallDisk, needsFaketime, strike, cause, faults = 1 }, { skip }) => {
    if (hasSmallDisk && !canMount) skip("it needs user namespaces");
    if (needsFaketime && libfaketime === "") skip("it needs faketime");
    const cluster = new Cluster(await findFreePorts(4));
    onTestFinished(() => cluster.kill(...cluster.agents.keys()));
    await Promise.all([
      cluster.start("n1"),
      hasSmallDisk ? cluster.startOnSmallDisk("n2") : cluster.start("n2"),
      cluster.start("n3"),
    ]);
    await cluster.succeeds("doctor");
    await strike(cluster);
    const outputs: string[] = [];
    const doctor = async () => {
      outputs.push((await cluster.ask("doctor")).stdout);
      return outputs.at(-1);
    };
    await expect
      .poll(doctor, { interval: 1000 })
      .toMatch(new RegExp(`^fault: ${cause.source}[^]*\\n${faults} faults?,`));
    // The way to that verdict must be safe, too.
    expect(outputs.join("")).not.toMatch(
      /remedy:.*(remove it|admin remove)|n1: it cannot be reached/,
    );
  },
);
