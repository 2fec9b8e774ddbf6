// Lost entries that are fetched from peers: from the leader first, then from others in turn, and
// only committed ones.
import { describe, expect, test } from "vitest";
import { concat, freeze } from "../../../../src/core/base/encoding/bytes.ts";
import {
  type Instant,
  type LinkId,
  type LogIndex,
  type MemberId,
  millis,
  NEVER,
  type NodeId,
  type Term,
} from "../../../../src/core/base/ids.ts";
import { membershipOf } from "../../../../src/core/entries/cluster-members.ts";
import {
  type Entry,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../../../../src/core/entries/entry.ts";
import type { LogEvent, WantedEntries } from "../../../../src/core/log/protocol.ts";
import { StartRepair } from "../../../../src/core/node/repair/start-repair.ts";
import { RouteBytes } from "../../../../src/core/node/wire/head.ts";
import { encodeRefill, type RefillMessage } from "../../../../src/core/node/wire/refill-wire.ts";
import { decodeMessage } from "../../../../src/core/node/wire/wire.ts";
import { entriesAfter } from "../../log/driver.ts";
import { Asked } from "../asked.ts";

const [A, B, C] = ["a/1", "b/2", "c/3"] as MemberId[] as [MemberId, MemberId, MemberId];
const LOG = entriesAfter(LOG_START, 1, 12);
const pointAt = (index: number) => (index === 0 ? LOG_START : pointAfter(LOG[index - 1] as Entry));
const request = (after: number, last: number, afterTerm = after === 0 ? 0 : 1): RefillMessage => {
  const kind = "entries-request";
  return { kind, after: after as LogIndex, afterTerm: afterTerm as Term, last: last as LogIndex };
};
const reply = (after: number, entries: readonly Entry[], begins: LogPoint | null = null) => {
  return { kind: "entries-reply", after: after as LogIndex, entries, begins } as const;
};

/** Member a of a, b, c, which b leads; everything up to entry 9 is committed. */
class Member {
  now = 0 as Instant;
  wanted: WantedEntries | null = null;
  start = LOG_START;
  lacksStart = false;
  giving = [B, C];
  readonly asked: LogEvent[] = [];
  readonly log = new Asked();
  readonly sent: [MemberId, RefillMessage][] = [];
  readonly refilling: StartRepair;
  readonly downloads = {
    from: [] as MemberId[],
    isFetchingStart: false,
    fetchStart(_: Instant, peer: MemberId) {
      this.from.push(peer);
      this.isFetchingStart = true;
    },
  };

  constructor() {
    const member = this;
    const here = {
      self: A,
      get wanted() {
        return member.wanted;
      },
      get start() {
        return member.start;
      },
      get origin() {
        return member.start;
      },
      get lacksStart() {
        return member.lacksStart;
      },
      raft: {
        leader: B,
        termAt: (index: LogIndex) => (index === 0 ? (0 as Term) : (LOG[index - 1]?.term ?? null)),
      },
      state: {
        committed: { index: 9 as LogIndex },
        membership: membershipOf([A, B, C].map((id) => ({ id, address: "" }))),
      },
      get log() {
        return this;
      },
      read: this.log.read,
      stepLog: (_: Instant, event: LogEvent) => {
        this.asked.push(event);
        if (event.kind === "refill") this.wanted = null;
      },
    };
    const links = {
      isUp: (id: MemberId) => this.giving.includes(id),
      routeTo: (id: MemberId) => {
        const names = { from: "a" as NodeId, to: id as string as NodeId };
        const route = new RouteBytes({ clusterId: "0".repeat(32), ...names });
        return { link: [A, B, C].indexOf(id) as LinkId, route };
      },
      send: (link: LinkId, parts: readonly Uint8Array[]) => {
        const decoded = decodeMessage(freeze(concat(parts)), 1000);
        if (decoded.kind !== "refill") throw new Error(decoded.kind);
        this.sent.push([[A, B, C][link] as MemberId, decoded.message]);
      },
    };
    this.refilling = new StartRepair(here, links, this.downloads, millis(100));
  }

  want(after: number, last: number): this {
    this.wanted = { after: pointAt(after), last: last as LogIndex };
    return this.advance();
  }

  advance(ms = 0): this {
    this.now = (this.now + ms * 1000) as Instant;
    this.refilling.advance(this.now);
    return this;
  }

  hear(from: MemberId, message: RefillMessage): this {
    this.refilling.received(this.now, from, message);
    return this;
  }
}

describe("a member whose log lacks its start", () => {
  test("asks the leader, then others that have the entries, each for a while", () => {
    const member = new Member().want(0, 4);
    member.advance(99).advance(1).advance(100);
    expect(member.sent).toEqual([B, C, B].map((peer) => [peer, request(0, 4)]));
  });

  test("pauses after a reply that did not help, and then asks another one", () => {
    const member = new Member().want(0, 4).hear(B, reply(0, [], pointAt(4)));
    member.want(0, 4).advance(12);
    expect(member.sent).toHaveLength(1);
    member.advance(1);
    expect(member.sent.at(-1)).toEqual([C, request(0, 4)]);
  });

  test("downloads from a peer that has no entries, and asks the next one only if that fails", () => {
    const member = new Member().want(0, 4).hear(C, reply(0, [])).hear(B, reply(0, []));
    expect(member.downloads.from).toEqual([B]);
    expect(member.advance(500).refilling.deadline).toBe(NEVER);
    expect(member.sent).toEqual([[B, request(0, 4)]]);
    member.downloads.isFetchingStart = false;
    expect(member.advance().sent.at(-1)).toEqual([C, request(0, 4)]);
  });

  test("asks again if its log works for a while before it wants the same entries", () => {
    const member = new Member().want(0, 4).hear(B, reply(0, LOG.slice(0, 2)));
    expect(member.advance(1).refilling.deadline).toBe(NEVER);
    expect(member.want(0, 4).refilling.deadline).toBe(12_500);
    expect(member.advance(12).sent).toEqual([B, C].map((peer) => [peer, request(0, 4)]));
  });

  test("asks no node that does not know the request, until a link to one that does is up", () => {
    const member = new Member();
    member.giving = [];
    member.want(0, 4);
    expect(member.sent).toEqual([]);
    member.giving = [C];
    member.advance(13);
    expect(member.sent).toEqual([[C, request(0, 4)]]);
  });
});

describe("a member that is asked for entries", () => {
  test("has nothing of another log, or after what is committed", () => {
    const member = new Member().hear(C, request(2, 12, 7)).hear(C, request(9, 12));
    expect(member.log.reads).toEqual([]);
    expect(member.sent).toEqual([reply(2, []), reply(9, [])].map((none) => [C, none]));
  });
});

test("a message about lost entries is decoded as it was encoded, and nothing longer", () => {
  const route = new RouteBytes({
    clusterId: "0".repeat(32),
    from: "a" as NodeId,
    to: "b" as NodeId,
  });
  const messages = [request(3, 9), reply(3, LOG.slice(3, 6)), reply(3, [], pointAt(5))];
  for (const message of messages) {
    const frame = freeze(concat(encodeRefill(route, message)));
    expect(decodeMessage(frame, 1000)).toEqual({ kind: "refill", route: route.route, message });
    const longer = freeze(concat([frame, Uint8Array.of(1)]));
    expect(decodeMessage(longer, 1000).kind).toBe("malformed");
  }
});
