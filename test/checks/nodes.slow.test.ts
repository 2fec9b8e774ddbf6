// One case that must fail for each property of what a node answers, sends and does to its disk.

import { expect, test } from "vitest";
import { Answers } from "../../sim/checks/answers/answers.ts";
import { ClassicGroups } from "../../sim/checks/answers/classic-groups.ts";
import { CompletedChanges } from "../../sim/checks/answers/completed-changes.ts";
import { OpenRequests } from "../../sim/checks/answers/open-requests.ts";
import { NEWS_MICROS, RefusalReasons } from "../../sim/checks/answers/refusal-reasons.ts";
import { RetriedAppends } from "../../sim/checks/answers/retried-appends.ts";
import { DiscoveryWatch } from "../../sim/checks/clusters/discovery-watch.ts";
import { CleanStops } from "../../sim/checks/disk/clean-stops.ts";
import { DamagedStarts } from "../../sim/checks/disk/damaged-starts.ts";
import { FeatureLevels } from "../../sim/checks/disk/feature-levels.ts";
import { LogComparisons } from "../../sim/checks/disk/log-comparisons.ts";
import { PoisonedNodes } from "../../sim/checks/disk/poisoned-nodes.ts";
import { ReportedDamage } from "../../sim/checks/disk/reported-damage.ts";
import { ReportedProgress } from "../../sim/checks/disk/reported-progress.ts";
import { ClientHistory } from "../../sim/checks/history/client-history.ts";
import { KafkaResponses } from "../../sim/checks/kafka/kafka-responses.ts";
import { ConfirmedReads } from "../../sim/checks/raft/confirmed-reads.ts";
import { CopyRounds } from "../../sim/checks/raft/copy-rounds.ts";
import { LedTerms } from "../../sim/checks/raft/led-terms.ts";
import { LimitsChecker } from "../../sim/checks/raft/limits.ts";
import { WireCopies } from "../../sim/checks/raft/wire-copies.ts";
import { RecordTimes } from "../../sim/checks/retention/record-times.ts";
import { clockErrorMs, RetentionWatch } from "../../sim/checks/retention/retention.ts";
import { StoredObjects } from "../../sim/checks/retention/stored-objects.ts";
import { TrimsChecker } from "../../sim/checks/retention/trims.ts";
import { CountingMachines } from "../../sim/checks/state/counting-machine.ts";
import type { ClientQuestion } from "../../sim/clients/history.ts";
import { PLAIN_VALUES } from "../../sim/clients/sim-record.ts";
import { entriesIn } from "../../sim/cluster/node-files.ts";
import type { Computer } from "../../sim/observe/observer.ts";
import { WALL_AT_START_MS } from "../../sim/world/sim-clock.ts";
import { ERROR } from "../../src/api/kafka/protocol/error-codes.ts";
import { Fetch, ListOffsets } from "../../src/api/kafka/protocol/record-apis.ts";
import { CreateTopics } from "../../src/api/kafka/protocol/topic-apis.ts";
import { concat } from "../../src/core/base/encoding/bytes.ts";
import { type LogIndex, NO_INDEX, type PartitionId, type WallMs } from "../../src/core/base/ids.ts";
import { nameOf } from "../../src/core/entries/cluster-members.ts";
import type { TopicChange } from "../../src/core/entries/topics.ts";
import {
  HARD_STATE_FILE,
  incomingFile,
  MANIFEST_FILE,
} from "../../src/core/log/format/file-names.ts";
import { encodeSlot, type HardStateSlot } from "../../src/core/log/format/hard-state.ts";
import {
  decodeManifest,
  encodeManifest,
  type Manifest,
} from "../../src/core/log/format/manifest.ts";
import { BACKLOG_FULL } from "../../src/core/node/offload/offloading.ts";
import { encodeForward, FORWARD } from "../../src/core/node/wire/forward-wire.ts";
import { RouteBytes } from "../../src/core/node/wire/head.ts";
import { appendRequest, entry } from "./cluster.ts";
import { asked } from "./entries.ts";
import { FinishedRun, mustFail, PLAN } from "./finished-run.ts";

const TAIL = { kind: "check-tail" };
const DONE = { kind: "done" };
const REMOVAL = { kind: "change-membership", change: { kind: "remove", name: "n1" } };
const refusal = (code: string) => ({ kind: "fault", fault: { code } });
const parts = (result: object) => ({ kind: "fetched-partitions", parts: [{ nth: 0, result }] });
const records = (offset: number, epoch = 0) => ({
  partition: { id: 1, offset, count: 1 },
  producerId: 9,
  epoch,
});
const owner = (id: string) => ({ id, partitions: [1] });
const aheadBy = (ms: number) =>
  appendRequest(2, [0, 0], [entry(1, 2, { timestamp: (WALL_AT_START_MS + ms) as WallMs })]);
const completes = (r: FinishedRun, operation: object) =>
  r.event("operationCompleted", operation, DONE);
const lastFile = (r: FinishedRun, ending: string) =>
  r.leader.disk.files
    .filter((file) => file.endsWith(ending))
    .sort()
    .at(-1);

mustFail((truth) => truth, {
  "partition-offsets": (r) => r.commit(records(999)),
  "epoch-monotonic": (r) => r.commit(records(14, 1)).commit(records(15)),
  "group-owners": (r) => {
    const generation = { number: 1, protocol: null, members: [owner("a"), owner("b")] };
    r.control("group", { change: { kind: "generation", group: "g", generation } });
  },
  "group-fenced": (r) =>
    r.control("group", {
      change: { kind: "commit", group: "g", by: { generation: 7 }, offsets: [] },
    }),
  "trim-covered": (r) => completes(r, { kind: "unlink", file: lastFile(r, ".store") }),
  "checkpoint-newest": (r) => completes(r, { kind: "unlink", file: lastFile(r, ".checkpoint") }),
  "truncation-final": (r) => {
    const slot = r.truth.diskOf(r.leader.name).noted as HardStateSlot;
    for (const truncateFrom of [3 as LogIndex, null]) {
      const parts = [encodeSlot({ ...slot, durableIndex: NO_INDEX, sequence: 100, truncateFrom })];
      completes(r, { kind: "write-at", file: HARD_STATE_FILE, position: 0, parts });
    }
  },
});

// A transaction does not let a former member commit.
mustFail((truth) => truth, {
  "group-fenced": (r) => {
    const commit = { kind: "commit", group: "g", by: { generation: 7 }, offsets: [] };
    r.control("transaction", { change: { kind: "offsets", id: "a", commit } });
  },
});

mustFail(() => new CopyRounds(), {
  "copy-waits": (r) => {
    const { raft } = r.leader;
    const countAfterAnswersIn = (term: number) => {
      r.set(r.leader, { isRolledBack: true }).event("nodeStarted");
      r.event("raftChanged", { ...raft, term: 4, isMending: true });
      const reply = { kind: "copy-reply", term, voters: raft?.membership.voters };
      for (const { name } of r.stage.nodes) r.event("frameTaken", name, reply);
      r.event("raftChanged", { ...raft, term: 6 });
    };
    countAfterAnswersIn(6);
    expect(r.found).toEqual([]);
    countAfterAnswersIn(5);
  },
});

mustFail((truth) => new Answers(truth), {
  "promise-answer": (r) => r.answers({ kind: "appended", index: 999 }),
  "stale-read": (r) => r.asks(TAIL).answers({ kind: "tail", endOffset: 1 }),
  "precommitted-read": (r) => r.asks(TAIL).answers({ kind: "tail", endOffset: 999 }),
  "trimmed-read": (r) => r.asks({ kind: "fetch", from: 0 }).answers(refusal("offset-out-of-range")),
  "reader-hears": (r) =>
    r.asks({ kind: "fetch", from: 0, wait: true }).event("recovered").event("atEnd"),
  "transfer-true": (r) =>
    r.asks({ kind: "transfer-leadership", to: r.follower.name }).answers(DONE),
  "partition-read": (r) =>
    r.asks({ kind: "fetch", topic: { name: "none" } }).answers({
      kind: "fetched",
      entries: r.truth.committed.heads.filter(({ partition }) => partition),
    }),
  "group-told": (r) =>
    r.asks({ kind: "read-groups", names: null }).answers({ kind: "groups", groups: [{}] }),
});

mustFail((truth) => new RetriedAppends(truth), {
  "refusal-final": (r) => {
    const draft = r.truth.committed.heads.find(
      ({ producerId, count }) => producerId > 0 && count > 0,
    );
    r.asks({ kind: "append", draft })
      .turn({ commitIndex: 0 })
      .answers(refusal("not-leader"))
      .event("atEnd");
  },
});

mustFail(({ groups }) => new ClassicGroups(groups), {
  "group-member-stays": (r) =>
    r
      .asks({ kind: "group-member", request: { kind: "classic-sync", instance: null } })
      .answers(refusal("instance-replaced")),
});

mustFail((truth) => new ClientHistory(truth, PLAIN_VALUES), {
  "group-skips": (r) => {
    const question = { kind: "group-work", partition: { id: 1 }, from: 5, end: 6, startOffset: 0 };
    r.stage.history.calls.push(asked({ question: question as ClientQuestion, span: [0, 1] }));
    r.event("atEnd");
  },
});

mustFail((truth) => new ClientHistory(truth, PLAIN_VALUES), {
  "poll-skip": (r) => {
    const { index } = r.truth.topics.partition(1 as PartitionId)?.batches.at(-1) ?? { index: 0 };
    const entries = entriesIn(r.leader.disk.durableImage()).filter((each) => each.index === index);
    r.asks({ kind: "fetch-partitions", parts: [{ topic: { name: r.topic }, from: 0 }] })
      .answers(parts({ entries, startOffset: 0 }))
      .event("atEnd");
  },
});

// A follower may pass on what only its leader knows, but nothing that was never committed.
mustFail((truth) => new Answers(truth), {
  "refusal-true": (r) =>
    r
      .asks({ kind: "append", draft: { kind: "topic" }, mayForward: true })
      .answers({ kind: "fault", fault: { code: "topic-exists", existing: "none" } }),
});

// A deposed leader lacks the producer's last batch.
mustFail((truth) => new Answers(truth), {
  "refusal-true": (r) => {
    const refuse = () => r.asks({ kind: "append", draft: {} }).answers(refusal("sequence-gap"));
    refuse();
    expect(r.found).toEqual([]);
    r.commit({});
    refuse();
  },
});

const listOffsets = (r: FinishedRun, result: object) => {
  const topics = [{ name: r.topic, partitions: [{ partitionIndex: 0, timestamp: -1, ...result }] }];
  const asked = { api: ListOffsets, version: 1, request: { isolationLevel: 0, topics } };
  r.event("kafkaAsked", asked).event("kafkaAnswered", asked, { topics });
};
mustFail((truth) => new KafkaResponses(truth), {
  "response-true": (r) => {
    listOffsets(r, { errorCode: ERROR.none, offset: 14 });
    expect(r.found).toEqual([]);
    listOffsets(r, { errorCode: ERROR.none, offset: 13 });
  },
  "refusal-true": (r) => {
    listOffsets(r, { errorCode: ERROR.notLeaderOrFollower });
    expect(r.found).toEqual([]);
    listOffsets(r, { errorCode: ERROR.unknownTopicOrPartition });
  },
});

// Only a single node reports damage to a consumer, and not after one bad read.
for (const [members, badReads] of [
  [1, 1],
  [3, 2],
] as const)
  mustFail((truth) => new KafkaResponses(truth), {
    "refusal-true": (r) => {
      const fetch = (length: number, count: number) => {
        r.turn({ membership: { members: Array.from({ length }) } });
        r.set(r.leader.disk, { errors: { badReads: count } });
        const partitions = [{ partitionIndex: 0, errorCode: ERROR.corruptMessage }];
        const asked = { api: Fetch, version: 12, request: { topics: [] } };
        const responses = [{ topic: r.topic, partitions }];
        r.event("kafkaAsked", asked).event("kafkaAnswered", asked, { responses });
      };
      fetch(1, 2);
      expect(r.found).toEqual([]);
      fetch(members, badReads);
    },
  });

mustFail(() => new OpenRequests(), {
  "answered-once": (r) => r.asks(REMOVAL).answers(DONE).answers(DONE),
  "request-answered": (r) =>
    r.asks({ kind: "append", draft: {}, mayForward: true }).turn({ role: "follower" }),
});

// After a pause a node may need a few steps, but no more.
mustFail(() => new OpenRequests(), {
  "request-answered": (r) => {
    r.asks({ kind: "check-tail", within: 1000 }).turn();
    r.set(r.stage, { now: r.stage.now + 1e6 })
      .event("nodeResumed")
      .turn();
    expect(r.found).toEqual([]);
    r.set(r.stage, { now: r.stage.now + 10_000 }).turn();
  },
});

// A follower that has passed a change on may wait, but not for ever.
mustFail(() => new OpenRequests(), {
  "request-answered": (r) => {
    r.asks({ kind: "append", draft: {}, mayForward: true })
      .event("frameRefused", Uint8Array.of(0, FORWARD))
      .turn({ role: "follower" });
    expect(r.found).toEqual([]);
    r.set(r.stage, { now: r.stage.now + 11e6 }).turn();
  },
});

mustFail((truth) => new LimitsChecker(truth), {
  bounded: (r) => r.repeat(20, () => r.turn({ peers: [{ inFlight: 1e6 }] })),
  "full-refuses": (r) =>
    r
      .turn({ peers: r.leader.raft?.peers.map((peer) => ({ ...peer, isFull: true })) })
      .turn({ endOffset: 999 }),
});

mustFail(() => new RecordTimes(), {
  "clock-outvoted": (r) => r.set(r.follower, { wallAheadMs: 1e9 }).sends(aheadBy(1e9)),
  "log-time-true": (r) => r.sends(aheadBy(-1e9)),
});

test.each([
  [1, []],
  [2, ["clock-outvoted"]],
])("a leader uses its wrong clock in the turn that leaves %i voters", (count, found) => {
  const run = new FinishedRun();
  const { name, raft, host } = run.leader;
  const names = [name, run.follower.name].slice(0, count);
  const voters = raft?.membership.voters.filter((id) => names.includes(nameOf(id)));
  run.set(host, { raft: () => ({ ...raft, membership: { voters } }) }).watch(new RecordTimes());
  run.set(run.leader, { wallAheadMs: 1e9 }).sends(aheadBy(1e9));
  expect(run.found).toEqual(found);
});

mustFail(() => new DamagedStarts(), {
  "loss-reported": (r) => r.event("storeLost", { startOffset: 0, endOffset: 2 }).event("atEnd"),
  "repair-when-safe": (r) =>
    r
      .set(r.leader, { hasOpened: false })
      .event("nodeStopped", { kind: "failed", reason: "log-damaged" }),
});

mustFail(() => new DiscoveryWatch(), {
  "founded-once": (r) => r.event("noticed", { what: "cluster-founded", facts: { voters: "n0" } }),
  "incarnation-owned": (r) =>
    r.set(r.leader, { gossip: { members: [{ node: "n9", incarnation: 2 }] } }).event("gossiped"),
  "gossip-quiet-when-idle": (r) =>
    r
      .event("recovered")
      .repeat(99, () => r.event("gossipSent"))
      .event("atEnd"),
  "cleanup-due": (r) =>
    r.event("discoveryLooked", 0, { status: r.leader.host?.status(), gossip: [] }, REMOVAL.change),
  "removal-holds": (r) => {
    const { raft, host } = r.stage.nodes[1] as Computer;
    r.turn({ membership: { leftToOperator: [{ id: raft?.self, start: host?.status().start }] } });
    r.asks(REMOVAL)
      .answers(DONE)
      .event("noticed", { what: "discovery-change", facts: { kind: "add", member: "n1" } });
  },
});

mustFail((truth) => new TrimsChecker(truth, PLAN), {
  "trim-agreed": (r) => r.sends({ ...aheadBy(0), startOffset: 1 }),
});

mustFail((truth) => new StoredObjects(truth), {
  "object-blamed": (r) => {
    const spans = [{ id: 1, offset: 0, end: 5 }];
    const objects = [
      { name: "wanted", spans },
      { name: "next", spans: [] },
    ];
    const fault = { code: "store-unavailable", object: "next", firstOffset: 0, lastOffset: 9 };
    const read = (storeSettings: object | null) =>
      r
        .set(r.leader, { storeSettings })
        .asks({ kind: "fetch", topic: { partition: 0 }, from: 0 })
        .answers({ kind: "fault", fault });
    r.commit({}).set(r.truth.topics.offload, { objects });
    // Only a node without a store may blame any object.
    expect(read(null).found).toEqual([]);
    read({});
  },
});

mustFail(() => new RetentionWatch(60_000), {
  "retention-in-time": (r) =>
    r
      .set(r.leader.host, { status: () => ({ startOffset: 1 }) })
      .event("raftChanged", r.leader.raft)
      .event("atEnd"),
});

// A clock that is behind may backdate records only while another voter has been silent for long.
for (const [ledMs, hasHeardAll] of [
  [0, false],
  [10_000, true],
] as const)
  mustFail(() => new RetentionWatch(60_000), {
    "retention-in-time": (r) => {
      const step = { kind: "wall-step", node: r.follower.place, atMs: 0, byMs: -600_000 };
      r.set(r.stage.plan, { mishaps: [step] });
      r.set(r.leader.host, { status: () => ({ startOffset: 1 }) });
      const { raft } = r.leader;
      const reply = { kind: "append-reply", term: raft?.term, conflict: null };
      const trimAfter = (ms: number, answering: readonly Computer[]) => {
        r.watch(new RetentionWatch(60_000));
        r.turn({ lastIndex: 0 }).event("raftChanged", raft);
        for (const { name } of answering) r.event("frameTaken", name, reply);
        r.set(r.stage, { now: r.stage.now + 1000 * ms });
        r.turn({ lastIndex: raft?.lastIndex }).event("raftChanged", raft).event("atEnd");
      };
      trimAfter(10_000, [r.follower]);
      expect(r.found).toEqual([]);
      trimAfter(ledMs, hasHeardAll ? r.stage.nodes : [r.follower]);
    },
  });

// Delayed replies excuse an early trim only beside a wrong clock, and only by their delay.
for (const [byMs, earlyMs] of [
  [0, 100],
  [-600_000, 400],
] as const)
  mustFail(() => new RetentionWatch(0), {
    "retention-in-time": (r) => {
      r.set(r.leader.host, { status: () => ({ startOffset: 1 }) });
      const trimEarly = (stepMs: number, ms: number) => {
        const step = { kind: "wall-step", node: r.leader.place, byMs: stepMs };
        const mishaps = [step, { kind: "rule", message: "append-reply", afterMs: 300 }];
        const errorMs = clockErrorMs({ ...r.stage.plan, mishaps } as never);
        const first = r.stage.history.calls.find(
          ({ question, facts }) =>
            question.kind === "append" && facts?.kind === "appended" && facts.offset === 0,
        );
        r.watch(new RetentionWatch((r.stage.now - (first?.start ?? 0)) / 1000 + ms - errorMs));
        r.event("raftChanged", r.leader.raft).event("atEnd");
      };
      trimEarly(-600_000, 200);
      expect(r.found).toEqual([]);
      trimEarly(byMs, earlyMs);
    },
  });

// A leader that has committed all its entries knows its groups and objects.
for (const request of [{ kind: "adopt-objects" }, { kind: "read-groups", isLive: true }])
  mustFail(() => new RefusalReasons(), {
    "refusal-true": (r) =>
      r.event("raftChanged", r.leader.raft).turn().asks(request).answers(refusal("not-leader")),
  });

mustFail(() => new CleanStops(), {
  "stop-keeps-commits": (r) => {
    const image = new Map(r.leader.disk.writtenImage());
    const { manifest } = decodeManifest(image.get(MANIFEST_FILE) as Uint8Array) as {
      manifest: Manifest;
    };
    const cleanStop = { endIndex: 999 as LogIndex, hardSequence: 1 };
    r.set(r.leader.disk, { writtenImage: () => image }).event("raftChanged", { commitIndex: 999 });
    r.event("nodeStopped", { kind: "clean" });
    expect(r.found).toEqual([]);
    image.set(MANIFEST_FILE, encodeManifest({ ...manifest, cleanStop }));
    r.event("nodeStopped", { kind: "clean" });
  },
});

mustFail(() => new PoisonedNodes(), {
  "poison-silent": (r) =>
    r
      .event("operationCompleted", { kind: "sync" }, { kind: "failed", code: "EIO" })
      .repeat(99, () => r.turn()),
});

mustFail(() => new ReportedProgress(), {
  "snapshot-written": (r) =>
    completes(r, { kind: "write-at", file: incomingFile(9 as LogIndex), position: 99, parts: [] }),
});

mustFail((truth) => new FeatureLevels(truth), {
  "level-agreed": (r) => {
    r.set(r.truth, { diskOf: () => ({ noted: { featureLevel: 1 } }) });
    r.set(r.leader.disk, { writtenImage: () => new Map() });
    r.event("operationSubmitted", { kind: "rename", to: "1.archive" });
    Reflect.deleteProperty(r.truth, "diskOf");
  },
});

// With nothing uncommitted, a tiny limit is no reason to send no digest.
mustFail(() => new LogComparisons(), {
  "logs-compared": (r) => {
    const create = (nth: number) => {
      const file = `0000000000000000000${nth}.store`;
      r.event("operationCompleted", { kind: "create", file }, { kind: "done" });
    };
    r.set(r.stage.plan.options, { uncommittedBytesMax: 300 });
    for (let nth = 1; nth <= 9; nth++) create(1);
    expect(r.found).toEqual([]);
    for (let nth = 2; nth <= 9; nth++) create(nth);
  },
});

mustFail(() => new LogComparisons(), {
  "logs-compared": (r) =>
    r
      .event("entryForged", 3)
      .event("nodeStopped", { kind: "failed", reason: "log-differs" })
      .event("noticed", { what: "log-opened" }),
});

mustFail(() => ({}), {
  "machine-fed": (r) => {
    const machines = new CountingMachines();
    for (const { name } of r.stage.nodes) machines.make(name);
    r.watch(machines);
  },
});

// A disk with much free space is no reason to refuse records.
mustFail(() => new RefusalReasons(), {
  "refusal-true": (r) =>
    r
      .set(r.stage.plan.options, { workBytes: 4096 })
      .event("operationCompleted", { kind: "space" }, { kind: "space", freeBytes: 1e6 })
      .asks({ kind: "append", draft: { bytes: new Uint8Array(100) } })
      .answers({ kind: "fault", fault: { code: "disk-full" } }),
});

mustFail(() => new RefusalReasons(), {
  // An earlier snapshot is no excuse.
  "refusal-true": (r) =>
    completes(r.set(r.leader.disk, { isBusy: false }), {
      kind: "sync",
      file: incomingFile(9 as LogIndex),
    })
      .turn()
      .set(r.stage, { now: r.stage.now + 1 })
      .asks({ kind: "fetch" })
      .answers({ kind: "fault", fault: { code: "not-serving", state: "mending" } }),
});
const DAMAGED = { code: "damaged", file: "1.store", position: 0 };
mustFail(() => new ReportedDamage(), {
  "damage-real": (r) => r.answers({ kind: "fault", fault: DAMAGED }),
});
mustFail(() => new ReportedDamage(), {
  "damage-real": (r) => r.answers(parts(DAMAGED)),
});
mustFail(() => new WireCopies(), {
  "wire-faithful": (r) => {
    const change = { kind: "delete", name: "orders", unread: 1 } as const;
    const route = new RouteBytes({ clusterId: "0".repeat(32), from: "a", to: "b" } as never);
    const forward = (change: TopicChange) =>
      r.sends(null, concat(encodeForward(route, { kind: "forward-request", id: "1", change })));
    forward({ name: "orders", kind: "delete" });
    expect(r.found).toEqual([]);
    forward(change);
  },
});
mustFail(() => new CompletedChanges(), { "change-true": (r) => r.asks(REMOVAL).answers(DONE) });
mustFail(() => new ConfirmedReads(), {
  "read-confirmed": (r) => r.asks(TAIL).answers({ kind: "tail" }),
});
mustFail(() => new LedTerms(), { "leader-sends": (r) => r.sends(appendRequest(99, [0, 0], [])) });
mustFail(() => new WireCopies(), { "wire-faithful": (r) => r.sends(null, new Uint8Array(40)) });

// A disk that was full once is no excuse for ever.
mustFail(() => new RefusalReasons(), {
  "refusal-true": (r) => {
    const refuse = () =>
      r.asks({ kind: "append", draft: { control: {} } }).answers(refusal("disk-full"));
    r.event(
      "operationCompleted",
      { kind: "write-at", file: "a" },
      { kind: "failed", code: "ENOSPC" },
    );
    completes(r, { kind: "write-at", file: "a" });
    refuse();
    expect(r.found).toEqual([]);
    r.set(r.stage, { now: r.stage.now + NEWS_MICROS });
    refuse();
  },
});

// The topic does not offload, so no store can hold it up.
mustFail((truth) => new Answers(truth), {
  "refusal-true": (r) =>
    r
      .asks({ kind: "append", draft: {}, topic: { name: r.topic } })
      .answers({ kind: "fault", fault: BACKLOG_FULL }),
});

// An operator's trim excuses only the records that it names.
mustFail(() => new RetentionWatch(60_000), {
  "retention-in-time": (r) => {
    const trimTo = (startOffset: number) =>
      r
        .set(r.leader.host, { status: () => ({ startOffset }) })
        .event("raftChanged", { commitIndex: startOffset })
        .event("atEnd");
    r.asks({ kind: "append", draft: { control: { kind: "trim", startOffset: 1 } } });
    trimTo(1);
    expect(r.found).toEqual([]);
    trimTo(2);
  },
});

// A search by time has passed the first record.
mustFail((truth) => new KafkaResponses(truth), {
  "response-true": (r) => {
    listOffsets(r, { errorCode: ERROR.none, timestamp: 5, offset: 0 });
    expect(r.found).toEqual([]);
    listOffsets(r, { errorCode: ERROR.none, timestamp: 5, offset: 13 });
  },
});

// The topic existed before, so the request had to be refused.
mustFail((truth) => new KafkaResponses(truth), {
  "response-true": (r) => {
    const topics = [{ name: r.topic, numPartitions: 1, configs: [], errorCode: ERROR.none }];
    const asked = { api: CreateTopics, version: 5, request: { topics } };
    r.event("kafkaAsked", asked).event("kafkaAnswered", asked, { topics });
  },
});
