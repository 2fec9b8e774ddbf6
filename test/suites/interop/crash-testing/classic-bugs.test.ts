// `cairn test` finds the classic bugs in Python, Java and Go, and passes their corrections.

import path from "node:path";
import { describe, expect, type TestContext, test } from "vitest";
import { repository } from "../../e2e/program.ts";
import { requireDriver } from "../kafka/cluster.ts";
import { type Commands, PASSED, useShop } from "./shop.ts";

const sweep = useShop();

async function expectFound(
  context: TestContext,
  commands: Commands,
  complaint: string,
): Promise<void> {
  const { verdict, failures, error } = await sweep(context, commands);
  expect(verdict, error?.message).toBe("failed");
  expect(failures[0]?.faults).not.toEqual([]);
  expect(failures[0]?.check.join()).toContain(complaint);
}

describe.each([
  ["python", "01-missing-await.py", "charges lost", "lost"],
  ["python", "02-seen-before-charge.py", "charges lost", "lost"],
  ["python", "03-no-transaction.py", "events lost twice", "repeated"],
  ["python", "04-sends-again.py", "events twice", "repeated"],
  ["python", "05-no-fencing.py", "charges lost twice", "repeated"],
  ["python", "06-seen-in-memory.py", "charges lost twice", "repeated"],
  ["python", "07-no-outbox.py", "events lost", "lost"],
  ["python", "08-failure-only-logged.py --impatient", "events lost", "lost"],
  ["python", "09-late-write.py", "rows", "went back"],
  ["python", "10-stale-cache.py --marks", "rows", "were counted as"],
  ["java", "missing-await", "files lost", "lost"],
  ["java", "copy", "events lost twice", "repeated"],
  ["go", "seen-before-charge", "files lost", "lost"],
  ["go", "no-fencing", "files lost twice", "repeated"],
])("%s %s", (language, program, rules, complaint) => {
  const commandsOf = ({ skip }: TestContext, flag = ""): Commands => ({
    service: `'${requireDriver(`shop-${language}`, skip)}' ${program} ${flag}`,
    check: `./run check.py ${rules}`,
  });

  test("fails", (context) => expectFound(context, commandsOf(context), complaint));

  test("passes when corrected", async (context) => {
    expect(await sweep(context, commandsOf(context, "--fixed"))).toMatchObject(PASSED);
  });
});

describe("the manual's plain loop", () => {
  const python = (file: string) => `./run '${path.join(repository, "examples/plain-loop", file)}'`;
  const commandsOf = (file: string) => ({
    setup: python("seed.py"),
    service: python(file),
    check: python("check.py"),
  });

  test("fails", (context) => expectFound(context, commandsOf("shop.py"), "never charged"));

  test("passes when corrected", async (context) => {
    expect(await sweep(context, commandsOf("shop_fixed.py"))).toMatchObject(PASSED);
  });
});

test.for([
  ["02-seen-before-charge.py", "crash@mark:write#4"],
  ["05-no-fencing.py", "pause@mark:write#3"],
  ["11-default-loop.py", "pause/20000ms@mark:write#3 crash@after-commit:orders#1"],
] as const)("with a mark, %s fails each time at %s", async ([program, faults], context) => {
  const commands = {
    service: `./run ${program} --marks`,
    check: "./run check.py charges lost twice",
  };
  const { runs } = await sweep(
    context,
    commands,
    "--tries",
    "4",
    "--keep-going",
    "--fault",
    ...faults.split(" "),
  );
  expect(runs.map(({ verdict }) => verdict)).toEqual(["failed", "failed", "failed", "failed"]);
});
