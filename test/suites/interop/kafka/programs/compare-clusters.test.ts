// The comparison of a move, between two small clusters whose records the test writes itself. Each
// letter stands for a record.

import { writeFileSync } from "node:fs";
import path from "node:path";
import { afterAll, beforeEach, expect, test } from "vitest";
import { startCluster } from "../../../../../src/exports/testing.ts";
import { Running, repository, useFolder } from "../../../e2e/program.ts";
import { requireDriver } from "../cluster.ts";

const cwd = useFolder();
const [from, to] = [await startCluster(), await startCluster()];
afterAll(() => Promise.all([from.stop(), to.stop()]));
type Side = typeof from;

const createdMs = Date.now();
let libraries = "";
beforeEach(({ skip }) => {
  libraries = path.dirname(requireDriver("python", skip));
  return () => Promise.all([from, to].map(({ client }) => client.deleteTopic("t")));
}, 600_000);

/** A capital is another value of the same key. */
async function write({ client }: Side, letters: Iterable<string>, cleanup = "delete") {
  await client.createTopic("t", { ifMissing: true, settings: { cleanup: cleanup as "delete" } });
  const records = [...letters].map((value) => ({ key: value.toLowerCase(), value, createdMs }));
  while (records.length > 0) await client.topic("t").append(records.splice(0, 1000));
}

/** Runs the script, and counts the records that it hashes. Its first listing of groups meets a temporary error. */
const COUNTING = `
import atexit, hashlib, runpy, sys
calls, sha256 = [], hashlib.sha256
hashlib.sha256 = lambda data: calls.append(1) or sha256(data)
atexit.register(lambda: print("hashed", len(calls)))
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient
listing = AdminClient.list_consumer_groups
def loading(*_, **__):
    AdminClient.list_consumer_groups = listing
    raise KafkaException(KafkaError(KafkaError.COORDINATOR_LOAD_IN_PROGRESS))
AdminClient.list_consumer_groups = loading
sys.argv.pop(0)
runpy.run_path(sys.argv[0], run_name="__main__")`;

function run(...flags: string[]) {
  const script = path.join(repository, "deploy/compare-clusters.py");
  const words = [
    "-c",
    COUNTING,
    script,
    `${from.kafkaBrokers}`,
    `${to.kafkaBrokers}`,
    "--set-groups",
    ...flags,
  ];
  return new Running("python3", words, { cwd, env: { PYTHONPATH: libraries } }).ended;
}

/** The new offset of a group that has this one on the old side, or the script's objection. */
async function moved(offset: number, ...flags: string[]) {
  await from.client.group("g").commit("t", offset);
  const { code, stdout, stderr } = await run(...flags);
  expect(stdout, stderr).toContain(code === 0 ? "Nothing is missing" : "Do not switch");
  return code === 0 ? (await to.client.group("g").committed("t"))[0] : stdout;
}

const objection = (text: string) => expect.stringContaining(text);

test.each([
  // The cleanup, the old side, how much of it has expired, the new side, and a group's offsets.
  ["delete", "abcd", 0, "abcbcdcd", 4, 8],
  ["delete", "abcd", 2, "abcabcd", 3, 6],
  ["delete", "abcd", 4, "abcd", 4, 4],
  ["delete", "abcd", 0, "abcddxy", 4, 5],
  ["delete", "abcd", 0, "abxcd", 1, 1],
  ["delete", "", 0, "xy", 0, 0],
  ["delete", "abcd", 0, "xabcd", 0, objection("only the new cluster has, from offset 0")],
  ["delete", "abcd", 4, "abcdx", 4, objection("only the new cluster has")],
  ["delete", "abcd", 0, "abd", 4, objection("offset 2 is missing")],
  ["delete", "abb", 0, "ab", 3, objection("offset 2 is missing")],
  ["compact,delete", "abcd", 2, "abcbcd", 3, 5],
  ["compact,delete", "abcd", 2, "abcdx", 4, objection("key b'x' differs")],
  ["compact,delete", "abAd", 2, "abd", 4, objection("key b'a' differs")],
  ["compact", "cd", 0, "acd", 2, objection("key b'a' differs")],
])(
  "%s: %j without its first %i, against %j",
  async (cleanup, old, expired, copies, offset, result) => {
    await write(from, old, cleanup);
    await write(to, copies, cleanup);
    if (expired > 0) await from.client.topic("t").trim(expired);
    expect(await moved(offset)).toEqual(result);
  },
);

test("records between the copies need a choice, also in a later pass", async () => {
  await write(from, "abcd");
  await write(to, "abxc");
  expect(await moved(4)).toEqual(objection("offset 3 is missing"));
  await write(to, "d");
  expect(await moved(4)).toEqual(objection("from offset 2 on"));
  expect([await moved(4, "--extra", "skip"), await moved(4, "--extra", "read")]).toEqual([5, 2]);
});

test("a later pass reads little of the history, and still finds a group's place in it", async () => {
  const history = Array.from({ length: 50_000 }, (_, n) => `${n}`);
  await write(from, [...history, "a"]);
  await write(to, [...history.slice(0, 10), ...history]);
  expect(await moved(0)).toEqual(objection("offset 50000 is missing"));
  await write(to, "a");
  await from.client.topic("t").trim(5500);
  await from.client.group("g").commit("t", 25_000);
  expect(Number(/hashed (\d+)/.exec((await run()).stdout)?.[1])).toBeLessThan(10_000);
  expect(await to.client.group("g").committed("t")).toEqual([25_010]);
});

test("an earlier pass hides no later loss", async () => {
  for (const side of [from, to]) await write(side, "abcd");
  expect(await moved(4)).toBe(4);
  await to.client.topic("t").trim(1);
  expect(await moved(4)).toEqual(objection("offset 0 is missing"));
  await to.client.deleteTopic("t");
  await write(to, "aacd");
  expect(await moved(4)).toEqual(objection("offset 1 is missing"));
  writeFileSync(path.join(cwd, "other.json"), "{}");
  expect(await run("--progress", "other.json")).toMatchObject({
    code: 2,
    stderr: objection("is not the progress"),
  });
});
