// The words of each event of a run. The command's story, the picture, the page and trace files all
// take them from this table, and a hook of `Observer` without a row does not compile.

import { plural } from "../../src/core/base/encoding/counts.ts";
import type { Notice } from "../../src/core/base/notice.ts";
import { listOf } from "../observe/format.ts";
import type { Observer, Stage } from "../observe/observer.ts";
import type { CrashMoment, PlannedOutsider } from "../plan/plan.ts";
import type { CrashLoss } from "../world/disk-view.ts";
import type { LostWrite } from "../world/lost-writes.ts";
import { tellFault, tellFinalFaults, tellLastingFaults } from "./fault-words.ts";
import type { StoryEvent } from "./story-event.ts";

/**
 * Why a hook has no words. "traffic" is usual work, which only trace files and the page's diagram list.
 * "state" is drawn, and each view tells what it has changed. "repeated" is always followed by a hook
 * with words. "control" is no event of the run.
 */
type Silence = "traffic" | "state" | "repeated" | "control";

type EventWords<Hook extends keyof Observer> =
  | Silence
  | ((
      stage: Stage,
      ...facts: Parameters<NonNullable<Observer[Hook]>>
    ) => StoryEvent | readonly StoryEvent[]);

export const STARVED_WORDS = "is starved of CPU: its process runs only now and then";

export const EVENT_WORDS: { readonly [Hook in keyof Required<Observer>]: EventWords<Hook> } = {
  // ---- the run ----
  attach: tellLastingFaults,
  mishapBegan: tellFault,
  healed: (stage) => [
    {
      kind: "heal",
      node: null,
      words: "all temporary faults end",
      more: "From now on the cluster has to recover by itself.",
    },
    ...tellFinalFaults(stage),
  ],
  excused: (_, proof) => ({
    kind: "recover",
    node: null,
    words: `no recovery is required: ${proof}`,
  }),
  recovered({ nodes }) {
    const absent = nodes.filter(({ host, isOutside }) => host === null || isOutside);
    const without =
      absent.length === 0 ? "" : `, without ${listOf(absent.map(({ name }) => name))}`;
    return { kind: "recover", node: null, words: `the cluster has recovered${without}` };
  },

  // ---- processes ----
  nodeStarted: (_, node) => ({
    kind: "start",
    node,
    words: node.life === 1 ? "starts" : "starts again",
    more: "It reads what its disk has.",
    isRoutine: node.life === 1,
  }),
  momentStruck: (_, node, moment) => ({ kind: "note", node, words: MOMENTS[moment] }),
  nodeCrashed: (_, node, kind, loss) => ({
    kind: "crash",
    node,
    ...CRASHES[kind],
    words: CRASHES[kind].words + describeLoss(loss),
  }),
  nodeStopped: (_, node, how) => ({
    kind: "stop",
    node,
    words: how.kind === "clean" ? "stops" : `stops by itself: ${how.why}`,
  }),
  nodePaused: (_, node) => ({
    kind: "pause",
    node,
    words: "is paused",
    more: "It does not notice that.",
  }),
  nodeResumed: (_, node) => ({
    kind: "resume",
    node,
    words: "resumes",
    more: "Timeouts and messages of the meantime reach it at once.",
  }),
  nodeLeftOutside: (_, node, how) => ({
    kind: "fault",
    node,
    words: `fails for good: ${OUTSIDERS[how]}`,
  }),
  nodeSpared: (_, node) => ({
    kind: "note",
    node,
    words: "does not fail for good: the others need it",
  }),

  // ---- disks ----
  diskHung: (_, node) => ({ kind: "fault", node, words: "has a disk that hangs" }),
  bitsRotted: (_, node, bits) => ({
    kind: "rot",
    node,
    words: `has ${plural(bits, "flipped bit")} on its disk`,
    more: "A checksum will show that when the node next reads there.",
  }),
  entryForged: (_, node, index) => ({
    kind: "damage",
    node,
    words: `has a wrong entry ${index} on its disk, with valid checksums`,
  }),
  storeLost: "repeated",
  diskTampered: (_, node) => ({ kind: "damage", node, words: "loses a file, or a part of one" }),
  writeLost: (_, node, how) => ({
    kind: "write-lost",
    node,
    words: `has a disk that ${LOST_WRITES[how]}`,
  }),
  diskReplaced: (_, node, ageMs) => ({
    kind: "disk-replaced",
    node,
    words: ageMs === null ? "gets an empty disk" : `gets its disk as it was ${ageMs} ms ago`,
  }),
  diskCopied: (_, node, of) => ({
    kind: "disk-replaced",
    node,
    words: `gets a copy of the disk of ${of.name}`,
  }),
  diskForgot: (_, node, what) => ({
    kind: "damage",
    node,
    words: `has lost ${what}, and may not notice`,
  }),
  diskLost: (_, node) => ({ kind: "disk-lost", node, words: "stays down: its disk is damaged" }),
  clusterRestored: (_, node) => ({
    kind: "disk-replaced",
    node,
    words: "starts a new cluster from a backup",
  }),
  noticed(_, node, { what, facts }) {
    const words = FINDINGS[what]?.(facts);
    return words === undefined ? [] : { kind: "finding", node, words };
  },

  // ---- the network ----
  pathsCut(_, from, to, isBothWays) {
    const words = `${isBothWays ? "" : "one-way "}partition: ${listOf(from)} cannot reach ${listOf(to)}`;
    return from.length * to.length === 0 ? [] : { kind: "cut", node: null, words, actors: from };
  },
  pathsMended(_, from, to) {
    const words = `the partition between ${from.join(", ")} and ${to.join(", ")} ends`;
    return from.length * to.length === 0 ? [] : { kind: "mend", node: null, words, actors: from };
  },

  raftChanged: "state",
  afterTurn: "state",
  gossiped: "traffic",
  gossipSent: "traffic",
  peerFailed: "traffic",
  discoveryLooked: "traffic",
  storeApplied: "traffic",
  storeAnswered: "traffic",
  operationSubmitted: "traffic",
  operationCompleted: "traffic",
  frameSent: "traffic",
  frameRefused: "traffic",
  frameEvicted: "traffic",
  frameTaken: "traffic",
  linkRefused: "traffic",
  offered: "traffic",
  answered: "traffic",
  kafkaAsked: "traffic",
  kafkaAnswered: "traffic",
  programDid: "traffic",
  returned: "traffic",
  outstanding: "control",
  fuzzerStepped: "control",
  atEnd: "control",
};

const CRASHES = {
  process: { words: "crashes", more: "Its disk still completes what was submitted." },
  power: {
    words: "loses power",
    more: "Only what its disk has synced will be there again.",
    glyph: "#",
  },
} as const;

const MOMENTS: Readonly<Record<CrashMoment, string>> = {
  "vote-durable": "has just stored a vote",
  "first-commit": "has just made its first commit as leader",
  "segment-roll": "is starting a new log file",
  truncation: "is truncating its log",
  "election-won": "has just won an election",
  install: "is installing a snapshot",
  checkpoint: "is writing a checkpoint",
  trim: "is deleting old records",
  joint: "is in the middle of a membership change",
};

const OUTSIDERS: Readonly<Record<PlannedOutsider["how"], string>> = {
  power: "it has no power",
  pause: "its process is frozen",
  cut: "all its links are cut",
  deaf: "it receives nothing",
  silent: "nothing that it sends arrives",
  "disk-hang": "its disk hangs",
  "small-frames": "its links pass heartbeats and votes, but no entries",
};

const LOST_WRITES: Readonly<Record<LostWrite, string>> = {
  phantom: "confirms a write and does not do it",
  misdirected: "writes to the wrong place",
  names: "loses names that it reported as durable",
};

/** The log events that show whether a node has noticed damage, and has repaired it. */
const FINDINGS: Readonly<Partial<Record<string, (facts: Notice["facts"]) => string>>> = {
  "log-has-holes": ({ first }) => `finds that entry ${first} is corrupt, and asks its peers for it`,
  "holes-filled": () => "has no corrupt entry any more",
  "log-lost-entries": ({ from }) =>
    `finds that it has lost the entries from ${from} on, and does not vote until it has them again`,
  "log-mended": () => "has its lost entries again",
  "archive-damaged": () => "finds damage in its archive",
  "archive-repaired": () => "has repaired its archive",
  "disk-poisoned": () => "finds that its disk has failed, and writes no more",
  "hands-over": ({ to, reason }) => `hands its leadership to ${to} (${reason})`,
};

function describeLoss({ lostBytes, tornWrites, lostNames }: CrashLoss): string {
  const losses = [
    ...(lostBytes > 0 ? [`${plural(lostBytes, "unsynced byte")} lost`] : []),
    ...(tornWrites > 0 ? [`${plural(tornWrites, "write")} torn`] : []),
    ...(lostNames > 0 ? [`${plural(lostNames, "directory change")} undone`] : []),
  ];
  return losses.length > 0 ? `: ${losses.join(", ")}` : "";
}
