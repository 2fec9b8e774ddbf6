// The bare core refuses a configuration that could give a wrong majority or never make progress.

import { expect, test } from "vitest";
import {
  type Instant,
  InvariantViolation,
  millis,
  RaftNode,
} from "../../../../src/exports/raft.ts";

const make = (options: object) =>
  new RaftNode({ id: "ada", voters: ["ada", "bob"], seed: "1", ...options }, 0 as Instant);

test.each([
  { voters: ["ada", "ada", "bob"] },
  { voters: ["ada", ""] },
  { id: "" },
  { heartbeatInterval: 0 },
  { electionTimeoutMin: 150, electionTimeoutMax: 300, heartbeatInterval: 50 },
  { heartbeatInterval: millis(150) },
  { electionTimeoutMax: millis(100) },
  { electionTimeoutMin: Number.NaN },
  { appendBytesMax: 0 },
])("refuses %j", (options) => {
  expect(() => make(options)).toThrow(InvariantViolation);
});

test.each([[[]], [["bob"]]])("a server that joins may have the voters %j", (voters) => {
  expect(make({ voters }).role).toBe("follower");
});
