// `cairn recover` with several directories: which log is the most complete, what is refused, and
// that the new directory has every entry of the chosen one.

import { randomBytes } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { FileDisk } from "../../../src/adapters/disk/file-disk.ts";
import { chooseIndex } from "../../../src/adapters/disk/index-maps.ts";
import { OverlayDisk } from "../../../src/adapters/disk/overlay-disk.ts";
import { OfflineLog } from "../../../src/backup/offline/offline-log.ts";
import { offlineOptions } from "../../../src/backup/offline/offline-options.ts";
import { finish } from "../../../src/backup/offline/procedure.ts";
import { recover } from "../../../src/cli/storage/recover.ts";
import { assert } from "../../../src/core/base/assert.ts";
import { crc32c } from "../../../src/core/base/encoding/crc32c.ts";
import { Failure } from "../../../src/core/base/failure.ts";
import type { LogIndex, NodeId, Term, WallMs } from "../../../src/core/base/ids.ts";
import { memberId, membershipOf } from "../../../src/core/entries/cluster-members.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import {
  bodyOf,
  type Draft,
  type Entry,
  FRAME_HEADER_BYTES,
  headOf,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../../../src/core/entries/entry.ts";
import { sealFrame } from "../../../src/core/log/format/frame.ts";
import { decodeManifest } from "../../../src/core/log/format/manifest.ts";
import type { Identity } from "../../../src/core/log/protocol.ts";
import { encodeStateAt, State } from "../../../src/core/state/state.ts";
import { temporaryFolder } from "../../cli/temporary.ts";

// From 2025 on, the clock gives the term of the new cluster (test/api/kafka/leader-epochs.test.ts).
beforeAll(() => void vi.setSystemTime("2024-06-01"));
afterAll(() => void vi.useRealTimers());
const folder = temporaryFolder();
const CLUSTER = "0123456789abcdef0123456789abcdef";
const instanceOf = (name: string) => name.charCodeAt(1).toString(16).padStart(32, "0");
const NAMES = ["n1", "n2", "n3", "n4", "n5"];
const memberOf = (name: string) => {
  // Nobody listens at port 1.
  return { id: memberId(name as NodeId, instanceOf(name)), address: "127.0.0.1:1" };
};
const MEMBERSHIP = membershipOf(NAMES.map(memberOf));

const record = (mark: number): Draft => {
  const body = new TextEncoder().encode(`record ${mark}`);
  const bytes = new Uint8Array(FRAME_HEADER_BYTES + body.length);
  bytes.set(body, FRAME_HEADER_BYTES);
  return {
    ...controlDraft({ kind: "trim", startOffset: 0 as never }, 1 as WallMs),
    kind: "records",
    count: 1,
    bodyCrc: crc32c(body),
    rawLength: body.length,
    control: undefined as never,
    bytes,
  };
};

/** The founding entry of term 1, then a record of each of these terms. */
function entriesOf(terms: readonly number[]): Entry[] {
  const founding = controlDraft({ kind: "membership", membership: MEMBERSHIP }, 1 as WallMs);
  const entries: Entry[] = [];
  let end: LogPoint = LOG_START;
  for (const [at, term] of [1, ...terms].entries()) {
    const { control, ...draft } = at === 0 ? founding : record(at);
    const given = control === undefined ? draft : { ...draft, control };
    const head = headOf(given, (at + 1) as LogIndex, term as Term, end);
    entries.push({ ...head, frame: sealFrame(head, given.bytes) });
    end = pointAfter(head);
  }
  return entries;
}

const identityOf = (name: string, clusterId = CLUSTER): Identity => {
  return { clusterId, nodeName: name as NodeId, instanceId: instanceOf(name) };
};

/** A node's directory with such a log; trimmed up to `base` when that is given. */
async function directoryOf(
  name: string,
  terms: readonly number[],
  { clusterId = CLUSTER, term = terms.at(-1) ?? 1, base = 0 } = {},
): Promise<string> {
  const directory = path.join(folder, `${name}-${randomBytes(4).toString("hex")}`);
  mkdirSync(directory);
  const disk = new FileDisk({ directory, index: chooseIndex("file").maps });
  const { log } = await OfflineLog.open(disk, offlineOptions(identityOf(name, clusterId)));
  const entries = entriesOf(terms);
  const hardState = { term: term as Term, votedFor: null };
  if (base > 0) {
    const state = State.empty(10);
    for (const entry of entries.slice(0, base)) state.append(entry);
    state.commit(base as LogIndex, () => undefined);
    const { at, ...then } = state.stateAt(base as LogIndex);
    const bytes = encodeStateAt({ at, ...then }, new Uint8Array([7, 7]) as never);
    await finish(log.installing({ at, state: bytes }, MEMBERSHIP));
  }
  await log.write({ hardState, truncateFrom: null, entries: entries.slice(base) });
  await log.close();
  await disk.close();
  return directory;
}

async function contentOf(directory: string) {
  const decoded = decodeManifest(readFileSync(path.join(directory, "manifest")));
  if (decoded.kind !== "manifest") throw new Error("there is no manifest");
  const disk = new OverlayDisk(directory);
  const { identity } = decoded.manifest;
  const { log, opened } = await OfflineLog.open(disk, offlineOptions(identity));
  const entries = await log.entries((opened.base.index + 1) as LogIndex, opened.end.index);
  const base = await log.base();
  await disk.close();
  return { identity, opened, entries, base };
}

let made = 0;
/** `record` is what the new directory says of itself, `said` what a person is told before. */
async function recovered(...directories: string[]) {
  const into = path.join(folder, `made-${++made}`);
  const said: string[] = [];
  await recover(directories, { into, yes: true }, (line) => void said.push(line));
  const record = JSON.parse(readFileSync(path.join(into, "recovered.json"), "utf8"));
  return { into, record, said: said.join("\n") };
}

async function refused(...directories: string[]) {
  const error = await recovered(...directories).catch((thrown: unknown) => thrown);
  assert(error instanceof Failure, "it is refused");
  return error;
}

describe("of several directories", () => {
  test("the one with the later last term is chosen, however long the others are", async () => {
    const long = await directoryOf("n1", [1, 1, 1, 1, 1, 1]);
    const late = await directoryOf("n2", [1, 2], { term: 2 });
    const { record, into } = await recovered(long, late);
    expect(record).toMatchObject({
      from: { nodeName: "n2", lastIndex: 3, lastTerm: 2 },
      to: { term: 3 },
      compared: [
        { nodeName: "n1", lastIndex: 7, lastTerm: 1 },
        { nodeName: "n2", lastIndex: 3 },
      ],
    });
    const { entries, identity, opened } = await contentOf(into);
    const [first, ...others] = entriesOf([1, 2]);
    expect(entries.slice(0, 3)).toEqual([first, ...others]);
    expect(entries.slice(3)).toMatchObject([
      { kind: "recovered", index: 4, term: 3, prevTerm: 2, critical: false },
      { kind: "membership", index: 5, term: 3, prevTerm: 3, critical: true },
    ]);
    const id = memberId("n2" as NodeId, identity.instanceId);
    const { founding } = opened;
    expect(founding).toMatchObject({ clusterId: identity.clusterId, madeOf: null });
    expect(entries[4]?.control).toEqual({
      kind: "membership",
      membership: membershipOf([{ id, address: "127.0.0.1:1" }], [], founding ?? undefined),
    });
    const note = JSON.parse(new TextDecoder().decode(bodyOf(entries[3] as Entry)));
    expect(note).toEqual(record);
    expect(opened.hardState).toEqual({ term: 3, votedFor: null });
    expect(identity.instanceId).not.toBe(instanceOf("n2"));
  });

  test("the longer is chosen of two with the same last term", async () => {
    const short = await directoryOf("n1", [2, 2], { term: 9 });
    const long = await directoryOf("n2", [2, 2, 2]);
    const { record } = await recovered(short, long);
    expect(record).toMatchObject({
      from: { nodeName: "n2", lastIndex: 4, endOffset: 3 },
      to: { term: 10 },
    });
  });

  test("those that cannot be read are named, and the others are used", async () => {
    const broken = await directoryOf("n1", [1, 1, 1]);
    writeFileSync(path.join(broken, "manifest"), new Uint8Array(512));
    const whole = await directoryOf("n2", [1]);
    const { record, said } = await recovered(broken, whole);
    expect(said).toContain(`${broken}  cannot be used: manifest: `);
    expect(record).toMatchObject({ from: { nodeName: "n2" }, unusable: 1 });
  });

  test("three of five are a quorum: there is nothing to recover", async () => {
    const names = ["n1", "n2", "n3"];
    const directories = await Promise.all(names.map((name) => directoryOf(name, [1])));
    const { reason, message } = await refused(...directories);
    expect(reason).toBe("failed");
    expect(message).toContain("n1, n2, n3 are a majority: start them");
  });

  test("those of two clusters are refused with both ids", async () => {
    const one = await directoryOf("n1", [1]);
    const other = await directoryOf("n2", [1], { clusterId: "f".repeat(32) });
    const { reason, message } = await refused(one, other);
    expect(reason).toBe("bad-input");
    expect(message).toContain(`${one} of ${CLUSTER}, ${other} of ${"f".repeat(32)}`);
  });
});

test("a log that begins with a checkpoint is copied with it", async () => {
  const source = await directoryOf("n1", [1, 1, 1, 2, 2], { base: 4 });
  const { into } = await recovered(source);
  const [from, to] = [await contentOf(source), await contentOf(into)];
  expect(to.base).toEqual(from.base);
  expect(to.entries.slice(0, 2)).toEqual(from.entries);
  expect(to.opened.base).toEqual(from.opened.base);
  // No entry has trimmed the records before this base, so the recovery does.
  expect(to.entries.slice(2).map(({ kind }) => kind)).toEqual(["trim", "recovered", "membership"]);
});

describe("a directory", () => {
  test("is refused if it is not a node's, is named twice, or has no log", async () => {
    const none = await refused(folder);
    expect(none.reason).toBe("bad-input");
    expect(none.message).toContain(`${folder}: not the data directory of a node`);
    const empty = path.join(folder, "empty");
    mkdirSync(empty);
    const disk = new FileDisk({ directory: empty, index: chooseIndex("file").maps });
    await OfflineLog.open(disk, offlineOptions(identityOf("n1")));
    await disk.close();
    const nothing = await refused(empty);
    expect(nothing.reason).toBe("failed");
    expect(nothing.message).toContain("none of these directories has a usable log");
    const anew = `${empty}  n1, started on an empty disk: it has no entries`;
    expect(nothing.message).toContain(anew);
    const one = await directoryOf("n1", [1]);
    expect((await recovered(one, empty)).said).toContain(anew);
    const twice = await refused(one, `${one}/.`);
    expect(twice.reason).toBe("bad-input");
    expect(twice.message).toContain("a directory is named twice");
  });

  test("for the new cluster must be empty", async () => {
    const one = await directoryOf("n1", [1]);
    const full = await directoryOf("n2", [1]);
    await expect(recover([one], { into: full, yes: true }, () => undefined)).rejects.toMatchObject({
      reason: "bad-input",
      message: `--into ${full}: the directory has a log; move its files away, or choose another one`,
    });
  });
});
