// scripts/codecs.mjs refuses what it cannot translate. all-messages.test.ts checks what it writes.

import { spawnSync } from "node:child_process";
import { expect, test } from "vitest";

const SCRIPT = "../../../scripts/codecs.mjs";
const { generate } = (await import(SCRIPT)) as { generate(sources: string[]): unknown };

const service = (comment: string) =>
  `message A {}\nservice S {\n${comment}\nrpc M(A) returns (A);\n}`;
const message = (field: string) => `message A {\n${field}\n}`;

test.each([
  ["p.S.M: say which right it needs", service("// @route any")],
  ["p.S.M: say which right it needs", service("// @needs root\n// @route any")],
  ["p.S.M: say where it is sent", service("// @needs admin")],
  ["p.S.M: @need has no use here", service("// @need admin")],
  ["p.A.a: @max has no use here", message("// @max 3\nstring a = 1;")],
  ["p.A.a: @max needs a number", message("// @max many\nrepeated string a = 1;")],
  ["p.A.a: int64 is not supported", message("int64 a = 1;")],
  ["p.A.a: src/api/proto/message.ts has no packed lists", message("repeated uint32 a = 1;")],
  ["p.A.a: a map holds strings", message("map<string, bool> a = 1;")],
  ["p.A: a message with a oneof cannot", message("oneof o { bool a = 1; }\nbool b = 2;")],
  ["p.E: its values must be numbered", `enum E { E_A = 0; E_B = 2; }\n${message("E a = 1;")}`],
  ["p.Record: a generated message cannot", `message Record {}\n${message("Record a = 1;")}`],
])("a .proto file is refused with: %s", (problem, text) => {
  expect(() => generate([`syntax = "proto3";\npackage p;\n${text}`])).toThrow(problem);
});

test("the generated files are current", () => {
  const run = spawnSync(process.execPath, ["scripts/codecs.mjs", "--check"], { encoding: "utf8" });
  expect([run.status, run.stderr]).toEqual([0, ""]);
});
