// The programs that check their own answers reach their ends, and fail on a broken product.

import { afterEach, expect, test, vi } from "vitest";
import type { Stage } from "../../../sim/observe/observer.ts";
import { planOf } from "../../../sim/plan/plan.ts";
import { FENCED_TOPIC } from "../../../sim/plan/programs.ts";
import { runPlanAsync } from "../../../sim/run-async.ts";
import { KafkaSession } from "../../../src/api/kafka/broker/session.ts";
import { Access } from "../../../src/api/service/access.ts";
import { CursorRequests } from "../../../src/api/service/requests/cursors.ts";
import { TopicRequests } from "../../../src/api/service/requests/topics.ts";
import { Topic } from "../../../src/client/topics.ts";

afterEach(() => void vi.restoreAllMocks());

async function run(kind: string) {
  const stages: Stage[] = [];
  const plan = planOf({
    format: 1,
    seed: "1",
    nodes: 1,
    declaredTopics: [FENCED_TOPIC],
    operations: [{ kind: "append", client: 0, atMs: 500 }],
    programs: [{ kind, atMs: 600, times: 40, everyMs: 10 }],
    mishaps: [],
    healAtMs: 2000,
  });
  const { violation } = await runPlanAsync(plan, [{ attach: (stage) => void stages.push(stage) }]);
  return { property: violation?.property, history: stages[0]?.history };
}

test("kafka-operator gets its answers, and notices a wrong one", async () => {
  const { property, history } = await run("kafka-operator");
  expect(property).toBeUndefined();
  expect(history?.kafkaApis).toContain("DescribeQuorum");
  vi.spyOn(TopicRequests.prototype, "withSizes").mockResolvedValue([]);
  expect((await run("kafka-operator")).property).toMatch(/-true$/);
});

test("kafka-logins logs in, and notices an accepted guess and an open door", async () => {
  const { property, history } = await run("kafka-logins");
  expect(property).toBeUndefined();
  expect(history?.kafkaApis).toContain("SaslAuthenticate");
  const decide = vi.spyOn(Access.prototype, "decide").mockReturnValue("allowed");
  expect((await run("kafka-logins")).property).toBe("refusal-due");
  decide.mockRestore();
  vi.spyOn(KafkaSession.prototype, "authenticate").mockResolvedValue({});
  expect((await run("kafka-logins")).property).toBe("refusal-due");
});

test("fenced-writer writes, and notices a lost fence and a lost cursor", async () => {
  const { property, history } = await run("fenced-writer");
  expect(property).toBeUndefined();
  expect(history?.loggedRecords(FENCED_TOPIC).length).toBeGreaterThan(10);
  const fence = vi.spyOn(Topic.prototype, "fence").mockResolvedValue();
  expect((await run("fenced-writer")).property).toMatch(/fence-holds|refusal-true/);
  fence.mockRestore();
  vi.spyOn(CursorRequests.prototype, "commit").mockResolvedValue({ kind: "done" });
  expect((await run("fenced-writer")).property).toBe("cursor-read");
});
