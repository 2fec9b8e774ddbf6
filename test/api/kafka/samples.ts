// Random messages of any API, drawn from its table. The values are few, so that they often name
// something that exists.

import * as cluster from "../../../src/api/kafka/protocol/cluster-apis.ts";
import * as groups from "../../../src/api/kafka/protocol/group-apis.ts";
import * as operators from "../../../src/api/kafka/protocol/operator-apis.ts";
import * as records from "../../../src/api/kafka/protocol/record-apis.ts";
import { type AnyField, type Api, NO_UUID } from "../../../src/api/kafka/protocol/schema.ts";
import * as topics from "../../../src/api/kafka/protocol/topic-apis.ts";
import * as transactions from "../../../src/api/kafka/protocol/transaction-apis.ts";
import { concat } from "../../../src/core/base/encoding/bytes.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import {
  encodeKafkaBody,
  type KafkaRecord,
  kafkaPrefix,
} from "../../../src/core/entries/kafka-batch.ts";

export const APIS: readonly Api[] = Object.values({
  ...cluster,
  ...groups,
  ...operators,
  ...records,
  ...topics,
  ...transactions,
});

const SMALL = [0, 0, 0, 0, 1, 1, 2, 4, -1, -1, -1, -2, -3];
const LARGE = [...SMALL, 10_000, 10_000, 2 ** 31 - 1, -(2 ** 31)];
const HUGE = [...LARGE, 2 ** 53 - 1, 2 ** 62, -(2 ** 63)];
const VALUES: Readonly<Record<string, readonly unknown[]>> = {
  bool: [false, true],
  int8: SMALL,
  int16: [...SMALL, 32_767],
  uint16: [0, 9092, 65_535],
  float64: [0, -1.5, 1e9],
  int32: LARGE,
  int64: HUGE,
  uuid: [NO_UUID, "1f".repeat(16)],
  string: [
    "t",
    "t",
    "t",
    "t",
    "",
    "",
    "default",
    "1",
    "consumer",
    "retention.ms",
    "__proto__",
    "é\0",
    "x".repeat(32_767),
  ],
  bytes: [new Uint8Array(0), Uint8Array.of(0, 1, 2), new Uint8Array(600)],
};

export function drawRecords(prng: Prng): KafkaRecord[] {
  const field = () => (prng.chance(1, 4) ? null : prng.bytes(prng.pick([0, 3, 70])));
  return Array.from({ length: prng.between(1, 4) }, (_, offsetDelta) => ({
    offsetDelta,
    timestampDelta: prng.pick([0, 64, -65, -(2 ** 40)]),
    key: field(),
    value: field(),
    headers: Array.from({ length: prng.below(3) }, () => ({ name: "é", value: field() })),
  }));
}

export function batchOf(body: Uint8Array): Uint8Array {
  return concat([kafkaPrefix(body, 0, -1), body]);
}

export function draw({ type, rules }: AnyField, version: number, prng: Prng): unknown {
  const { name, element, fields } = type;
  if (version < rules.since || version > rules.until) return rules.default;
  if (version >= rules.nullableSince && prng.chance(1, 2)) return null;
  if (element) return Array.from({ length: prng.below(4) }, () => draw(element, version, prng));
  if (fields)
    return Object.fromEntries(
      Object.entries(fields).map(([key, field]) => [key, draw(field, version, prng)]),
    );
  if (name !== "records") return prng.pick(VALUES[name] ?? []);
  const producer = {
    producerId: prng.pick(HUGE),
    epoch: prng.pick(SMALL),
    sequence: prng.pick(LARGE),
  };
  return batchOf(encodeKafkaBody(drawRecords(prng), prng.pick(HUGE), producer));
}
