// What a node logs about its last turns if it stops because of a bug.

import { expect, test } from "vitest";
import { LastTurns } from "../../src/agent/agent-log.ts";
import type { NodeEvent, NodeOutput } from "../../src/core/node/protocol.ts";

const START: NodeEvent = { kind: "start" };
const RING: NodeEvent = { kind: "deadline" };

const QUIET: NodeOutput = {
  operations: [],
  dials: [],
  sends: [],
  closes: [],
  answers: [],
  notices: [],
  stopped: null,
};

test("the last turns show their events and decisions, and the turn that did not finish", () => {
  const turns = new LastTurns();
  turns.turnBegins(1, [START, RING]);
  turns.turnEnds(false, { ...QUIET, closes: [{ link: 1 as never, why: "" }] });
  turns.turnBegins(2, []);
  turns.turnEnds(true, null);
  turns.turnBegins(3, [START]);
  expect(turns.take()).toEqual([
    "1: start deadline -> 1 close",
    "2:  deadline -> nothing",
    "3: start -> ?",
  ]);
});

test("the last turns are in order, oldest first", () => {
  const turns = new LastTurns();
  for (let now = 1; now <= 100; now++) {
    turns.turnBegins(now, []);
    turns.turnEnds(false, QUIET);
  }
  const reported = turns.take();
  expect(reported.length).toBe(32);
  expect([reported[0], reported.at(-1)]).toEqual(["69:  -> nothing", "100:  -> nothing"]);
});
