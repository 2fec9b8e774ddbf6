// Holds what one small request costs a node, as `npm run bench -- counts` prints it. Lower a number when
// you shorten a path. The bytes are those of a node that V8 has not optimized yet.

import { expect, test } from "vitest";
import { countRequests } from "../../../bench/counts/counts.ts";

// biome-ignore format: a table
const COUNTS = {
  "Kafka append":                   { bytes: 42_000, promises:  2, turns: 2, ticks: 5, clockReads: 18 },
  "Kafka read":                     { bytes: 64_000, promises: 13, turns: 2, ticks: 3, clockReads: 24 },
  "gRPC append":                    { bytes: 35_000, promises:  0, turns: 2, ticks: 6, clockReads: 10 },
  "gRPC read":                      { bytes: 68_000, promises: 21, turns: 2, ticks: 9, clockReads: 18 },
  "REST append":                    { bytes: 55_000, promises: 17, turns: 2, ticks: 9, clockReads: 14 },
  "REST read":                      { bytes: 56_000, promises: 21, turns: 2, ticks: 7, clockReads: 14 },
  "gRPC append, leader of three":   { bytes: 60_000, promises:  2, turns: 4, ticks: 9, clockReads: 21 },
  "gRPC append, follower of three": { bytes: 32_000, promises:  2, turns: 2, ticks: 4, clockReads: 10 },
};

test("no request costs a quarter more than it did", { timeout: 600_000 }, async () => {
  const measured = await countRequests(150);
  expect([...measured.keys()]).toEqual(Object.keys(COUNTS));
  for (const [request, counts] of Object.entries(COUNTS))
    for (const [name, count] of Object.entries(counts))
      expect
        .soft(measured.get(request)?.[name as "bytes"], `${name} of a ${request}`)
        .toBeLessThanOrEqual(1.25 * count + 1);
});
