// The key-value example: three real processes that lose their leader, and the same store in the
// simulator.

import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { cases } from "../../effort.ts";
import { Running, repository, useFolder } from "../e2e/program.ts";
import { KeyValueCluster } from "./key-value-process.ts";

describe("three key-value processes", () => {
  let cluster: KeyValueCluster;

  beforeAll(async () => {
    cluster = await KeyValueCluster.start(["n1", "n2", "n3"]);
  }, 30_000);

  afterAll(() => cluster.remove());

  test("see each other's writes, outlive a kill of the leader, and end up equal", async () => {
    const [n1, n2, n3] = cluster.members;
    expect(await n1?.ask("set color blue and green")).toBe("ok");
    expect(await n2?.ask("get color")).toBe("blue and green");
    expect(await n3?.ask("set gone soon")).toBe("ok");
    expect(await n1?.ask("delete gone")).toBe("ok");
    expect(await n2?.ask("get gone")).toBe("(none)");

    const lost = await cluster.leader();
    const [first, second] = cluster.members.filter((member) => member !== lost);
    await lost.kill();
    expect(await first?.ask("set color red")).toBe("ok");
    expect(await second?.ask("get color")).toBe("red");

    await lost.start();
    expect(await lost.ask("get color")).toBe("red");
    expect(await lost.ask("set last word")).toBe("ok");
    const dumps = await Promise.all(cluster.members.map((member) => member.ask("dump")));
    expect(dumps).toEqual(Array(3).fill('[["color","red"],["last","word"]]'));
    expect(await Promise.all(cluster.members.map((member) => member.end()))).toEqual([0, 0, 0]);
  }, 45_000);
});

describe("the store in the simulator", () => {
  // Inside the repository, where "cairnlog" is this very package.
  const folder = useFolder(true);
  const built = join(repository, "dist", "examples", "key-value");
  const runProperty = (from: string) =>
    new Running(process.execPath, [join(from, "property.js"), `${cases(8)}`, "1"], {}).ended;

  test("has no stale read under partitions and crashes", { timeout: cases(120_000) }, async () => {
    const passed = { code: 0, stdout: `no read was stale in ${cases(8)} plans\n`, stderr: "" };
    expect(await runProperty(built)).toMatchObject(passed);
  });

  test("has one without linearizable()", { timeout: cases(120_000) }, async () => {
    cpSync(built, folder, { recursive: true });
    const store = readFileSync(join(built, "store.js"), "utf8");
    writeFileSync(join(folder, "store.js"), store.replace("await this.#node.linearizable();", ""));
    const { code, stderr } = await runProperty(folder);
    expect(stderr).toMatch(/stale read: n\d gave \d after \d was acknowledged/);
    expect(stderr).toMatch(/To replay it: .*"faults":\[\{"kind"/);
    expect(code).toBe(1);
  });
});
