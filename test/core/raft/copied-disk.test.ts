// A copy among peers that the test plays. forgetting.test.ts has whole clusters.

import { expect, test } from "vitest";
import { MEMBERS_MAX } from "../../../src/core/entries/cluster-members.ts";
import { CopiedDisk } from "../../../src/core/raft/copied-disk.ts";
import { at, id, Subject, term, voteRequest } from "./subject.ts";

test.each([
  [4, false],
  [5, true],
])(
  "after a voter has shown it 5 entries, a copy with 2 votes for one with %i: %s",
  (lastIndex, granted) => {
    const server = new Subject("a", { log: [1, 1], isCopy: true }).untilDeadline();
    const loss = server.sent("copy-request")[0]?.loss ?? 0;
    const answer = {
      kind: "copy-reply",
      loss,
      lastIndex: at(5),
      lastTerm: term(1),
      voters: ["a", "b", "c"].map(id),
    } as const;
    for (const from of ["b", "c", "b", "c"])
      server.receive(from, { ...answer, term: server.raft.term });
    server.receive("b", voteRequest(3, lastIndex, 1));
    expect(server.sent("vote-reply")).toMatchObject([{ granted }]);
  },
);

test("a copy asks at most MEMBERS_MAX servers that it has only heard of", () => {
  const copy = new CopiedDisk(id("a"), 1);
  for (let nth = 0; nth <= MEMBERS_MAX; nth++) copy.heardOf(id(`p${nth}`));
  expect(copy.addressees({ lastIndex: at(0), lastTerm: term(0), voters: [] })).toHaveLength(
    MEMBERS_MAX,
  );
});
