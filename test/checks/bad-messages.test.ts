// Which messages the fuzzer of Raft expects a server to drop.

import { expect, test } from "vitest";
import { badMessage } from "../../sim/fuzzers/raft/bad-messages.ts";

test.each([
  [{ kind: "vote-reply", term: 2, granted: true, preVote: false }, true],
  [{ kind: "read-reply", term: 2, sequence: 1, readIndex: 1 }, true],
  [{ kind: "copy-reply", term: 2, loss: 1, lastIndex: 1, lastTerm: 1, voters: ["a"] }, false],
])("%o from a server that is no member must be dropped: %s", (message, isDropped) => {
  const all = Array.from({ length: 100 }, (_, pick) =>
    badMessage(message as never, "a" as never, "b" as never, pick),
  );
  expect(all.some(({ from, isCounted }) => from === "stranger" && isCounted)).toBe(isDropped);
});
