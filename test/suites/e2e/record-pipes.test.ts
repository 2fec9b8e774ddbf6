// `cairn produce` and `cairn consume` in pipes: exports, interruptions, and readers that leave.

import { beforeAll, expect, test } from "vitest";
import { cairn, jsonLines, mainFile, shell, start, useFolder, useProgram } from "./program.ts";

useProgram();
const cwd = useFolder(true);
const run = (line: string, input = "") => cairn(line.split(" "), { cwd, input });
const numbers = (count: number) => Array.from({ length: count }, (_, n) => `${n}\n`).join("");

async function exported(topic: string) {
  const records = jsonLines((await run(`consume --json --topic ${topic}`)).stdout);
  return records
    .map(({ value, partition, time }) => ({ value, partition, time }))
    .sort((a, b) => a.value - b.value);
}

beforeAll(async () => {
  await start(["dev"], { cwd }).says(/empty log/);
});

test("an import keeps times and partitions, or refuses and names the way on", async () => {
  for (const topic of ["meters --partitions 3", "copy --partitions 3", "small --partitions 2"])
    await run(`topics create ${topic}`);
  await run("topics create table --partitions 3 --cleanup compact");
  for (const partition of [0, 1, 2])
    await run(`produce --topic meters --key k --partition ${partition}`, `${partition}\n`);
  const { stdout } = await run("consume --json --topic meters");
  const importTo = (flags: string) => run(`produce --from-json --topic ${flags}`, stdout);
  const stderr = expect.not.stringContaining("Warning");
  expect(await importTo("copy --partition-by line")).toMatchObject({ code: 0, stderr });
  expect(await exported("copy")).toEqual(await exported("meters"));

  for (const topic of ["small", "table"]) {
    const { code, stderr } = await importTo(topic);
    expect([code, stderr]).toEqual([1, expect.stringContaining("--partition-by key")]);
    const line = /line (\d+) names/.exec(stderr)?.[1];
    const rest = await importTo(`${topic} --partition-by key --from-line ${line}`);
    expect(rest).toMatchObject({ code: 0 });
  }
  expect((await exported("small")).map(({ value }) => value)).toEqual(["0", "1", "2"]);
  expect(new Set((await exported("table")).map(({ partition }) => partition)).size).toBe(1);
});

test("an import into more partitions does not part a key from its later records", async () => {
  for (const topic of ["two --partitions 2", "also-two --partitions 2", "five --partitions 5"])
    await run(`topics create ${topic}`);
  const keyed = Array.from({ length: 40 }, (_, n) => `key${n}=${n}\n`).join("");
  const append = (topic: string) => run(`produce --topic ${topic} --key-separator =`, keyed);
  await append("two");
  const { stdout } = await run("consume --json --topic two");
  const importTo = (flags: string) => run(`produce --from-json --topic ${flags}`, stdout);
  expect(await importTo("also-two")).toMatchObject({ code: 0 });
  expect(await exported("also-two")).toEqual(await exported("two"));

  const { code, stderr } = await importTo("five");
  expect([code, stderr]).toEqual([1, expect.stringContaining("--partition-by key")]);
  const line = /line (\d+) names/.exec(stderr)?.[1];
  expect(await importTo(`five --partition-by key --from-line ${line}`)).toMatchObject({ code: 0 });
  await append("five");
  const records = await exported("five");
  const places = new Set(records.map(({ value, partition }) => `${value} ${partition}`));
  expect([records.length, places.size]).toEqual([80, 40]);
});

test("an import that merges a key's partitions does not put its old value last", async () => {
  await run("topics create merged --partitions 3 --cleanup compact");
  await run("topics create single --cleanup compact");
  const lineOf = (partition: number, time: string, value: string) =>
    `${JSON.stringify({ partition, time: `2026-01-0${time}T00:00:00Z`, key: "k", value })}\n`;
  // Within one partition the order counts, whatever the times are.
  const [old, late, newest] = [
    lineOf(1, "1", "old"),
    lineOf(0, "3", "late"),
    lineOf(0, "2", "new"),
  ];
  for (const flags of ["merged --partition-by key", "single"]) {
    const importOf = (...lines: string[]) => run(`produce --from-json -t ${flags}`, lines.join(""));
    const stderr = expect.stringMatching(
      /line 3 would replace a newer value.*sort.*are in the log$/m,
    );
    expect(await importOf(late, newest, old)).toMatchObject({ code: 1, stderr });
    expect(await importOf(old, late, newest)).toMatchObject({ code: 0 });
  }
});

test("an import does not turn the tombstones in an export of 0.7 into values", async () => {
  await run("topics create prices --cleanup compact");
  const lines = ["1", ""].map((value) => `${JSON.stringify({ partition: 0, key: "a", value })}\n`);
  const importWith = (flags: string) =>
    run(`produce --from-json -t prices${flags}`, lines.join(""));
  const stderr = expect.stringMatching(/--empty-as-null.*--from-line 2/);
  expect(await importWith("")).toMatchObject({ code: 1, stderr });
  expect(await importWith(" --empty-as-null --from-line 2")).toMatchObject({ code: 0 });
  const { stdout } = await run("consume --json -t prices");
  expect(jsonLines(stdout)).toMatchObject([{ value: "1" }, { isNull: true }]);
});

test.each(["SIGINT", "SIGTERM"] as const)("produce resumes after %s", async (signal) => {
  await run(`topics create ${signal}`);
  const producing = start(["produce", "--topic", signal], { cwd, openInput: "a\nb\nhalf of" });
  await run(`consume --topic ${signal} --count 2`);
  producing.child.kill(signal);
  const { code, stderr } = await producing.ended;
  expect([code, stderr]).toEqual([130, expect.stringContaining("--from-line 3")]);
  const input = "a\nb\nhalf of c\nd\n";
  expect(await run(`produce --topic ${signal} --from-line 3`, input)).toMatchObject({ code: 0 });
  expect(await run(`produce --topic ${signal} --from-line 9`, input)).toMatchObject({ code: 1 });
  expect((await run(`consume --topic ${signal}`)).stdout).toBe(input);
});

test("produce stores no half line if its pipe ends just before the signal arrives", async () => {
  await run("topics create halves");
  const producing = start(["produce", "--topic", "halves"], { cwd, openInput: "a\nhalf of" });
  await run("consume --topic halves --count 1");
  // A stopped process finds the end and the signal together.
  producing.child.kill("SIGSTOP");
  await new Promise((resolve) => producing.child.stdin?.end(resolve));
  producing.child.kill("SIGINT");
  producing.child.kill("SIGCONT");
  expect(await producing.ended).toMatchObject({ code: 130 });
  expect((await run("consume --topic halves")).stdout).toBe("a\n");
});

test("a group commits no batch that the reader of its pipe has left", async () => {
  await run("topics create jobs");
  await run("produce --topic jobs", numbers(500));
  const consume = `"${process.execPath}" "${mainFile}" consume --topic jobs --group peek`;
  expect((await shell(`${consume} | head -5`, { cwd })).stdout).toBe(numbers(5));
  expect((await run("consume --topic jobs --group peek --count 2")).stdout).toBe(numbers(2));
  expect((await run("consume --topic jobs --group peek --count 1")).stdout).toBe("2\n");
});
