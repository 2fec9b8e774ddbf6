// The examples run, and end as they say.

import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";

const root = new URL("../../../", import.meta.url);

test("the counter survives the loss of its leader", () => {
  const program = fileURLToPath(new URL("dist/examples/counter.js", root));
  const printed = execFileSync(process.execPath, [program], { encoding: "utf8", timeout: 60_000 });
  const lines = printed.trim().split("\n");
  expect(lines.map((line) => line.split(",")[0])).toEqual([
    "ada: counter 35",
    "bob: counter 35",
    "cy: counter 35",
  ]);
  expect(lines.filter((line) => line.includes("leader"))).toHaveLength(1);
});
