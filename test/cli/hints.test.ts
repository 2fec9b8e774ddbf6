// Commands that are printed for the user to type next.

import { describe, expect, test } from "vitest";
import { hintOf, programName, quoted, withProgramName } from "../../src/cli/hints.ts";
import { describeNextSteps } from "../../src/cli/storage/next-steps.ts";

test.each([
  ["/usr/local/bin/cairn", {}, "cairn"],
  ["/home/a/.npm/_npx/1/node_modules/.bin/cairnlog", { npm_command: "exec" }, "npx cairnlog"],
  ["/home/a/cairn/dist/src/main.js", { npm_command: "run-script" }, "npx cairn"],
])("the program that was called as %s is %s %s", (file, environment, name) => {
  expect(programName(file, environment)).toBe(name);
});

test("a hint has the flags that select the cluster, and no others", () => {
  const flags = { addr: "n1:8400,n2:8400", certsDir: "my certs", json: true };
  expect(hintOf("consume", flags)).toMatch(
    / consume --addr n1:8400,n2:8400 --certs-dir 'my certs'$/,
  );
});

test("an argument is quoted if a shell would split it", () => {
  expect(["data/n1", "a b", "it's", ""].map(quoted)).toEqual([
    "data/n1",
    "'a b'",
    "'it'\\''s'",
    "''",
  ]);
});

describe("how to start a cluster of one", () => {
  test("contains its address if the log has one", () => {
    const steps = (address: string) =>
      describeNextSteps({
        name: "n1",
        address,
        directory: "d",
        storeFlags: "",
        isSuspended: false,
      });
    expect(steps("10.0.0.1:8400").join("\n")).toContain("--peers n1=10.0.0.1:8400 ");
    expect(steps("").join("\n")).toContain("--rpc-port PORT ");
  });
});

test("examples of --help have the program's own name", () => {
  const text =
    "Usage: cairn certs\n\nExample:\n  cairn certs init && cairn certs node n1 # cairn\n";
  expect(withProgramName(text, "npx cairnlog")).toBe(
    "Usage: cairn certs\n\nExample:\n  npx cairnlog certs init && npx cairnlog certs node n1 # cairn\n",
  );
});
