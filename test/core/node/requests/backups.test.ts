// Backups of a node: one at a time, in order, up to a confirmed entry, and released if the client
// is gone or an error ends it.

import { beforeEach, expect, test } from "vitest";
import { freeze } from "../../../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../../../src/core/base/encoding/crc32c.ts";
import type { MemberId, Offset, RequestId, Term } from "../../../../src/core/base/ids.ts";
import { after, type Instant, type LogIndex, NEVER } from "../../../../src/core/base/ids.ts";
import { type Entry, LOG_START, type LogPoint } from "../../../../src/core/entries/entry.ts";
import { EMPTY_SUMMARY, FROM_ZERO } from "../../../../src/core/log/archive/summary.ts";
import { OutputDraft } from "../../../../src/core/node/output.ts";
import {
  BACKUP_TIME_MAX,
  type BackupReplica,
  Backups,
} from "../../../../src/core/node/requests/backups.ts";
import { entriesAfter } from "../../log/driver.ts";
import { Asked } from "../asked.ts";

const ID = 7 as RequestId;
const STATE = freeze(Uint8Array.from({ length: 100 }, (_, n) => n));
const entries = entriesAfter(LOG_START, 2, 12);
const base = { at: pointAt(4), stateBytes: STATE.length, stateCrc: crc32c(STATE) };
const T0 = 1_000_000 as Instant;

function pointAt(index: number): LogPoint {
  const { term, timestamp, offset, count } = entries[index - 1] as Entry;
  return { index: index as LogIndex, term, timestamp, endOffset: (offset + count) as Offset };
}

let room: BackupReplica["log"]["room"];
let trimmed: { startOffset: number; topics: { keptFrom: number | null } };
let log: Asked;
let output: OutputDraft;
let backups: Backups;
let asked = 100;

beforeEach(() => {
  room = "plenty";
  trimmed = { startOffset: base.at.endOffset, topics: { keptFrom: null } };
  log = new Asked();
  output = new OutputDraft();
  const source = {
    get state() {
      return { committed: pointAt(10), ...trimmed };
    },
    log: {
      archiveLosses: [],
      archiveGaps: [{ after: 1, last: 3, only: 1 }],
      summary: EMPTY_SUMMARY,
      status: () => ({ storeBytes: 5000, archive: { savedBytes: 0 } }),
      startsAfter: 4 as LogIndex,
      get room() {
        return room;
      },
    },
    self: `n1/${"ab".repeat(16)}` as MemberId,
    raft: { term: 9 as Term },
    hasMachine: false,
    pin: log.pin,
    read: log.read,
    readBase: log.readBase,
    readBasePart: log.readBasePart,
  };
  backups = new Backups(source as unknown as BackupReplica, output);
});

const answers = () => output.take()?.answers ?? [];

function begun(): void {
  backups.begin(T0, ID);
  log.now = T0;
  log.giveBase({ kind: "base", base });
}

/** Asks for the next part. */
function ask(now = T0, bytesMax = 60): void {
  const requestId = ++asked as RequestId;
  log.now = now;
  backups.read(now, { kind: "read-backup", requestId, backupId: ID, bytesMax });
}

function faults(): unknown[] {
  return answers().map((answer) => (answer.kind === "fault" ? answer.fault : answer));
}

test("a backup ends at the last committed entry, begins with the log's base, and reports both", () => {
  begun();
  expect(log.pins).toEqual([5]);
  const place = { base, cut: pointAt(10), startOffset: base.at.endOffset, term: 9, bytes: 5100 };
  expect(answers()).toMatchObject([{ kind: "backup-begun", requestId: ID, backup: place }]);
});

test.each<[string, number, number | null]>([
  ["the default topic", base.at.endOffset - 1, null],
  ["another topic", base.at.endOffset, 4],
])("no backup begins if the log lacks records of %s that are kept", (_, startOffset, keptFrom) => {
  trimmed = { startOffset, topics: { keptFrom } };
  begun();
  expect(faults()).toEqual([{ code: "not-serving", state: "mending" }]);
  expect(log.pins).toEqual([5, null]);
  // The trim is committed here, too.
  trimmed = { startOffset: base.at.endOffset, topics: { keptFrom: 5 } };
  begun();
  expect(answers()).toMatchObject([{ kind: "backup-begun" }]);
});

test.each([1, 2, 3, 5, 6])("a backup in parts of %i entries has all of them", (size) => {
  begun();
  answers();
  const state: number[] = [];
  const indexes: LogIndex[] = [];
  for (let n = 0; n < 20; n++) {
    // The last part of the state is often a single byte, too.
    ask(T0, 33 * size);
    for (const { position = 0, length = 0 } of [...log.bases]) {
      log.giveBase({
        kind: "part",
        position,
        bytes: freeze(STATE.slice(position, position + length)),
      });
    }
    for (const { from, lastIndex } of [...log.reads]) {
      const first = from.kind === "index" ? from.index : 1;
      const part = entries.slice(first - 1, Math.min(first - 1 + size, lastIndex));
      log.giveRead({ kind: "entries", entries: part });
    }
    const [answer] = answers();
    if (answer?.kind !== "backup-part" || answer.part.kind === "end") break;
    if (answer.part.kind === "state") state.push(...answer.part.bytes);
    else indexes.push(...answer.part.entries.map(({ index }) => index));
  }
  expect(state).toEqual([...STATE]);
  expect(indexes).toEqual([5, 6, 7, 8, 9, 10]);
});

test("a backup that is continued again and again ends after a day", () => {
  begun();
  const end = after(T0, BACKUP_TIME_MAX);
  const late = (end - 1) as Instant;
  ask(late);
  expect(backups.deadline).toBe(end);
  backups.alarm(end);
  expect(log.pins).toEqual([5, null]);
});

test.each(["the beginning", "the part asked for"])(
  "a cancellation with the id of %s ends it",
  (whose) => {
    begun();
    answers();
    ask();
    backups.cancel(whose === "the beginning" ? ID : (asked as RequestId));
    expect(faults()).toEqual([{ code: "cancelled" }]);
    expect(log.pins).toEqual([5, null]);
  },
);

test("a read error of the log ends it with the log's own message", () => {
  begun();
  answers();
  ask(T0, 1000);
  log.giveBase({ kind: "part", position: 0, bytes: STATE });
  answers();
  ask();
  const fault = { code: "damaged", file: "a.store", position: 5, what: "rot" } as const;
  log.giveRead({ kind: "failed", fault });
  expect(faults()).toEqual([fault]);
});

const MENDING = { code: "not-serving", state: "mending" } as const;

/** Asks for the archive's first frames. */
function askForFrames(): void {
  backups.begin(T0, ID);
  log.now = T0;
  const frames = { summary: EMPTY_SUMMARY, startOf: FROM_ZERO, earlier: [] };
  log.giveBase({ kind: "base", base, frames });
  ask(T0, 1000);
  log.giveBase({ kind: "part", position: 0, bytes: STATE });
  answers();
  ask();
}

/** Fails the read of all frames and that of the live ones, and lets the backup's pause pass. */
function meetHole(): void {
  for (const _ of ["all", "live"]) log.giveRead({ kind: "failed", fault: MENDING });
  if (backups.deadline === NEVER) return;
  log.now = backups.deadline;
  backups.alarm(log.now);
}

test("a backup waits at a damaged pack until that is repaired", () => {
  askForFrames();
  meetHole();
  meetHole();
  expect(answers()).toEqual([]);
  log.giveRead({ kind: "entries", entries: entries.slice(0, 4), through: 4 as LogIndex });
  expect(answers()).toMatchObject([{ part: { kind: "frames", through: 4 } }]);
});

test("a backup fails at a pack that is not repaired", () => {
  askForFrames();
  while (backups.deadline !== NEVER) meetHole();
  expect(faults()).toEqual([MENDING]);
});

test("a backup fails if its checkpoint was replaced by another at the same index", () => {
  begun();
  answers();
  ask(T0, 1000);
  log.giveBase({ kind: "part", position: 0, bytes: freeze(STATE.toReversed()) });
  const what = "the checkpoint has changed since it was verified";
  expect(faults()).toMatchObject([{ code: "damaged", what }]);
  expect(log.pins).toEqual([5, null]);
});
