import { expect, test } from "vitest";
import { TOPIC_SETTINGS } from "../../../src/core/entries/topics.ts";
import { STEP_TOPICS, TopicSurvey } from "../../../src/core/node/health/topic-survey.ts";

function setUp(count: number) {
  const counts = { visited: 0 };
  const topics = {
    all: Array.from({ length: count }, (_, nth) => ({ name: `t${nth}`, settings: TOPIC_SETTINGS })),
    offload: { topics: [] },
    get: () => null,
    localRetentionOf: () => null,
    settingsOf: () => ++counts.visited && TOPIC_SETTINGS,
  };
  const state = { topics, settings: { committed: {} }, committed: { endOffset: 0 } };
  const survey = new TopicSurvey();
  /** The number of unlimited topics, and how many were looked at. */
  const take = () => {
    counts.visited = 0;
    const { unlimited } = survey.take({ options: {}, replica: { state } } as never);
    return [unlimited.length, counts.visited];
  };
  return { take, deleteOne: () => Object.assign(topics, { all: topics.all.slice(1) }) };
}

test("a survey of few topics is current, and is repeated only after a change", () => {
  const { take, deleteOne } = setUp(3);
  expect([take(), take()].join(" ")).toBe("3,3 3,0");
  deleteOne();
  expect(take()).toEqual([2, 2]);
});

test("many topics are surveyed over several calls, and a change meanwhile is not missed", () => {
  const count = STEP_TOPICS + 10;
  const { take, deleteOne } = setUp(count);
  expect(take()).toEqual([count, count]);
  deleteOne();
  expect(take()).toEqual([count, STEP_TOPICS]);
  deleteOne();
  expect(take()).toEqual([count - 1, 9]);
  take();
  expect(take()).toEqual([count - 2, 8]);
});
