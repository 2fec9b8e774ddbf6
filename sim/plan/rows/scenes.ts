// Composite faults, which need several events in order. Random faults hardly ever cause them, and
// the next crash would hide what went wrong. So a scene has a healthy cluster to itself, and no
// fault follows it until all members have caught up.

import { places, type Script, type ScriptRows } from "../script.ts";
import { ARCHIVE_SCENES } from "./archive.ts";
import { COPY_SCENES } from "./copies.ts";
import {
  backup,
  crash,
  crashAt,
  crashOrStop,
  crowd,
  cut,
  delay,
  drop,
  failing,
  fill,
  impair,
  LARGE,
  loseEnd,
  prepareCrowds,
  RETURN_MS,
  readers,
  rot,
  SMALL_SEGMENTS,
  seek,
  stall,
  topicRead,
} from "./parts.ts";
import { rackCutOff } from "./racks.ts";

const TRIM_ALL = { kind: "trim", keep: 0 } as const;

export const SCENES = {
  /** A leader is cut off while it appends. Its entries are replaced, and it leads again. */
  "deposed-leader"(s) {
    const { leader, follower, electionMs } = s;
    const [admin, demotes] = [s.client(), s.allows("member changes") && s.oneIn(2)];
    let backMs = electionMs + 100;
    prepareCrowds(s);
    s.strike(20, cut(leader, backMs - 20));
    if (demotes) admin(21, { kind: "demote-member", node: follower });
    if (!s.oneIn(4)) crowd(s, 30, leader);
    else if (!demotes) s.send(30, { kind: s.pick("append", "fence") });
    if (s.oneIn(3)) fill(s, 80);
    const twist = s.pick(
      "none",
      "corrupt",
      "restart",
      "corrupt",
      "successor",
      "crash",
      "sync",
      "full",
    );
    if (twist === "corrupt") {
      // Damage in the last write would only look like a torn one.
      for (const atMs of [25, 50, 75]) s.send(atMs, { ...LARGE, bytes: atMs < 75 ? 1400 : 16 });
      // A start keeps only a corrupt batch, and cuts the log at any other entry.
      s.strike(70, rot(leader, "uncommitted", 1));
    }
    if (twist === "corrupt" || twist === "restart") s.strike(150, crashOrStop(s, leader));
    if (twist === "crash") s.strike(20, crashAt(s, "truncation"));
    if (twist === "full") s.strike(33, failing(leader, "full", backMs + 200));
    if (twist === "sync")
      s.strike(
        backMs,
        crash(s, leader, 20, { nth: s.prng.between(2, 9), of: "sync", edge: "after" }),
      );
    if (twist === "successor") {
      s.strike(backMs - 5, crashOrStop(s, "leader", electionMs + 200));
      backMs += electionMs + 200;
    }
    s.send(backMs + RETURN_MS - 80, { kind: "transfer", to: leader });
    if (demotes) admin(backMs + RETURN_MS, { kind: "promote-member", node: follower });
    crowd(s, backMs + RETURN_MS, leader);
    s.forMs = backMs + RETURN_MS + 100;
  },
  /** In one turn a follower finds entries of a leader, and those of the next, which replace them. */
  "two-leaders"(s) {
    const [node, forMs] = [s.follower, s.pick(600, 900)];
    s.require(s.founders.length >= 5);
    s.tune({ turnEventsMax: 64 });
    for (const atMs of [2, 45]) s.send(atMs, { kind: "append-stream", batches: 3 });
    s.strike(0, {
      kind: "one-way",
      from: [s.leader],
      to: s.nodes.filter((n) => n !== node),
      forMs: 1000,
    });
    s.strike(40, { kind: "pause", node, forMs });
    for (const message of ["heartbeat", "pre-vote-request", "vote-request"] as const)
      s.strike(40, drop(message, forMs, { to: [node] }));
    s.forMs = 1000 + RETURN_MS;
  },
  /** Several voters change at once, perhaps with the leader, and change back. */
  "joint-change"(s) {
    const { leader, founders, electionMs } = s;
    const [admin, spare, replaced] = [
      s.client(),
      s.nodes[founders.length],
      s.pick(leader, s.follower),
    ];
    const voters =
      spare === undefined ? [s.pick(leader, s.other)] : founders.toSpliced(replaced, 1, spare);
    // A removed node would be refused for its old records of compacted topics.
    const learners =
      s.has("topics") || s.oneIn(2) ? founders.filter((n) => !voters.includes(n)) : [];
    prepareCrowds(s);
    admin(0, { kind: "set-members", voters, learners });
    if (s.oneIn(2)) s.send(2, { kind: "add-member", node: voters[0] ?? leader });
    if (s.oneIn(2)) s.send(0, { kind: "transfer", inJointMs: 400 });
    if (s.oneIn(2)) crowd(s, s.pick(0, 100), s.node());
    const twist = s.pick("none", "crash", "crash", "restart", "slow");
    if (twist === "crash")
      s.strike(0, { ...crashAt(s, "joint", s.pick(1, 2)), downMs: s.pick(20, electionMs) });
    if (twist === "restart") s.strike(RETURN_MS, ...voters.map((node) => crashOrStop(s, node)));
    if (twist === "slow") s.strike(0, delay("append-reply", 60, 800), drop("timeout-now", 800));
    const backMs = RETURN_MS + (twist === "none" ? 0 : electionMs + 100);
    admin(backMs, { kind: "set-members", voters: founders });
    s.forMs = backMs + RETURN_MS;
  },
  /** Nodes stop or fail while requests wait there. Their next starts meet requests, too. */
  "restart-under-load"(s) {
    const [node, atMs] = [s.pick(s.leader, s.leader, s.follower), s.prng.between(20, 60)];
    const backMs = 100 + s.electionMs;
    prepareCrowds(s);
    s.strike(0, s.pick(...impair(s, node, "slow", 100), delay("any", 25, 100, { to: [node] })));
    crowd(s, 10, node);
    s.send(atMs - 10, { kind: "append", producer: false, repeated: true, times: 3 });
    const twist = s.pick("one", "all", "sync", "roll");
    if (twist === "sync") {
      s.strike(0, failing(node, "sync", 100));
      // What the failed fsync has left in the page cache is lost only now.
      s.strike(backMs + 150, { ...crash(s, node), how: "power" });
    } else if (twist === "roll") {
      fill(s, atMs);
      s.strike(atMs, crash(s, node, 20, { nth: s.pick(1, 2, 3), of: "sync-dir", edge: "after" }));
    } else s.strike(atMs, ...(twist === "all" ? s.founders : [node]).map((n) => crashOrStop(s, n)));
    readers(s, atMs + 40, s.follower);
    crowd(s, backMs, node);
    s.forMs = backMs + RETURN_MS;
  },
  /** Disks have no room while the log grows, is trimmed or gets a new term. */
  "full-disk"(s) {
    const [node, forMs] = [s.pick(s.follower, s.follower, s.leader), s.pick(500, 1200)];
    prepareCrowds(s);
    s.strike(0, failing(node, "full", forMs, s.pick(300, 1000, 1000)));
    if (s.oneIn(3)) s.strike(s.pick(0, 250), failing(s.other, "full", forMs));
    fill(s, 10);
    crowd(s, s.pick(10, 150), node);
    const twist = s.pick("none", "transfer", "crash", "behind");
    if (twist === "transfer") s.send(250, { kind: "transfer", to: s.other });
    if (twist === "crash") s.strike(100, crashOrStop(s, "leader", 300));
    if (twist === "behind") s.strike(0, cut(node, 300));
    if (s.allows("trims") && s.oneIn(2)) s.send(s.pick(350, forMs), TRIM_ALL);
    if (s.oneIn(3)) s.strike(forMs - 100, crashOrStop(s, node));
    s.forMs = forMs + 2 * RETURN_MS;
  },
  /** Files of a follower become corrupt twice, and clients read there each time. */
  "corrupt-reads"(s) {
    const node = s.follower;
    prepareCrowds(s);
    fill(s, 0);
    // A start empties the cache.
    if (s.options.cacheBytesMax > 0) s.strike(100, crashOrStop(s, node));
    for (const atMs of [350, 600]) {
      s.strike(atMs, ...impair(s, node, "corrupt", s.pick(1, 400)));
      if (s.oneIn(2)) s.strike(atMs, rot(node, "index", 8));
      readers(s, atMs + 1, node);
      s.send(atMs + 1, { kind: "backup", node, times: 2, everyMs: 120 });
    }
    readers(s, 700, node);
    s.forMs = 1000 + RETURN_MS;
  },
  /** The repair of a node is held back, and meets a worse disk, requests and a new leader. */
  "slow-repair"(s) {
    const [node, forMs] = [s.oneIn(5) ? s.leader : s.follower, s.pick(300, 900)];
    const condition = s.pick("corrupt", "lost end", "lost end", "lost start", "lost start");
    prepareCrowds(s);
    fill(s, 0);
    s.strike(200, ...impair(s, node, condition, forMs));
    if (s.oneIn(3)) {
      const worse = s.pick("full", "full", "read", "slow", "stalled");
      s.strike(300, ...impair(s, s.pick(node, node, s.other), worse, forMs));
    }
    // Without appends, nothing but the repair moves the node on.
    s.pick(readers, crowd)(s, s.pick(330, 500), node);
    const [twist, atMs] = [
      s.pick("none", "transfer", "trim", "crash", "stall", "fill"),
      s.pick(210, 500),
    ];
    if (twist === "transfer") s.send(atMs, { kind: "transfer", to: s.pick(node, s.other) });
    if (twist === "trim") s.send(atMs, { kind: "trim", keep: s.pick(0, 3) });
    if (twist === "crash") s.strike(atMs, crashOrStop(s, s.pick("leader", node), s.pick(20, 700)));
    if (twist === "stall") s.strike(atMs, stall(s, "leader"));
    if (twist === "fill") fill(s, atMs);
    s.forMs = forMs + 2 * RETURN_MS + (twist === "stall" ? 1000 : 0);
  },
  /** A follower loses the end of its log again before it has recovered, under one leader. */
  "repeated-loss"(s) {
    s.send(0, { kind: "append", times: 14, bytes: 16 });
    s.send(205, { kind: "append", times: 5, everyMs: 200 });
    s.strike(200, drop("append-request", 950, { to: [s.other] }));
    for (const atMs of [200, 550, 900]) s.strike(atMs, ...loseEnd(s.follower));
    s.forMs = 1150 + RETURN_MS;
  },
  /** A node loses its last writes, and nothing on its disk shows that. */
  "silent-loss"(s) {
    const node = s.pick(s.follower, s.follower, s.leader);
    fill(s, 0);
    s.send(310, { kind: "append" });
    if (s.oneIn(2)) s.strike(300, { kind: "lost-write", node, how: "phantom" });
    else s.strike(400, { kind: "lose-file", node, file: "last-store", downMs: 20 });
    s.strike(400, { ...crash(s, node), how: "power" });
    s.forMs = 400 + 2 * RETURN_MS;
  },
  /** A follower loses several stores. The log is trimmed before, in or after the gap. */
  "trimmed-refill"(s) {
    const [node, log] = [s.follower, sharedLog(s)];
    const file = s.pick("first-store", "middle-store", "middle-store");
    log.append(0, 24);
    for (const _ of places(s.prng.between(2, 5)))
      s.strike(600, { kind: "lose-file", node, file, downMs: 20 });
    s.strike(600, drop("refill", 600, { to: [node] }));
    log.trim(850, s.pick(0, 3, s.prng.between(9, 15), s.prng.between(9, 15), 21));
    for (const atMs of [1100, 1250, 1400]) log.read(atMs, node);
    s.forMs = 1800;
  },
  /** A follower is away while the others trim their log, so that it needs a snapshot. */
  snapshot(s) {
    const [node, log, backMs] = [s.follower, sharedLog(s), 450];
    s.strike(0, s.oneIn(4) ? crashOrStop(s, node, backMs) : cut(node, backMs));
    s.strike(0, drop("append-request", backMs, { to: [node] }));
    if (s.oneIn(3)) s.send(0, { kind: "transfer", to: s.other });
    log.append(60, 6);
    log.trim(230, 0);
    if (s.oneIn(2)) s.send(380, { kind: "append" });
    const twist = s.pick("none", "loss", "sender", "crash", "crash", "unheard", "full", "corrupt");
    if (twist === "loss")
      s.strike(backMs, drop("snapshot", RETURN_MS, { skip: s.pick(0, 1, 2), count: 1 }));
    if (twist === "crash") s.strike(backMs, crashAt(s, "install", s.prng.between(1, 24)));
    if (twist === "full") s.strike(backMs, failing(node, "full", RETURN_MS, 600));
    if (twist === "corrupt") s.strike(backMs - 10, rot("leader", "checkpoint", 8));
    // The first reply tells the leader that it has to send a snapshot.
    if (twist === "unheard")
      s.strike(backMs, drop("append-reply", RETURN_MS, { from: [node], skip: s.pick(1, 2) }));
    if (twist === "sender") {
      s.strike(backMs, {
        kind: "slow-disk",
        node,
        files: ".incoming",
        times: 300,
        forMs: RETURN_MS,
      });
      s.send(backMs + s.prng.between(100, 300), { kind: "transfer" });
    }
    crowd(s, backMs + s.pick(50, 300), node);
    log.read(backMs + 300, node);
    if (twist === "unheard" || s.oneIn(4)) s.strike(backMs + RETURN_MS, crashOrStop(s, node));
    s.forMs = backMs + 2 * RETURN_MS;
  },
  /** A snapshot replaces the longer log of a leader that was cut off. */
  "snapshot-over-tail"(s) {
    const [log, atMs] = [sharedLog(s), s.electionMs + 100];
    s.strike(0, cut(s.leader, atMs + 500), drop("append-request", atMs + 500, { to: [s.leader] }));
    for (const _ of places(20)) s.send(5, { kind: "append", producer: false, bytes: 16 });
    log.append(atMs, 6);
    log.trim(atMs + 200, 0);
    s.forMs = atMs + 500 + RETURN_MS;
  },
  /** Entries reach a follower late, and then a snapshot that the leader has sent in their place. */
  "snapshot-after-entries"(s) {
    const to = [s.follower];
    s.avoid("topics");
    s.tune({ ...SMALL_SEGMENTS, appendBytesMax: 8192, appendsInFlightMax: 8 });
    s.set({ network: {} });
    s.send(0, { kind: "append-stream", batches: 100, bytes: 60 });
    s.send(100, { kind: "trim", times: 5, everyMs: 100, keep: 50 });
    s.strike(0, delay("append-request", 800, 60, { to }), drop("snapshot", 820, { to }));
    s.strike(60, drop("append-request", 2000, { to }));
    s.strike(790, drop("append-reply", 1300, { from: to }));
    s.forMs = 2100 + RETURN_MS;
  },
  /** A follower writes snapshots slowly, and each new leader has a newer one. */
  "overtaken-snapshots"(s) {
    const [node, log] = [s.follower, sharedLog(s)];
    s.set({ disk: { ...s.settings.disk, operationMeanMicros: 200 } });
    // Producers and cursors make the snapshots long, and different in length.
    for (const _ of places(12)) s.send(0, { kind: "append", bytes: 16 });
    s.strike(0, { kind: "slow-disk", node, files: ".incoming", times: 250, forMs: 1500 });
    // The first snapshot may find a checkpoint that still waits for room.
    const isFull = s.oneIn(2);
    if (isFull) s.strike(0, { ...failing(node, "full", 1100), files: ".checkpoint.tmp" });
    s.strike(isFull ? 400 : 0, drop("append-request", 500, { to: [node] }));
    for (const nth of places(6)) {
      s.send(250 * nth, { kind: "commit-cursor", cursor: nth, guarded: false });
      log.append(250 * nth, 3);
      log.trim(250 * nth + 60, 0);
      s.send(250 * nth + s.prng.below(250), { kind: "transfer", to: nth % 2 ? s.leader : s.other });
    }
    s.forMs = 1600 + RETURN_MS;
  },
  /** A snapshot reaches a follower whose state machine and clients wait for slow reads. */
  "snapshot-during-reads"(s) {
    const [node, log] = [s.follower, sharedLog(s)];
    s.tune({ cacheBytesMax: 0 });
    s.require(!s.has("old data"));
    s.set({ hasMachine: true });
    s.strike(0, { kind: "slow-reads", node, byMs: 1000, forMs: 1000 });
    s.strike(250, drop("append-request", 450, { to: [node] }));
    if (s.oneIn(3))
      s.strike(
        700,
        crash(s, node, 20, { nth: s.prng.between(1, 14), of: "unlink", edge: "after" }),
      );
    log.append(0, 10);
    log.append(260, 6);
    log.trim(450, 0);
    log.read(s.prng.between(500, 700), node);
    s.send(1000, { kind: "append", times: 4, everyMs: 150 });
    s.forMs = 2000;
  },
  /** Trims, backups, reads and new segments overlap, because some kinds of files are slow. */
  "busy-log"(s) {
    const log = sharedLog(s);
    s.forMs = 1500;
    s.set({ hasTrials: true });
    for (const atMs of [0, 250, 500, 750, 1000]) {
      log.append(atMs, 4);
      log.trim(atMs + 150, s.pick(0, 0, 4));
      log.read(atMs + 140, s.node());
      s.strike(atMs, rot(s.node(), "index", 40));
    }
    for (const node of s.founders) {
      const files = s.pick(
        ".index",
        ".seal",
        ".checkpoint.tmp",
        ".store.tmp",
        ".topics.tmp",
        "catalogue",
      );
      const read = s.pick({}, {}, { files: ".checkpoint" }, { files: ".index" });
      s.strike(0, { kind: "slow-disk", node, files, times: s.pick(30, 100), forMs: s.forMs });
      s.strike(0, { kind: "slow-reads", node, ...read, byMs: s.pick(20, 80), forMs: s.forMs });
      s.send(0, { ...s.pick(backup, seek)(s, node), ...s.spread(12) });
    }
    const condition = s.pick("corrupt", "lost end", "lost start", "full", "cut");
    s.strike(
      s.prng.between(400, 700),
      ...(s.oneIn(3) ? [crash(s, s.follower)] : impair(s, s.follower, condition, 600)),
    );
  },
  /** A node is away while topics are cleaned. It catches up slowly, and clients read there. */
  "slow-return"(s) {
    const node = s.follower;
    s.tune({ ...SMALL_SEGMENTS, appendBytesMax: 1024, appendsInFlightMax: 1 });
    for (const topic of [s.topic(), s.topic(true)]) {
      const append = { kind: "topic-append", topic, partition: 0, bytes: 600 } as const;
      s.send(0, { kind: "create-topic", topic }, { ...append, times: 2 });
      s.send(200, { ...append, times: 10 });
      if (topic % 2 === 0) s.send(500, { kind: "topic-trim", topic, keep: s.prng.between(2, 6) });
      s.send(1500, { ...topicRead(s, node, topic), perMille: 0, times: 24, everyMs: 45 });
    }
    s.send(550, { ...LARGE, times: 4 });
    s.send(1500 + s.prng.below(600), backup(s, node));
    s.strike(200, cut(node, 1300));
    s.strike(1500, delay("append-reply", 45, 1200, { from: [node] }));
    s.forMs = 2700;
  },
  /** A topic exceeds the units of formats: a block of its topic file, a page of a checkpoint. */
  "wide-topic"(s) {
    const [former, topic, partitions] = [s.topic(), s.topic(), s.pick(2, 300)];
    const append = { kind: "topic-append", topic, bytes: 16, times: 20 } as const;
    s.tune({ segmentBytesMax: 65_536, indexEntriesMax: 300, cacheBytesMax: 4096 });
    // Partitions are numbered in the order of their creation.
    const first = { kind: "create-topic", topic: former, partitions: 900 } as const;
    s.send(0, first, { kind: "delete-topic", topic: former }, { ...first, topic, partitions });
    for (const nth of places(16))
      s.send(150, { ...append, partition: nth < 8 ? partitions - 1 : null });
    // A table leaves the memory when a checkpoint covers its segment, which may take the next one.
    s.send(800, { kind: "append", times: 16, bytes: 4500 });
    for (const _ of places(6))
      s.send(1200, { ...topicRead(s, s.node(), topic), partition: partitions - 1 });
    s.forMs = 1400;
  },
  /** An operator kills, overlaps and repeats restores of topics. */
  "topic-restorer"(s) {
    s.require(s.settings.bounded !== false);
    s.require(s.has("topics"));
    s.claim("client library");
    s.tune({ producersMax: 1024 });
    s.forMs = 1500;
    s.programs.push({ kind: "topic-restorer", atMs: 0, topic: null, times: 2, everyMs: 100 });
  },
  ...ARCHIVE_SCENES,
  ...COPY_SCENES,
  "rack-cut-off": rackCutOff,
} satisfies ScriptRows;

/** Large records in small segments, which a topic shares with `default` if the plan has topics. */
interface SharedLog {
  append(atMs: number, records: number): void;
  trim(atMs: number, keep: number): void;
  read(atMs: number, node: number): void;
}

function sharedLog(s: Script): SharedLog {
  const topics = s.has("topics") ? [s.topic()] : [];
  const share = (records: number): number => Math.ceil(records / (topics.length + 1));
  s.tune(SMALL_SEGMENTS);
  if (topics.length > 0) s.claim("trimmed topics");
  for (const topic of topics) s.send(-200, { kind: "create-topic", topic });
  return {
    append(atMs, records) {
      const append = { ...LARGE, times: share(records) };
      s.send(atMs, append);
      for (const topic of topics)
        s.send(atMs, { ...append, kind: "topic-append", topic, partition: 0 });
    },
    trim(atMs, keep) {
      s.send(atMs + s.pick(0, 40), { kind: "trim", keep: share(keep) });
      for (const topic of topics)
        s.send(atMs + 20, { kind: "topic-trim", topic, keep: share(keep) });
    },
    read(atMs, node) {
      s.send(atMs, { kind: "seek", node, by: "last", count: s.pick(5, 24), times: 2 });
      for (const topic of topics) s.send(atMs, topicRead(s, node, topic));
    },
  };
}
