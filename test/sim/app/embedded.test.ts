// A program gets the object of `createNode` for each simulated node, and shares that node's fate.

import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { type App, decodeBatch, type EntryHead, simulateApp } from "../../../sim/sim.ts";
import { createNode, EmbeddedNode } from "../../../src/exports/node.ts";
import { startCluster } from "../../../src/exports/testing.ts";
import { CALM, failureOf } from "./helpers.ts";

class Text {
  text = "";
  onChange: () => void = () => undefined;

  apply(_: EntryHead, body: Uint8Array): void {
    for (const { value } of decodeBatch(body) ?? []) this.text += Buffer.from(value).toString();
    this.onChange();
  }

  snapshot(): Uint8Array {
    return Buffer.from(this.text);
  }

  restore(snapshot: Uint8Array): void {
    this.text = Buffer.from(snapshot).toString();
  }
}

const run = (app: App<Text>) => simulateApp(CALM, app, { machine: () => new Text() });
const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => "ok",
    ({ code }) => code,
  );

test("each node appends, and keeps one machine that a linearizable read brings up to date", () =>
  run(async ({ embed, cluster }) => {
    const nodes = await Promise.all(cluster.names.map(embed));
    const machines = nodes.map(({ machine }) => machine);
    for (const [nth, node] of nodes.entries()) {
      expect(node).toBeInstanceOf(EmbeddedNode);
      expect(node).toBe(await embed(node.status().name));
      expect(await node.append([{ value: `${nth}` }])).toMatchObject({ offset: nth });
      for (const [at, other] of nodes.entries()) {
        await other.linearizable();
        expect([machines[at]?.text, other.appliedEndOffset]).toEqual([
          "012".slice(0, nth + 1),
          nth + 1,
        ]);
      }
    }
  }));

test("a promise that the machine settles wakes the program at once", () =>
  run(async ({ embed, connect, cluster, until }) => {
    const leader = await cluster.leader();
    const node = await embed(cluster.names.findLast((name) => name !== leader) as string);
    const changedAt = new Promise<number>((resolve) => {
      node.machine.onChange = () => resolve(Date.now());
    });
    const lateMs = changedAt.then((at) => Date.now() - at);
    await connect().append([{ value: "a" }]);
    await until(() => node.machine.text === "a");
    expect(await lateMs).toBe(0);
  }));

test("a leader that is cut off has a stale machine, and neither reads nor appends", () =>
  run(async ({ embed, cluster, connect }) => {
    const old = await embed(await cluster.leader());
    await old.append([{ value: "a" }]);
    await old.linearizable();
    cluster.isolate(old.status().name);
    await cluster.leader();
    await connect().append([{ value: "b" }]);
    expect(old.machine.text).toBe("a");
    expect(await codeOf(old.linearizable({ timeoutMs: 2000 }))).toBe("deadline-exceeded");
    const signal = AbortSignal.timeout(2000);
    expect(await codeOf(old.append([{ value: "c" }], { signal }))).not.toBe("ok");
    cluster.heal();
    await old.linearizable();
    expect(old.machine.text).toBe("ab");
  }));

test("the test's calls fail when the node crashes, and it embeds the next life", () =>
  run(async ({ embed, cluster }) => {
    const first = await embed("n1");
    await first.append([{ value: "a" }]);
    await cluster.freeze("n1");
    const calls = [codeOf(first.linearizable()), codeOf(first.append([{ value: "b" }]))];
    expect(await Promise.race([...calls, sleep(1000, "hangs")])).toBe("hangs");
    await cluster.kill("n1");
    expect(await first.stopped).toEqual({ kind: "failed", why: "n1 has crashed" });
    expect(await Promise.all([...calls, codeOf(first.linearizable())])).toEqual(
      Array(3).fill("closed"),
    );
    const next = embed("n1");
    await cluster.restart("n1");
    await (await next).linearizable();
    expect((await next).machine).not.toBe(first.machine);
    expect((await next).machine.text).toBe("a");
  }));

test("a spawned process freezes and crashes with its node, and starts again with it", async () => {
  const { story } = await run(async ({ embed, cluster, spawn, until, machines }) => {
    const counts = { lives: 0, ticks: 0 };
    void spawn("service", async () => {
      const node = await embed("n2");
      await node.append([{ value: `${++counts.lives}` }]);
      for (; ; counts.ticks++) await sleep(10);
    });
    const ticksIn = async (ms: number) => {
      const before = counts.ticks;
      await sleep(ms);
      return counts.ticks - before;
    };
    await until(() => counts.ticks > 0);
    await cluster.freeze("n2");
    expect(await ticksIn(100)).toBe(0);
    await cluster.resume("n2");
    expect(await ticksIn(100)).toBeGreaterThan(5);
    await cluster.kill("n2");
    expect(await ticksIn(1000)).toBe(0);
    await cluster.restart("n2");
    await until(async () => (await machines()).every(({ text }) => text === "12"));
  });
  expect(story.join("\n")).toContain("service crashes with its node n2");
});

test("a node that the program has stopped starts when it is embedded again", () =>
  run(async ({ embed, cluster }) => {
    const node = await embed("n0");
    await node.append([{ value: "a" }]);
    expect(await node.stop()).toEqual({ kind: "clean" });
    await sleep(2000);
    expect(cluster.status("n0").role).toBe("down");
    const again = await embed("n0");
    await again.linearizable();
    expect(again.machine.text).toBe("a");
  }));

test("a node needs no machine, and a wrong name is refused", () =>
  simulateApp(CALM, async ({ embed }) => {
    const node = await embed("n0");
    await node.append([{ value: "a" }]);
    await node.linearizable();
    expect([node.machine, node.appliedEndOffset]).toEqual([undefined, 1]);
    await expect(embed("n3")).rejects.toThrow("n3 is none of the nodes n0, n1, n2");
  }));

test("a real node is refused inside a simulation, with the remedy", async () => {
  const address = "127.0.0.1:1";
  const options = { name: "n1", dataDir: "never-created", address, peers: { n1: address } };
  for (const start of [() => createNode(options), () => startCluster()]) {
    const { code, message } = await failureOf(simulateApp(CALM, async () => void (await start())));
    expect(code).toBe("threw");
    expect(message).toContain('await embed("n0")');
  }
});
