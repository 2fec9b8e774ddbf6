// Which batches a node may acknowledge with the offset of a stored one.

import { expect, test } from "vitest";
import { isSameBatch, isSameRequest } from "../../sim/checks/answers/topic-answers.ts";
import { KAFKA_PRODUCER_MIN } from "../../src/core/entries/record-batch.ts";

test("only a Kafka producer's retry with the same sequence may have other bytes", () => {
  const stored = { bodyCrc: 1, producerId: KAFKA_PRODUCER_MIN, epoch: 0, sequence: 5 };
  const sent = { ...stored, bodyCrc: 2 };
  expect(isSameBatch(stored, sent, true)).toBe(true);
  expect(isSameBatch(stored, sent, false)).toBe(false);
  for (const other of [{ sequence: 6 }, { epoch: 1 }, { producerId: KAFKA_PRODUCER_MIN + 1 }])
    expect(isSameBatch(stored, { ...sent, ...other }, true)).toBe(false);
  expect(isSameBatch({ ...stored, producerId: 7 }, { ...sent, producerId: 7 }, true)).toBe(false);
});

test("other bytes under the sequence of a producer that is not kafkajs are no retry", () => {
  const stored = { bodyCrc: 1, producerId: 2 ** 51, epoch: 0, sequence: 5 };
  expect(isSameBatch(stored, stored, true)).toBe(true);
  expect(isSameBatch(stored, { ...stored, bodyCrc: 2 }, true)).toBe(false);
});

test("a repeat may be divided otherwise than the first request, but has its key and digest", () => {
  const idempotency = { keyHash: "ab", digest: 1, partitions: 2 };
  const sent = (other = {}) => ({ idempotency: { ...idempotency, partitions: 3, ...other } });
  expect(isSameRequest({ idempotency }, sent(), 2)).toBe(true);
  expect(isSameRequest({ idempotency }, sent(), 3)).toBe(false);
  expect(isSameRequest({ idempotency }, sent({ digest: 2 }), 2)).toBe(false);
  expect(isSameRequest({ idempotency }, sent({ keyHash: "cd" }), 2)).toBe(false);
  expect(isSameRequest({}, sent(), undefined)).toBe(false);
});
