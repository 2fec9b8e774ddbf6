// A committed change of a topic may differ from its request only where that asked for a default.

import { expect, test } from "vitest";
import { isCompleted } from "../../sim/checks/answers/completed-defaults.ts";
import { NEW_TOPIC_SETTINGS } from "../../src/core/entries/topics.ts";

const create = (partitions: number, settings: object = {}) => {
  const change = {
    kind: "create",
    name: "t",
    partitions,
    settings: { ...NEW_TOPIC_SETTINGS, ...settings },
  };
  return { control: { kind: "topic", change } } as never;
};

test("only defaults may be filled in", () => {
  expect(isCompleted(create(0), create(3, { retentionMs: null }))).toBe(true);
  expect(isCompleted(create(2), create(3))).toBe(false);
  expect(isCompleted(create(0), create(3, { retentionMs: 5 }))).toBe(false);
  expect(isCompleted(create(0), create(3, { compactAfterMs: 5 }))).toBe(false);
});

test("only a reset of offloading may be left out, and only below its feature level", () => {
  const logAt = (level: number) => [{ control: { kind: "feature-level", level } }] as never;
  expect(isCompleted(create(1, { offload: null }), create(1), logAt(2))).toBe(true);
  expect(isCompleted(create(1, { offload: null }), create(1), logAt(3))).toBe(false);
  expect(isCompleted(create(1, { offload: true }), create(1), logAt(2))).toBe(false);
});
