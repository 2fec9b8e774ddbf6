// Classes of messages: limits, refusals, order, and that none delays another for ever.

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";

import type { LinkId, RequestId } from "../../../src/core/base/ids.ts";
import { MAIL_CLASSES, Mailbox, type MailClass } from "../../../src/core/node/mailbox.ts";
import type { NodeEvent } from "../../../src/core/node/protocol.ts";

const numbered = (link: number): NodeEvent => {
  return { kind: "link-closed", link: link as LinkId, why: "" };
};
const numberOf = (event: NodeEvent) => (event.kind === "link-closed" ? event.link : -1);

describe("a mailbox", () => {
  test("refuses messages above the limit of a class, and only of that class", () => {
    const mailbox = new Mailbox(2);
    expect(mailbox.offer("client-write", numbered(1))).toBe(true);
    expect(mailbox.offer("client-write", numbered(2))).toBe(true);
    expect(mailbox.offer("client-write", numbered(3))).toBe(false);
    expect(mailbox.offer("client-read", numbered(4))).toBe(true);
    expect(mailbox.size).toBe(3);
  });

  test("keeps a cancellation behind the request that it takes back", () => {
    const mailbox = new Mailbox(1);
    const requestId = 7 as RequestId;
    const request = { kind: "check-tail", requestId } as const;
    mailbox.offer("client-read", { kind: "request", request });
    mailbox.cancel({ kind: "cancel", requestId });
    mailbox.cancel({ kind: "cancel", requestId: 8 as RequestId });
    const kinds = mailbox.take(10).map((event) => event.kind === "request" && event.request);
    expect(kinds).toEqual([
      { kind: "cancel", requestId: 8 },
      request,
      { kind: "cancel", requestId: 7 },
    ]);
    expect(mailbox.size).toBe(0);
  });

  test("never refuses results of the disk", () => {
    const mailbox = new Mailbox(1);
    for (let at = 0; at < 100; at++) expect(mailbox.offer("disk", numbered(at))).toBe(true);
  });

  test("returns results of the disk before peers, and peers before clients", () => {
    const mailbox = new Mailbox(9);
    for (const [at, mailClass] of [...MAIL_CLASSES].reverse().entries()) {
      mailbox.offer(mailClass, numbered(at));
    }
    expect(mailbox.take(100).map(numberOf)).toEqual([6, 5, 4, 3, 2, 1, 0]);
  });

  test("reports that a link is closed only after its last message", () => {
    const mailbox = new Mailbox(100);
    for (let at = 0; at < 50; at++) mailbox.offer("peer-bulk", numbered(at));
    mailbox.offer("peer-gone", numbered(9999));
    mailbox.offer("client-read", numbered(7));
    expect(mailbox.take(20).map(numberOf)).toContain(7);
    expect(mailbox.take(20).map(numberOf)).not.toContain(9999);
    expect(mailbox.take(20).map(numberOf).at(-1)).toBe(9999);
  });

  test("gives every class a share of each turn, however full the others are", () => {
    const mailbox = new Mailbox(1000);
    for (let at = 0; at < 500; at++) mailbox.offer("disk", numbered(at));
    mailbox.offer("client-read", numbered(9999));
    expect(mailbox.take(60).map(numberOf)).toContain(9999);
  });

  test("loses nothing and keeps each class in order", async () => {
    const mail = fc.array(fc.constantFrom<MailClass>(...MAIL_CLASSES), { maxLength: 80 });
    await fc.assert(
      fc.property(mail, fc.integer({ min: 1, max: 20 }), (classes, turn) => {
        const mailbox = new Mailbox(1000);
        const sent = new Map<MailClass, number[]>();
        for (const [at, mailClass] of classes.entries()) {
          mailbox.offer(mailClass, numbered(at));
          sent.set(mailClass, [...(sent.get(mailClass) ?? []), at]);
        }
        const taken: number[] = [];
        while (mailbox.size > 0) taken.push(...mailbox.take(turn).map(numberOf));
        expect(taken.slice().sort((a, b) => a - b)).toEqual(classes.map((_, at) => at));
        for (const numbers of sent.values()) {
          expect(taken.filter((number) => numbers.includes(number))).toEqual(numbers);
        }
      }),
    );
  });
});
