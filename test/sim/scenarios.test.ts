// The plans in scenarios/. Each runs under one seed after the other, until a run reaches the situation
// that the plan is named after, and all of those runs must pass. A situation that few seeds reach
// belongs in scripts.test.ts.

import { readFileSync, writeFileSync } from "node:fs";
import { afterAll, describe, expect, test } from "vitest";
import type { HistoryCall } from "../../sim/clients/history.ts";
import { recordsIn } from "../../sim/clients/sim-packing.ts";
import type { ShortAnswer, ShortRequest } from "../../sim/cluster/requests.ts";
import { readPlan } from "../../sim/commands/command-line.ts";
import { scenariosIn } from "../../sim/commands/scenarios.ts";
import type { Computer, Observer, Stage } from "../../sim/observe/observer.ts";
import { decodePlan, type Plan } from "../../sim/plan/plan.ts";
import { REQUEST_IDS } from "../../sim/programs/node-service.ts";
import type { RunReport } from "../../sim/run.ts";
import { runPlanAsync } from "../../sim/run-async.ts";
import type { DiskOperation } from "../../src/core/base/disk.ts";
import { concat } from "../../src/core/base/encoding/bytes.ts";
import type { Notice } from "../../src/core/base/notice.ts";
import type { EntryHead } from "../../src/core/entries/entry.ts";
import { HARD_STATE_FILE } from "../../src/core/log/format/file-names.ts";
import { decodeFrame, FRAME_LIMITS, paddedLength } from "../../src/core/log/format/frame.ts";
import type { Stopped } from "../../src/core/node/protocol.ts";
import { TRANSFER } from "../../src/core/node/wire/transfer-wire.ts";
import { decodeMessage } from "../../src/core/node/wire/wire.ts";
import type { StoreOperation } from "../../src/core/ports/object-store.ts";
import type { RaftMessage } from "../../src/core/raft/protocol.ts";
import { situation, trySeeds } from "../seeds.ts";

const FILES = scenariosIn("scenarios");

/** Counts what nodes answer to the client library. */
class LibraryAnswers implements Observer {
  handovers = 0;
  /** Of classic groups: the generations that members have joined, and who answered heartbeats. */
  readonly joined: number[] = [];
  readonly coordinators = new Set<string>();
  duplicates = 0;
  readonly faults: string[] = [];
  compactedReads = 0;
  /** Answers with records of several partitions. */
  joinedReads = 0;
  readonly readFrom: string[] = [];
  /** What each node has told members of Kafka's consumer protocol. */
  readonly epochs = new Map<string, number[]>();
  /** The transactional ids of requests to end a transaction: all by request, and the fenced ones. */
  readonly #ends = new Map<number, string>();
  readonly fencedEnds: string[] = [];
  readonly appendedTo = new Set<string>();
  /** What workers have stored with their offsets. */
  readonly notes = new Set<string>();

  offered(_node: Computer, request: ShortRequest): void {
    const control = request.kind === "append" ? request.draft.control : undefined;
    if (request.kind === "append" && request.topic) this.appendedTo.add(request.topic.name);
    if (control?.kind === "group" && control.change.kind === "commit")
      for (const { metadata } of control.change.offsets) this.notes.add(metadata ?? "");
    if (control?.kind === "transaction" && control.change.kind === "end")
      this.#ends.set(request.requestId, control.change.id);
  }

  answered({ name }: Computer, answer: ShortAnswer): void {
    if (answer.requestId < REQUEST_IDS) return;
    if (answer.kind === "fault") this.faults.push(answer.fault.code);
    const id = this.#ends.get(answer.requestId);
    if (id && answer.kind === "fault" && answer.fault.code === "producer-fenced")
      this.fencedEnds.push(id);
    if (answer.kind === "appended" && answer.duplicate) this.duplicates++;
    const told = answer.kind === "group-member" ? answer.answer : null;
    if (told?.kind === "assigned") this.handovers += told.givesUp.length;
    if (told?.kind === "joined") this.joined.push(told.generation);
    if (told?.kind === "assigned" && told.consumer) {
      this.epochs.set(name, [...(this.epochs.get(name) ?? []), told.generation]);
    }
    if (told?.kind === "alive") this.coordinators.add(name);
    const results =
      answer.kind === "fetched-partitions" ? answer.parts.map(({ result }) => result) : [answer];
    const entries = results.flatMap((result) => ("entries" in result ? result.entries : []));
    if (results.filter((result) => "entries" in result).length > 1) this.joinedReads++;
    if (entries.length > 0) this.readFrom.push(name);
    if (entries.some(({ isCompacted }) => isCompacted)) this.compactedReads++;
  }
}

/** Notes what happens to archives. */
class Archives implements Observer {
  /** Log events and transfer messages, each after the name of its node. */
  readonly events: string[] = [];
  /** Where the ranges begin that were requested. */
  readonly requestedAfter: number[] = [];
  hasOfferedPurged = false;
  /** Tombstones in each answer of n0 from the start of a compacted topic. */
  readonly tombstones: number[] = [];

  count(event: string): number {
    return this.events.filter((each) => each.endsWith(event)).length;
  }

  /** Other events may come in between. */
  expectInOrder(...events: string[]): void {
    let found = 0;
    for (const each of this.events) if (each.endsWith(events[found] ?? "\n")) found++;
    expect(events.slice(0, found)).toEqual(events);
  }

  noticed({ name }: Computer, { what }: Notice): void {
    this.events.push(`${name} ${what}`);
  }

  nodeStarted({ name }: Computer): void {
    this.events.push(`${name} starts`);
  }

  nodeStopped(...[{ name }, how]: Parameters<NonNullable<Observer["nodeStopped"]>>): void {
    if (how.kind === "failed") this.events.push(`${name} ${how.why}`);
  }

  storeApplied({ name }: Computer, operation: StoreOperation): void {
    if (operation.kind === "put" && !operation.prefix.includes("claims"))
      this.events.push(`${name} uploads`);
  }

  operationSubmitted({ name }: Computer, operation: DiskOperation): void {
    if (operation.kind === "rename" && operation.to.endsWith(".archive"))
      this.events.push(`${name} adopts`);
  }

  frameSent(...[{ name }, , , frame]: Parameters<NonNullable<Observer["frameSent"]>>): void {
    const decoded = frame[1] === TRANSFER ? decodeMessage(frame, frame.length) : null;
    if (decoded?.kind !== "transfer") return;
    const { kind, after, summary } = decoded.message;
    this.events.push(`${name} ${kind}`);
    if (kind === "request") this.requestedAfter.push(after);
    this.hasOfferedPurged ||= summary?.marks.some(({ purgedTo }) => purgedTo > 0) === true;
  }

  answered({ name }: Computer, answer: ShortAnswer): void {
    if (answer.kind === "fault") this.events.push(`${name} ${answer.fault.code}`);
    if (
      name !== "n0" ||
      answer.kind !== "fetched" ||
      !answer.entries.some(({ isCompacted }) => isCompacted)
    )
      return;
    const records = answer.entries.flatMap(({ frame, codec }) => recordsIn(frame, codec));
    this.tombstones.push(records.filter(({ value }) => value.length === 0).length);
  }
}

/** Counts the moments that the scenarios are about. */
class Dangers implements Observer {
  readonly library = new LibraryAnswers();
  readonly archives = new Archives();
  readonly hungNodes = new Set<string>();
  /** The partitions with a group's offset that only the gap of a restore explains. */
  readonly farCommits = new Set<number>();
  /** Turns of a node that led while another led a later term, with a tail of its own. */
  staleTails = 0;
  /** Turns of a leader whose commit was ahead of its own disk. */
  commitsAheadOfDisk = 0;
  /** Power losses of a node with a hard state written or on its way, and not synced. */
  votesInDoubt = 0;
  /** Nodes that wrote another entry over one that was in their log. */
  readonly replacers = new Set<string>();
  /** Appends acknowledged while paths were cut. */
  ackedWhileCut = 0;
  maxTermWhileCut = 0;
  termAtCut = 0;
  /** The first reply to its appends that each leader has got. */
  readonly firstReplies = new Map<string, "confirmation" | "refusal">();
  /** Files of the archive that a node has deleted while a read was open there. */
  removedDuringReads = 0;
  readonly #openReads = new Map<number, string>();
  /** Reads answered with the place of the damage. */
  damagedReads = 0;
  /** Nodes that had lost durable entries and have them again. */
  recoveredLogs = 0;
  /** Nodes that had holes in their logs, and were given all that lacked. */
  filled = 0;
  /** Corrupt entries that were open while somebody was elected. */
  electedBesideCorrupt = 0;
  readonly #incomplete = new Set<string>();
  /** Appends refused because a disk is full. */
  refusedForRoom = 0;
  /** Leaders that gave up because their disk failed. */
  poisonedLeaders = 0;
  readonly #ledLast = new Set<string>();
  /** Stores that other nodes let go of while a node installed a snapshot. */
  trimsWhileInstalling = 0;
  readonly #installing = new Set<string>();
  /** Where backups that were read to their end began, and those that were not. */
  readonly pinnedBases = new Set<number>();
  backupsGivenUp = 0;
  /** Starts that found fewer nodes up than a quorum. */
  blackouts = 0;
  /** Snapshots that were received completely. */
  snapshots = 0;
  /** Clusters that were founded, restored ones left out. */
  founded = 0;
  /** Foundings that were given up for another. */
  foundingsGivenUp = 0;
  /** Whom a link was refused because of another founding. */
  readonly strangers = new Set<string>();
  /** Calls that were refused since they were for another cluster. */
  misdirectedCalls = 0;
  #stage: Stage | null = null;
  /** Segments that a restarted node has merged. */
  cleanedAfterRestart = 0;
  #cuts = 0;
  readonly #unsyncedVotes = new Set<string>();
  /** Terms by node and index. */
  readonly #written = new Map<string, number>();

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  afterTurn(node: Computer): void {
    const { raft } = node;
    if (raft?.role === "leader") this.#ledLast.add(node.name);
    else if (this.#ledLast.delete(node.name) && node.host?.status().state === "poisoned")
      this.poisonedLeaders++;
    if (raft === null || this.#stage === null) return;
    if (this.#cuts > 0) this.maxTermWhileCut = Math.max(this.maxTermWhileCut, raft.term);
    if (raft.role !== "leader") return;
    if (raft.commitIndex > raft.durableIndex) this.commitsAheadOfDisk++;
    const hasNewer = this.#stage.nodes.some(
      (other) => other.raft?.role === "leader" && other.raft.term > raft.term,
    );
    if (hasNewer && raft.lastIndex > raft.commitIndex) this.staleTails++;
  }

  operationSubmitted(node: Computer, operation: DiskOperation): void {
    if (operation.kind !== "write-at") return;
    if (operation.file === HARD_STATE_FILE) this.#unsyncedVotes.add(node.name);
    else for (const entry of entriesIn(concat(operation.parts))) this.#wrote(node, entry);
  }

  #wrote(node: Computer, { kind, index, term, control }: EntryHead): void {
    if (kind === "marker") return;
    if (control?.kind === "group" && control.change.kind === "commit")
      for (const { partition, offset } of control.change.offsets)
        if (offset >= 1000) this.farCommits.add(partition);
    const place = `${node.name} ${index}`;
    if ((this.#written.get(place) ?? term) !== term) this.replacers.add(node.name);
    this.#written.set(place, term);
  }

  operationCompleted(node: Computer, operation: DiskOperation): void {
    if (operation.kind === "create" && operation.file.endsWith(".incoming"))
      this.#installing.add(node.name);
    if (operation.kind === "rename" && operation.from.endsWith(".install"))
      this.#installing.delete(node.name);
    if (node.life > 1 && operation.kind === "rename" && operation.to.endsWith(".archive"))
      this.cleanedAfterRestart++;
    const isRemoved = operation.kind === "unlink" && operation.file.endsWith(".archive");
    if (isRemoved && [...this.#openReads.values()].includes(node.name)) this.removedDuringReads++;
    const isOther = this.#installing.size > 0 && !this.#installing.has(node.name);
    if (isOther && operation.kind === "unlink" && operation.file.endsWith(".store"))
      this.trimsWhileInstalling++;
    if (operation.kind === "sync" && operation.file === HARD_STATE_FILE)
      this.#unsyncedVotes.delete(node.name);
  }

  nodeCrashed(node: Computer, kind: string): void {
    if (this.#unsyncedVotes.delete(node.name) && kind === "power") this.votesInDoubt++;
    if (this.#stage?.nodes.every(({ host }) => host === null)) this.blackouts++;
  }

  frameTaken({ name, raft }: Computer, _from: string, message: RaftMessage | null): void {
    if (raft?.role !== "leader" || message?.kind !== "append-reply" || this.firstReplies.has(name))
      return;
    this.firstReplies.set(name, message.conflict === null ? "confirmation" : "refusal");
  }

  offered({ name }: Computer, { kind, requestId }: ShortRequest): void {
    if (kind === "fetch") this.#openReads.set(requestId, name);
  }

  answered(_node: Computer, { requestId }: ShortAnswer): void {
    this.#openReads.delete(requestId);
  }

  nodeStopped(_node: Computer, how: Stopped): void {
    if (how.kind === "superseded") this.foundingsGivenUp++;
  }

  noticed({ name }: Computer, { what, facts }: Notice): void {
    if (what === "cluster-founded") this.founded++;
    if (facts["condition"] === "disk-hung") this.hungNodes.add(name);
    if (what.startsWith("peer-link-") && String(facts["why"]).includes("another cluster"))
      this.strangers.add(name);
    if (what === "snapshot-received") this.snapshots++;
    if (what === "log-mended") this.recoveredLogs++;
    if (what === "log-has-holes") this.#incomplete.add(name);
    if (what === "became-leader") this.electedBesideCorrupt += this.#incomplete.size;
    if (what === "holes-filled" && this.#incomplete.delete(name)) this.filled++;
  }

  pathsCut(): void {
    this.#cuts++;
    this.termAtCut = Math.max(0, ...(this.#stage?.nodes ?? []).map(({ raft }) => raft?.term ?? 0));
  }

  pathsMended(): void {
    this.#cuts--;
  }

  returned(call: HistoryCall): void {
    if (call.facts?.kind === "fault" && call.facts.code === "other-cluster")
      this.misdirectedCalls++;
    if (call.facts?.kind === "fault" && call.facts.code === "damaged") this.damagedReads++;
    if (call.facts?.kind === "fault" && call.facts.code === "disk-full") this.refusedForRoom++;
    if (this.#cuts > 0 && call.question.kind === "append" && call.outcome === "ok")
      this.ackedWhileCut++;
    if (call.facts?.kind === "backup") this.pinnedBases.add(call.facts.base?.at.index ?? 0);
    else if (call.question.kind === "backup") this.backupsGivenUp++;
  }
}

/** Whether the cluster serves while paths are cut: an availability check, fault by fault. */
class Serving implements Observer {
  /** Of one fault: milliseconds from its begin, or the last ack, to the next ack or its end. */
  readonly gapsMs: number[] = [];
  /** Of one fault: terms in which somebody led. */
  readonly termsLed: number[] = [];
  /** Whoever led in the highest term when the first path was cut. */
  leaderAtCut: string | null = null;
  /** At each end of a cut: acknowledged appends since the one before. */
  readonly ackedUntilRecovery: number[] = [];
  /** Milliseconds from each end of a cut to the next acknowledged append. */
  readonly ackAfterRecoveryMs: number[] = [];
  #acked = 0;
  #recoveredAt: number | null = null;
  #stage: Stage | null = null;
  #cuts = 0;
  #since = 0;
  #longest = 0;
  #terms = new Set<number>();

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  pathsCut(): void {
    if (this.#cuts++ > 0) return;
    this.leaderAtCut ??= this.#leader();
    this.#since = this.#now;
    this.#longest = 0;
    this.#terms = new Set();
  }

  pathsMended(): void {
    this.ackedUntilRecovery.push(this.#acked);
    this.#acked = 0;
    this.#recoveredAt = this.#now;
    if (--this.#cuts > 0) return;
    this.#gap();
    this.gapsMs.push(Math.ceil(this.#longest / 1000));
    this.termsLed.push(this.#terms.size);
  }

  afterTurn({ raft }: Computer): void {
    if (this.#cuts > 0 && raft?.role === "leader") this.#terms.add(raft.term);
  }

  returned(call: HistoryCall): void {
    if (call.question.kind !== "append" || call.outcome !== "ok") return;
    if (this.#cuts > 0) this.#gap();
    this.#acked++;
    if (this.#recoveredAt !== null)
      this.ackAfterRecoveryMs.push(Math.ceil((this.#now - this.#recoveredAt) / 1000));
    this.#recoveredAt = null;
  }

  #leader(): string | null {
    let [leader, term] = [null as string | null, -1];
    for (const { name, raft } of this.#stage?.nodes ?? []) {
      if (raft?.role !== "leader" || raft.term <= term) continue;
      leader = name;
      term = raft.term;
    }
    return leader;
  }

  get #now(): number {
    return this.#stage?.now ?? 0;
  }

  #gap(): void {
    this.#longest = Math.max(this.#longest, this.#now - this.#since);
    this.#since = this.#now;
  }
}

/** The core serves writes within five election timeouts, and its leaders do not flap. */
function expectServing({ gapsMs, termsLed }: Serving, plan: Plan, faults: number): void {
  expect(gapsMs.length).toBe(faults);
  expect(Math.max(...gapsMs)).toBeLessThan(5 * plan.options.electionTimeoutMaxMs);
  // The one that led before, and one that followed it.
  expect(Math.max(...termsLed)).toBeLessThanOrEqual(2);
}

/** The entries of a gathered write; none when it is something else. */
function* entriesIn(bytes: Uint8Array): Iterable<EntryHead> {
  for (let at = 0; at < bytes.length;) {
    const decoded = decodeFrame(bytes, at, FRAME_LIMITS);
    if (decoded.kind !== "entry") return;
    yield decoded.entry;
    at += paddedLength(decoded.length);
  }
}

type Assertions = (dangers: Dangers, report: RunReport, serving: Serving, plan: Plan) => void;

/** The situation that each scenario is named after. If a seed misses it, the next one is tried. */
const OCCURRED: Readonly<Record<string, Assertions>> = {
  "stale-leader-cannot-commit": (dangers) => {
    expect(dangers.staleTails).toBeGreaterThan(0);
    expect(dangers.ackedWhileCut).toBeGreaterThan(10);
    expect(dangers.replacers.size).toBeGreaterThan(0);
  },
  "space-is-freed-after-a-restart": (dangers) => {
    expect(dangers.cleanedAfterRestart).toBeGreaterThan(0);
  },
  "torn-tail-after-power-loss": (_, { counts }) => {
    expect(counts.tornWrites).toBeGreaterThan(0);
    expect(counts.lossyCrashes).toBeGreaterThan(2);
  },
  "rolled-back-voter-waits": ({ archives }, { counts }) => {
    expect(archives.count("n2 copy-waits")).toBeGreaterThan(0);
    expect(counts).toMatchObject({ disksReplaced: 1, lost: 0, excused: 0 });
  },
  "vote-forgotten-by-power-loss": (dangers, { counts }) => {
    expect(dangers.votesInDoubt).toBeGreaterThan(1);
    expect(counts.leaders).toBeGreaterThan(1);
  },
  "partition-then-conflicting-tail": (dangers) => {
    expect(dangers.staleTails).toBeGreaterThan(0);
    expect(dangers.replacers.size).toBeGreaterThan(1);
  },
  "duplicate-after-unknown-outcome": (_, { counts }) => {
    expect(counts.retried).toBeGreaterThan(10);
    expect(counts.duplicates).toBeGreaterThan(2);
    expect(counts.unknown).toBeGreaterThan(2);
  },
  "one-way-link-keeps-cluster-serving": (_, { counts }) => {
    expect(counts.oneWayCuts).toBe(1);
  },
  "power-loss-of-the-whole-house": (dangers, { counts }) => {
    expect(dangers.blackouts).toBe(2);
    expect(counts.lossyCrashes).toBeGreaterThan(2);
  },
  "name-lost-while-a-segment-rolls": (_, { counts }) => {
    expect(counts.powerLosses).toBeGreaterThan(8);
    expect(counts.lostNames).toBeGreaterThan(1);
  },
  "failed-sync-silences-the-leader": (dangers, { counts }) => {
    expect(counts.diskErrors).toBeGreaterThan(1);
    expect(dangers.poisonedLeaders).toBe(2);
    expect(counts.leaders).toBeGreaterThan(2);
  },
  "write-fails-and-its-sync-is-slow": (dangers, { counts }) => {
    expect(counts.diskErrors).toBeGreaterThan(0);
    expect(dangers.poisonedLeaders).toBe(1);
    expect(counts.leaders).toBeGreaterThan(1);
  },
  "rotten-entries-are-never-served": (_, { counts }) => {
    expect(counts.rottenBits).toBe(40);
    // A reader has met damage outside the bodies, which stops the node.
    expect(counts.stops).toBeGreaterThan(0);
    // The bits have spared the header of the first segment, without which no node starts.
    expect(counts.disksLost).toBe(0);
  },
  "rotten-bodies-are-filled-by-peers": (dangers, { counts }) => {
    expect([counts.rottenBits, counts.disksLost, dangers.recoveredLogs]).toEqual([2, 0, 0]);
    expect([dangers.filled, dangers.electedBesideCorrupt]).toEqual([1, 1]);
  },
  "leader-with-a-hole-hands-over": ({ archives, filled }, { counts, marks }) => {
    expect([counts.rottenBits, counts.leaders, counts.stops]).toEqual([1, 2, 0]);
    archives.expectInOrder("log-has-holes", "became-leader");
    expect([filled, marks["transfer-completed"]]).toEqual([1, 1]);
  },
  "scrub-finds-rot-before-a-reader": (dangers, { counts }) => {
    expect(counts.rottenBits).toBeGreaterThan(30);
    expect(dangers.damagedReads).toBe(0);
    expect(counts.disksLost).toBe(0);
    expect(dangers.recoveredLogs + dangers.filled).toBeGreaterThan(0);
  },
  "leader-with-a-rotten-base-hands-over": ({ archives }, { counts, marks }) => {
    archives.expectInOrder("snapshot-not-sent", "hands-over", "snapshot-received");
    expect([counts.leaders, marks["snapshot-installed"]]).toEqual([2, 1]);
  },
  "full-leader-hands-over": (dangers) => {
    dangers.archives.expectInOrder("disk-room", "hands-over");
  },
  "full-follower-needs-a-snapshot": ({ archives }) => {
    archives.expectInOrder("n1 disk-room", "n1 archive-lacks-room");
  },
  "machine-needs-a-lost-entry": ({ archives }) => {
    archives.expectInOrder("n2 machine-waits", "n2 snapshot-received");
  },
  "copy-on-write-majority-is-trimmed": ({ archives }, { marks }) => {
    archives.expectInOrder("disk-full");
    expect(marks["log-trimmed"]).toBeGreaterThan(0);
  },
  "every-disk-hangs-and-returns": ({ hungNodes }) => {
    expect(hungNodes.size).toBe(3);
  },
  "reader-leaves-while-memory-is-held": ({ library }) => {
    expect(library.readFrom.length).toBeGreaterThan(0);
  },
  "full-majority-is-trimmed": ({ archives }, { counts, marks }) => {
    archives.expectInOrder("disk-full", "became-leader");
    expect(marks["log-trimmed"]).toBeGreaterThan(0);
    // The second leader is full, and hands over when the first returns.
    expect(counts.leaders).toBe(3);
  },
  "local-trim-is-lost-after-files-are-gone": ({ archives }, { marks }) => {
    expect(archives.count("trim-repeated")).toBeGreaterThan(0);
    expect(marks["offloaded-read"]).toBeGreaterThan(0);
  },
  "aborted-records-are-offloaded": (_, { counts, marks }) => {
    expect(marks["txn-aborted"]).toBeGreaterThan(0);
    expect(marks["offloaded-read"]).toBeGreaterThan(0);
    expect(counts.leaders).toBeGreaterThanOrEqual(2);
  },
  "first-leader-has-no-key": ({ archives }, { marks }) => {
    expect(archives.count("offload-store-wrong")).toBeGreaterThan(0);
    expect(marks["object-listed"]).toBeGreaterThan(0);
  },
  "sole-voter-has-no-key": ({ archives }) => {
    expect(archives.count("offload-store-wrong")).toBeGreaterThan(0);
  },
  "sole-voter-loses-its-learners": ({ archives }) => {
    archives.expectInOrder("n0 uploads", "n0 starts");
  },
  "sole-voter-has-a-wrong-path": ({ archives }) => {
    expect(archives.count("n0 object-unconfirmed")).toBeGreaterThan(0);
  },
  "stopped-survivor": ({ archives }) => {
    expect(archives.count("election-waits")).toBeGreaterThan(0);
  },
  "reserve-is-taken": ({ archives }) => {
    expect(archives.count("free some, or add space")).toBeGreaterThan(0);
  },
  "dead-objects-and-wrong-path": ({ archives }, { marks }) => {
    expect(archives.count("offload-held")).toBeGreaterThan(0);
    expect(marks["object-deleted"]).toBeGreaterThan(0);
  },
  "copy-outlasts-its-original": ({ archives }) => {
    archives.expectInOrder("n0 uploads", "n0 starts");
  },
  "copy-lowers-its-grace": ({ archives }) => {
    expect(archives.count("offload-shared")).toBeGreaterThan(0);
  },
  "object-is-never-listed": ({ archives }, { counts, marks }) => {
    expect(archives.count("disk-room")).toBeGreaterThanOrEqual(2);
    expect(archives.count("trim-repeated")).toBe(0);
    expect(counts.leaders).toBeGreaterThanOrEqual(2);
    expect(marks["offloaded-read"]).toBeGreaterThan(0);
  },
  "archived-object-hides-no-other": (_, { marks }) => {
    expect(marks["store-away"]).toBeGreaterThan(0);
    expect(marks["offloaded-read"]).toBeGreaterThan(0);
  },
  "object-is-damaged-and-put-back": ({ archives }, { marks }) => {
    expect(marks["object-damaged"]).toBeGreaterThan(0);
    expect(archives.count("offload-held")).toBeGreaterThan(0);
    // The corrupt upload.
    expect(marks["object-deleted"]).toBe(1);
  },
  "records-are-offloaded-during-a-read": ({ removedDuringReads }, { marks }) => {
    expect(removedDuringReads).toBeGreaterThan(0);
    expect(marks["offloaded-read"]).toBeGreaterThan(10);
  },
  "slow-leader-commits-by-others": (dangers, { counts }) => {
    expect(dangers.commitsAheadOfDisk).toBeGreaterThan(10);
    expect(counts.powerLosses).toBe(2);
  },
  "hung-disk-deposes-its-leader": (_, { counts }) => {
    // The first, the one that is elected past the cut, and the one that follows it.
    expect(counts.leaders).toBe(3);
    expect(counts.outside).toBe(1);
  },
  "connected-core-keeps-serving": (_, { counts }) => {
    expect(counts.partitions).toBe(5);
  },
  "star-elects-its-middle": (_, { counts }, serving) => {
    expect(serving.leaderAtCut).not.toBe("n1");
    expect(counts.partitions).toBe(6);
  },
  "lost-replies-depose-a-leader": (_, _report, serving) => {
    expect(serving.leaderAtCut).not.toBeNull();
  },
  "heard-leader-without-quorum-gives-way": (_, _report, serving) => {
    expect(serving.leaderAtCut).toBe("n0");
  },
  "follower-without-its-leader-does-not-depose-it": (_, _report, serving) => {
    expect(serving.leaderAtCut).toBe("n0");
  },
  "triangle-elects-past-its-bridge": (_, _report, serving) => {
    expect(serving.leaderAtCut).toBe("n0");
  },
  "only-the-middle-is-behind": (dangers, { counts }, serving) => {
    const [untilMiddleReturns, untilLinkHeals] = serving.ackedUntilRecovery;
    expect(untilMiddleReturns).toBeGreaterThan(50);
    expect(untilLinkHeals).toBe(0);
    // One election for the first leader, one for the leader after the link has healed; term 1 is
    // the founding's.
    expect([counts.leaders, dangers.maxTermWhileCut]).toEqual([2, 3]);
  },
  "chain-does-not-flap": (_, { counts }) => {
    expect(counts.partitions).toBe(3);
  },
  "leader-is-removed-while-cut-off": (_, { marks, counts }) => {
    expect(marks["change-undone"]).toBeGreaterThan(0);
    expect(marks["leader-removed"]).toBeGreaterThan(0);
    expect(marks["learner-promoted"]).toBeGreaterThan(0);
    expect(counts.acked).toBeGreaterThan(200);
  },
  "wiped-and-deaf-does-not-hold-up-the-next": (_, { marks, counts }) => {
    expect(counts).toMatchObject({ disksReplaced: 2, outside: 1 });
    // Of the two only the second.
    expect(marks["wiped-votes"]).toBe(1);
  },
  "wiped-node-is-replaced-while-another-crashes": (_, { marks, counts }) => {
    expect(counts).toMatchObject({ disksReplaced: 1, disksLost: 0 });
    expect(counts.crashes).toBeGreaterThanOrEqual(4);
    expect([marks["wiped-votes"], marks["snapshot-installed"] > 0]).toEqual([1, true]);
  },
  "emptied-founder-is-up-first": ({ founded, foundingsGivenUp }, { marks }) => {
    expect([founded, foundingsGivenUp, marks["wiped-votes"] > 0]).toEqual([2, 1, true]);
  },
  "emptied-founder-joins-the-others": ({ founded }, { marks }) => {
    expect([founded, marks["wiped-votes"]]).toEqual([1, 1]);
  },
  "node-with-a-log-is-not-added": ({ founded, strangers }, { counts }) => {
    expect([founded, counts.acked]).toEqual([2, 70]);
    expect([...strangers].sort()).toEqual(["n0", "n1"]);
  },
  "wrong-contact-joins-no-clusters": ({ founded }, { counts }) => {
    expect([founded, counts.acked, counts.crashes]).toEqual([2, 120, 1]);
  },
  "address-goes-to-a-namesake": ({ founded, strangers }, { counts }) => {
    // For a while the namesake cannot know whether it is the member, and acknowledges nothing.
    expect([founded, counts.acked > 80, strangers.has("n3")]).toEqual([2, true, true]);
  },
  "wrong-address-stops-no-cluster": ({ founded, strangers }, { counts }) => {
    // Until the true n0 is linked again, and n1 has said so.
    expect([founded, counts.acked > 110, strangers.has("n3")]).toEqual([2, true, true]);
  },
  "disk-is-not-mounted": ({ founded }, { counts }) => {
    expect([founded, counts.crashes, counts.acked > 30]).toEqual([1, 1, true]);
  },
  "restored-topics-skip-lost-offsets": (_, { counts }) => {
    expect(counts.disksReplaced).toBe(2);
  },
  "running-groups-pass-the-gap": (_, { counts }) => {
    expect(counts.disksReplaced).toBe(1);
  },
  "deleted-topic-waits-for-a-backup": ({ archives }, { counts }) => {
    expect([archives.count("backup-began"), counts.crashes]).toEqual([3, 3]);
  },
  "only-topic-waits-for-a-backup": ({ archives }) => {
    archives.expectInOrder("n0 adopts", "n0 starts", "n0 backup-ended");
  },
  "trims-overtake-their-backups": ({ archives }) => {
    archives.expectInOrder("n1 backup-began", "n1 backup-ended", "n2 backup-ended");
  },
  "restored-under-its-clients": ({ misdirectedCalls }, { counts }) => {
    expect(counts.disksReplaced).toBe(3);
    expect(misdirectedCalls).toBeGreaterThan(4);
  },
  "only-copy-dies-after-snapshots": ({ archives }, { counts }) => {
    expect(archives.events).toEqual(
      expect.arrayContaining(["n1 archive-received", "n2 archive-received"]),
    );
    expect(counts.disksReplaced).toBe(1);
  },
  "tombstone-waits-for-every-member": ({ archives }) => {
    expect(Math.max(...archives.tombstones)).toBeGreaterThan(0);
    expect(archives.count("n2 archive-received")).toBeGreaterThan(0);
  },
  "removed-node-missed-tombstones": ({ archives }) => {
    expect(archives.count("n2 adopts")).toBeGreaterThan(0);
    expect([archives.hasOfferedPurged, archives.requestedAfter[0]]).toEqual([true, 0]);
  },
  "removal-needs-a-disk-with-only-headroom": ({ archives }) => {
    expect(archives.count("n0 disk-room")).toBeGreaterThan(0);
  },
  "removal-needs-a-full-disk": ({ archives }) => {
    expect(archives.count("n0 disk-room")).toBeGreaterThan(0);
  },
  "removed-node-has-not-compacted": ({ archives }) => {
    expect(archives.tombstones).toContain(0);
    expect(archives.count("n2 not-serving")).toBeGreaterThan(0);
  },
  "removed-node-has-a-limited-compacted-topic": ({ archives }) => {
    expect(archives.tombstones).toContain(0);
    expect(archives.count("n2 not-serving")).toBeGreaterThan(0);
  },
  "wiped-member-restarts-after-its-snapshot": ({ archives }) => {
    archives.expectInOrder("n2 snapshot-received", "n2 log-opened");
  },
  "leader-with-a-corrupt-archive-hands-over": ({ archives }) => {
    const since = archives.events.slice(archives.events.indexOf("n0 withholds-records"));
    expect(since.filter((event) => event.endsWith("became-leader"))).toEqual(["n1 became-leader"]);
    expect(archives.count("change-refused")).toBe(1);
    expect(archives.count("n0 serves-all-records")).toBeGreaterThan(0);
  },
  "keys-expire-while-clocks-are-behind": ({ archives }) => {
    expect(archives.count("overloaded")).toBeGreaterThan(0);
  },
  "keys-outlive-their-two-minutes": ({ archives }) => {
    expect(archives.count("idempotency-key-reused")).toBeGreaterThan(0);
  },
  "large-batch-waits-for-added-space": ({ archives }) => {
    expect(archives.count("disk-filling")).toBeGreaterThan(0);
  },
  "small-disks-fill-and-are-freed": ({ archives }, { counts }) => {
    expect(archives.count("disk-full")).toBeGreaterThan(0);
    expect(archives.count("disk-room")).toBeGreaterThanOrEqual(3);
    expect(counts.leaders).toBe(1);
  },
  "returned-node-restarts": ({ archives }) => {
    expect(archives.tombstones).toContain(0);
    expect(archives.count("n2 log-opened")).toBe(2);
  },
  "repair-from-a-peer-that-is-ahead": ({ archives }) => {
    expect(archives.count("offer")).toBeGreaterThan(archives.count("n2 request") + 1);
    expect(archives.count("n2 archive-repaired")).toBe(1);
  },
  "merging-overtakes-a-snapshot": ({ archives }) => {
    expect(archives.count("refusal")).toBeGreaterThan(0);
    expect(new Set(archives.requestedAfter).size).toBeGreaterThan(2);
    expect(archives.count("n2 archive-received")).toBeGreaterThan(0);
  },
  "scrub-finds-a-corrupt-archive": ({ archives }) => {
    expect(archives.count("n2 archive-damaged")).toBeGreaterThan(1);
  },
  "every-member-has-damaged-packs": ({ archives }) => {
    for (const name of ["n0", "n1", "n2"])
      archives.expectInOrder(`${name} archive-damaged`, `${name} archive-repaired`);
    archives.expectInOrder("n1 archive-damaged", "n1 backup-began", "n1 archive-repaired");
  },
  "snapshot-lacks-room": ({ archives }) => {
    expect(archives.count("n2 archive-lacks-room")).toBeGreaterThan(0);
  },
  "snapshot-brings-the-last-trim": ({ archives }, { marks }) => {
    expect(marks["log-trimmed"]).toBeGreaterThan(0);
    archives.expectInOrder("n2 log-opened", "n2 log-opened", "n2 snapshot-received");
  },
  "first-answer-has-no-clock": ({ archives, firstReplies }) => {
    archives.expectInOrder("n1 log-opened", "n1 log-opened", "n1 became-leader");
    expect(firstReplies.get("n1")).toBe("refusal");
  },
  "new-voter-outvotes-a-wrong-clock": ({ archives }, { marks }) => {
    archives.expectInOrder("clocks-differ", "peer-instance-changed");
    expect(marks["wiped-votes"]).toBe(1);
  },
  "backup-while-the-log-is-trimmed": ({ backupsGivenUp, pinnedBases }, { marks }) => {
    expect(marks["backup-of-trimmed"]).toBeGreaterThan(3);
    expect(pinnedBases.size).toBeGreaterThan(1);
    expect(backupsGivenUp).toBeGreaterThan(0);
  },
  "trim-while-a-follower-installs-a-snapshot": (dangers, { marks }) => {
    expect(marks["crash-in-install"]).toBe(3);
    expect(dangers.trimsWhileInstalling).toBeGreaterThan(0);
  },
  "group-hands-over-during-a-failover": ({ library }, { counts }) => {
    expect(library.handovers).toBeGreaterThan(2);
    expect(counts.leaders).toBeGreaterThan(1);
  },
  "consumer-finishes-a-lost-partition": ({ library }) => {
    expect(library.faults).toContain("unknown-member");
  },
  "consumers-hang-and-are-cut-off": ({ library }) => {
    expect(library.faults).toContain("unknown-member");
  },
  "keys-retries-and-a-fatal-record": ({ library }) => {
    expect([...library.notes].join()).toContain('"deaths"');
    expect([...library.appendedTo].join()).toMatch(/retry-9s/);
  },
  "fatal-record-behind-retries": ({ library }) => {
    expect([...library.notes].join()).toContain('"deaths"');
    expect([...library.appendedTo].join()).toMatch(/-dead/);
  },
  "silent-cluster-full-of-producers": ({ archives }) => {
    archives.expectInOrder("limit-near", "overloaded");
  },
  "keys-wait-for-quick-retries": ({ library }) => {
    expect([...library.appendedTo].filter((topic) => topic.startsWith("jobs-"))).toEqual([
      "jobs-0",
    ]);
  },
  "table-outlives-its-tombstones": ({ library }) => {
    expect(library.compactedReads).toBeGreaterThan(0);
  },
  "workers-stop-with-gaps": ({ library }) => {
    expect([...library.notes].join()).toMatch(/"finished":\[\d/);
  },
  "handlers-fail-in-every-way": ({ library }) => {
    // The jobs, their outputs, their dead letters, and the progress of the replays.
    expect([...library.appendedTo].filter((topic) => topic.startsWith("jobs-"))).toHaveLength(4);
  },
  "kafka-consumers-rebalance-through-failovers": ({ library }) => {
    expect(library.epochs.size).toBeGreaterThan(1);
    expect(library.handovers).toBeGreaterThan(0);
  },
  "kafka-consumers-stay-through-failovers": ({ library }) => {
    expect(library.epochs.size).toBeGreaterThan(1);
  },
  "kafka-group-rebalances-through-failovers": ({ library }) => {
    expect(library.coordinators.size).toBeGreaterThan(1);
    expect(new Set(library.joined).size).toBeGreaterThan(2);
  },
  "kafka-group-stays-through-failovers": ({ library }) => {
    expect(library.coordinators.size).toBeGreaterThan(1);
    expect(library.joined.length).toBeGreaterThan(3);
  },
  "static-consumer-restarts-during-a-failover": ({ archives }) => {
    archives.expectInOrder("became-leader", "became-leader", "instance-replaced");
  },
  "consumer-reads-from-a-removed-node": ({ library }) => {
    expect(library.readFrom.some((name) => name !== "n0")).toBe(true);
  },
  "many-partitions-lose-leaders": ({ library }, { counts }) => {
    expect(library.joinedReads).toBeGreaterThan(0);
    expect(library.duplicates).toBeGreaterThan(1);
    expect(counts.leaders).toBeGreaterThan(1);
  },
  "corrupt-entry-is-replaced": (_, { marks }) => {
    expect(marks["corrupt-truncated"]).toBe(1);
  },
  "append-expires-between-attempts": (_, { counts }) => {
    expect(counts.unknown).toBeGreaterThan(5);
  },
  "kafka-producers-retry-through-failovers": ({ library }, { counts }) => {
    expect(library.duplicates).toBeGreaterThan(4);
    expect(library.faults).toContain("outcome-unknown");
    expect(counts.unknown).toBeGreaterThan(0);
  },
  "first-batch-waits-at-a-removed-leader": ({ library }) => {
    expect(library.faults).toContain("overloaded");
  },
  "kafka-tools-ask-old-and-new-leaders": ({ library }, { counts }) => {
    expect(counts.leaders).toBeGreaterThan(3);
    expect(library.faults).toContain("not-leader");
  },
  "follower-of-a-rack-is-cut-off": (_, { counts, marks }) => {
    expect(marks["kafka-follower-fetch"]).toBeGreaterThan(0);
    expect(counts.partitions).toBeGreaterThan(0);
  },
  "visitors-fill-tiny-tables": (_, { marks }) => {
    expect(marks["limit-near"]).toBeGreaterThan(2);
  },
  "visitors-fill-a-small-voter": (_, { marks }) => {
    expect(marks["limit-near"]).toBeGreaterThan(0);
  },
  "owner-asks-a-deposed-leader": ({ library }, { counts }) => {
    expect(counts.leaders).toBeGreaterThan(1);
    expect(library.faults).toContain("not-leader");
  },
  "topic-restores-are-killed": ({ library }, { counts }) => {
    expect(counts.leaders).toBeGreaterThan(1);
    for (const code of ["unknown-topic", "topic-deleted", "topic-exists"])
      expect(library.faults).toContain(code);
  },
  "late-end-of-a-transaction": ({ library }) => {
    expect(new Set(library.fencedEnds.map((id) => id.slice(0, 5)))).toEqual(
      new Set(["cairn", "kafka"]),
    );
  },
  "zombies-outlive-their-leaders": ({ library, archives }) => {
    expect(library.fencedEnds).not.toEqual([]);
    archives.expectInOrder("became-leader", "became-leader", "transaction-timed-out");
  },
  "full-leader-needs-many-merges": ({ archives }) => {
    expect(archives.count("n1 disk-full")).toBeGreaterThan(0);
    expect(archives.count("n1 snapshot-sent")).toBeGreaterThan(0);
  },
  "full-leader-sends-a-slow-snapshot": ({ archives }) => {
    expect(archives.count("n2 disk-filling")).toBeGreaterThan(0);
    expect(archives.count("n2 snapshot-sent")).toBeGreaterThan(0);
  },
  "aborts-leave-the-state": (_, { marks }) => {
    expect(marks["aborts-listed"]).toBeGreaterThan(10);
    expect(marks["snapshot-installed"]).toBeGreaterThan(0);
  },
  "commit-arrives-after-its-client-gave-up": ({ library }) => {
    expect(library.fencedEnds).not.toEqual([]);
  },
  "compaction-outlasts-restarts": ({ archives }) => {
    archives.expectInOrder("n0 adopts", ...Array(8).fill("n0 starts"));
  },
  "compaction-overtakes-readers": ({ library }) => {
    expect(library.compactedReads).toBeGreaterThan(0);
  },
};

/** What must hold once the situation is reached, beyond what the checkers demand. */
const OUTCOMES: Readonly<Record<string, Assertions>> = {
  "sole-voter-loses-its-learners": ({ archives }) => {
    archives.expectInOrder("n0 uploads", "n0 starts", "n0 uploads", "n1 starts");
  },
  "removal-needs-a-disk-with-only-headroom": (_, { counts }) => {
    expect(counts.acked).toBe(85);
  },
  "running-groups-pass-the-gap": ({ farCommits }) => {
    expect([...farCommits]).toEqual([1]);
  },
  "removal-needs-a-full-disk": (_, { counts }) => {
    expect(counts.acked).toBe(105);
  },
  "one-way-link-keeps-cluster-serving": (dangers) => {
    expect(dangers.ackedWhileCut).toBeGreaterThan(50);
    expect(dangers.maxTermWhileCut).toBe(dangers.termAtCut);
  },
  "connected-core-keeps-serving": (_, _report, serving, plan) => {
    expectServing(serving, plan, 1);
  },
  "star-elects-its-middle": ({ archives }, _report, serving, plan) => {
    archives.expectInOrder("n1 became-leader");
    expectServing(serving, plan, 1);
  },
  "lost-replies-depose-a-leader": (_, { counts }, serving, plan) => {
    expect(counts.leaders).toBeGreaterThan(1);
    expectServing(serving, plan, 1);
  },
  "heard-leader-without-quorum-gives-way": (_, { counts }, serving, plan) => {
    expect(counts.leaders).toBe(2);
    expectServing(serving, plan, 1);
  },
  "triangle-elects-past-its-bridge": (_, { counts }, serving, plan) => {
    expect(counts.leaders).toBe(2);
    expectServing(serving, plan, 1);
  },
  "follower-without-its-leader-does-not-depose-it": (dangers, { counts }, serving, plan) => {
    expect(counts.leaders).toBe(1);
    expect(dangers.maxTermWhileCut).toBe(dangers.termAtCut);
    expectServing(serving, plan, 1);
  },
  "chain-does-not-flap": (_, _report, serving, plan) => {
    expectServing(serving, plan, 3);
  },
  "only-the-middle-is-behind": (_, _report, serving, plan) => {
    expect(serving.ackAfterRecoveryMs[0]).toBeLessThan(5 * plan.options.electionTimeoutMaxMs);
  },
  "full-leader-hands-over": (dangers, { counts }) => {
    expect(dangers.refusedForRoom).toBe(0);
    expect(counts.leaders).toBe(2);
  },
  "rotten-entries-are-never-served": (dangers) => {
    expect(
      dangers.recoveredLogs + dangers.filled + dangers.archives.count("log-refilled"),
    ).toBeGreaterThan(0);
  },
  "full-follower-needs-a-snapshot": (_, { isExcused, marks }) => {
    expect(marks["snapshot-installed"]).toBeGreaterThan(0);
    expect(isExcused).toBe(false);
  },
  "wiped-member-restarts-after-its-snapshot": ({ archives }) => {
    expect(archives.count("n2 snapshot-received")).toBe(1);
    expect(archives.count("n2 withholds-records") + archives.count("n2 not-serving")).toBe(0);
  },
  "visitors-fill-tiny-tables": ({ library }) => {
    expect(library.faults).not.toContain("overloaded");
  },
  "silent-cluster-full-of-producers": (_, { counts }) => {
    expect(counts.acked).toBe(3);
  },
  "kafka-consumers-stay-through-failovers": ({ library }) => {
    const [first = [], ...later] = library.epochs.values();
    expect(new Set(later.flat())).toEqual(new Set(first.slice(-1)));
  },
  "kafka-group-stays-through-failovers": ({ library }) => {
    expect(new Set(library.joined).size).toBe(1);
  },
  "scrub-finds-a-corrupt-archive": ({ archives }) => {
    expect(archives.count("n2 archive-repaired")).toBe(archives.count("n2 archive-damaged"));
  },
  "consumer-reads-from-a-removed-node": ({ library }) => {
    expect(library.readFrom.at(-1)).toBe("n0");
  },
};

const names = [...FILES.keys()];

/** The seeds to try first. A scenario whose own seed reaches its situation has none. */
const KNOWN_SEEDS_FILE = new URL("known-seeds.json", import.meta.url);
const knownSeeds: Record<string, string | undefined> = JSON.parse(
  readFileSync(KNOWN_SEEDS_FILE, "utf8"),
);

describe("the scenarios", () => {
  afterAll(() => {
    if (process.env["CAIRN_RECORD_SEEDS"] !== "1") return;
    writeFileSync(KNOWN_SEEDS_FILE, `${JSON.stringify(knownSeeds, names, 2)}\n`);
  });

  test("all have a fault that is checked here", () => {
    expect([...names].sort()).toEqual(Object.keys(OCCURRED).sort());
    expect(names).toEqual(expect.arrayContaining(Object.keys(OUTCOMES)));
  });

  test("are found without their subject's folder", () => {
    for (const [name, file] of FILES)
      expect(readPlan(`scenarios/${name}.json`)).toEqual(readPlan(file));
    expect(() => readPlan("scenarios/unknown.json")).toThrow("scenarios/unknown.json");
  });

  test.each(names)("%s", async (name) => {
    const plan = decodePlan(readFileSync(FILES.get(name) ?? "", "utf8"));
    expect(plan.why.length).toBeGreaterThan(0);
    const attempt = async (seed: string): Promise<string> => {
      const [dangers, serving] = [new Dangers(), new Serving()];
      const observers = [dangers, serving, dangers.library, dangers.archives];
      const report = await runPlanAsync({ ...plan, seed }, observers);
      expect(report.violation).toBeNull();
      expect(report.verdict).toBe("pass");
      expect(report.counts.lost).toBe(0);
      situation(() => OCCURRED[name]?.(dangers, report, serving, plan));
      OUTCOMES[name]?.(dangers, report, serving, plan);
      return seed;
    };
    const reached = await trySeeds(plan.seed, attempt, knownSeeds[name]);
    knownSeeds[name] = reached === plan.seed ? undefined : reached;
  });
});

test("a large batch brings no space to a disk that stays full", async () => {
  const plan = JSON.parse(
    readFileSync(FILES.get("large-batch-waits-for-added-space") ?? "", "utf8"),
  );
  plan.operations.push({
    kind: "append",
    client: 2,
    atMs: 700,
    bytes: 1400,
    times: 60,
    everyMs: 10,
  });
  // A smaller disk would get space for its checkpoints.
  plan.disk.capacityBytes = 108_000;
  const untrimmed = decodePlan(JSON.stringify({ ...plan, makesRoomAfterMs: 60_000 }));
  const { violation } = await runPlanAsync(untrimmed);
  expect(violation).toMatchObject({
    property: "recovers-after-healing",
    facts: ["n0 has no room on its disk", expect.any(String)],
  });
});

test.each([
  ["large-batch-on-a-filled-disk", "recovers-after-healing"],
  ["large-batch-on-a-filled-majority", "recovers-after-healing"],
  ["wrong-key-after-the-last-object", "object-encrypted"],
])("the known failure %s still occurs", async (name, property) => {
  const file = new URL(`known-failures/${name}.json`, import.meta.url);
  const plan = decodePlan(readFileSync(file, "utf8"));
  const fails = async (seed: string) => (await runPlanAsync({ ...plan, seed })).violation?.property;
  const saved = await fails(plan.seed);
  // Readers replay the file as it is. A change that shifts the run needs another seed in it.
  for (let nth = 1; saved === undefined && nth <= 40; nth++)
    expect(await fails(`${nth}`), `write the seed "${nth}" into ${name}.json`).toBeUndefined();
  expect(saved).toBe(property);
});
