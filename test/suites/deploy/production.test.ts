// The commands of docs/operate/production.md and docs/operate/runbooks.md, on three machines and an operator's computer.

import { readFileSync } from "node:fs";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { quoted } from "../../../src/core/base/encoding/shell-word.ts";
import { repository, useProgram } from "../e2e/program.ts";
import { requireDriver } from "../interop/kafka/cluster.ts";
import { type Machine, Network, whyNoMachines } from "./machines.ts";
import { serveBucketOn, type } from "./operator.ts";
import { blocksOf } from "./page.ts";
import { deployFolder, fetchTool } from "./tools.ts";

useProgram();
const PAGE = "docs/operate/production.md";
const RUNBOOKS = "docs/operate/runbooks.md";
const unit = readFileSync(path.join(deployFolder, "systemd", "cairn.service"), "utf8");
const command = /^ExecStart=(.*)$/m.exec(unit)?.[1] ?? "";
/** In place of `npm install`, which needs a registry. */
const INSTALL = `ln -sfn ${repository} "$(npm root --global)/cairnlog"`;

/** These machines have no data disk. test/suites/machine runs all steps under systemd. */
const [install = "", , unpack = "", start = ""] = blocksOf("On each machine", PAGE);

/** In place of npm, which needs a registry, and of systemd. The agent gets none of the operator's variables. */
const STAND_INS = `npm() { if [ $1 = install ]; then ${INSTALL}; else command npm "$@"; fi; }
systemctl() {
  case $1 in
    enable)
      rm -f /root/log
      env -i PATH="$PATH" AWS_EC2_METADATA_DISABLED=true setpriv --reuid cairn --regid cairn --clear-groups ${command} &> /root/log &
      echo $! > /root/pid
      until grep -qs '"serving"' /root/log; do kill -0 $! || { cat /root/log; return 1; }; sleep 0.2; done ;;
    stop)
      kill $(< /root/pid)
      while [ -e /proc/$(< /root/pid)/exe ]; do sleep 0.2; done ;;
  esac
}`;

/** Copies the machine's bundle to it, and runs these steps there. */
function setUp(machine: Machine, operator: Machine, ...steps: string[]): Promise<string> {
  const archive = `${machine.name}.tar`;
  machine.run(`echo ${operator.run(`base64 -w0 cluster/${archive}`)} | base64 -d > ${archive}`);
  return type(machine, STAND_INS, ...steps);
}

function lose(machine: Machine): void {
  machine.run("kill -KILL $(< pid); rm -r /etc/cairn /var/lib/cairn");
}

/** Deletes `orders` twice, and follows the runbook. Later steps find the topic and its rules. */
async function copyTopicBack(run: (...blocks: string[]) => Promise<string>): Promise<void> {
  const [restore = ""] = blocksOf("A topic was deleted", RUNBOOKS);
  const accident = "before=$(date -u +%FT%T.%3NZ); cairn topics delete orders --yes";
  const atThatTime = restore.replace("2026-01-31T12:00:00Z", '"$before"');
  const records = () => run("cairn consume --topic orders | sort");
  // The members free the space of the only topic at once.
  await run(accident, "sleep 10", atThatTime);
  expect(await records()).toBe("hello\n");

  // Another topic keeps the segment, so a record that is in no backup yet comes back, too.
  const backUp = "cairn backup --config-file cairn.yaml";
  await run("cairn topics create audit; echo kept | cairn produce --topic audit", backUp);
  await run("echo late | cairn produce --topic orders", accident, atThatTime, backUp);
  expect(await records()).toBe("hello\nlate\n");
}

test("three empty machines become a cluster without a finding, and again after each loss", {
  timeout: 1_800_000,
}, async ({ skip }) => {
  if (whyNoMachines !== null) skip(whyNoMachines);
  const usr = path.join(requireDriver("kcat", skip), "../../../root/usr");
  const promtool = fetchTool("path", "prometheus", "promtool") ?? skip("promtool is missing");
  const network = new Network();
  onTestFinished(() => network.close());
  await network.open();
  const operator = await network.add("operator", "10.0.0.9");
  await serveBucketOn(operator);
  operator.run(`${INSTALL}; mkdir cluster`);
  const prelude = `cd cluster
    kcat() { LD_LIBRARY_PATH=${usr}/lib/$(uname -m)-linux-gnu ${usr}/bin/kcat "$@"; }
    promtool() { ${promtool} "$@"; }`;
  const step = (heading: string) => type(operator, prelude, ...blocksOf(heading, PAGE));

  await step("1. Write the secrets and settings");
  const add = (n: number) => network.add(`n${n}`, `10.0.0.${n}`);
  const machines = [await add(1), await add(2), await add(3)] as const;
  const [n1, n2, n3] = machines;
  for (const machine of machines) await setUp(machine, operator, install, unpack, start);
  expect(await step("2. Add a topic and a user")).toMatch(/^hello$/m);
  expect(await step("3. Set up alerts")).toMatch(/\d\d rules found/);
  const scrape = `node -e 'fetch("http://" + process.argv[1] + "/metrics").then((r) => r.text()).then(console.log)'`;
  const metrics = await type(
    operator,
    `grep -o '10[0-9.:]*' cluster/prometheus.yml | xargs -n1 ${scrape}`,
  );
  expect(metrics.match(/^cairn_node_knows_leader 1$/gm)).toHaveLength(3);
  expect(await step("4. Check the cluster")).toMatch(/^orders +3 +1 .*^no faults/ms);

  const doctorSays = (text: string) =>
    expect
      .poll(() => type(operator, prelude, "cairn doctor || true"), {
        timeout: 150_000,
        interval: 5000,
      })
      .toContain(text);
  const CONTENT = "no faults, no warnings";

  await copyTopicBack((...blocks) => type(operator, prelude, ...blocks));

  // A lost machine comes back by the same steps.
  lose(n3);
  await doctorSays("[member-unreachable]");
  await setUp(n3, operator, install, unpack, start);
  await step("Renew the certificates");
  for (const machine of machines) await setUp(machine, operator, unpack);
  await doctorSays(CONTENT);

  const [canStop = "", wait = ""] = blocksOf("Restart a member", PAGE);
  await type(operator, prelude, canStop);
  await type(n1, STAND_INS, "systemctl stop", start);
  await type(operator, prelude, wait);

  const startNewCluster = async (value: string): Promise<string> => {
    for (const machine of machines) await type(machine, STAND_INS, start);
    await type(operator, prelude, ...blocksOf("Start the new cluster", RUNBOOKS));
    await doctorSays(CONTENT);
    expect(machines.map((machine) => machine.run("cat log")).join()).toContain('"backup-stored"');
    const produce = `echo ${value} | cairn produce --topic orders --user shop --password-file shop.password > /dev/null`;
    return type(
      operator,
      prelude,
      produce,
      "kcat -F kcat.conf -b 10.0.0.1:9092 -C -t orders -e | sort",
    );
  };

  machines.forEach(lose);
  for (const machine of machines) await setUp(machine, operator, install, unpack);
  await type(n1, ...blocksOf("All machines are lost", RUNBOOKS));
  expect(await startNewCluster("restored")).toBe("hello\nlate\nrestored\n");

  [n2, n3].forEach(lose);
  // `script` gives the question a terminal.
  const recover = `set -e\n${STAND_INS}\n${blocksOf("The majority is lost", RUNBOOKS)}`;
  expect(
    await type(n1, `echo yes | SHELL=/bin/bash script -qec ${quoted(recover)} /dev/null`),
  ).toContain("users (shop)");
  for (const machine of [n2, n3]) await setUp(machine, operator, install, unpack);
  expect(await startNewCluster("survived")).toBe("hello\nlate\nrestored\nsurvived\n");

  const tried = await type(operator, prelude, ...blocksOf("4. Check the cluster", PAGE));
  expect(tried).toMatch(/^orders +3 +4 /m);

  // Mistakes that need a bucket, or another user, to show.
  await type(n3, STAND_INS, "systemctl stop; chown root /var/lib/cairn/*.store");
  expect(await type(n3, `! runuser -u cairn -- ${command} --check 2>&1`)).toContain("chown -R");
  n3.run(
    "chown -R cairn /var/lib/cairn; sed -i 's|vault/cairn|vault/other|' /etc/cairn/cairn.yaml",
  );
  await type(n3, STAND_INS, start);
  n2.run("echo wrong | tee /etc/cairn/s3/*");
  for (const code of ["backup-paths-differ", "backup-path-unreadable"])
    await doctorSays(`[${code}]`);
});
