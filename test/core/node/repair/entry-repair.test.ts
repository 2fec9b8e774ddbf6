// Corrupt entries that peers replace: which peer is asked for which frame, which answers are
// accepted, and what a peer sends.
import { describe, expect, test } from "vitest";
import { concat, type FrozenBytes, freeze } from "../../../../src/core/base/encoding/bytes.ts";
import {
  type Instant,
  type LinkId,
  type LogIndex,
  type MemberId,
  millis,
  type NodeId,
  type Offset,
  type Position,
} from "../../../../src/core/base/ids.ts";
import type { Notice } from "../../../../src/core/base/notice.ts";
import { membershipOf } from "../../../../src/core/entries/cluster-members.ts";
import { type Entry, LOG_START, pointAfter } from "../../../../src/core/entries/entry.ts";
import type { LogEvent } from "../../../../src/core/log/protocol.ts";
import type { CorruptEntry } from "../../../../src/core/log/repair/corrupt-entries.ts";
import { Segment } from "../../../../src/core/log/segment.ts";
import { EntryRepair } from "../../../../src/core/node/repair/entry-repair.ts";
import type { FrameMessage } from "../../../../src/core/node/wire/frame-wire.ts";
import { RouteBytes } from "../../../../src/core/node/wire/head.ts";
import { decodeMessage } from "../../../../src/core/node/wire/wire.ts";
import type { RaftEvent } from "../../../../src/core/raft/protocol.ts";
import { entriesAfter } from "../../log/driver.ts";
import { Asked } from "../asked.ts";

const [A, B, C] = ["a", "b", "c"].map((id) => id as MemberId) as [MemberId, MemberId, MemberId];
const LOG = entriesAfter(LOG_START, 1, 12);
const segment = new Segment(LOG_START);
const entryAt = (index: number) => LOG[index - 1] as Entry;
const corruptAt = (index: number): CorruptEntry => {
  const { frame: _, ...head } = entryAt(index);
  return { head, segment, position: 512 as Position };
};
const reply = (index: number, frame: FrozenBytes | "later" | "trimmed"): FrameMessage => {
  return { kind: "frame-reply", index: index as LogIndex, term: entryAt(index).term, frame };
};
const request = (index: number, term = 1): FrameMessage => {
  return { kind: "frame-request", index: index as LogIndex, term: term as never };
};

/** Member a of a, b, c, which b leads; everything up to entry 9 is committed. */
class Member {
  now = 0 as Instant;
  corruptEntries: CorruptEntry[];
  commitIndex = 9;
  startOffset = 0;
  startsAfter = 0;
  lacksStart = false;
  leader: MemberId | null = B;
  giving = [B, C];
  readonly reported: RaftEvent[] = [];
  readonly asked: LogEvent[] = [];
  readonly log = new Asked();
  readonly sent: [MemberId, FrameMessage][] = [];
  readonly notices: Notice["what"][] = [];
  readonly frames: EntryRepair;

  constructor(...corruptEntries: readonly number[]) {
    this.corruptEntries = corruptEntries.map(corruptAt);
    const member = this;
    const here = {
      self: A,
      get corruptEntries() {
        return member.corruptEntries;
      },
      get startsAfter() {
        return member.startsAfter as LogIndex;
      },
      get origin() {
        return { index: member.startsAfter as LogIndex };
      },
      get lacksStart() {
        return member.lacksStart;
      },
      get raft() {
        const termAt = (index: LogIndex) => LOG[index - 1]?.term ?? null;
        return { leader: member.leader, termAt };
      },
      get state() {
        return {
          committed: { index: member.commitIndex as LogIndex },
          startOffset: member.startOffset as Offset,
          isTrimmed: () => false,
          membership: membershipOf([A, B, C].map((id) => ({ id, address: "" }))),
        };
      },
      consult: (_: Instant, event: RaftEvent) => void this.reported.push(event),
      stepLog: (_: Instant, event: LogEvent) => void this.asked.push(event),
      get log() {
        return this;
      },
      read: this.log.read,
    };
    const to = new Map<LinkId, MemberId>([A, B, C].map((id, at) => [at as LinkId, id]));
    const links = {
      dropped: () => undefined,
      isUp: (id: MemberId) => this.giving.includes(id),
      routeTo: (id: MemberId) => {
        const names = { from: "a" as NodeId, to: id as string as NodeId };
        const route = new RouteBytes({ clusterId: "0".repeat(32), ...names });
        return { link: [A, B, C].indexOf(id) as LinkId, route };
      },
      send: (link: LinkId, parts: readonly Uint8Array[]) => {
        const decoded = decodeMessage(freeze(concat(parts)), 1000);
        if (decoded.kind !== "frame") throw new Error(decoded.kind);
        this.sent.push([to.get(link) as MemberId, decoded.message]);
      },
    };
    const output = { notice: (_: unknown, what: string) => void this.notices.push(what) };
    this.frames = new EntryRepair(here, links, output, millis(100));
    this.advance();
  }

  advance(ms = 0): this {
    this.now = (this.now + ms * 1000) as Instant;
    this.frames.advance(this.now);
    return this;
  }

  hear(from: MemberId, message: FrameMessage): string | null {
    return this.frames.received(this.now, from, message);
  }

  /** Who was asked for which entries, as "b 5". */
  get requests(): string[] {
    return this.sent.map(
      ([to, { kind, index }]) => `${kind === "frame-request" ? to : kind} ${index}`,
    );
  }
}

test("a member whose log lacks its start does not lead, and does not treat the start as trimmed", () => {
  const member = new Member();
  member.lacksStart = true;
  member.startsAfter = 4;
  expect(member.advance().reported).toEqual([{ kind: "corrupt-entries", hasSome: true }]);
  member.hear(C, request(3));
  expect(member.sent).toEqual([[C, reply(3, "later")]]);
  member.lacksStart = false;
  expect(member.advance().reported.at(-1)).toEqual({ kind: "corrupt-entries", hasSome: false });
  member.hear(C, request(3));
  expect(member.sent.at(-1)).toEqual([C, reply(3, "trimmed")]);
  expect(member.notices).toEqual([]);
});

describe("a member with corrupt entries", () => {
  test("reports them, and asks its leader for the first of them, one at a time", () => {
    const member = new Member(5, 6);
    expect(member.reported).toEqual([{ kind: "corrupt-entries", hasSome: true }]);
    expect(member.notices).toEqual(["log-has-holes"]);
    expect(member.advance(50).requests).toEqual(["b 5"]);
    expect(member.hear(B, reply(5, entryAt(5).frame))).toBeNull();
    expect(member.asked).toEqual([{ kind: "fill", index: 5, frame: entryAt(5).frame }]);
    member.corruptEntries = [corruptAt(6)];
    expect(member.advance().requests.at(-1)).toBe("b 6");
    member.corruptEntries = [];
    member.advance();
    expect(member.reported.at(-1)).toEqual({ kind: "corrupt-entries", hasSome: false });
    expect(member.notices).toEqual(["log-has-holes", "holes-filled"]);
    expect(member.frames.deadline).toBeGreaterThan(Number.MAX_SAFE_INTEGER / 2);
  });

  test("asks the others in turn until one answers, and skips those that do not know the request", () => {
    const member = new Member(5);
    expect(member.hear(B, reply(5, "later"))).toBeNull();
    for (let n = 0; n < 3; n++) member.advance(100);
    expect(member.requests).toEqual(["b 5", "c 5", "b 5", "c 5"]);
    member.giving = [C];
    member.advance(100).advance(100);
    expect(member.requests.slice(4)).toEqual(["c 5", "c 5"]);
  });

  test("accepts only the frame that was there, and none that it has not asked for", () => {
    const member = new Member(5, 6);
    expect(member.hear(B, reply(5, entryAt(6).frame))).toMatch("entry 5");
    expect(member.hear(B, reply(5, freeze(new Uint8Array(0))))).toMatch("another frame");
    expect(member.hear(B, reply(6, entryAt(6).frame))).toBeNull();
    expect(member.hear(C, reply(5, entryAt(5).frame))).toBeNull();
    expect(member.asked).toEqual([]);
  });

  test("is complete again when its peers have trimmed the entry, because no client may read it", () => {
    const member = new Member(5);
    member.hear(B, reply(5, "trimmed"));
    member.advance();
    expect(member.reported).toHaveLength(1);
    member.startOffset = pointAfter(entryAt(5)).endOffset;
    member.advance(100);
    member.hear(C, reply(5, "trimmed"));
    member.advance();
    expect(member.reported.at(-1)).toEqual({ kind: "corrupt-entries", hasSome: false });
  });
});

describe("a member that is asked for a frame", () => {
  test("sends nothing that is not committed, is another entry, or is corrupt here", () => {
    const member = new Member();
    member.hear(C, request(10));
    member.hear(C, request(5, 2));
    expect(member.log.reads).toEqual([]);
    member.hear(C, request(5));
    const fault = { code: "not-serving", state: "mending" } as const;
    member.log.giveRead({ kind: "failed", fault });
    expect(member.sent.map(([, message]) => "frame" in message && message.frame)).toEqual([
      "later",
      "later",
      "later",
    ]);
  });
});
