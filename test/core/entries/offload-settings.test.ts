// Which topics offload, which combinations are refused, and what older releases get to read.

import { expect, it } from "vitest";
import {
  formatSetting,
  parseSetting,
  withClusterDefaults,
  withStandards,
} from "../../../src/core/entries/cluster-settings.ts";
import {
  offloadOf,
  validateOffload,
  withImpliedOffload,
} from "../../../src/core/entries/offload-settings.ts";
import {
  decodeTopicChange,
  encodeTopicChange,
  NEW_TOPIC_SETTINGS,
  type TopicChange,
  type TopicSettings,
  UNLIMITED,
  validateTopicSettings,
  withUnlimited,
} from "../../../src/core/entries/topics.ts";

const DAY_MS = 86_400_000;
const OFF = withStandards({});
const ON = withStandards({ "topic-offload": 1, "topic-retention-bytes": 4096 });
const topic = (own: Partial<TopicSettings>): TopicSettings => ({ ...NEW_TOPIC_SETTINGS, ...own });

it("takes a topic's own settings before the cluster's", () => {
  expect(offloadOf(topic({}), OFF)).toBeNull();
  expect(offloadOf(topic({ localRetentionMs: 5 }), OFF)).toBeNull();
  expect(offloadOf(topic({ offload: false }), ON)).toBeNull();
  expect(offloadOf(topic({ "kafka.remote.storage.enable": "False" }), ON)).toBeNull();
  expect(offloadOf(topic({ offload: null }), ON)).toEqual({ localMs: DAY_MS, localBytes: null });
  const own = withImpliedOffload(withUnlimited({ localRetentionMs: -1, localRetentionBytes: 9 }));
  expect(offloadOf(topic(own), OFF)).toEqual({ localMs: null, localBytes: 9 });
});

it("leaves topics that cannot offload out of the cluster's default", () => {
  for (const own of [{ cleanup: "compact,delete" }, { retentionBytes: 5 }] as const) {
    expect(offloadOf(topic(own), ON)).toBeNull();
    expect(validateOffload(topic(own), false)).toBeNull();
    expect(validateOffload(topic({ ...own, offload: true }), false)).toMatch(
      /that offloads cannot/,
    );
    expect(validateOffload(topic({ ...own, offload: false }), true)).toMatch(/offloaded records/);
  }
});

it("refuses a local retention above the retention, and values of the wrong type", () => {
  const fault = (localRetentionMs: number) =>
    validateOffload(topic({ offload: true, retentionMs: 10, localRetentionMs }), true);
  expect([10, UNLIMITED].map(fault)).toEqual([null, null]);
  expect(fault(11)).toMatch(/longer than the retention/);
  expect(validateTopicSettings({ localRetentionBytes: 0 })).toMatch(/^localRetentionBytes/);
  expect(validateTopicSettings({ offload: "yes" as never })).toBe("offload: true or false");
});

it("does not apply the cluster's retention by size to offloaded records", () => {
  expect(withClusterDefaults(topic({}), ON).retentionBytes).toBe(4096);
  expect(withClusterDefaults(topic({}), ON, true).retentionBytes).toBeNull();
});

it("encodes the settings only where they are used", () => {
  const settings = topic({ offload: false, localRetentionMs: 5 });
  const change: TopicChange = { kind: "create", name: "a", partitions: 1, settings };
  expect(decodeTopicChange(encodeTopicChange(change))).toEqual(change);
  expect(JSON.stringify(NEW_TOPIC_SETTINGS)).not.toMatch(/offload|local/);
});

it("reads and prints a switch", () => {
  expect(["on", true, 1, "off"].map((v) => parseSetting("topic-offload", v))).toEqual([1, 1, 1, 0]);
  expect(parseSetting("topic-offload", "constructor")).toBe("expected on or off");
  expect(formatSetting("topic-offload", 1)).toBe("on");
});
