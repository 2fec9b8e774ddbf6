// franz-go's own tests pass records through chains of groups whose members come and go, with each
// balancer and both group protocols. They fail on any record that is lost or seen twice.

import { expect, test } from "vitest";
import { driverFolder } from "../../../../../bench/kafka/brokers.ts";
import { ListGroups, OffsetFetch } from "../../../../../src/api/kafka/protocol/group-apis.ts";
import { until } from "../../../../until.ts";
import { run, usePrograms } from "./programs.ts";

const SUBTESTS = [
  "range",
  "range/848",
  "cooperative-sticky",
  "sticky/848",
  "cooperative-sticky/static",
  "sticky/848/static",
];
/** Each may bring one more, and franz-go would start a fifth only after the failover. */
const AT_ONCE = 2;
/**
 * franz-go does not repeat an OffsetFetch whose broker has just died. It also gives up a commit if it
 * asks that broker for the coordinator, and the next broker knows none yet. Its tests end at any error.
 * Such a subtest runs again, with another failover.
 */
const UNRETRIED = /unable to (join group session|commit transaction offsets): .*unable to dial/;
const ROUNDS_MAX = 10;

const cluster = await usePrograms("franz");

async function groupsWithOffsets(): Promise<string[]> {
  const groups = (await cluster.ask(ListGroups, {})).groups.map(({ groupId }) => ({
    groupId,
    topics: null,
  }));
  const fetched = await cluster.ask(OffsetFetch, { groups });
  return fetched.groups.filter(({ topics }) => topics.length > 0).map(({ groupId }) => groupId);
}

/** Returns the output. */
async function runThroughFailover(subtests: readonly string[]): Promise<string> {
  const earlier = await groupsWithOffsets();
  const pattern = subtests.map((name) => `^${name.replaceAll("/", "$/^")}$/^$`).join("|");
  const words = `test github.com/twmb/franz-go/pkg/kgo -v -vet=off -count=1 -timeout=6m -run=${pattern}`;
  const env = {
    CGO_ENABLED: "0",
    KGO_SEEDS: cluster.bootstrap,
    KGO_TEST_RECORDS: "12000",
    KGO_LOG_LEVEL: "none",
  };
  const go = run("go", words.split(" "), { cwd: driverFolder("franz"), env });
  await go.says(/=== RUN/);
  await until(async () => (await groupsWithOffsets()).some((group) => !earlier.includes(group)));
  expect(go.output).not.toContain(" completed in ");
  await cluster.killLeader();
  const { code, stdout } = await go.ended;
  // The pattern of "sticky/848/static" also runs "sticky/848".
  const failed = stdout.match(/--- FAIL: \w+\//g) ?? [];
  const errors = stdout
    .match(/_test\.go:\d+: .*/g)
    ?.filter((line) => !/ completed in |delet/i.test(line));
  expect(errors).toEqual(failed.map(() => expect.stringMatching(UNRETRIED)));
  expect(code).toBe(failed.length === 0 ? 0 : 1);
  return stdout;
}

test.each(["TestGroupETL", "TestTxnEtl"])("%s passes while the leader is killed", async (name) => {
  const all = SUBTESTS.map((subtest) => `${name}/${subtest}`);
  const waiting = [...all];
  for (let round = 0; round < ROUNDS_MAX && waiting.length > 0; round++) {
    const due = waiting.splice(0, AT_ONCE);
    // A skipped subtest keeps one of franz-go's four slots, so it hangs if too few are selected.
    const selected = [...new Set([...due, ...all])].filter(
      (each) => !due.includes(`${each}/static`),
    );
    const output = await runThroughFailover(selected.slice(0, AT_ONCE));
    waiting.push(...due.filter((subtest) => !output.includes(`--- PASS: ${subtest} `)));
  }
  expect(waiting).toEqual([]);
});
