// `cairn test` with programs of unusual shapes, and with the mistakes of its users.

import { expect, test } from "vitest";
import { PASSED, useShop } from "./shop.ts";

const sweep = useShop();
const WORKER = "env COMMIT=sync ./run 06-seen-in-memory.py --fixed";
const CHATTY = "./run endless-producer.py --chatty";
const check = "./run check.py charges lost twice";
const EVENTS = "./run check.py events lost";
const once = (fault: string) => ["--fault", fault, "--tries", "1"];
const CRASH = once("crash@before-commit:orders#1");
const NO_CRASHES = ["--kinds", "deploy,cut-off,disconnected,no-answers,leader-crash"];
const elsewhere = (command: string) => `CAIRN_RUN_DIR=$TMPDIR ${command}`;

test.for([
  ["never connects", { service: "sleep 600" }, [], "not-connected", "its usual cluster"],
  [
    "exits at once",
    { service: "./run -c 'import no_such_module'" },
    [],
    "not-connected",
    "No module named",
  ],
  [
    "gets no input",
    { setup: "ORDERS=0 ./run seed.py" },
    [],
    "proves-nothing",
    "neither received nor sent",
  ],
  [
    "has a check that demands nothing",
    { check: "true" },
    [],
    "proves-nothing",
    "before the program has run",
  ],
  ["has a mistyped check", { check: "./run chek.py" }, [], "check-broken", "chek.py"],
  [
    "starts at the end",
    { service: "./run no-commits.py --from-end" },
    [],
    "proves-nothing",
    "starts at the end of orders",
  ],
  [
    "has a backend that is down",
    { service: "./run backend.py right" },
    ["--backend", "STORE=http://127.0.0.1:1"],
    "bad-backend",
    "nothing answers at 127.0.0.1:1",
  ],
  [
    "has one port for all runs",
    { service: "./run one-port.py" },
    ["--kinds", "crash"],
    "single-instance",
    "leave out --jobs",
  ],
  [
    "leaves its state",
    {
      setup: elsewhere("./run seed.py || true"),
      service: elsewhere(WORKER),
      check: elsewhere(check),
    },
    ["--jobs", "1"],
    "state-left",
    "an earlier run",
  ],
  [
    "never reaches the fault's topic",
    {},
    once("crash@after-commit:nothing#1"),
    "proves-nothing",
    "no fault has struck",
  ],
  ["never rests", { service: CHATTY, check: EVENTS }, [], "never-rests", "--ignore-topic status"],
  [
    "cannot run twice",
    { service: "./run only-one.py" },
    ["--kinds", "pause"],
    "single-instance",
    "BlockingIOError",
  ],
  // The tool cannot end this one, so the subshell does when the run's folder is gone.
  [
    "becomes a daemon",
    {
      service: `setsid -f sh -c '${WORKER} & while [ -d "$CAIRN_RUN_DIR" ]; do sleep 1; done; kill $!'`,
    },
    CRASH,
    "escaped",
    "still connected",
  ],
] as const)(
  "the test is refused if the program %s",
  async ([, commands, flags, code, text], context) => {
    const result = await sweep(context, { service: WORKER, check, ...commands }, ...flags);
    expect(result).toMatchObject({
      verdict: "invalid",
      error: { code, message: expect.stringContaining(text) },
    });
  },
);

test.for([
  [
    "runs in a shell's pipeline",
    { service: `bash -c 'echo starting; ${WORKER} | cat; echo ended'` },
    ["--kinds", "pause,deploy"],
  ],
  ["leaves its process group", { service: `setsid -w timeout 120 ${WORKER}` }, CRASH],
  ["is a job that ends when idle", { service: "./run idle-job.py" }, NO_CRASHES],
  ["keeps its own offsets", { service: "./run own-offsets.py --fixed" }, []],
  [
    "only sends, and never ends",
    { service: "./run endless-producer.py", check: EVENTS },
    NO_CRASHES,
  ],
  [
    "sends signs of life",
    { service: CHATTY, check: EVENTS },
    ["--ignore-topic", "status", ...once("crash@after-append:events#3")],
  ],
  [
    "uses KIP-848 and three nodes",
    { service: `PROTOCOL=consumer ${WORKER}` },
    ["--nodes", "3", ...NO_CRASHES],
  ],
] as const)("a correct program passes if it %s", async ([, commands, flags], context) => {
  const result = await sweep(context, { check, ...commands }, ...flags);
  expect(result).toMatchObject({ ...PASSED, coverage: { missed: [] } });
});

test.for([
  ["from offsets in a second call", "./run own-offsets.py --marks", []],
  ["that comes late, but before the commit", "./run late-duplicate.py", CRASH],
  [
    "that comes after the commit, with --quiet",
    "COMMIT=sync ./run late-duplicate.py",
    [...CRASH, "--quiet", "6"],
  ],
] as const)("it finds a duplicate %s", async ([, service, flags], context) => {
  const failures = [{ faults: [expect.any(String)], check: [expect.stringContaining("repeated")] }];
  expect(await sweep(context, { service, check }, ...flags)).toMatchObject({
    verdict: "failed",
    failures,
  });
});

test("a pass warns of a group that never commits, and of runs that had no time", async (context) => {
  const commands = { service: "./run no-commits.py", check };
  const result = await sweep(context, commands, "--kinds", "crash", "--time-limit", "1");
  const warnings = [/The group shop has committed no offset/, /has ended before \d+ of its/];
  expect(result).toMatchObject({ ...PASSED, runs: [{ number: 1 }] });
  for (const warning of warnings) expect(result.warnings.join()).toMatch(warning);
});

test("it waits for a timer that it has seen in the first run", async (context) => {
  const commands = { service: "COMMIT=sync ./run timed-relay.py", check: `${EVENTS} twice` };
  const { failures } = await sweep(
    context,
    commands,
    "--fault",
    "crash@after-append:events#12",
    "--jobs",
    "1",
  );
  expect(failures).toMatchObject([{ check: [expect.stringContaining("repeated")] }]);
});

test("a duplicate after the silence escapes, and the pass names that limit", async (context) => {
  const service = "COMMIT=sync LATE_S=600 ./run late-duplicate.py";
  const result = await sweep(context, { service, check }, ...CRASH);
  expect(result).toMatchObject(PASSED);
  expect(result.unseen.join()).toMatch(/effects after a silence of .* \(--quiet\)/);
});
