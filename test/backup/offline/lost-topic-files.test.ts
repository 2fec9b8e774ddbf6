// Commands that read the directory of a stopped node notice lost files that had only records of
// topics. Offsets of the default topic do not show such a loss.

import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { FileDisk } from "../../../src/adapters/disk/file-disk.ts";
import { chooseIndex } from "../../../src/adapters/disk/index-maps.ts";
import { BackupCheck } from "../../../src/backup/check.ts";
import { checkLog } from "../../../src/backup/offline/log-check.ts";
import { withLogFiles } from "../../../src/backup/offline/log-files.ts";
import { OfflineLog } from "../../../src/backup/offline/offline-log.ts";
import { offlineOptions } from "../../../src/backup/offline/offline-options.ts";
import { isUsable, survey } from "../../../src/backup/offline/recover/survey.ts";
import { sha256Of } from "../../../src/backup/sha256.ts";
import { recover } from "../../../src/cli/storage/recover.ts";
import { freeze } from "../../../src/core/base/encoding/bytes.ts";
import type {
  LogIndex,
  NodeId,
  Offset,
  PartitionId,
  Term,
  WallMs,
} from "../../../src/core/base/ids.ts";
import { memberId, membershipOf } from "../../../src/core/entries/cluster-members.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import { type Draft, headOf } from "../../../src/core/entries/entry.ts";
import { TOPIC_SETTINGS } from "../../../src/core/entries/topics.ts";
import { checkpointFile, storeFile } from "../../../src/core/log/format/file-names.ts";
import { sealFrame } from "../../../src/core/log/format/frame.ts";
import { State } from "../../../src/core/state/state.ts";
import { temporaryFolder } from "../../cli/temporary.ts";
import { naming } from "../../naming.ts";

const folder = temporaryFolder();
const IDENTITY = {
  clusterId: "0".repeat(32),
  nodeName: "n1" as NodeId,
  instanceId: "1".repeat(32),
};

function* drafts(): Generator<Draft> {
  const now = 1 as WallMs;
  const self = { id: memberId(IDENTITY.nodeName, IDENTITY.instanceId), address: "" };
  yield controlDraft({ kind: "membership", membership: membershipOf([self]) }, now);
  const change = {
    kind: "create",
    name: "orders",
    partitions: 1,
    settings: TOPIC_SETTINGS,
  } as const;
  yield controlDraft({ kind: "topic", change }, now);
  for (let offset = 0; offset < 40; offset++) {
    const { control: _, ...plain } = controlDraft({ kind: "fence", token: `body ${offset}.` }, now);
    const partition = { id: 1 as PartitionId, offset: offset as Offset, count: 1 };
    yield { ...plain, kind: "topic-records", partition };
  }
}

/** Records of one topic in several segments. The first is deleted, or has a corrupt text. */
async function directoryOf(name: string, corrupt?: string): Promise<string> {
  const directory = path.join(folder, name);
  mkdirSync(directory);
  const disk = new FileDisk({ directory, index: chooseIndex("file").maps });
  const options = { ...offlineOptions(IDENTITY), indexEntriesMax: 16, preallocateBytes: 0 };
  const { log } = await OfflineLog.open(disk, options);
  const state = State.empty(10);
  const entries = [...drafts()].map((draft) => {
    const head = headOf(draft, (state.end.index + 1) as LogIndex, 1 as Term, state.end);
    state.append(head);
    return { ...head, frame: sealFrame(head, draft.bytes) };
  });
  await log.write({ hardState: { term: 1 as Term, votedFor: null }, truncateFrom: null, entries });
  state.commit(20 as LogIndex, () => undefined);
  log.checkpoint({ at: state.committed, state: state.encodeCommitted() });
  await log.close();
  await disk.close();
  if (corrupt !== undefined) {
    const file = path.join(directory, storeFile(1 as LogIndex));
    const bytes = readFileSync(file);
    bytes.write("?", bytes.indexOf(corrupt));
    writeFileSync(file, bytes);
    return directory;
  }
  const first = path.parse(storeFile(1 as LogIndex)).name;
  for (const file of readdirSync(directory)) {
    if (file.startsWith(first)) rmSync(path.join(directory, file));
  }
  return directory;
}

test("verify reports them", async () => {
  const { findings } = await withLogFiles(await directoryOf("verified"), "verified", checkLog);
  const what = expect.stringContaining("entries from 3");
  expect(findings).toMatchObject([{ level: "damage", what }]);
});

test("recover says that their records are lost", async () => {
  const directory = await directoryOf("old");
  const lines: string[] = [];
  const { mayBeLost, into } = await recover([directory], { yes: true }, (line) => lines.push(line));
  const [, named] = /(\d+\.store): a segment before this one/.exec(lines.join()) ?? [];
  expect(readdirSync(directory)).toContain(named);
  expect(mayBeLost).toEqual([naming("entries 3 to 20")]);
  await expectWholeFrom(into, 21);
});

test("the check of a backup that begins behind them names the topic", async () => {
  const name = checkpointFile(20 as LogIndex);
  const check = new BackupCheck(IDENTITY, sha256Of);
  check.file(name, freeze(readFileSync(path.join(await directoryOf("saved"), name))));
  expect(check.missing).toContain("orders");
  expect(check.trims).toMatchObject([{ startOffset: 18 }]);
});

test("recover counts the records of topics in each part, and trims those before it", async () => {
  const directory = await directoryOf("parts", "body 5.");
  const { parts, into } = await recover([directory], { yes: true }, () => undefined);
  expect(parts.map(({ topicRecords }) => topicRecords)).toEqual([5, 34]);
  await expectWholeFrom(into, 9);
});

test("recover refuses a part whose topic was created by a lost entry", async () => {
  const directory = await directoryOf("nameless", "orders");
  await expect(recover([directory], { yes: true }, () => undefined)).rejects.toThrow("orders");
});

async function expectWholeFrom(directory: string, keptFrom: number): Promise<void> {
  const found = await survey(directory);
  if (isUsable(found)) await found.close();
  expect(found).toMatchObject({ missing: null, keptFrom });
  expect((await withLogFiles(directory, "verified", checkLog)).findings).toEqual([]);
}
