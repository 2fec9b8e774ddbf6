// One real node of 256 MB, as `cairn init` sets it up, lives through a year on a shifted clock. Its
// data has a steady size: records expire, keys are replaced, and clients come once and never return.
// So nothing that the node holds may grow. The test writes a picture to .cairn/year.svg.

import { mkdirSync, readdirSync, statSync, writeFileSync } from "node:fs";
import path from "node:path";
import { createInterface } from "node:readline";
import { afterAll, expect, test } from "vitest";
import { plot } from "../../../../bench/archive/plot.ts";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { BUCKET } from "../../../backup/s3-server.ts";
import { cairn, mainFile, Running, repository, useFolder, useProgram } from "../../e2e/program.ts";
import { Bucket } from "../../idle/rig/bucket.ts";
import { DAY, HOUR, MINUTE, ShiftedClock } from "../../idle/rig/clock.ts";

/** The test gives the certificates 365 days. */
const DAYS = 370;
const JUMPS_A_DAY = 6;
const SAMPLE_DAYS = 5;

/**
 * How much each figure may be higher in the last quarter than in the second. A quiet node needs years
 * to optimize its functions, and to fill caches such as the places of its last 16,384 batches.
 * A finding or an error adds a series when it first occurs, as at the certificates' end.
 */
const FIGURES = {
  heap: { title: "Objects in the heap, MB", growthMax: 1.2 },
  code: { title: "Compiled code, MB", growthMax: 3 },
  buffers: { title: "Buffers, MB", growthMax: 1 },
  resident: { title: "Resident memory, MB", growthMax: 15 },
  files: { title: "Files", growthMax: 3 },
  disk: { title: "Size of the files, MB", growthMax: 1.5 },
  descriptors: { title: "Open descriptors", growthMax: 6 },
  series: { title: "Series of metrics", growthMax: 8 },
  objects: { title: "Objects in the bucket", growthMax: 30 },
  bucket: { title: "Size of the bucket, MB", growthMax: 1 },
};
const DRAWN = ["heap", "code", "resident", "descriptors", "bucket"] as const;
type Sample = Record<keyof typeof FIGURES | "day", number>;
/** The day on which each series was first seen. */
const firstDays = new Map<string, number>();

const cwd = useFolder();
useProgram();
const clock = await ShiftedClock.create();
const bucket = new Bucket(() => clock.nowMs());
afterAll(() => {
  bucket.close();
  clock.close();
});

const [rpc, kafka, metrics] = await findFreePorts(3);
const store = `127.0.0.1:${await bucket.listen()}`;
// The bucket reads from a key's name when it ends.
const key = { AWS_ACCESS_KEY_ID: "until-9999999999999", AWS_SECRET_ACCESS_KEY: "secret" };
const env = { ...Bucket.environment(store), ...key, ...clock.env };
const ask = (line: string) => cairn(line.split(/\s+/), { cwd, env });

async function run(line: string): Promise<string> {
  const { code, stdout, stderr } = await ask(line);
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

async function startAgent(): Promise<Running> {
  const flags = `agent --config-file cairn.yaml --node-name n1 --data-dir data --memory-bytes 256M
    --kafka-listeners SASL_SSL://127.0.0.1:${kafka} --metrics-addr 127.0.0.1:${metrics}`;
  const probe = ["--require", path.join(import.meta.dirname, "memory-probe.cjs")];
  const words = [...probe, mainFile, ...flags.split(/\s+/)];
  const agent = new Running(process.execPath, words, { cwd, env });
  await agent.says(/became-leader/);
  return agent;
}

/** Returns a function that runs one job of clients.mjs. */
function startClients(password: string) {
  const words = [path.join(import.meta.dirname, "clients.mjs"), `127.0.0.1:${kafka}`, password];
  const clients = new Running(process.execPath, words, { cwd, env, openInput: "" });
  const lines = createInterface({ input: clients.child.stdout as never })[Symbol.asyncIterator]();
  return async (job: string, nth = 0) => {
    clients.child.stdin?.write(`${job} ${nth}\n`);
    const { value, done } = await lines.next();
    if (done) throw new Error(clients.output);
    return JSON.parse(value);
  };
}

async function sample(agent: Running, day: number): Promise<Sample> {
  const reports = () => agent.output.match(/(?<=^memory ).*\n/gm) ?? [];
  const before = reports().length;
  const page = await fetch(`http://127.0.0.1:${metrics}/metrics`).then((reply) => reply.text());
  const series = page.match(/^[a-z].*(?= \S+$)/gm) ?? [];
  for (const name of series) if (!firstDays.has(name)) firstDays.set(name, day);
  agent.child.kill("SIGURG");
  await expect.poll(() => reports().length).toBe(before + 1);
  const { heapUsed, code, external, rss } = JSON.parse(reports().at(-1) ?? "");
  const data = path.join(cwd, "data");
  const files = readdirSync(data).flatMap(
    (name) => statSync(path.join(data, name), { throwIfNoEntry: false })?.size ?? [],
  );
  const objects = [...bucket.store.objects.values()].map(({ bytes }) => bytes.length);
  const megabytes = (...sizes: number[]) => sizes.reduce((sum, size) => sum + size, 0) / 1e6;
  return {
    day,
    heap: megabytes(heapUsed - code),
    code: megabytes(code),
    buffers: megabytes(external),
    resident: megabytes(rss),
    files: files.length,
    disk: megabytes(...files),
    descriptors: readdirSync(`/proc/${agent.child.pid}/fd`).length,
    series: series.length,
    objects: objects.length,
    bucket: megabytes(...objects),
  };
}

function draw(samples: readonly Sample[]): void {
  const panels = DRAWN.map((name) => ({
    title: FIGURES[name].title,
    points: samples.map((each) => [each.day, each[name]] as const),
  }));
  const picture = plot(panels, DAYS, { subject: "What one node holds", unit: "days" });
  const lateSeries = [...firstDays].filter(([, day]) => day > DAYS / 4);
  mkdirSync(path.join(repository, ".cairn"), { recursive: true });
  writeFileSync(path.join(repository, ".cairn", "year.svg"), picture);
  writeFileSync(
    path.join(repository, ".cairn", "year.json"),
    JSON.stringify({ samples, lateSeries }),
  );
}

function meanOf(samples: readonly Sample[], quarter: number, name: string): number {
  const some = samples.filter(({ day }) => Math.ceil((4 * day) / DAYS) === quarter);
  return some.reduce((sum, each) => sum + each[name as keyof Sample], 0) / some.length;
}

/** The figures that have grown too much, or were not measured. */
function growthIn(samples: readonly Sample[]): string[] {
  return Object.entries(FIGURES).flatMap(([name, { growthMax }]) => {
    const [early, late] = [meanOf(samples, 2, name), meanOf(samples, 4, name)];
    return early > 0 && late - early < growthMax ? [] : [`${name}: from ${early} to ${late}`];
  });
}

test("one more series every two weeks counts as growth", () => {
  const steady = Object.fromEntries(Object.keys(FIGURES).map((name) => [name, 1]));
  const days = Array.from({ length: DAYS / SAMPLE_DAYS }, (_, nth) => (nth + 1) * SAMPLE_DAYS);
  const samples = days.map((day) => ({ ...steady, day, series: 900 + day / 14 }) as Sample);
  expect(growthIn(samples)).toEqual([expect.stringMatching(/^series: /)]);
});

test("nothing grows in a year, and the certificates are renewed", {
  timeout: 3 * HOUR,
}, async () => {
  await run(`init n1=127.0.0.1:${rpc} --retention 7d --backup-to ${BUCKET}/cairn
    --s3-endpoint http://${store}`);
  await run("certs node n1 --renew --days 365");
  await run("certs client root --renew --days 365");
  await run("prepare data");
  const agent = await startAgent();
  clock.waitsFor(() => bucket.isBusy);
  await run("topics create orders --partitions 3");
  await run("topics create prices --cleanup compact --retention unlimited");
  await run("settings set offsets-expiry-ms=7d --yes");
  await run("access enable");
  const password = await run("access add-user shop --generate");
  await run("access allow shop --producer --topic orders");
  const job = startClients(password.trim());
  const succeeds = async (name: string, nth = 0) => {
    const { result, error } = await job(name, nth);
    expect(error, `on day ${nth / JUMPS_A_DAY}: ${agent.output.slice(-3000)}`).toBeUndefined();
    return result;
  };

  // The first call of a method adds its series, which is no growth.
  expect(await succeeds("status")).toBe("leader");
  const endMs = clock.nowMs() + 365 * DAY;
  const samples: Sample[] = [];
  let isRenewed = false;
  for (let nth = 1; nth <= DAYS * JUMPS_A_DAY; nth++) {
    await clock.jump(DAY / JUMPS_A_DAY);
    if (!isRenewed && clock.nowMs() > endMs) {
      // The team has ignored every warning. The node must be repaired without a restart.
      const warnings = agent.output.match(/^.*"certificate-expires-soon".*/gm) ?? [];
      expect(warnings.at(-1)).toContain("cairn init --renew");
      expect(await job("status")).toHaveProperty("error");
      await run("init --renew");
      await clock.pass(MINUTE, MINUTE / 6);
      await expect.poll(() => job("status")).toEqual({ result: "leader" });
      isRenewed = true;
    }
    if (nth % 2 === 0) await succeeds("append", nth);
    if (nth % JUMPS_A_DAY === 1) await succeeds("kafka", nth);
    if (nth % (2 * JUMPS_A_DAY) === 3) await succeeds("report", nth);
    // Expiry acts only at a timer that comes soon after an entry.
    if (nth % JUMPS_A_DAY === 0) await clock.jump(MINUTE);
    if (nth % (SAMPLE_DAYS * JUMPS_A_DAY) === 0) {
      samples.push(await sample(agent, nth / JUMPS_A_DAY));
      draw(samples);
    }
  }

  expect(isRenewed).toBe(true);
  expect(growthIn(samples), "see .cairn/year.json").toEqual([]);
  expect(Math.max(...samples.map(({ resident }) => resident))).toBeLessThan(256);
  expect(
    agent.output.match(/^{"level":"error".*/gm)?.filter((line) => !/certificate/.test(line)) ?? [],
  ).toEqual([]);
  const { orders, prices, oldestDays } = await succeeds("count");
  expect(oldestDays).toBeGreaterThan(6);
  expect(oldestDays).toBeLessThan(8);
  expect(orders).toBeGreaterThan(6 * 60);
  expect(prices).toBeLessThan(80);
  expect(await run("backup try --config-file cairn.yaml --dir .")).toContain("orders");
});
