import { expect, test } from "vitest";
import { appendRequest, at, logOf, ms, optionsOf, Subject, voteRequest } from "./subject.ts";

/** Timeouts lie between one and two times the minimum, so this is the factor of the backoff. */
function factorOf({ raft, now }: Subject): number {
  const timeouts = (raft.electionDeadline - now) / optionsOf("a").electionTimeoutMin;
  return 2 ** Math.floor(Math.log2(timeouts));
}

test("timeouts double after two terms without a commit, up to eightfold, until the next commit", () => {
  const server = new Subject("a", { log: [1] }).elapse(ms(60_000));
  const voteIn = (term: number) => factorOf(server.receive("b", voteRequest(term, 9, term - 1)));
  expect([2, 3, 4, 5, 6, 7].map(voteIn)).toEqual([1, 1, 2, 4, 8, 8]);
  server.receive("b", { ...appendRequest(7, logOf([1, 7]), 1), commitIndex: at(2) });
  expect(factorOf(server)).toBe(1);
  server.elapse(ms(60_000));
  expect(voteIn(1_000_000)).toBe(1);
});
