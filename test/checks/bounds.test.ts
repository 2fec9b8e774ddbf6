// The checker of limits: it finds a mailbox that holds more than its options allow.
import { expect, test } from "vitest";
import { Bounds } from "../../sim/checks/bounds.ts";
import type { Computer } from "../../sim/observe/observer.ts";
import type { Plan } from "../../sim/plan/plan.ts";
import { Mailbox } from "../../src/node/mailbox.ts";

test.each([
  ["peer-bulk", 16, []],
  ["peer-bulk", 17, ["bounded"]],
  // Sixteen requests, and the cancellation of each.
  ["client-read", 32, []],
  ["client-read", 33, ["bounded"]],
])("with a limit of 16, class %s with %i messages violates %j", (mailClass, count, expected) => {
  const found: string[] = [];
  const plan = { options: { mailboxEventsMax: 16 } } as Plan;
  const bounds = new Bounds(plan, ({ property }) => void found.push(property));
  const mail = () => ({ ...new Mailbox(16).sizes(), [mailClass]: count });
  const host = { mail, raft: () => null, log: () => ({ state: "opening" }) };
  for (let turn = 0; turn < 7; turn++)
    bounds.afterTurn({ name: "n0", host } as unknown as Computer);
  expect(found).toEqual(expected);
});
