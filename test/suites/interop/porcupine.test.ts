// Porcupine, a checker in Go that shares no code with Cairn, judges a history of the key-value example.

import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { recordKeyCalls } from "../examples/key-value-history.ts";

const cwd = new URL("porcupine", import.meta.url);
const judge = (calls: object[]) =>
  execFileSync("go", ["run", "."], { cwd, input: JSON.stringify(calls), encoding: "utf8" });

test("it accepts the calls through kills and an added member", { timeout: 600_000 }, async () => {
  const calls = await recordKeyCalls();
  expect(calls.length).toBeGreaterThan(2000);
  expect(judge(calls)).toBe("Ok\n");

  const stale = calls.findLastIndex(({ input }) => input.op === "get");
  expect(judge(calls.map((call, nth) => (nth === stale ? { ...call, result: "" } : call)))).toBe(
    "Illegal\n",
  );
});
