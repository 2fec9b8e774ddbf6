// `cairn test` with real processes. test/suites/interop/crash-testing has the whole sweeps.

import { existsSync, mkdtempSync, readdirSync, readFileSync } from "node:fs";
import path from "node:path";
import { expect, test, vi } from "vitest";
import { startListStore } from "../../testing/list-store.ts";
import { until } from "../../until.ts";
import { cairn, start, useFolder, useProgram } from "./program.ts";

vi.setConfig({ maxConcurrency: 3, testTimeout: 300_000 });
useProgram();
const parent = useFolder();
const SHOP = `'${process.execPath}' '${import.meta.dirname}/crash-shop.mjs'`;
const CHECK = 'n=$(ls "$CAIRN_RUN_DIR/charges" | wc -l); echo "$n charges"; [ $n = 3 ]';

/** Starts the command in a folder of its own, which is also its temporary folder. */
function startTest(
  { setup = `${SHOP} seed`, service = `${SHOP} careful`, check = CHECK },
  ...flags: string[]
) {
  const cwd = mkdtempSync(path.join(parent, "case-"));
  const words = [
    "test",
    "--topic",
    "orders",
    "--setup",
    setup,
    "--service",
    service,
    "--check",
    check,
  ];
  const { child, ended } = start([...words, ...flags], { cwd, env: { TMPDIR: cwd } });
  const file = path.join(cwd, "pids");
  const pids = () => (existsSync(file) ? readFileSync(file, "utf8").split("\n").slice(0, -1) : []);
  return { child, ended, cwd, pids };
}

async function reportOf(...args: Parameters<typeof startTest>) {
  const { code, stdout } = await startTest(...args, "--json").ended;
  return { code, ...JSON.parse(stdout) };
}

function stateOf(pid: string): "frozen" | "running" | "gone" {
  try {
    const state = /\) (\w) /.exec(readFileSync(`/proc/${pid}/stat`, "utf8"))?.[1];
    return state === "Z" ? "gone" : state === "T" ? "frozen" : "running";
  } catch {
    return "gone";
  }
}

test.concurrent("a failure has its story, the program's output, and a flag that repeats it", async () => {
  const service = `${SHOP} careless`;
  const { code, stdout, stderr } = await startTest({ service }, "--kinds", "crash").ended;
  expect(code, stderr).toBe(1);
  expect(stderr).toMatch(/3 marks \(charged\).*cairn: run 1 has failed/s);
  expect(stdout).toMatch(
    /crashes, at the mark "charged" \(#2\).*starts again.*the check fails\s+\| 4 charges/s,
  );
  expect(stdout).toContain("| charged b");
  const [, fault = ""] = /To repeat it, add: --fault '?([^'\n]*)/.exec(stdout) ?? [];
  const again = await reportOf({ service }, "--fault", fault);
  const failures = [{ number: 1, faults: ["crash@mark:charged#2"], check: ["4 charges"] }];
  expect(again).toMatchObject({ code: 1, verdict: "failed", planned: 5, failures });
  expect(readFileSync(`${again.failures[0].folder}/topics/orders.jsonl`, "utf8")).toContain(
    '"value":"c"',
  );
});

test.concurrent("a correct program passes the other faults, and the pass says what has struck", async () => {
  const kinds = ["deploy", "cut-off", "disconnected", "no-answers", "leader-crash"];
  const { ended, cwd } = startTest({}, "--outage", "0.3", "--jobs", "2", "--kinds", ...kinds);
  const { code, stdout, stderr } = await ended;
  expect(code, stdout + stderr).toBe(0);
  expect(stdout).toContain("6 runs passed; 6 faults struck");
  for (const kind of kinds) expect(stdout).toMatch(new RegExp(`\\d ${kind}`));
  expect(stdout).toContain("The test cannot see:");
  expect(readdirSync(cwd)).toEqual([]);
});

test.concurrent("a second instance takes over from a frozen one, whose commit then fails", async () => {
  const { code, stdout } = await startTest(
    {},
    "--fault",
    "pause@before-commit:orders",
    "--tries",
    "1",
  ).ended;
  expect(stdout).toMatch(
    /1 is frozen.*2 commits orders\/0.*1 goes on.*1 fails to commit with UNKNOWN_MEMBER_ID/s,
  );
  expect(code).toBe(0);
});

test.concurrent("an outage of a backend shows a failure that is only logged", async (context) => {
  const { url, close } = await startListStore();
  context.onTestFinished(close);
  const flags = ["--backend", `STORE=${url}`, "--kinds", "disconnected", "--outage", "0.3"];
  const report = await reportOf({ service: `${SHOP} remote` }, ...flags, "--topic", "receipt");
  expect(report).toMatchObject({
    code: 1,
    failures: [{ faults: ["disconnected@before-call:STORE#1"] }],
    warnings: [
      expect.stringContaining("to receipts with acks=1"),
      expect.stringContaining("Nobody has used receipt of --topic"),
    ],
  });
  const [{ story, hints }] = report.failures;
  expect(story.join("\n")).toContain("STORE goes away, just before a call to STORE (#1: GET /)");
  expect(hints[0]).toContain("instance 1 committed offsets of orders after STORE went away");
});

test.concurrent.each([
  [
    "referred",
    {
      code: 64,
      error: {
        message: expect.stringMatching(
          /bypasses --backend STORE.*port \d+ itself.*own address.*directConnection/s,
        ),
      },
    },
  ],
  ["both", { code: 0, warnings: [expect.stringContaining("bypasses --backend STORE in part")] }],
  ["greets", { code: 0, warnings: [] }],
])("a program that learns the address of its backend: %s", async (mode, expected) => {
  const { url, close } = await startListStore();
  await fetch(`${url}/address`, { method: "POST", body: url });
  const flags = ["--backend", `STORE=${url}`, "--fault", "crash@mark:charged#1", "--tries", "1"];
  const report = await reportOf({ service: `${SHOP} ${mode}` }, ...flags).finally(close);
  expect(report, report.error?.message).toMatchObject(expected);
});

test.concurrent.each([
  [["--servce", "a", "--check", "b"], "Did you mean --service?"],
  [["--service", "python", "shop.py", "--check", "b"], "Put a command in quotes"],
  [["--check", "b"], "--service is required"],
])("%j gets a hint", async (words, hint) => {
  const stderr = expect.stringContaining(hint);
  expect(await cairn(["test", ...words])).toMatchObject({ code: 64, stderr });
});

test.concurrent("a slow check does not hide that there is too little work", async () => {
  const service = `touch $CAIRN_RUN_DIR/begun; ${SHOP} seed`;
  const commands = { setup: "true", service, check: "sleep 1; [ -e $CAIRN_RUN_DIR/begun ]" };
  const report = await reportOf(commands, "--fault", "crash@before-append:orders", "--tries", "1");
  expect(report).toMatchObject({ code: 0, warnings: [expect.stringContaining("too little work")] });
});

test.concurrent("a crash loop fails, although the check passes", async () => {
  const report = await reportOf({ service: `${SHOP} brittle` }, "--fault", "crash@mark:charged#3");
  expect(report).toMatchObject({ code: 1, verdict: "failed" });
  expect(report.failures[0].story.at(-1)).toContain("does not stay up, and the check passes");
  expect(report.failures[0].output.at(-1).lines.at(-1)).toBe("duplicate key c");
});

test.concurrent.each([
  ["setup-failed", { setup: "echo no database; exit 2" }, [], "no database"],
  ["check-broken", { check: "./missing" }, [], "exited with 127"],
  ["not-connected", { service: "./missing" }, [], "was not found"],
  ["not-served", { service: `${SHOP} old` }, [], "sends OffsetCommit 1"],
  ["bad-backend", {}, ["--backend", "STORE=1"], "without a call through --backend STORE"],
  ["proves-nothing", { check: "true" }, [], "passes before the program has run"],
  ["proves-nothing", {}, ["--fault", "crash@mark:other", "--tries", "1"], "mark:charged#3"],
  ["not-connected", { service: "cd $CAIRN_RUN_DIR/charges; touch a b c" }, [], "exited with 0"],
  ["state-left", { check: `[ -e done ] || { ${CHECK} && touch done; }` }, [], "an earlier run"],
  // This job does its work only the first time, so no fault is to blame.
  [
    "state-left",
    {
      setup: "true",
      service: `[ -e sent ] || ${SHOP} seed; touch sent`,
      check: "[ -s $CAIRN_RUN_DIR/topics/orders.jsonl ]",
    },
    [],
    "now fails without them",
  ],
])("%s: %j %j", async (code, commands, flags, message) => {
  const error = { code, message: expect.stringContaining(message) };
  expect(await reportOf(commands, ...flags)).toMatchObject({ code: 64, verdict: "invalid", error });
});

test.concurrent("a program that does not connect is started once, and killed", async () => {
  const { ended, pids } = startTest(
    { setup: "true", service: "echo $$ >> pids; exec sleep 300" },
    "--patience",
    "3",
  );
  expect(await ended).toMatchObject({
    code: 64,
    stderr: expect.stringContaining("its usual cluster"),
  });
  expect(pids().map(stateOf)).toEqual(["gone"]);
});

test.concurrent.each(["SIGINT", "SIGKILL"] as const)(
  "%s during a pause leaves no process",
  async (signal) => {
    const setup = `sleep 300 & echo $! >> pids; ${SHOP} seed`;
    const service = `setsid ${SHOP} careful & echo $! >> pids; wait`;
    const { child, ended, cwd, pids } = startTest(
      { setup, service },
      "--fault",
      "pause/200000ms@after-fetch:orders",
    );
    await until(() => pids().map(stateOf).join() === "gone,gone,running,frozen", 200_000);
    child.kill(signal);
    const { code } = await ended;
    await until(() => pids().every((pid) => stateOf(pid) === "gone"));
    if (signal === "SIGINT") expect([code, readdirSync(cwd)]).toEqual([130, ["pids"]]);
  },
);
