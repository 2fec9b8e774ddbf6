// `cairn recover` on logs with corrupt entries. They are copied from another directory if it has
// them; otherwise only these entries are lost.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { describe, expect, test } from "vitest";
import { scanStore } from "../../../sim/checks/disk/scanned-store.ts";

import { FileDisk } from "../../../src/adapters/disk/file-disk.ts";
import { chooseIndex } from "../../../src/adapters/disk/index-maps.ts";
import { OverlayDisk } from "../../../src/adapters/disk/overlay-disk.ts";
import { OfflineLog } from "../../../src/backup/offline/offline-log.ts";
import { offlineOptions } from "../../../src/backup/offline/offline-options.ts";
import { type LogPart, largest, partsOf } from "../../../src/backup/offline/recover/parts.ts";
import { recover } from "../../../src/cli/storage/recover.ts";
import { EMPTY_BYTES, freeze } from "../../../src/core/base/encoding/bytes.ts";
import type { LogIndex, NodeId, Offset, Term, WallMs } from "../../../src/core/base/ids.ts";
import { memberId, membershipOf } from "../../../src/core/entries/cluster-members.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import {
  type Control,
  type Draft,
  type Entry,
  FRAME_HEADER_BYTES,
  headOf,
  LOG_START,
  pointAfter,
} from "../../../src/core/entries/entry.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";
import type { Checkpoint } from "../../../src/core/log/format/checkpoint.ts";
import { storeFile } from "../../../src/core/log/format/file-names.ts";
import { sealFrame } from "../../../src/core/log/format/frame.ts";
import { encodeStateAt, State } from "../../../src/core/state/state.ts";
import { temporaryFolder } from "../../cli/temporary.ts";

const folder = temporaryFolder();
const CLUSTER = "c1".repeat(16);
const instanceOf = (name: string) => name.charCodeAt(1).toString(16).padStart(32, "0");
const identityOf = (name: string, clusterId = CLUSTER) => {
  return { clusterId, nodeName: name as NodeId, instanceId: instanceOf(name) };
};
// Nobody listens at port 1.
const memberOf = (name: string) => {
  return { id: memberId(name as NodeId, instanceOf(name)), address: "127.0.0.1:1" };
};
let made = 0;

/**
 * Founding; then batches of a producer, consumers' commits and fences in turn. `since`: from this
 * index on they are of term 2.
 */
function entriesOf(members: readonly string[], since = 100): Entry[] {
  const entries: Entry[] = [];
  let end = LOG_START;
  let sequence = 0;
  for (let n = 0; n < 30; n++) {
    const draft = n === 0 ? founding(members) : n % 3 === 1 ? batch(n, sequence) : commit(n);
    const head = headOf(draft, (n + 1) as LogIndex, (n + 1 < since ? 1 : 2) as Term, end);
    entries.push({ ...head, frame: sealFrame(head, draft.bytes) });
    end = pointAfter(head);
    sequence += draft.count;
  }
  return entries;
}

const control = (said: Control): Draft => controlDraft(said, 1 as WallMs);
const founding = (members: readonly string[]) => {
  return control({ kind: "membership", membership: membershipOf(members.map(memberOf)) });
};
const batch = (n: number, sequence: number): Draft => {
  const records = Array.from({ length: 1 + (n % 4) }, (_, at) => ({
    value: Buffer.from(`${n} ${at}`),
  }));
  return draftOf(records, 1 as WallMs, { producerId: 7, epoch: 0, sequence });
};
const commit = (n: number): Draft => {
  if (n % 6 === 5) return control({ kind: "fence", token: `token ${n}` });
  return control({ kind: "cursor", name: `c${n % 7}`, offset: n as Offset, ttlMs: 0 });
};

function stateOf(entries: readonly Entry[], from = State.empty(10_000)): State {
  for (const entry of entries) from.append(entry);
  from.commit(from.end.index, () => undefined);
  return from;
}

/** A directory that a node has left in order, with a checkpoint of its 21st entry. */
async function directoryOf(
  name: string,
  entries: readonly Entry[],
  machine = EMPTY_BYTES,
): Promise<string> {
  const directory = path.join(folder, `${name}-${made++}`);
  mkdirSync(directory);
  const disk = new FileDisk({ directory, index: chooseIndex("file").maps });
  const { log } = await OfflineLog.open(disk, offlineOptions(identityOf(name)));
  const hardState = { term: 2 as Term, votedFor: null };
  await log.write({ hardState, truncateFrom: null, entries });
  const state = stateOf(entries.slice(0, 21));
  const at = state.committed;
  log.checkpoint({ at, state: encodeStateAt(state.stateAt(at.index), machine) });
  await log.close();
  await disk.close();
  return directory;
}

/** Flips a bit in the body, or the header, of these entries. */
function rot(directory: string, indexes: readonly number[], at = FRAME_HEADER_BYTES): void {
  const file = path.join(directory, storeFile(1 as LogIndex));
  const bytes = readFileSync(file);
  const scanned = scanStore(freeze(Uint8Array.from(bytes)))?.entries ?? [];
  for (const { entry, position } of scanned) {
    if (indexes.includes(entry.index)) bytes[position + at] = (bytes[position + at] ?? 0) ^ 4;
  }
  writeFileSync(file, bytes);
}

function restored(checkpoint: Checkpoint | null): State {
  const state = checkpoint === null ? null : State.restore(10_000, checkpoint.at, checkpoint.state);
  return state ?? State.empty(10_000);
}

/** What bodies say, and who produced what. */
function saidBy(state: State) {
  const { cursors, fence, producers } = state.stateAt(state.committed.index);
  // In memory a batch also says whose it is, until a checkpoint was read.
  const known = producers.map(({ batches, ...producer }) => ({
    ...producer,
    batches: batches.map(({ sequence, count, index, term, offset }) => {
      return { sequence, count, index, term, offset };
    }),
  }));
  return { cursors, fence, producers: known };
}

/** What is made, and what is said; the new log is opened as a node would: nothing may lack. */
async function recovered(directories: readonly string[], part?: string) {
  const into = path.join(folder, `made-${made++}`);
  const said: string[] = [];
  const flags = { into, yes: true, ...(part === undefined ? {} : { part }) };
  const plan = await recover(directories, flags, (line) => void said.push(line));
  const disk = new OverlayDisk(into, (file) => file.endsWith(".seal") || file === "catalogue");
  const { log, opened } = await OfflineLog.open(disk, offlineOptions(plan.identity));
  const entries = await log.entries((opened.base.index + 1) as LogIndex, opened.end.index);
  const base = await log.base();
  await disk.close();
  const state = stateOf(entries, restored(base));
  return { said, opened, entries, state, checkpoint: restored(opened.checkpoint), plan };
}

const framesOf = (entries: readonly Entry[]) => entries.map(({ frame }) => [...frame]);

describe("a cluster of one whose only copy has a corrupt batch", () => {
  const entries = entriesOf(["n1"]);

  test("continues after it, with offsets, cursors, fence and producer as they were", async () => {
    const directory = await directoryOf("n1", entries);
    rot(directory, [5]);
    const { said, ...made } = await recovered([directory]);
    const lost = entries[4] as Entry;
    expect(framesOf(made.entries.slice(0, -2))).toEqual(framesOf(entries.slice(5)));
    expect(made.opened.startOffset).toBe(lost.offset + lost.count);
    expect(made.state.startOffset).toBe(lost.offset + lost.count);
    expect(said).toContain(`  entry 5: offset ${lost.offset} (records: 1)`);
    expect(said.every((line) => line.length <= 80 || line.includes(folder))).toBe(true);
    const whole = saidBy(stateOf(entries));
    expect([saidBy(made.state), saidBy(made.checkpoint)]).toEqual([whole, whole]);
  });

  test("has the content of corrupt entries from the newest checkpoint", async () => {
    for (const index of [3, 6, 12, 21]) {
      const directory = await directoryOf("n1", entries);
      rot(directory, [index]);
      const { state, plan } = await recovered([directory], "2");
      expect(plan.lacking.map((head) => head.index)).toEqual([index]);
      expect(saidBy(state)).toEqual(saidBy(stateOf(entries)));
    }
  });

  test("can use each intact part for a cluster of its own", async () => {
    const directory = await directoryOf("n1", entries);
    rot(directory, [5, 20]);
    const kept: Entry[] = [];
    for (const part of ["1", "2", "3"]) {
      const { entries: found } = await recovered([directory], part);
      kept.push(...found.slice(0, -2));
    }
    const wanted = entries.filter(({ index }) => index !== 5 && index !== 20);
    expect(framesOf(kept)).toEqual(framesOf(wanted));
    await expect(recovered([directory], "4")).rejects.toThrow("the log has parts 1 to 3");
  });

  test("ends before it if a user's state machine applies the log", async () => {
    const directory = await directoryOf("n1", entries, freeze(new Uint8Array([7])));
    rot(directory, [11]);
    const { entries: found, said, opened } = await recovered([directory]);
    expect(framesOf(found.slice(0, -2))).toEqual(framesOf(entries.slice(0, 10)));
    expect(said).toContainEqual(expect.stringMatching(/^start: /));
    expect(opened.checkpoint).toBeNull();
  });

  test("is cut if more than a body is corrupt", async () => {
    const directory = await directoryOf("n1", entries);
    rot(directory, [23], 20);
    const { entries: found, said } = await recovered([directory]);
    expect(framesOf(found.slice(0, -2))).toEqual(framesOf(entries.slice(0, 22)));
    expect(said.join("\n")).toMatch(/entry 22\b.* 30\b/);
    expect(said.join("\n")).toContain("if n1 acknowledged any");
  });
});

describe("two of five, both with corrupt entries", () => {
  const entries = entriesOf(["n1", "n2", "n3", "n4", "n5"]);

  test("lack nothing that one of them has", async () => {
    const [long, short] = [
      await directoryOf("n1", entries),
      await directoryOf("n2", entries.slice(0, 28)),
    ];
    rot(long, [5, 11]);
    rot(short, [8]);
    const { entries: found, said } = await recovered([long, short]);
    expect(framesOf(found.slice(0, -2))).toEqual(framesOf(entries));
    expect(said).toContain(`Entry 5 is corrupt: taken from ${short}.`);
  });

  test("use no entry of another term in its place", async () => {
    const late = entriesOf(["n1", "n2", "n3", "n4", "n5"], 11);
    const chosen = await directoryOf("n1", late);
    rot(chosen, [11]);
    const { entries: found, plan } = await recovered([chosen, await directoryOf("n2", entries)]);
    expect(plan.lacking.map(({ index }) => index)).toEqual([11]);
    expect(framesOf(found.slice(0, -2))).toEqual(framesOf(late.slice(11)));
  });

  test("lack only what both have lost", async () => {
    const both = [await directoryOf("n1", entries), await directoryOf("n2", entries)];
    rot(both[0] as string, [5, 8]);
    rot(both[1] as string, [5]);
    const { entries: found, plan } = await recovered(both);
    expect(plan.lacking.map(({ index }) => index)).toEqual([5]);
    expect(framesOf(found.slice(0, -2))).toEqual(framesOf(entries.slice(5)));
  });
});

describe("the parts of a log", () => {
  const entries = entriesOf(["n1"]);
  const [start, end] = [LOG_START, pointAfter(entries.at(-1) as Entry)];
  const partsWithout = (indexes: readonly number[], trimmedTo = 0) => {
    const lacking = entries.filter(({ index }) => indexes.includes(index));
    return partsOf({ start, end, trimmedTo: trimmedTo as Offset }, lacking);
  };
  const bounds = (parts: readonly LogPart[]) => parts.map((p) => [p.firstIndex, p.lastIndex]);

  test("are the ranges between missing entries, and none is empty", () => {
    expect(bounds(partsWithout([]))).toEqual([[1, 30]]);
    expect(bounds(partsWithout([1, 5, 6, 30]))).toEqual([
      [2, 4],
      [7, 29],
    ]);
    expect(partsWithout(entries.map(({ index }) => index))).toEqual([]);
  });

  test("are compared by the records that readers may have, and the last one wins", () => {
    const { offset } = entries[19] as Entry;
    const trimmed = partsWithout([20], offset) as [LogPart, ...LogPart[]];
    expect(trimmed[0]).toMatchObject({ startOffset: offset, endOffset: offset });
    expect(largest(trimmed)).toBe(trimmed[1]);
    expect(largest([trimmed[0], trimmed[0]])).toBe(trimmed[0]);
  });
});
