// Both ends of a transfer of frames, with a list in place of each log and a network that misbehaves.

import { expect, test } from "vitest";
import { concat, freeze } from "../../../../src/core/base/encoding/bytes.ts";
import type {
  Instant,
  LogIndex,
  MemberId,
  Micros,
  NodeId,
  PartitionId,
  Term,
  WallMs,
} from "../../../../src/core/base/ids.ts";
import { Prng } from "../../../../src/core/base/prng.ts";
import { clockDraft, type Entry, headOf, LOG_START } from "../../../../src/core/entries/entry.ts";
import type { ArchiveGap } from "../../../../src/core/log/archive/gaps.ts";
import { EMPTY_SUMMARY } from "../../../../src/core/log/archive/summary.ts";
import { CHANGES, CLOCKS } from "../../../../src/core/log/archive/table.ts";
import { sealFrame } from "../../../../src/core/log/format/frame.ts";
import type { NodeContext } from "../../../../src/core/node/context.ts";
import type { Replica } from "../../../../src/core/node/replica.ts";
import { Download } from "../../../../src/core/node/transfer/download.ts";
import { PinBudget } from "../../../../src/core/node/transfer/pin-budget.ts";
import { Uploads } from "../../../../src/core/node/transfer/uploads.ts";
import { RouteBytes } from "../../../../src/core/node/wire/head.ts";
import { WINDOW_PARTS } from "../../../../src/core/node/wire/snapshot-wire.ts";
import {
  encodeTransfer,
  type TransferMessage,
} from "../../../../src/core/node/wire/transfer-wire.ts";
import { decodeMessage } from "../../../../src/core/node/wire/wire.ts";
import { cases } from "../../../effort.ts";

const PEER = "peer" as MemberId;
const ROUTE = new RouteBytes({ clusterId: "0".repeat(32), from: "a" as NodeId, to: "b" as NodeId });
const [TIMEOUT, ROUND] = [20 as Micros, 500];
const RANGE = { after: 0 as LogIndex, last: 200 as LogIndex };
const KEPT = Array.from({ length: 60 }, (_, nth): Entry => {
  const draft = clockDraft(0 as WallMs);
  const head = headOf(draft, (3 * nth + 1) as LogIndex, 1 as Term, LOG_START);
  return { ...head, frame: sealFrame(head, draft.bytes) };
});
const ALL = KEPT.map(({ index }) => index);

class Pair {
  now = 0 as Instant;
  isPinned = false;
  diskDelay = 1;
  /** The sender cannot read beyond this entry. */
  readableTo: number = RANGE.last;
  /** When the copies of a message arrive. */
  delaysOf = (_message: TransferMessage): number[] => [1];
  readonly sent: TransferMessage[] = [];
  readonly written: number[] = [];
  readonly log = { summary: EMPTY_SUMMARY, archiveGaps: [] as ArchiveGap[] };
  download: Download;
  #wanted = RANGE;
  readonly #events: (() => void)[][] = [];
  readonly #range: ArchiveGap;
  readonly #pins: PinBudget;
  readonly #uploads: Uploads;

  constructor(prng = new Prng(""), only?: PartitionId) {
    this.#range = { ...RANGE, ...(only !== undefined && { only }) };
    const read: Replica["read"] = (_, { from, lastIndex }, then) => {
      expect(this.isPinned).toBe(true);
      const after = from.kind === "kept" ? from.after : 0;
      const through = Math.min(after + prng.between(1, 9), lastIndex, this.readableTo) as LogIndex;
      const entries = KEPT.filter(({ index }) => index > after && index <= through);
      const failed = { kind: "failed", fault: { code: "not-serving", state: "mending" } } as const;
      const read = through > after ? ({ kind: "entries", entries, through } as const) : failed;
      this.#after(1, () => then({ ...read, readId: 0 }, this.now));
    };
    const pin = (from: LogIndex | null) => {
      this.isPinned = from !== null;
    };
    const committed = { state: { committed: { index: 200 } }, checkpoints: { stableIndex: 200 } };
    const context = {
      prng,
      options: { electionTimeoutMin: TIMEOUT, electionTimeoutMax: 2 * TIMEOUT, cleanAfter: ROUND },
      replica: { read, pin, log: this.log, ...committed },
      output: { notice: () => undefined },
      duties: { wake: () => [] },
      now: () => this.now,
    } as unknown as NodeContext;
    this.#pins = new PinBudget(context);
    this.#uploads = new Uploads(context, this.#send, this.#pins, {
      takeFrames: () => null,
      keepAlive: () => undefined,
    });
    this.download = this.open();
  }

  open(): Download {
    const receiveFrames: Replica["receiveFrames"] = (_, event, then) => {
      if (event.kind === "frames") {
        expect(event.after).toBe(this.#wanted.after);
        this.written.push(...event.entries.map(({ index }) => index));
        this.#wanted = { ...RANGE, after: event.through };
      }
      const wanted = this.#wanted.after < RANGE.last ? this.#wanted : null;
      this.#after(this.diskDelay, () => then({ kind: "frames", readId: 0, wanted }, this.now));
    };
    const target = () => ({ kind: "repair", range: RANGE, commitIndex: RANGE.last }) as const;
    const options = { id: this.now + 1, from: PEER, range: this.#range, target, timeout: TIMEOUT };
    this.download = new Download(
      this.now,
      { ...options, opening: "open-repair" },
      { receiveFrames },
      this.#send,
    );
    return this.download;
  }

  run(isDone = () => this.download.outcome !== null): void {
    while (!isDone()) {
      if (++this.now > 100_000) throw new Error("the transfer does not end");
      for (const event of this.#events[this.now] ?? []) event();
      this.download.alarm(this.now);
      this.#uploads.alarm(this.now);
      this.#pins.advance(this.now);
    }
  }

  get parts(): TransferMessage[] {
    return this.sent.filter(({ kind, after, last }) => kind === "part" && after < last);
  }

  readonly #send = (_to: MemberId, message: TransferMessage): void => {
    this.sent.push(message);
    const payload = decodeMessage(freeze(concat(encodeTransfer(ROUTE, message))), 0);
    if (payload.kind !== "transfer") throw new Error(JSON.stringify(payload));
    for (const delay of this.delaysOf(message)) {
      this.#after(delay, () => {
        this.#uploads.onMessage(this.now, PEER, payload);
        if (["offer", "part", "refusal"].includes(message.kind))
          this.download.received(this.now, PEER, payload.message);
      });
    }
  };

  #after(delay: number, event: () => void): void {
    this.#events[this.now + delay] = [...(this.#events[this.now + delay] ?? []), event];
  }
}

test("every frame is written once, although messages are lost, repeated and reordered", () => {
  for (let seed = 0; seed < cases(30); seed++) {
    const prng = new Prng(`${seed}`);
    const pair = new Pair(prng);
    pair.delaysOf = () =>
      Array.from({ length: prng.pick([0, 1, 1, 2]) }, () => prng.pick([1, 2, 9, 300]));
    for (pair.run(); pair.download.outcome === "failed"; pair.run()) pair.open();
    expect(pair.written).toEqual(ALL);
    pair.run(() => !pair.isPinned);
  }
});

test("a connection that takes several timeouts for a part carries nothing twice", () => {
  const pair = new Pair();
  let freeAt = 0;
  pair.delaysOf = ({ kind, after, last }) => {
    if (kind !== "part") return [1];
    freeAt = Math.max(freeAt, pair.now) + (after < last ? 4 * TIMEOUT : 1);
    return [freeAt - pair.now];
  };
  pair.run();
  expect(pair.parts.flatMap(({ entries = [] }) => entries.map(({ index }) => index))).toEqual(ALL);
});

test("a receiver whose disk hangs holds one window, and loses its pin for a while", () => {
  const pair = new Pair();
  pair.run(() => pair.written.length > 20);
  pair.diskDelay = 50_000;
  pair.run();
  expect([pair.download.outcome, pair.isPinned]).toEqual(["failed", false]);
  expect(pair.parts.length - pair.sent.filter(({ kind }) => kind === "ack").length).toBe(
    WINDOW_PARTS,
  );
  const pausedAt = pair.now;
  pair.diskDelay = 1;
  while (pair.download.outcome === "failed") {
    pair.open();
    pair.run();
  }
  expect(pair.now - pausedAt).toBeGreaterThan(ROUND);
  expect(pair.written).toEqual(ALL);
});

test("nothing is sent once the archive no longer fits its offer", () => {
  const pair = new Pair();
  pair.run(() => pair.parts.length === 3);
  pair.log.summary = { ...EMPTY_SUMMARY, asOf: RANGE.last };
  pair.run();
  expect([pair.download.outcome, pair.parts.length]).toEqual(["failed", 3]);
});

const ONE = 1 as PartitionId;

test("the part of a hole that the sender has arrives before its refusal", () => {
  const pair = new Pair(new Prng(""), ONE);
  pair.readableTo = 40;
  pair.delaysOf = ({ kind }) => [kind === "part" ? 20 : 1];
  pair.run();
  expect([pair.download.outcome, pair.written]).toEqual([
    "failed",
    ALL.filter((index) => index <= 40),
  ]);
});

test.each([
  ["of another partition", ONE, { ...RANGE, only: 2 }, true],
  ["that begins later", ONE, { ...RANGE, after: RANGE.after + 1, only: ONE }, true],
  ["in an unsound file", ONE, { ...RANGE, isUnsound: true }, true],
  ["at the start of the hole", ONE, { ...RANGE, only: ONE }, false],
  ["of a lost file", ONE, RANGE, false],
  ["anywhere, if all frames are wanted", undefined, { after: 50, last: 51, only: 2 }, false],
])("whether a sender offers its frames despite a gap %s", (_, only, gap, isOffered) => {
  const pair = new Pair(new Prng(""), only);
  pair.log.archiveGaps.push(gap as ArchiveGap);
  pair.run();
  expect(pair.sent[1]?.kind).toBe(isOffered ? "offer" : "refusal");
});

test.each([undefined, 0, 7, 0x8000_0007, CLOCKS, CHANGES])("an opening names the id %s", (only) => {
  const message = {
    kind: "open-repair",
    download: 1,
    upload: 0,
    ...RANGE,
    only,
  } as TransferMessage;
  const decoded = decodeMessage(freeze(concat(encodeTransfer(ROUTE, message))), 0);
  expect(decoded.kind === "transfer" && decoded.message).toEqual(message);
});

test.each<Partial<TransferMessage>>([
  { after: 1 as LogIndex },
  { last: 5 as LogIndex },
  { entries: KEPT.toReversed() },
])("a part whose frames do not fit its range is malformed (%#)", (change) => {
  const part = {
    kind: "part",
    download: 1,
    upload: 1,
    ...RANGE,
    entries: KEPT,
    ...change,
  } as const;
  expect(decodeMessage(freeze(concat(encodeTransfer(ROUTE, part))), 0).kind).toBe("malformed");
});
