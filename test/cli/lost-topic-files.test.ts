// Commands that read the directory of a stopped node notice lost files that had only records of
// topics. Offsets of the default topic do not show such a loss.

import { mkdirSync, readdirSync, rmSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";

import { FileDisk } from "../../src/adapters/disk/file-disk.ts";
import { chooseIndex } from "../../src/adapters/disk/index-maps.ts";
import { memberId, membershipOf } from "../../src/base/cluster-members.ts";
import { controlDraft } from "../../src/base/control.ts";
import { type Draft, headOf } from "../../src/base/entry.ts";
import type { LogIndex, NodeId, Offset, PartitionId, Term, WallMs } from "../../src/base/ids.ts";
import { TOPIC_SETTINGS } from "../../src/base/topics.ts";
import { recover } from "../../src/cli/recover.ts";
import { storeFile } from "../../src/log/file-names.ts";
import { sealFrame } from "../../src/log/frame.ts";
import { checkLog } from "../../src/offline/log-check.ts";
import { withLogFiles } from "../../src/offline/log-files.ts";
import { OfflineLog, offlineOptions } from "../../src/offline/offline-log.ts";
import { State } from "../../src/state/state.ts";
import { naming } from "../naming.ts";
import { temporaryFolder } from "./temporary.ts";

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
  const change = { kind: "create", name: "t", partitions: 1, settings: TOPIC_SETTINGS } as const;
  yield controlDraft({ kind: "topic", change }, now);
  for (let offset = 0; offset < 40; offset++) {
    const { control: _, ...plain } = controlDraft({ kind: "fence", token: "a body" }, now);
    const partition = { id: 1 as PartitionId, offset: offset as Offset, count: 1 };
    yield { ...plain, kind: "topic-records", partition };
  }
}

/** A directory with records of one topic in several segments, of which the first is deleted. */
async function directoryOf(name: string): Promise<string> {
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
  const { mayBeLost } = await recover([await directoryOf("old")], { yes: true }, () => undefined);
  expect(mayBeLost).toEqual([naming("entries 3 to 20")]);
});
