// Commands that delete or repeat records say so, ask at a terminal, and need --yes in a script.

import { spawnSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import type { TopicRecord } from "../../../../src/client/client.ts";
import { startCluster, type TestCluster } from "../../../../src/exports/testing.ts";
import {
  predictConfiguring,
  predictSettings,
  predictTrim,
} from "../../../../src/terminal/effects/deletions.ts";
import { cairn, mainFile, Running, start, useProgram } from "../program.ts";

useProgram();
let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, kafka: false });
});
afterAll(() => cluster.stop());

const PATIENCE = { timeout: 60_000, interval: 50 };
const hasTerminal = process.platform === "linux" && spawnSync("script", ["-V"]).status === 0;
const wordsOf = (line: string) => [
  ...line.split(" "),
  "--plaintext",
  "--addr",
  cluster.addresses.join(),
];
const run = (line: string) => cairn(wordsOf(line));

async function atTerminal(
  line: string,
  answer: string,
  meanwhile = async (): Promise<unknown> => null,
) {
  const command = [process.execPath, mainFile, ...wordsOf(line)].join(" ");
  const session = new Running("script", ["-qec", command, "/dev/null"], { openInput: "" });
  await session.says(/\[y\/N]/);
  await meanwhile();
  session.child.stdin?.write(`${answer}\n`);
  return session.ended;
}

async function fill(name: string, count: number, options = {}): Promise<void> {
  await cluster.client.createTopic(name, { ifMissing: true, ...options });
  const records = Array.from({ length: count }, () => ({ key: "k", value: "x".repeat(1000) }));
  await cluster.client.topic(name).append(records);
}

const settingsOf = async (name: string) => (await cluster.client.describeTopic(name)).settings;

test("a prediction counts what is over the new limit, and nothing for a change that keeps more", async () => {
  const { client } = cluster;
  await fill("orders", 100, { settings: { retentionMs: 86_400_000 } });
  await sleep(20);
  const between = Date.now();
  await sleep(20);
  await fill("orders", 37);
  const predict = async (changes: object) =>
    (await predictConfiguring(client, "orders", changes)).join();
  const now = vi.spyOn(Date, "now").mockReturnValue(between + 180_000);
  const byAge = await predict({ retentionMs: 180_000 }).finally(() => now.mockRestore());
  expect(byAge).toMatch(
    /3 minutes deletes about \d+\.\d KiB \(up to 100 records\) of orders at once/,
  );
  expect(await predict({ retentionMs: 3_600_000 })).toMatch(/1 hour deletes nothing yet/);
  expect(await predict({ retentionBytes: 50 * 1024 })).toMatch(
    /50K for each partition .*up to 8\d records/,
  );
  expect(await predict({ cleanup: "compact" })).toMatch(
    /latest record of each key.*up to 137 records/,
  );
  for (const harmless of [{ retentionMs: null }, { retentionMs: 86_400_000 }, { offload: false }])
    expect(await predict(harmless)).toBe("");
  expect(await predictTrim(client, "orders", undefined, 0)).toEqual([]);

  await fill("prices", 5, { settings: { cleanup: "compact", retentionBytes: 1024 } });
  expect(await predictConfiguring(client, "prices", { retentionMs: 1000 })).toEqual([]);
  expect((await predictConfiguring(client, "prices", { cleanup: "delete" })).join()).toMatch(
    /of prices at once/,
  );
});

test("a setting of the cluster counts only the topics that follow it", async () => {
  await fill("follows", 20);
  await fill("own", 20, { settings: { retentionBytes: null } });
  const predict = async (changes: object) =>
    (await predictSettings(cluster.client, changes)).join();
  expect(await predict({ "topic-retention-bytes": 1024 })).toMatch(
    /records\) of follows(, orders)? at once/,
  );
  expect(await predict({ "offsets-expiry-ms": 60_000 })).toMatch(/offsets of unused groups/);
  expect(await predict({ "topic-partitions": 3, "topic-retention-ms": null })).toBe("");
});

test("without a terminal, a command says what would go, and needs --yes", async () => {
  await fill("scripted", 10);
  const before = await cluster.client.describeTopic("scripted");
  const refused = [
    "admin trim 4 --topic scripted",
    "topics configure scripted --retention 3min",
    "topics configure scripted --cleanup compact",
    "topics configure scripted --partitions 2",
    "settings set topic-retention-ms=3min",
    "settings set offload-keep-ms=1min",
  ];
  for (const line of refused)
    expect(await run(line), line).toMatchObject({
      code: 64,
      stderr: expect.stringMatching(/^warning: .*nothing was changed: confirm with --yes/s),
    });
  expect(await cluster.client.describeTopic("scripted")).toEqual(before);

  const trimmed = await run("admin trim 4 --topic scripted --json --yes");
  expect(trimmed).toMatchObject({ code: 0, stdout: '{"startOffset":4}\n' });
  expect(trimmed.stderr).toMatch(
    /deletes offsets 0 to 3 of scripted\/0: about .* \(up to 4 records\)/,
  );
}, 120_000);

test("a change that can delete nothing needs no --yes", async () => {
  await cluster.client.createTopic("new");
  for (const line of [
    "topics configure new --retention 3min --cleanup compact,delete --partitions 2",
    "topics configure orders --retention 30d",
    "admin trim 0 --topic orders",
    "upgrade finish",
  ])
    expect((await run(line)).code, line).toBe(0);
}, 120_000);

test("--yes neither chooses a place for a reset, nor creates a misspelt group", async () => {
  expect(await run("groups reset biling --topic orders --create --yes")).toMatchObject({
    code: 64,
    stderr: expect.stringContaining("name a place with --to"),
  });
  expect(await run("groups reset biling --topic orders --to begin --yes")).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("add --create"),
  });
  expect(await cluster.client.listGroups()).toEqual([]);
});

test("a reader that has gone does not turn a failure into success", async () => {
  const check = start(wordsOf("admin can-stop n1"));
  check.child.stdout?.destroy();
  expect((await check.ended).code).toBe(1);
}, 120_000);

test.runIf(hasTerminal)("at a terminal, each of them asks first", async () => {
  await fill("asked", 10);
  const lines = [
    "topics configure asked --retention 3min",
    "admin trim 4 --topic asked",
    "settings set topic-retention-ms=3min",
  ];
  for (const { code } of await Promise.all(lines.map((line) => atTerminal(line, "n"))))
    expect(code).toBe(1);
  expect((await atTerminal(`${lines[0]}`, "\u0004")).code).toBe(1);
  expect((await settingsOf("asked")).retentionMs).toBeNull();
  expect((await cluster.client.describeTopic("asked")).partitions[0]?.startOffset).toBe(0);
  expect((await atTerminal(`${lines[0]}`, "y")).code).toBe(0);
  expect((await settingsOf("asked")).retentionMs).toBe(180_000);
});

test("letters return to the group that failed, and a group goes with the helpers that are only its own", async () => {
  const { client } = cluster;
  await client.createTopic("jobs", { partitions: 2 });
  const done: Record<string, string[]> = { billing: [], shipping: [] };
  let isRepaired = false;
  const work = async (isOver: () => unknown) => {
    const stop = new AbortController();
    const workers = Object.entries(done).map(([name, finished]) => {
      const handle = (record: TopicRecord) => {
        if (record.text() === `fails ${name}` && !isRepaired) throw new Error("broken");
        finished.push(record.text());
      };
      const options = {
        from: "earliest",
        retries: 0,
        deadLetter: "jobs-dead",
        onError() {},
      } as const;
      return client.group(name).work("jobs", handle, { ...options, signal: stop.signal });
    });
    await vi.waitUntil(isOver, PATIENCE).finally(() => stop.abort());
    await Promise.all(workers);
  };
  const values = ["fails billing", "fails shipping", "last"];
  await client.topic("jobs").append(
    values.map((value) => ({ value })),
    { partition: 1 },
  );
  await work(() => Object.values(done).every((finished) => finished.includes("last")));

  const [dry, mistyped] = await Promise.all(
    ["--dry-run --all-groups", "--group biling"].map((flag) =>
      run(`topics replay jobs-dead ${flag}`),
    ),
  );
  expect(dry?.stderr).toMatch(
    /every group of jobs reads these records again: billing, shipping.*--all-groups/,
  );
  expect([mistyped?.code, mistyped?.stderr]).toEqual([
    1,
    expect.stringContaining("group-not-found"),
  ]);
  const replayed = await run("topics replay jobs-dead --group billing");
  expect(replayed.stdout).toMatch(/1 dead letter to billing.retry-0s.jobs\nleft 1 dead letter/);
  expect(await client.replayDeadLetters("jobs-dead", { group: "billing" })).toMatchObject({
    replayed: {},
    left: 1,
  });
  isRepaired = true;
  await work(() => done["billing"]?.length === 3);
  expect(done).toEqual({
    billing: ["fails shipping", "last", "fails billing"],
    shipping: ["fails billing", "last"],
  });

  const helpers = async () =>
    (await client.listTopics()).map(({ name }) => name).filter((name) => name.includes("jobs"));
  expect((await run("groups delete billing --with-helpers")).code).toBe(64);
  const shared = await run("groups delete billing --with-helpers --yes");
  expect(shared.stderr).toContain("jobs-dead stays, because others write to it too");
  expect(await helpers()).toEqual([
    "jobs",
    "jobs-dead",
    "jobs-dead.replayed",
    "shipping.retry-0s.jobs",
  ]);
  const trim = `admin trim ${await client.topic("jobs-dead").checkTail()} --topic jobs-dead`;
  expect((await run(trim)).stderr).toMatch(/deletes 1 waiting dead letter.*confirm with --yes/s);
  expect((await run(`${trim} --yes`)).code).toBe(0);
  expect((await run("groups delete shipping --with-helpers --yes")).code).toBe(0);
  expect([await helpers(), await client.listGroups()]).toEqual([["jobs"], []]);
}, 120_000);

test.skipIf(!hasTerminal)(
  "a reset counts its records, and skips none that arrive during the question",
  async () => {
    await fill("clicks", 7);
    const group = cluster.client.group("counters");
    await group.commit("clicks", 2);
    const reset = "groups reset counters --topic clicks --to";
    const { stdout } = await atTerminal(`${reset} end`, "y", () => fill("clicks", 3));
    expect(stdout).toContain("skips up to 5 records, and repeats no records");
    for (const [to, why] of [
      ["2027-02-31", "expected an offset"],
      ["2999-01-01", "in the future"],
    ])
      expect(await run(`${reset} ${to} --yes`)).toMatchObject({
        code: 64,
        stderr: expect.stringContaining(`${why}`),
      });
    expect(await group.committed("clicks")).toEqual([7]);
  },
  120_000,
);

test.skipIf(!hasTerminal)(
  "an abort spares a transaction that begins during the question",
  async () => {
    const { client } = cluster;
    await client.createTopic("paid");
    const begin = async () => {
      const [begun, end] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      const ended = client.transaction(
        async (tx) => {
          await tx.topic("paid").append([{ value: "x" }]);
          begun.resolve();
          await end.promise;
        },
        { timeoutMs: 120_000 },
      );
      await begun.promise;
      return () => {
        end.resolve();
        return ended;
      };
    };
    let commit = await begin();
    const [first] = await client.listTransactions();
    const abort = `transactions abort ${first?.id}`;
    const { stdout } = await atTerminal(abort, "y", async () => {
      await commit();
      commit = await begin();
    });
    expect(stdout).toMatch(/paid\/0 at 0.*has ended/s);
    expect(await run(`${abort} --serial ${first?.serial} --yes`)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("has ended"),
    });
    await commit();
  },
  120_000,
);

test("the benchmarks leave no record and no topic", async () => {
  const before = await cluster.client.listTopics();
  for (const what of ["append", "read"]) {
    const { stdout } = await run(`bench ${what} --seconds 1 --clients 1 --json`);
    expect(JSON.parse(stdout).records).toBeGreaterThan(0);
  }
  expect(await cluster.client.listTopics()).toEqual(before);
}, 120_000);
