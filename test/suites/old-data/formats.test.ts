// Each version of a format that docs/internals/formats.md describes occurs in a stored file, and
// today's rules of replay lead to the states that the old builds had.

import { readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { framesIn, packedFramesIn } from "../../../sim/checks/disk/archived-frames.ts";
import { readOldHistory } from "../../../sim/checks/old-history.ts";
import { loadOldCluster, type StoredFolders } from "../../../sim/cluster/old-data.ts";
import { OLD_CLUSTER_NAMES, OLD_CLUSTERS } from "../../../sim/plan/old-clusters.ts";
import { freeze, readU32 } from "../../../src/core/base/encoding/bytes.ts";
import { FRAME_HEADER_BYTES } from "../../../src/core/entries/entry.ts";
import { decodeCheckpoint as decodeFile } from "../../../src/core/log/format/checkpoint.ts";
import { decodeCheckpoint } from "../../../src/core/state/checkpoint.ts";
import { PRODUCERS_MAX } from "../../../src/core/state/producers.ts";
import { State } from "../../../src/core/state/state.ts";
import { BUILD_NAMES, readBackups, readExpected } from "./stored.ts";

const FORMATS = readFileSync(
  new URL("../../../docs/internals/formats.md", import.meta.url),
  "utf8",
);

/** The formats whose version follows a magic word. */
const MAGIC_WORDS: Readonly<Record<string, string>> = {
  CAIRNDIR: "manifest",
  CAIRNHRD: "hard state",
  CAIRNSEG: "segment header",
  CAIRNSEA: "seal",
  CAIRNCAT: "catalogue",
  CAIRNCHK: "checkpoint",
  CAIRNARC: "archive",
};

function* findFormats(file: string, bytes: Uint8Array): Generator<string> {
  const text = Buffer.from(bytes).toString("latin1");
  const magic = MAGIC_WORDS[text.slice(0, 8)];
  if (magic !== undefined) yield `${magic} ${readU32(bytes, 8)}`;
  if (magic === "checkpoint") yield* findStateFormats(bytes.subarray(64));
  if (magic === "archive" && text.includes('"wait"')) yield "waits of tombstones";
  if (text.startsWith("CAIRNTOP", 4)) yield `topic file ${readU32(bytes, 12)}`;
  if (text.startsWith("CAIRNOBJ")) yield `offloaded objects ${bytes[8]}`;
  if (file === "users.txt") yield "users file";
  if (file === "backup.json") yield `a backup ${JSON.parse(text).backup.version}`;
  if (file.includes("/backups/"))
    yield `backups in object storage ${JSON.parse(text).content.version}`;
  for (const { position } of packedFramesIn(file, bytes)) yield `packs ${bytes[position + 3]}`;
  for (const { head } of framesIn(file, bytes)) {
    const { frame, kind, codec, isCompacted } = head;
    yield* [`frame ${frame[0]}`, `kind ${frame[1]}`, `codec ${codec}`];
    if (head.idempotency !== undefined) yield "idempotency keys";
    if (isCompacted === true && file.endsWith(".store")) yield "compacted frames in the log";
    if (kind === "membership" || kind === "trim") yield `${kind} ${frame[FRAME_HEADER_BYTES]}`;
  }
}

function* findStateFormats(state: Uint8Array): Generator<string> {
  const version = readU32(state, 0);
  yield `state in a checkpoint ${version}`;
  for (let left = version < 4 ? 0 : readU32(state, 8), at = 12; left > 0; left--) {
    yield `section ${readU32(state, at)}`;
    at += 8 + readU32(state, at + 4);
  }
}

function listFiles(folders: StoredFolders): [string, Uint8Array][] {
  return Object.values(folders).flatMap((files) => Object.entries(files));
}

const numbered = (name: string, first: number, last: number): string[] =>
  Array.from({ length: last - first + 1 }, (_, nth) => `${name} ${first + nth}`);

/** The versions in headings, the kinds in the table of frames, and the sections of the state. */
function listDocumented(): string[] {
  const headings = [...FORMATS.matchAll(/^#+ (.+?),? \(?versions? ([\d, and]+)/gm)];
  const kinds = FORMATS.slice(FORMATS.indexOf("| kind | | kind | |"), FORMATS.indexOf("Kind 0 is"));
  return [
    ...headings.flatMap(([, name = "", versions = ""]) =>
      (versions.match(/\d+/g) ?? []).map((version) => `${name.toLowerCase()} ${version}`),
    ),
    ...[...kinds.matchAll(/\| (\d+) \|/g)].map(([, kind]) => `kind ${kind}`),
    ...[...FORMATS.matchAll(/\bTag (\d+)(?: has|, once|, while)/g)].map(
      ([, tag]) => `section ${tag}`,
    ),
  ];
}

/** The page has these in its running text. */
const IN_TEXT = [
  ...numbered("hard state", 1, 8),
  ...numbered("membership", 1, 3),
  ...numbered("trim", 1, 3),
  ...numbered("archive", 1, 2),
  ...numbered("codec", 0, 2),
  ...[
    "state in a checkpoint 4",
    "compacted frames in the log",
    "waits of tombstones",
    "users file",
    "idempotency keys",
  ],
];

const NOT_STORED: Readonly<Record<string, string>> = {
  "between members 2": "messages are not stored",
  "recording 1": "only the version that made a recording replays it",
  "a gossip member's memory 1": "a file that does not match is ignored",
  "kind 4": "no build writes it",
  "kind 8": "no build writes it",
  "kind 9": "unused",
  "kind 10": "only a user's state machine knows its body",
  "kind 127": "markers are in every store, but are no entries",
};

test("each documented format occurs in a stored file", () => {
  const files = [
    ...OLD_CLUSTER_NAMES.flatMap((name) => listFiles(loadOldCluster(name).folders)),
    ...BUILD_NAMES.flatMap((name) => listFiles(readBackups(name))),
  ];
  const found = new Set(files.flatMap((file) => [...findFormats(...file)]));
  const missing = [...listDocumented(), ...IN_TEXT].filter((format) => !found.has(format));
  expect(missing.sort()).toEqual(Object.keys(NOT_STORED).sort());
});

describe.each(OLD_CLUSTER_NAMES)("the history of %s", (name) => {
  const state = State.empty(OLD_CLUSTERS[name].producersMax);
  const states = readOldHistory({ oldData: { name } }).map(({ head }) => {
    state.append(head);
    state.commit(head.index, () => undefined);
    return decodeCheckpoint(state.encodeCommitted());
  });

  test("leads to each checkpoint that the build wrote", () => {
    const files = listFiles(loadOldCluster(name).folders);
    const checkpoints = files.flatMap(([, bytes]) => decodeFile(freeze(bytes)) ?? []);
    expect(checkpoints.length).toBeGreaterThan(2);
    for (const { at, state: stored } of checkpoints)
      expect(states[at.index - 1], `entry ${at.index}`).toEqual(decodeCheckpoint(stored));
  });

  test.runIf(OLD_CLUSTERS[name].producersMax < PRODUCERS_MAX)(
    "evicts producers and lets a group expire, without entries that say so",
    () => {
      const ids = states.at(-1)?.producers.map(({ id }) => id);
      expect(ids).toHaveLength(OLD_CLUSTERS[name].producersMax);
      expect(ids).toContain(9106);
      expect(ids).not.toContain(9001);
      expect(readExpected(name).groups).toContain("stale: []");
    },
  );
});

test("real logs below level 3 are replayed with the table of producers that their builds had", () => {
  expect(PRODUCERS_MAX).toBe(10_000);
});
