// Composite faults that come last before healing. They are about what a running node remembers, or
// about the end of a log, so a later crash or append would hide what went wrong.

import type { Script, ScriptedFault, ScriptedRequest, ScriptRows } from "../script.ts";
import {
  crash,
  crashOrStop,
  cut,
  DAY_MS,
  delay,
  drop,
  failing,
  impair,
  LARGE,
  SMALL_SEGMENTS,
  stepClocks,
} from "./parts.ts";

const YEAR_MS = 365 * DAY_MS;

export const ENDINGS = {
  /** Among one to four voters, a change of members reaches only some nodes before a cut. */
  "partial-change"(s) {
    const { leader } = s;
    const order = [leader, ...s.prng.shuffled(s.nodes.filter((node) => node !== leader))];
    const voters = order.splice(0, s.pick(1, 2, 2, 2, 3, 3, 4));
    const learners = order.filter(() => !s.oneIn(5));
    const [all, admin, forMs] = [
      [...voters, ...learners],
      s.client(),
      3 * s.options.electionTimeoutMaxMs,
    ];
    for (const node of all) admin(0, { kind: "add-member", node, asVoter: false });
    admin(0, { kind: "set-members", voters, learners }, { kind: "transfer", to: leader });
    const [node, other] = [s.pick(leader, s.prng.pick(voters)), learners[0] ?? s.prng.pick(voters)];
    const changes: ScriptedRequest[] = [
      { kind: "demote-member", node },
      { kind: "remove-member", node },
      { kind: "promote-member", node: other },
      { kind: "replace-member", node, withNode: other },
      { kind: "set-members", voters: s.prng.shuffled(s.nodes).slice(0, s.pick(1, 2, 3)) },
      { kind: "set-members", voters: [...learners, node] },
      { kind: "transfer", to: s.pick(null, node) },
    ];
    admin(605, s.prng.pick(changes));
    const deaf = all.slice(1).filter(() => !s.oneIn(3));
    if (deaf.length > 0) s.strike(600, drop("append-request", forMs, { from: [leader], to: deaf }));
    const split: ScriptedFault = {
      kind: "partition",
      side: all.filter((n) => !deaf.includes(n)),
      forMs,
    };
    const lost = s.pick(
      cut(leader, forMs),
      { kind: "pause", node: leader, forMs },
      crash(s, leader, s.pick(20, forMs)),
    );
    if (!s.oneIn(6)) s.strike(s.pick(630, 660, 850), s.pick(split, lost));
    const condition = s.pick("lost end", "lost end", "full", "corrupt", "stalled");
    if (s.oneIn(3)) s.strike(500, ...impair(s, s.prng.pick(all), condition, forMs));
    if (s.oneIn(3)) s.send(600, { kind: "append", times: 3, bytes: 700 });
    if (s.oneIn(2))
      s.send(610, { kind: "check-tail", times: 4, once: { node: s.target(), withinMs: 400 } });
    s.forMs = 850 + forMs;
  },
  /** All members are replaced. The last one hears no leader, and knows only former members. */
  "outdated-member"(s) {
    const [admin, last] = [s.client(), [s.follower]];
    s.prefer(s.nodes.length === 3);
    s.avoid("damaged disk", "member changes");
    s.tune({ appendBytesMax: 1024, appendsInFlightMax: 1 });
    for (const [nth, node] of [s.leader, s.other, s.follower].entries()) {
      // Peers notice the end of a process at once, and a loss of power only after seconds.
      s.strike(1200 * nth, { kind: "crash", node, how: "process", downMs: 25 });
      s.strike(1200 * nth + 5, { kind: "wipe", node, downMs: 20, returns: true });
      admin(1200 * nth + s.electionMs + 100, { kind: "replace-member", node, withNode: node });
    }
    const atMs = 2500 + s.electionMs + s.prng.between(250, 400);
    s.strike(2400, delay("append-reply", 60, atMs - 2400, { from: last }));
    s.strike(atMs, drop("append-request", 800, { to: last }), drop("heartbeat", 800, { to: last }));
    if (!s.oneIn(3)) s.strike(atMs, crashOrStop(s, s.follower));
    s.forMs = atMs + 800;
  },
  /** A node is removed, misses some keys, and returns before or after their tombstones expire. */
  "removed-member"(s) {
    const [admin, topic] = [s.client(), s.topic(true)];
    const keys = {
      kind: "topic-append",
      topic,
      partition: 0,
      records: 3,
      times: 12,
      everyMs: 120,
    } as const;
    s.avoid("permanent failure");
    s.send(0, { kind: "create-topic", topic, tombstoneMs: s.pick(60_000, 10_000, 300) }, keys);
    admin(800, { kind: "remove-member", node: s.follower });
    admin(1700, { kind: "add-member", node: s.follower });
    s.forMs = 2100;
  },
  /** A leader is cut off while retention and a group keep it busy, and leads again later. */
  comeback(s) {
    const [topic, group, cutAtMs] = [s.topic(), s.group(), s.prng.between(600, 900)];
    const create = {
      kind: "create-topic",
      topic,
      partitions: 2,
      retentionMs: 50,
      retentionBytes: 1,
    } as const;
    s.avoid("permanent failure");
    s.send(0, create, {
      ...LARGE,
      kind: "topic-append",
      topic,
      partition: 0,
      times: 20,
      everyMs: 60,
    });
    for (const atMs of [100, cutAtMs + 600, cutAtMs + 1700])
      s.send(atMs, {
        kind: "group-member",
        group,
        topics: [topic],
        forMs: atMs < cutAtMs ? 1100 : 300,
      });
    s.strike(cutAtMs, cut(s.leader, 1200));
    s.send(cutAtMs + 1400, { kind: "transfer", to: s.leader });
    s.forMs = 3900;
  },
  /** A change of a stable group meets another change, or a new leader. */
  rebalance(s) {
    const [topic, second, atMs] = [s.topic(), s.client(), 900];
    const member = {
      kind: "group-member",
      group: s.group(),
      topics: [topic],
      sessionMs: 2500,
      forMs: 4900,
    } satisfies ScriptedRequest;
    const grow = { kind: "configure-topic", topic } as const;
    s.send(
      0,
      { kind: "create-topic", topic, partitions: 3 },
      { kind: "topic-append", topic, times: 6, everyMs: 200 },
    );
    s.send(0, member);
    const change = s.pick("grows", "joins", "leaves", "restarts", "switches");
    const isStatic = change === "restarts" || change === "switches";
    second(0, {
      ...member,
      isStatic,
      leaves: !isStatic,
      ...(isStatic || change === "leaves" ? { forMs: atMs } : {}),
    });
    if (isStatic)
      second(atMs, { ...member, isStatic, topics: [change === "switches" ? s.topic() : topic] });
    if (change === "grows") s.send(atMs, { ...grow, partitions: 4 });
    if (change === "joins") s.send(atMs, member);
    const twist = s.pick("none", "none", "change", "change", "crash", "transfer", "unheard");
    const soonMs = atMs + s.prng.between(10, 130);
    if (twist === "crash") s.strike(soonMs, s.pick(crash(s, "leader", 100), cut("leader", 900)));
    if (twist === "transfer") s.send(soonMs, { kind: "transfer" });
    // The leader learns of the next term only from the first entries of its successor.
    if (twist === "unheard")
      s.strike(
        soonMs,
        drop("any", 900, { from: ["leader"] }),
        drop("vote-request", 900, { to: ["leader"] }),
      );
    if (twist === "change") {
      s.strike(atMs, delay("append-reply", 100, 500));
      s.send(soonMs, { ...grow, partitions: 5 });
    }
    s.forMs = atMs + 2000;
  },
  /** A leader with a full disk has to hand over, and its first offer is lost. */
  "full-leader"(s) {
    s.avoid("permanent failure", "damaged disk");
    s.forMs = 6800;
    s.strike(0, drop("timeout-now", 1000), failing(s.leader, "full", s.forMs));
    s.send(10, LARGE);
  },
  /** Full followers never get a trim, and their leader crashes. */
  "lost-trim"(s) {
    const downMs = 800 + 2 * s.electionMs;
    s.avoid("topics");
    s.tune({ ...SMALL_SEGMENTS, preallocateBytes: 0, retentionBytes: null });
    s.send(0, { kind: "append", times: 40, everyMs: 20, bytes: 700 });
    for (const node of s.founders)
      if (node !== s.leader)
        s.strike(1000, { kind: "disk-filled", node, roomBytes: 0, freedAfterMs: 1300 });
    s.send(1100, { kind: "append", times: 3, bytes: 700 });
    s.strike(1500, drop("append-request", 700));
    s.send(1600, { kind: "trim", repeats: false, keep: s.pick(0, 5, 15) });
    s.strike(2200, { kind: "crash", node: s.leader, how: "process", downMs });
    s.forMs = 2200 + downMs;
  },
  /** Everything is trimmed. Then the first entries of the leader's log are replaced. */
  "emptied-log"(s) {
    s.avoid("topics");
    s.send(0, { kind: "append" });
    s.send(80, { kind: "trim", keep: 0 });
    s.strike(300, cut(s.leader, 700));
    s.send(310, { kind: "append", producer: false, times: 4, bytes: s.pick(100, 1400) });
    s.forMs = 1100;
  },
  /** A node has a wrong entry with valid checksums. It may lead when the logs are compared. */
  "forged-entry"(s) {
    // A later member, an empty disk or a copy of a store could get the forged entry.
    s.prefer(s.nodes.length === 3);
    s.avoid("topics", "member changes", "damaged disk", "client library");
    // A node skips the digests for which it has no room.
    s.tune({ segmentBytesMax: 8192, logSizes: { digestsMax: 64 } });
    s.send(0, { ...LARGE, times: 6 }, { kind: "append", times: 2, everyMs: 50, bytes: 16 });
    s.strike(300, { kind: "forge", node: s.follower, forMs: 2900 });
    if (s.oneIn(2)) s.strike(0, drop("digest", 1400, { from: [s.pick(s.follower, s.other)] }));
    s.send(600, { kind: "transfer", to: s.pick(s.follower, s.other) });
    s.send(900, { ...LARGE, times: 7 });
    s.forMs = 3300;
  },
  /** A topic outgrows its size limit, and only new segments make the leader look. */
  "topic-growth"(s) {
    const topic = s.topic();
    s.avoid("age limit", "topic age limit", "permanent failure");
    s.tune({ ...SMALL_SEGMENTS, retentionBytes: null });
    s.send(0, { kind: "create-topic", topic, retentionBytes: 1000 });
    s.send(1200, { ...LARGE, kind: "topic-append", topic, partition: 0, times: 14 });
    s.forMs = 3600;
  },
  /** Records reach their age limit after the last append, perhaps under another leader. */
  ageing(s) {
    const retentionMs = s.pick(500, 1500);
    appendAgeing(s, retentionMs);
    const twist = s.pick("append", "transfer", "leader", "all");
    if (twist === "append") s.send(2400, { kind: "append" });
    else if (twist === "transfer") s.send(1000, { kind: "transfer" });
    else s.strike(1000, ...(twist === "all" ? s.nodes : [s.leader]).map((n) => crashOrStop(s, n)));
    s.forMs = 4200 + retentionMs;
  },
  /** All clocks leap a year ahead while records are young, perhaps while the nodes are down. */
  "leap-with-retention"(s) {
    appendAgeing(s, 2500);
    s.tune({ clockPatienceMs: 600 });
    if (s.oneIn(2)) s.strike(1000, ...s.nodes.map((node) => crashOrStop(s, node)));
    s.strike(1001, ...stepClocks(s.nodes, YEAR_MS));
    if (s.oneIn(2)) s.send(s.pick(1100, 2000), { kind: "append", times: 4, everyMs: 100 });
    s.forMs = 6500;
  },
  /** Clocks leap, and are corrected before or after the nodes have accepted that. */
  "leap-and-back"(s) {
    const backMs = s.pick(300, 1100, 1100);
    const nodes = s.nodes.filter((node) => backMs > 300 || node !== s.leader);
    s.avoid("wrong clocks");
    s.tune({ clockPatienceMs: 600 });
    s.set({ hasTrials: true });
    s.strike(0, ...stepClocks(nodes, YEAR_MS));
    s.strike(backMs, ...stepClocks(nodes, -YEAR_MS));
    s.send(700, { kind: "append", times: 3, everyMs: 100 });
    // The entry that sets log time back is truncated.
    s.strike(1100, drop("append-request", 300, { from: [s.leader] }));
    s.strike(1350, cut(s.leader, 1000));
    s.send(2500, { kind: "seek", node: s.node(), by: "shared-time", times: 5, everyMs: 50 });
    s.forMs = 2800;
  },
  /** A new leader takes records while some clocks are wrong, and it knows few of the others. */
  "election-with-wrong-clocks"(s) {
    const { leader, follower: next, other, nodes } = s;
    const wrong = s.pick(nodes, nodes, [next], [next], [next], [leader, next], [other]);
    const byMs = s.pick(YEAR_MS, YEAR_MS, -200 * DAY_MS, DAY_MS / 12, -9000 * DAY_MS);
    s.avoid("wrong clocks");
    s.tune({
      clockPatienceMs: 600,
      ...(wrong === nodes ? { retentionMs: 60_000, retentionBytes: null } : {}),
    });
    for (const node of s.pick(nodes, [next], [])) s.strike(299, { kind: "stop", node, downMs: 20 });
    s.strike(300, ...stepClocks(wrong, byMs));
    s.strike(
      301,
      delay("append-reply", s.pick(110, 330), 900, { from: [other] }),
      delay("append-reply", 110, 900),
    );
    if (s.oneIn(3)) s.strike(1200, ...stepClocks(wrong, -byMs));
    s.send(450, { kind: "transfer", to: next });
    for (const atMs of [0, 400, 550, 3100]) s.send(atMs, { kind: "append", times: 4, everyMs: 50 });
    s.forMs = 3500;
  },
} satisfies ScriptRows;

/** Appends records with an age limit, to one segment or several. */
function appendAgeing(s: Script, retentionMs: number): void {
  const records = { times: 8, everyMs: 100, bytes: s.pick(100, 1400) };
  // Other errors of clocks would hide that records are removed too early or too late.
  s.avoid("wrong clocks", "permanent failure");
  s.tune({ retentionMs, retentionBytes: null, segmentBytesMax: s.pick(4096, 4096, 65_536) });
  s.send(0, { kind: "append", ...records });
  if (!s.has("topics")) return;
  const topic = s.topic();
  s.send(
    0,
    { kind: "create-topic", topic, retentionMs },
    { kind: "topic-append", topic, ...records },
  );
}
