// A checkpoint that is sent to another member in parts: over links that lose parts, from a log that
// trims it meanwhile, and to a receiver that is slow, has no room, or restarts.

import { beforeEach, describe, expect, test, vi } from "vitest";
import {
  concat,
  equalBytes,
  type FrozenBytes,
  freeze,
} from "../../../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../../../src/core/base/encoding/crc32c.ts";
import type {
  Instant,
  LinkId,
  LogIndex,
  MemberId,
  NodeId,
  Offset,
  Term,
  WallMs,
} from "../../../../src/core/base/ids.ts";
import { millis } from "../../../../src/core/base/ids.ts";
import { membershipOf } from "../../../../src/core/entries/cluster-members.ts";
import { LOG_START } from "../../../../src/core/entries/entry.ts";
import { CHECKPOINT_HEADER_BYTES } from "../../../../src/core/log/format/checkpoint.ts";
import { incomingFile } from "../../../../src/core/log/format/file-names.ts";
import { OutputDraft } from "../../../../src/core/node/output.ts";
import { type ReceiverState, Snapshots } from "../../../../src/core/node/transfer/snapshots.ts";
import { RouteBytes } from "../../../../src/core/node/wire/head.ts";
import {
  PART_BYTES_MAX,
  type SnapshotMessage,
} from "../../../../src/core/node/wire/snapshot-wire.ts";
import { decodeMessage } from "../../../../src/core/node/wire/wire.ts";
import type { RaftEvent } from "../../../../src/core/raft/protocol.ts";
import { naming } from "../../../naming.ts";
import { openedLog, reopened } from "../../log/driver.ts";
import { Asked } from "../asked.ts";

const [A, B, C] = ["a", "b", "c"].map((id) => id as MemberId) as [MemberId, MemberId, MemberId];
const AT = {
  index: 40 as LogIndex,
  term: 3 as Term,
  endOffset: 39 as Offset,
  timestamp: 7 as WallMs,
};
const MEMBERSHIP = membershipOf([A, B].map((id) => ({ id, address: "" })));
const WINDOW_BYTES = 8 * PART_BYTES_MAX;
const HERE: ReceiverState = {
  commitIndex: 5 as LogIndex,
  membership: MEMBERSHIP,
  term: 3 as Term,
  leader: A,
};

/** One member's snapshots; what it sends goes into `sent`, decoded as the other end would. */
class End {
  readonly snapshots: Snapshots;
  sent: SnapshotMessage[] = [];
  readonly dropped: string[] = [];
  readonly output = new OutputDraft();
  readonly log = { start: LOG_START };
  isUp = true;
  /** What it asks its own log for. */
  readonly asked = new Asked();

  constructor(from: MemberId, to: MemberId) {
    const name = (id: MemberId) => id as string as NodeId;
    const clusterId = "0".repeat(32);
    const route = new RouteBytes({ clusterId, from: name(from), to: name(to) });
    const links = {
      routeTo: () => (this.isUp ? { link: 1 as LinkId, route } : null),
      send: (_: LinkId, parts: readonly Uint8Array[]) => {
        const decoded = decodeMessage(freeze(concat(parts)), 1 << 20);
        if (decoded.kind !== "snapshot") throw new Error(decoded.kind);
        this.sent.push(decoded.message);
      },
      dropped: (_now: Instant, _from: MemberId, why: string) => {
        this.dropped.push(why);
      },
    };
    const bounds = {
      snapshotBytesMax: 8 << 20,
      partBytes: PART_BYTES_MAX,
      askAgainAfter: millis(300),
    };
    const { readBase, readBasePart, stepLog } = this.asked;
    const consult = (_: Instant, event: RaftEvent) => hear(event);
    const log = { readBase, readBasePart, stepLog, consult, log: this.log };
    this.snapshots = new Snapshots(bounds, log, links, this.output, () => MEMBERSHIP);
  }

  takeSent(): SnapshotMessage[] {
    return this.sent.splice(0);
  }
}

let [leader, follower] = [new End(A, B), new End(B, A)];
/** Of the follower. */
let log = openedLog();
let isDiskIdle = true;
let now = 0;
/** Of the leader's log. */
let state = freeze(new Uint8Array(0));
let events: RaftEvent[] = [];
let advances = 0;

beforeEach(() => {
  [leader, follower, log] = [new End(A, B), new End(B, A), openedLog()];
  [now, events, advances, isDiskIdle] = [0, [], 0, true];
  state = freeze(Uint8Array.from({ length: 20 * PART_BYTES_MAX + 5 }, (_, n) => n * 7 + (n >> 9)));
});

const hear = (event: RaftEvent | null) => {
  if (event?.kind === "snapshot-advanced") advances += 1;
  else if (event !== null) events.push(event);
};

function begin(): void {
  const send = { kind: "snapshot", to: B, term: 3 as Term, round: 1, at: AT.index } as const;
  leader.snapshots.begin(now as Instant, send);
  read({ kind: "base", base: { at: AT, stateBytes: state.length, stateCrc: crc32c(state) } });
}

function read(answer: Parameters<Asked["giveBase"]>[0]): void {
  leader.asked.now = now as Instant;
  leader.asked.giveBase(answer);
}

/** Bytes that the leader has asked its log for and has not got. */
const unread = () => leader.asked.bases as { position: number; length: number }[];

function answerReads(count = unread().length): void {
  for (const { position, length } of unread().slice(0, count)) {
    read({
      kind: "part",
      position,
      bytes: state.subarray(position, position + length) as FrozenBytes,
    });
  }
}

/** What the leader has sent arrives, but for what `isLost`; then the answers do. */
function exchange(isLost: (message: SnapshotMessage) => boolean = () => false): void {
  for (const message of leader.takeSent()) {
    if (message.kind !== "snapshot-part" || isLost(message)) continue;
    hear(follower.snapshots.partReceived(now as Instant, A, message, HERE));
  }
  turnOfFollower();
  for (const message of follower.takeSent()) {
    if (message.kind !== "snapshot-reply") continue;
    hear(leader.snapshots.replied(now as Instant, B, message));
  }
}

/** Its log takes what has come, and its disk does what it can, if it is not at rest. */
function turnOfFollower(): void {
  for (const task of follower.asked.events.splice(0)) log.step(task);
  if (isDiskIdle) log.run();
  for (const received of log.received.splice(0)) {
    hear(follower.snapshots.baseReceived(now as Instant, received));
  }
  for (const task of follower.asked.events.splice(0)) log.step(task);
}

/** Rounds until both have said that it is done, or `rounds` of them. */
function goOn(rounds = 60): void {
  for (let left = rounds; left > 0 && events.length < 2; left--) {
    exchange();
    answerReads();
  }
}

/** Time enough for the leader to ask how far it has come. */
function ask(): void {
  now += 300_000;
  leader.snapshots.alarm(now as Instant);
}

/** Of the follower's file; null without one. */
const fileBytes = () => log.disk.killImage().get(incomingFile(AT.index))?.length ?? null;

const received = () => events.flatMap((event) => (event.kind === "snapshot-received" ? event : []));

const isWhole = () => equalBytes(received()[0]?.snapshot.state ?? new Uint8Array(0), state);

describe("a checkpoint", () => {
  test("is read in parts, at most a window ahead of what has arrived", () => {
    begin();
    for (let rounds = 0; rounds < 60 && events.length < 2; rounds++) {
      exchange();
      const wanted = unread().reduce((sum, { length }) => sum + length, 0);
      expect(wanted).toBeLessThanOrEqual(WINDOW_BYTES);
      answerReads(3);
    }
    expect(events.map(({ kind }) => kind)).toEqual(["snapshot-received", "snapshot-ended"]);
    expect(received()[0]?.snapshot).toMatchObject({ at: AT, membership: MEMBERSHIP });
    expect(isWhole()).toBe(true);
    expect(advances).toBeGreaterThan(1);
  });

  test("continues after a lost part, once the receiver was asked", () => {
    begin();
    exchange();
    answerReads();
    exchange((part) => part.kind === "snapshot-part" && part.position === 2 * PART_BYTES_MAX);
    expect(leader.takeSent()).toEqual([]);
    for (let rounds = 0; rounds < 10 && events.length < 2; rounds++) {
      now += 300_000;
      leader.snapshots.alarm(now as Instant);
      exchange();
      for (let more = 0; more < 10; more++) {
        answerReads();
        exchange();
      }
    }
    expect(isWhole()).toBe(true);
  });

  test("is sent in smaller windows over a link that loses everything beyond three parts", () => {
    begin();
    let questions = 0;
    for (; questions < 20 && events.length < 2; questions++) {
      for (let rounds = 0; rounds < 30; rounds++) {
        let carried = 0;
        exchange(() => ++carried > 3);
        answerReads();
      }
      if (events.length < 2) ask();
    }
    expect(isWhole()).toBe(true);
    expect(questions).toBeLessThanOrEqual(3);
  });

  test.each([
    ["a trim removes", 1_000_000, "info"],
    ["gets lost", 0, "warn"],
  ])("that %s meanwhile is given up, and Raft asks for the next", (_, start, level) => {
    begin();
    exchange();
    answerReads(2);
    leader.log.start = { ...LOG_START, index: start as LogIndex };
    const notice = vi.spyOn(leader.output, "notice");
    const fault = { code: "disk-failed", operation: "read-at", message: "ENOENT" } as const;
    read({ kind: "failed", fault });
    expect(notice.mock.calls).toMatchObject([[level, "snapshot-not-sent", { peer: B }]]);
    expect(events).toEqual([{ kind: "snapshot-ended", peer: B, ok: false }]);
    answerReads();
    expect(leader.takeSent()).toHaveLength(2);
  });

  test("that is shorter than expected is given up", () => {
    begin();
    exchange();
    read({ kind: "part", position: 0, bytes: state.subarray(0, 10) as FrozenBytes });
    expect(events).toEqual([{ kind: "snapshot-ended", peer: B, ok: false }]);
  });

  test("that is never answered is given up, and Raft can begin another", () => {
    begin();
    for (let asked = 0; asked < 20; asked++) ask();
    expect(events).toEqual([{ kind: "snapshot-ended", peer: B, ok: false }]);
  });

  test("that arrived corrupt is sent again, after the file was checked", () => {
    begin();
    const right = state;
    state = freeze(Uint8Array.from(state));
    (state as Uint8Array)[70_000] = (right[70_000] ?? 0) ^ 1;
    for (let rounds = 0; rounds < 30; rounds++) {
      exchange();
      answerReads();
    }
    expect(events).toEqual([]);
    now += 300_000;
    leader.snapshots.alarm(now as Instant);
    expect(events).toEqual([]);
    exchange();
    expect(events).toEqual([{ kind: "snapshot-ended", peer: B, ok: false }]);
  });

  test("is sent from its beginning, whatever a late reply says about the one before", () => {
    begin();
    const late = { kind: "snapshot-reply", index: (AT.index - 1) as LogIndex, crc: 5 } as const;
    for (const position of [PART_BYTES_MAX, state.length]) {
      hear(leader.snapshots.replied(now as Instant, B, { ...late, position }));
    }
    expect([events, unread()]).toEqual([[], []]);
    goOn();
    expect(isWhole()).toBe(true);
  });

  test("is not read while there is no link to send it on", () => {
    begin();
    leader.isUp = false;
    exchange();
    expect(unread()).toEqual([]);
    leader.isUp = true;
    now += 300_000;
    leader.snapshots.alarm(now as Instant);
    exchange();
    expect(unread()).toHaveLength(WINDOW_BYTES / PART_BYTES_MAX);
  });

  test("of the same size as the one before is received from the start", () => {
    const other = Uint8Array.from(state, (byte) => byte ^ 0xff);
    for (const part of [partOf(state, 0), partOf(other, PART_BYTES_MAX)]) {
      follower.snapshots.partReceived(now as Instant, A, part, HERE);
      turnOfFollower();
    }
    const replies = follower.takeSent().map((sent) => "position" in sent && sent.position);
    expect(replies).toEqual([PART_BYTES_MAX, 0]);
  });
});

function partOf(whole: Uint8Array, position: number, length = PART_BYTES_MAX) {
  const name = { at: AT, length: whole.length, crc: crc32c(whole) };
  const bytes = whole.subarray(position, position + length) as FrozenBytes;
  return { kind: "snapshot-part", term: 3 as Term, round: 1, name, position, bytes } as const;
}

describe("a receiver", () => {
  test("answers with what is on its disk, and keeps at most two windows in memory", () => {
    begin();
    exchange();
    isDiskIdle = false;
    for (let round = 0; round < 5; round++) {
      answerReads();
      exchange();
      ask();
    }
    // All that the leader has sent lies in memory, and nobody was told that it is anywhere else.
    expect(fileBytes()).toBe(0);
    for (let position = 0; position < state.length; position += PART_BYTES_MAX) {
      hear(follower.snapshots.partReceived(now as Instant, A, partOf(state, position), HERE));
    }
    turnOfFollower();
    isDiskIdle = true;
    turnOfFollower();
    expect(fileBytes()).toBe(CHECKPOINT_HEADER_BYTES + 2 * WINDOW_BYTES);
    goOn();
    expect(isWhole()).toBe(true);
  });

  test("that restarts continues after what it had synced, and asks only for the rest", () => {
    begin();
    while ((fileBytes() ?? 0) < state.length - PART_BYTES_MAX) {
      exchange();
      answerReads();
    }
    const before = fileBytes() ?? 0;
    const dice = { take: () => 0, index: () => null };
    log = reopened(log.disk.powerLossImage(dice));
    follower = new End(B, A);
    leader = new End(A, B);
    begin();
    exchange();
    leader.takeSent();
    const asked = unread().map(({ position }) => position);
    expect(asked[0]).toBeGreaterThan(0);
    expect(asked[0]).toBe((fileBytes() ?? 0) - CHECKPOINT_HEADER_BYTES - 2 * WINDOW_BYTES);
    expect(fileBytes()).toBeLessThanOrEqual(before);
    ask();
    goOn();
    expect(isWhole()).toBe(true);
  });

  test("without room for it drops all of it, and accepts it once there is room", () => {
    begin();
    exchange();
    answerReads(4);
    log.disk.room = 3 * PART_BYTES_MAX;
    exchange();
    expect(fileBytes()).toBeNull();
    expect(log.poisoned).toBeNull();
    ask();
    exchange();
    expect(events).toEqual([{ kind: "snapshot-ended", peer: B, ok: false }]);
    log.disk.room = Number.MAX_SAFE_INTEGER;
    events = [];
    leader.asked.bases.length = 0;
    begin();
    goOn();
    expect(isWhole()).toBe(true);
  });

  test("confirms again to the next leader that it has all of it, and reads it back for that", () => {
    begin();
    goOn();
    // Raft was told, and had another leader by then.
    events = [];
    const part = { ...partOf(state, 0, 0), term: 4 as Term };
    const here = { ...HERE, term: 4 as Term, leader: C };
    hear(follower.snapshots.partReceived(now as Instant, C, part, here));
    turnOfFollower();
    expect(received()[0]).toMatchObject({ from: C, term: 4 });
    expect(isWhole()).toBe(true);
  });

  test("drops parts from a node that is not the leader, and of a checkpoint that is too large", () => {
    const part = partOf(state, 0);
    const offers: readonly (readonly [MemberId, typeof part])[] = [
      [A, { ...part, term: 2 as Term }],
      [C, part],
      [A, { ...part, name: { ...part.name, length: (8 << 20) + 1 } }],
    ];
    for (const [from, offer] of offers) {
      hear(follower.snapshots.partReceived(now as Instant, from, offer, HERE));
    }
    turnOfFollower();
    expect(follower.dropped).toEqual([naming("leader"), naming((8 << 20) + 1, 8 << 20)]);
    expect([follower.takeSent(), events, fileBytes()]).toEqual([[], [], null]);
  });

  test("stores nothing that does not continue its file, however it is sent", () => {
    for (const position of [PART_BYTES_MAX, 5, state.length - 1, 7 * PART_BYTES_MAX]) {
      hear(follower.snapshots.partReceived(now as Instant, A, partOf(state, position), HERE));
    }
    turnOfFollower();
    const replies = follower.takeSent().map((sent) => "position" in sent && sent.position);
    expect(replies).toEqual([0, 0, 0, 0]);
    expect(fileBytes()).toBe(0);
  });
});
