// Null values and the records' own times through the commands: produce, mirror and consume.

import path from "node:path";
import { expect, test } from "vitest";
import { cairn, start, useFolder, useProgram } from "./program.ts";

useProgram();
const [source, target, third] = [useFolder(true), useFolder(true), useFolder(true)];
const profileOf = (folder: string) => path.join(folder, ".cairn", "profile.yaml");

test("a mirror keeps null values, empty values and the producer's times", async () => {
  await Promise.all([source, target].map((cwd) => start(["dev"], { cwd }).says(/empty log/)));
  const records = [
    { key: "a", value: "", isNull: true, createdMs: 0 },
    {
      key: "b",
      value: "",
      isNull: false,
      createdMs: 7,
      headers: [{ name: "h", value: "", isNull: true }],
    },
  ];
  const input = records.map((record) => `${JSON.stringify(record)}\n`).join("");
  expect(await cairn(["produce", "--from-json"], { cwd: source, input })).toMatchObject({
    code: 0,
  });
  const sides = ["--from-profile", profileOf(source), "--to-profile", profileOf(target)];
  expect(await cairn(["mirror", ...sides, "--topics", "default"])).toMatchObject({ code: 0 });
  const { stdout } = await cairn(["consume", "--json"], { cwd: target });
  const timed = records.map((each) => ({ ...each, time: new Date(each.createdMs).toISOString() }));
  expect(
    stdout
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line)),
  ).toMatchObject(timed);
}, 120_000);

test("`produce` writes a tombstone only for null, or with --empty-as-null", async () => {
  const cwd = third;
  await start(["dev"], { cwd }).says(/empty log/);
  for (const [flags, input] of [
    ["--key-separator :", "a:\n"],
    ["--from-json", '{"key":"b","value":""}\n{"key":"c","value":null}\n'],
    ["--key-separator : --empty-as-null", "d:\ne:full\n"],
    ["--from-json -Z", '{"key":"f","value":""}\n{"key":"g","value":"","isNull":false}\n'],
  ] as const)
    expect(await cairn(["produce", ...flags.split(" ")], { cwd, input })).toMatchObject({
      code: 0,
    });
  const lines = (await cairn(["consume", "--json"], { cwd })).stdout.trim().split("\n");
  const marks = lines.map((line) => JSON.parse(line).isNull);
  expect(marks).toEqual([false, false, true, true, undefined, true, false]);
}, 120_000);
