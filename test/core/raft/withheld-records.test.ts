// A server whose host cannot serve every record leads only if no other server does.
import { expect, test } from "vitest";
import { appendRequest, logOf, Subject, term } from "./subject.ts";

const withheld = (isWithheld: boolean) => ({ kind: "records-withheld", isWithheld }) as const;
const TIMEOUT_NOW = { kind: "timeout-now", term: term(1), lastIndex: 2 as never } as const;

function follower(): Subject {
  const server = new Subject("a", { log: [1, 1], term: 1 }).step(withheld(true));
  return server.receive("b", appendRequest(1, logOf([1, 1]), 0)).forget();
}

test("it declines a transfer until it serves all records again", () => {
  const server = follower().receive("b", TIMEOUT_NOW);
  expect(server.status.role).toBe("follower");
  expect(server.sent("vote-reply")).toMatchObject([{ to: "b", granted: false, preVote: true }]);
  server.step(withheld(false)).receive("b", TIMEOUT_NOW);
  expect(server.status.role).toBe("candidate");
});

test("it lets two election timeouts pass after each leader, and then stands", () => {
  const server = follower();
  const timeOut = () => server.untilDeadline().status.role;
  expect([timeOut(), timeOut(), timeOut()]).toEqual(["follower", "follower", "pre-candidate"]);
  server.receive("b", appendRequest(1, logOf([1, 1]), 0));
  expect(timeOut()).toBe("follower");
});
