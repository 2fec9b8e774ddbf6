// `cairn doctor` on three real agents, each with its own copy of all files.

import { appendFileSync, chmodSync, cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { beforeAll, expect, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { keyOfFinding } from "../../../src/core/base/problems.ts";
import { cairn, type Running, start, useFolder, useProgram } from "./program.ts";

useProgram();
const cwd = useFolder();
const ports = await findFreePorts(8);
const at = (name: string): string => path.join(cwd, name);
const run = (line: string) => cairn(line.split(" "), { cwd, input: "secret" });
const ask = (line: string) => run(`${line} --addr 127.0.0.1:${ports[0]} --certs-dir files`);
const agents: Running[] = [];
const SLOW = { timeout: 180_000 };

async function startAgent(n: number, more: string[] = [], env = {}): Promise<void> {
  const line = `agent --config-file cairn.yaml --node-name n${n} --kafka-addr 127.0.0.1:${ports[2 + n]}`;
  agents[n] = start([...line.split(" "), ...more], { cwd: at(`n${n}`), env });
  await agents[n].says(/"serving"/);
}

/** Waits until the metrics of n1 have exactly these findings. */
async function untilFound(...codes: string[]): Promise<void> {
  const found = async () => {
    const text = await (await fetch(`http://127.0.0.1:${ports[6]}/metrics`)).text();
    return (
      [...text.matchAll(/^cairn_finding\{finding="(.*?)".* 1$/gm)]
        .map(([, code]) => code)
        // It depends on the machine.
        .filter((code) => code !== "few-descriptors")
        .sort()
    );
  };
  await expect
    .poll(found, { timeout: 40_000, interval: 500 })
    .toEqual([...codes, "no-backup", "data-dir-temporary", "authority-key-on-node"].sort());
}

beforeAll(async () => {
  await run("certs cluster n1=127.0.0.1 n2=127.0.0.1 n3=127.0.0.1 --dir files");
  await run("certs node n3 --host 127.0.0.1 --dir files --renew --days 365");
  await run("certs client root --dir files --renew --days 365");
  await run("users add ann --file files/users.txt");
  writeFileSync(
    at("files/policy.csv"),
    "p, root, *, admin\np, root, *, grant\np, ann, *, consume\n",
  );
  writeFileSync(at("files/keys"), `${"1".repeat(64)}\n`, { mode: 0o600 });
  const settings = [
    `peers: ${[1, 2, 3].map((n) => `n${n}=127.0.0.1:${ports[n - 1]}`)}`,
    "data-dir: data\ncerts-dir: .\nacl-policy-file: policy.csv\nkafka-users-file: users.txt",
    `offload-to: ${at("store")}\noffload-key-file: keys\n`,
  ];
  writeFileSync(at("files/cairn.yaml"), settings.join("\n"));
  for (const n of [1, 2, 3]) cpSync(at("files"), at(`n${n}`), { recursive: true });
  writeFileSync(
    at("n3/policy.csv"),
    "# The same rules.\r\np,ann,*,consume\r\np,root,*,grant\r\np,root,*,admin",
  );
  await Promise.all([
    startAgent(1, ["--metrics-addr", `127.0.0.1:${ports[6]}`]),
    startAgent(2),
    startAgent(3),
  ]);
}, SLOW.timeout);

test("warnings leave the exit code at 0", SLOW, async () => {
  await ask("topics create orders");
  await ask("topics create prices --cleanup compact");
  await untilFound("no-retention");
  expect((await ask("doctor")).stdout).toContain("without a limit: orders [no-retention]");
  expect(await ask("settings set topic-retention-ms=7d --yes")).toMatchObject({ code: 0 });
  await untilFound();
  expect(await ask("doctor")).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/remedy: .*\nno faults, \d+ warnings\n$/),
  });
});

test("files that would stop a start are found at once, without their content", SLOW, async () => {
  appendFileSync(at("n2/cairn.yaml"), "mistyped: 1\n");
  appendFileSync(at("n2/policy.csv"), "p, bob, *, mistyped\n");
  rmSync(at("n2/n2-key.pem"));
  const { code, stdout } = await ask("doctor");
  expect(stdout).toContain(
    "n2: it would not start again: config-file, server certificate, peer certificate, access rules",
  );
  expect(stdout).not.toContain("mistyped");
  expect(code).toBe(1);
  cpSync(at("files"), at("n2"), { recursive: true });
  await untilFound();
});

test(
  "files that reach one member show on another, until they are the same again",
  SLOW,
  async () => {
    await run("users add ann --file n2/users.txt --replace");
    await run("certs init --dir other");
    appendFileSync(at("n2/ca.pem"), readFileSync(at("other/ca.pem")));
    appendFileSync(at("n2/policy.csv"), "p, bob, *, produce\n");
    appendFileSync(at("n2/keys"), "2".repeat(64));
    await untilFound("rules-differ", "users-differ", "authorities-differ", "offload-keys-differ");
    const { code, stdout } = await ask("status");
    expect(stdout.match(/different access rules: n1, n3 versus n2.*; copy/g)).toHaveLength(1);
    expect(code).toBe(0);
    cpSync(at("files"), at("n2"), { recursive: true });
    await untilFound();
  },
);

test("an edited configuration is judged before the restart", SLOW, async () => {
  appendFileSync(at("n2/cairn.yaml"), "password-login: true\ntopic-retention-ms: 1d\n");
  await untilFound("listeners-differ", "restart-needed", "setting-ignored");
  cpSync(at("files/cairn.yaml"), at("n2/cairn.yaml"));
});

test("a user of the log is added to a file", SLOW, async () => {
  await ask("access enable");
  await ask("access add-user bob");
  await run("users add bob --file n1/users.txt");
  await untilFound("users-differ", "user-doubled");
  cpSync(at("files/users.txt"), at("n1/users.txt"));
  await untilFound();
});

test("likely mistakes are warned of, until they are corrected", SLOW, async () => {
  await ask("access allow carl --producer --topic orders");
  await ask("topics create scans --record-bytes-max 16M");
  chmodSync(at("n2/n2-key.pem"), 0o644);
  const settings = readFileSync(at("n2/cairn.yaml"), "utf8").replace(
    "n3=127.0.0.1",
    "n3=127.0.0.3",
  );
  writeFileSync(at("n2/cairn.yaml"), settings);
  await untilFound(
    "rules-without-user",
    "reserve-too-small",
    "keys-readable",
    "peers-differ",
    "restart-needed",
  );
  // Another member than n1 sees the certificate.
  await run("certs client carl --dir files");
  await run(`members --as carl --addr 127.0.0.1:${ports[1]} --certs-dir files`);
  await ask("topics delete scans --yes");
  chmodSync(at("n2/n2-key.pem"), 0o640);
  cpSync(at("files/cairn.yaml"), at("n2/cairn.yaml"));
  await untilFound();
});

test("a member is down, and returns with wrong settings and a wrong clock", SLOW, async () => {
  const restart = async (more: string[], env = {}) => {
    agents[3]?.child.kill();
    await agents[3]?.ended;
    await untilFound("member-unreachable");
    await startAgent(3, more, env);
  };
  await restart([
    "--kafka-advertised-addr",
    `127.0.0.1:${ports[3]}`,
    "--offload-to",
    at("elsewhere"),
    "--password-login",
    "--retention-ms=5000",
    "--topic-retention-bytes=1GiB",
  ]);
  await untilFound(
    "address-shared",
    "store-differs",
    "listeners-differ",
    "record-limits-differ",
    "setting-pending",
  );
  // By this clock, its certificate has two weeks left.
  writeFileSync(
    at("clock.cjs"),
    "const { now } = Date; Date.now = () => now() + 350 * 86_400_000;",
  );
  await restart(["--kafka-advertised-addr", `127.0.0.9:${ports[7]}`], {
    NODE_OPTIONS: `--require ${at("clock.cjs")}`,
  });
  const codes = ["address-not-in-certificate", "certificate-ends", "clock-wrong"];
  await untilFound(...codes);
  // A member that stands still at first is waited for. The command's own certificate ends, too.
  agents[3]?.child.kill("SIGSTOP");
  const line = `doctor --json --addr 127.0.0.1:${ports[2]} --certs-dir files`;
  const doctor = start(line.split(" "), {
    cwd,
    env: { NODE_OPTIONS: `--require ${at("clock.cjs")}` },
  });
  await doctor.says(/s more/).finally(() => agents[3]?.child.kill("SIGCONT"));
  const { findings } = JSON.parse((await doctor.ended).stdout);
  expect(findings).toContainEqual(expect.objectContaining({ code: "client-certificate-ends" }));
  expect(findings.map(keyOfFinding)).toEqual(
    expect.arrayContaining([...codes, "listener-unreachable"].map((code) => `${code} n3`)),
  );
});
