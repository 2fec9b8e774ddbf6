// When answers wait for new connections.

import { afterEach, expect, test, vi } from "vitest";
import { AcceptBursts } from "../../../src/adapters/sockets/accept-bursts.ts";

afterEach(() => void vi.restoreAllMocks());

test.each([
  ["not for single connections", 100, "+-+-", "0000"],
  ["not while rounds are short", 1, "++++", "0000"],
  ["until a round brings none", 10, "++++--", "012300"],
  ["for half of the time in a flood", 100, "++++++++++", "0123000123"],
])("answers are held %s", async (_, roundMs, rounds, expected) => {
  let [nowMs, held, seen] = [0, 0, ""];
  vi.spyOn(performance, "now").mockImplementation(() => nowMs);
  const bursts = new AcceptBursts();
  for (const round of rounds) {
    nowMs += roundMs;
    if (round === "+") bursts.accepted();
    held++;
    bursts.hold(() => held--);
    await new Promise(setImmediate);
    seen += held;
  }
  expect(seen).toBe(expected);
});
