// Names, settings and changes of topics, and the control entries that have them.

import { expect, it } from "vitest";
import { encodeUtf8 } from "../../../src/core/base/encoding/utf8.ts";
import { decodeControl, encodeControl } from "../../../src/core/entries/control.ts";
import type { Control } from "../../../src/core/entries/entry.ts";
import {
  decodeTopicChange,
  TOPIC_SETTINGS,
  validateTopicName,
  validateTopicSettings,
} from "../../../src/core/entries/topics.ts";

const CONTROLS = [
  { kind: "trim", startOffset: 7 },
  { kind: "trim", startOffset: 7, partition: { id: 3, keptFrom: 2 ** 40 } },
  { kind: "fence", token: "a" },
  { kind: "fence", token: "", partition: 4 },
  {
    kind: "topic",
    change: { kind: "create", name: "orders", partitions: 3, settings: TOPIC_SETTINGS },
  },
  {
    kind: "topic",
    change: { kind: "configure", name: "a.b_c-D", partitions: null, settings: { tombstoneMs: 0 } },
  },
  { kind: "topic", change: { kind: "delete", name: "orders" } },
] as unknown as Control[];

it.each(CONTROLS)("reads back %j", (control) => {
  expect(decodeControl(control.kind, encodeControl(control))).toEqual(control);
});

it("reports a body that is cut short or too long", () => {
  for (const control of CONTROLS.slice(0, 2)) {
    const body = encodeControl(control);
    expect(decodeControl(control.kind, body.subarray(1))).toBe("malformed");
    expect(decodeControl(control.kind, new Uint8Array([...body, 0]))).toBe("malformed");
  }
});

it("accepts the names that Kafka accepts", () => {
  for (const name of ["a", "Orders_2.eu-west", "x".repeat(249), "..."]) {
    expect(validateTopicName(name)).toBeNull();
  }
  for (const name of ["", ".", "..", "x".repeat(250), "a b", "ä", "a/b", "a\n"]) {
    expect(validateTopicName(name)).not.toBeNull();
  }
});

it("names the setting that is wrong", () => {
  expect(validateTopicSettings({ ...TOPIC_SETTINGS, retentionMs: 1 })).toBeNull();
  expect(validateTopicSettings({ retentionMs: 0 })).toContain("retentionMs");
  expect(validateTopicSettings({ tombstoneMs: null as never })).toContain("tombstoneMs");
  expect(validateTopicSettings({ cleanup: "none" as never })).toContain("cleanup");
});

it.each([
  "",
  "null",
  "[]",
  '{"kind":"create","name":"a"}',
  '{"kind":"create","name":"a","partitions":0,"settings":{}}',
  '{"kind":"create","name":"a/b","partitions":1,"settings":{}}',
  '{"kind":"configure","name":"a","partitions":null,"settings":{"retentionMs":-1}}',
  '{"kind":"rename","name":"a","partitions":1,"settings":{}}',
])("reports %s as no change", (text) => {
  expect(decodeTopicChange(encodeUtf8(text))).toBeNull();
});

it("ignores the settings of a later release", () => {
  const text = '{"kind":"create","name":"a","partitions":2,"settings":{"colour":1}}';
  expect(decodeTopicChange(encodeUtf8(text))).toEqual({
    kind: "create",
    name: "a",
    partitions: 2,
    settings: TOPIC_SETTINGS,
  });
});
