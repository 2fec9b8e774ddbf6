// Holds what one small request costs a node, as `npm run bench -- counts` prints it. Lower a number when
// you shorten a path. The bytes are those of a node that V8 has not optimized yet.

import { expect, test } from "vitest";
import { countRequests } from "../../../bench/counts/counts.ts";

// biome-ignore format: a table
const COUNTS = {
  "Kafka append":                   { bytes:  62_000, promises: 10, turns: 2, ticks:  7, clockReads: 26 },
  "Kafka read":                     { bytes:  85_000, promises: 37, turns: 2, ticks:  5, clockReads: 31 },
  "gRPC append":                    { bytes:  42_000, promises:  0, turns: 2, ticks:  7, clockReads: 15 },
  "gRPC read":                      { bytes: 171_000, promises: 58, turns: 3, ticks: 18, clockReads: 41 },
  "REST append":                    { bytes:  92_000, promises: 41, turns: 3, ticks: 12, clockReads: 28 },
  "REST read":                      { bytes:  96_000, promises: 55, turns: 3, ticks:  9, clockReads: 27 },
  "gRPC append, leader of three":   { bytes:  84_000, promises: 24, turns: 4, ticks: 12, clockReads: 28 },
  "gRPC append, follower of three": { bytes:  44_000, promises: 24, turns: 2, ticks:  5, clockReads: 14 },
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
