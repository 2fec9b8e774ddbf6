// The key-value example as real processes, and in the simulator.

import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { checkLinearizable } from "../../../sim/sim.ts";
import { cases } from "../../effort.ts";
import { Running, repository, useFolder } from "../e2e/program.ts";
import type { ExampleProcess } from "./example-process.ts";
import { KEYS, recordKeyCalls, startStores } from "./key-value-history.ts";

describe("real processes", () => {
  test("are linearizable through kills and an added member", { timeout: 300_000 }, async () => {
    const calls = await recordKeyCalls();
    expect(calls.length).toBeGreaterThan(2000);
    expect(calls.some(({ input, result }) => input.op === "swap" && result === "ok")).toBe(true);
    expect(checkLinearizable(KEYS, calls)).toMatchObject({ verdict: "pass" });
  });

  test("pass a lock on when its lease ends, with a higher token", async () => {
    const [one, other] = (await startStores()) as [ExampleProcess, ExampleProcess];
    const [first, second] = await Promise.all(
      [1, 2].map(() => one.ask("", { op: "grant", ttlMs: 600_000 })),
    );
    const token = await one.ask("", { op: "lock", key: "job", lease: first });
    expect(await other.ask("", { op: "lock", key: "job", lease: second })).toBeNull();
    await one.ask("", { op: "revoke", lease: first });
    expect(await other.ask("", { op: "lock", key: "job", lease: second })).toBeGreaterThan(token);

    const short = await one.ask("", { op: "grant", ttlMs: 300 });
    // On a busy machine the lease may end before this.
    await one.ask("", { op: "put", key: "alive", value: "yes", lease: short }).catch(() => null);
    await expect.poll(() => other.ask("alive")).toBeNull();
    await expect(one.ask("", { op: "renew", lease: short })).rejects.toThrow(/400 .* has ended/);
    await expect(one.ask("", { op: "drop" })).rejects.toThrow("400 Rejection");
    expect(await one.kill("SIGTERM")).toBe(0);
  });
});

describe("the store in the simulator", () => {
  // Inside the repository, where "cairnlog" is this very package.
  const folder = useFolder(true);
  const built = join(repository, "dist", "examples", "key-value");
  const runProperty = (from: string) =>
    new Running(process.execPath, [join(from, "property.js"), `${cases(8)}`, "1"], {}).ended;

  test("is linearizable under partitions and crashes", { timeout: cases(120_000) }, async () => {
    const stdout = `all calls were linearizable in ${cases(8)} plans\n`;
    expect(await runProperty(built)).toMatchObject({ code: 0, stdout, stderr: "" });
  });

  test("is not if it reads its own machine at once", { timeout: cases(120_000) }, async () => {
    cpSync(built, folder, { recursive: true });
    const program = readFileSync(join(built, "property.js"), "utf8");
    const read = 'node.read((store) => store.get("key"))';
    expect(program).toContain(read);
    const stale = 'Promise.resolve(node.machine.state.get("key"))';
    writeFileSync(join(folder, "property.js"), program.replace(read, stale));
    const { code, stderr } = await runProperty(folder);
    expect(stderr).toContain("The history is not linearizable");
    expect(code).toBe(1);
  });
});
