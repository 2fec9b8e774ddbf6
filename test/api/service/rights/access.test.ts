// The access table, with scripted rights: which right each method needs, and what the audit log
// records.

import { describe, expect, test } from "vitest";
import {
  ACCESS,
  Access,
  type MethodRights,
  sufficientFor,
} from "../../../../src/api/service/access.ts";
import { Caller } from "../../../../src/api/service/caller.ts";
import type { Notice } from "../../../../src/core/base/notice.ts";

const RIGHTS = new Set(["ann * produce", "bob * consume", "eve * admin", "cat cursor/a consume"]);
const authorizer = {
  allows: (subject: string, object: string, action: string) =>
    RIGHTS.has(`${subject} ${object} ${action}`),
};

function accessWith(table?: MethodRights, anonymous: string | null = null) {
  const notices: Notice[] = [];
  const telemetry = { notice: (notice: Notice) => void notices.push(notice) };
  return { access: new Access(authorizer, telemetry, anonymous, table), notices };
}

const from = (subject: string | null, method: string, isSecure = true) =>
  new Caller(subject, { method, peer: "10.0.0.9:5000", requestId: "r-1", isSecure, span: null });

describe("access", () => {
  test("is decided by the row of the method", () => {
    const { access, notices } = accessWith();
    const may = (subject: string, method: string) =>
      access.refusalOfMethod(from(subject, method), method) === null;
    expect(may("ann", "/log.v1.Log/Produce")).toBe(true);
    expect(may("ann", "/log.v1.Log/Consume")).toBe(false);
    expect(may("bob", "/log.v1.Log/ConsumeStream")).toBe(true);
    expect(may("bob", "/cairn.v1.Log/CheckTail")).toBe(true);
    expect(may("cat", "/cairn.v1.Log/CheckTail")).toBe(false);
    expect(may("eve", "/cairn.v1.Log/CheckTail")).toBe(true);
    expect(notices).toHaveLength(2);
  });

  test("is refused for methods that are not in the table, even with odd names", () => {
    const everything = { allows: () => true };
    const notices: Notice[] = [];
    const telemetry = { notice: (notice: Notice) => void notices.push(notice) };
    const access = new Access(everything, telemetry, "root");
    for (const method of ["/log.v1.Log/Trim", "", "constructor", "__proto__", "toString"]) {
      expect(access.refusalOfMethod(from("root", method), method)).toEqual({
        code: "permission-denied",
        subject: "root",
        action: "call",
        object: method,
      });
    }
    expect(notices.map(({ what }) => what)).toEqual(Array(5).fill("denied"));
  });

  test("writes an audit line for every denial", () => {
    const { access, notices } = accessWith();
    const method = "/log.v1.Log/Produce";
    access.refusalOfMethod(from("bob", method), method);
    access.refusalOfMethod(from("bob", method), method);
    expect(notices).toEqual(
      Array(2).fill({
        level: "warn",
        what: "denied",
        facts: {
          subject: "bob",
          method,
          object: "*",
          action: "produce",
          peer: "10.0.0.9:5000",
          requestId: "r-1",
        },
      }),
    );
  });

  test("writes an audit line for every administrative call, allowed or denied", () => {
    const table = { "/x/Remove": { object: "*", action: "admin" } } as const;
    const { access, notices } = accessWith(table);
    expect(access.refusalOfMethod(from("eve", "/x/Remove"), "/x/Remove")).toBeNull();
    expect(access.refusalOfMethod(from("ann", "/x/Remove"), "/x/Remove")).not.toBeNull();
    expect(notices.map(({ level, what, facts }) => [level, what, facts["subject"]])).toEqual([
      ["info", "admin-act", "eve"],
      ["warn", "denied", "ann"],
    ]);
  });

  test("is asked for the object of the row", () => {
    const table = { "/x/Fetch": { object: "cursor/a", action: "consume" } } as const;
    const { access } = accessWith(table);
    expect(access.refusalOfMethod(from("cat", "/x/Fetch"), "/x/Fetch")).toBeNull();
    expect(access.refusalOfMethod(from("bob", "/x/Fetch"), "/x/Fetch")).toMatchObject({
      object: "cursor/a",
    });
  });

  test("is refused as unauthenticated without a subject, with the reason", () => {
    const { access, notices } = accessWith();
    const method = "/log.v1.Log/Produce";
    expect(access.refusalOfMethod(from(null, method, false), method)).toEqual({
      code: "unauthenticated",
      what: "no transport security being used",
    });
    expect(access.refusalOfMethod(from(null, method), method)).toMatchObject({
      what: expect.stringContaining("subject"),
    });
    expect(access.refusalOfMethod(from(null, "/x/Y"), "/x/Y")?.code).toBe("unauthenticated");
    expect(notices).toHaveLength(3);
  });

  test("does not treat a client with a certificate as anonymous", () => {
    const { access } = accessWith(ACCESS, "ann");
    const method = "/log.v1.Log/Produce";
    expect(access.refusalOfMethod(from(null, method, false), method)).toBeNull();
    expect(access.refusalOfMethod(from(null, method, true), method)?.code).toBe("unauthenticated");
  });

  test("to describe is implied by every other action, and no other one is implied", () => {
    expect(sufficientFor("describe")).toEqual(["describe", "produce", "consume", "admin", "grant"]);
    for (const action of ["produce", "consume", "admin", "constructor"]) {
      expect(sufficientFor(action)).toEqual([action]);
    }
  });
});
