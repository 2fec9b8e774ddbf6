// Faults that strike at random times, whatever else happens then. Some wait for a state from that
// time on: an operation on a disk, a moment of the protocol, or a kind of frame.

import type { FaultTarget } from "../plan.ts";
import { places, type Script, type ScriptedFault, type ScriptRows } from "../script.ts";
import {
  crash,
  crashAt,
  crashOrStop,
  cut,
  DAY_MS,
  delay,
  failing,
  outage,
  rot,
  stall,
  stepClocks,
} from "./parts.ts";
import { restartAll } from "./setups.ts";

export const FAULTS = {
  outage: (s) => outage(s, 0),
  crash: (s) => s.strike(0, crashOrStop(s, s.target(), spanMs(s))),
  "crash-at-disk-operation"(s) {
    const of = s.pick("any", "sync", "sync", "sync", "write-at", "sync-dir", "rename");
    const effect = { nth: s.pick(1, 1, 2, 5, 20), of, edge: s.pick("before", "after") };
    s.strike(0, crash(s, s.target(), spanMs(s), effect));
  },
  "crash-in-election"(s) {
    const moment = s.pick(
      "election-won",
      "vote-durable",
      "vote-durable",
      "first-commit",
      "truncation",
    );
    const seen = moment === "election-won" ? "inside" : s.pick("inside", "outside");
    s.strike(0, { ...crashAt(s, moment, s.pick(1, 1, 2)), seen, downMs: s.pick(1, spanMs(s)) });
    s.strike(0, cut("leader", s.prng.between(500, 1000)));
  },
  "crash-in-maintenance"(s) {
    const moment = s.pick("install", "checkpoint", "trim", "segment-roll");
    const seen = moment === "trim" ? "outside" : s.pick("outside", "outside", "inside");
    // A short run deletes only a few segments.
    const nthMax = moment === "trim" ? 2 : 14;
    const nth = seen === "inside" || moment === "segment-roll" ? 1 : s.prng.between(1, nthMax);
    s.strike(0, { ...crashAt(s, moment, nth), seen });
  },
  "crash-loop"(s) {
    const [node, everyMs] = [s.node(), s.pick(10, 60, 300)];
    for (const nth of places(s.pick(3, 6))) s.strike(nth * everyMs, crash(s, node, s.pick(1, 9)));
  },
  blackout(s) {
    for (const node of s.nodes) s.strike(0, { ...crash(s, node, spanMs(s)), how: "power" });
  },
  "restart-all"(s) {
    s.prefer(s.nodes.length === s.founders.length);
    restartAll(s, 0);
  },
  pause: (s) => s.strike(0, { kind: "pause", ...spell(s) }),
  /** Processes take few turns, with many events in each. */
  "busy-processes"(s) {
    s.tune({ turnEventsMax: 64 });
    for (const node of some(s, s.nodes.length))
      s.strike(0, { kind: "pause", node, forMs: 3000, runsEveryMs: s.pick(8, 20, 50) });
  },
  partition(s) {
    const side: FaultTarget[] = some(s, s.nodes.length >> 1);
    if (s.oneIn(2)) side[0] = "leader";
    s.strike(0, { kind: "partition", side, forMs: spanMs(s) });
  },
  "one-way"(s) {
    const from: FaultTarget[] = s.oneIn(3) ? ["leader"] : some(s, s.nodes.length - 1);
    const to = s.nodes.filter((node) => !from.includes(node));
    s.require(to.length > 0);
    s.strike(0, { kind: "one-way", from, to, forMs: spanMs(s) });
  },
  /** A bridge between two halves, a ring in which each node sees another majority, or any pairs. */
  "pairs-cut"(s) {
    const [order, middle] = [s.prng.shuffled(s.nodes), s.nodes.length >> 1];
    const isCut = s.prng.pick<(low: number, high: number) => boolean>([
      (low, high) => low < middle && high > middle,
      (low, high) => high - low === 2 || high - low === 3,
      () => s.oneIn(2),
    ]);
    const pairs = order.flatMap((node, high) => {
      const others = order.filter((_, low) => low < high && isCut(low, high));
      return others.map((other): [number, number] => [other, node]);
    });
    s.require(pairs.length > 0);
    s.strike(0, { kind: "pairs-cut", pairs, forMs: spanMs(s) });
  },
  flapping(s) {
    const [node, cutMs, upMs] = [s.target(), s.pick(20, 120, 500), s.pick(20, 120, 500)];
    for (const nth of places(s.pick(3, 8))) s.strike(nth * (cutMs + upMs), cut(node, cutMs));
  },
  /** Clogs some nodes one after another, and releases them in any order. */
  clog(s) {
    for (const [nth, node] of some(s, s.nodes.length).entries())
      s.strike(100 * nth, { kind: "clog", node, forMs: spanMs(s) });
  },
  storm(s) {
    const weather = { dropPerMille: s.pick(50, 200, 500), delayTimes: s.pick(1, 5, 20) };
    s.strike(0, { kind: "storm", ...weather, forMs: spanMs(s) });
  },
  "broken-links"(s) {
    const fault = { kind: s.pick("half-close", "half-close", "mute", "unanswered"), ...spell(s) };
    s.strike(0, fault);
    // The other two only affect new connections.
    if (fault.kind !== "half-close") s.strike(1, { ...fault, kind: "half-close", forMs: 1 });
  },
  "corrupt-frames"(s) {
    s.strike(0, { kind: "corruption", flipPerMille: s.pick(2, 20, 100), forMs: spanMs(s) });
  },
  "frame-rule"(s) {
    const votes = ["pre-vote-request", "vote-request", "vote-reply"] as const;
    s.strike(0, {
      kind: "rule",
      from: s.oneIn(2) ? null : [s.target()],
      to: s.oneIn(2) ? null : [s.target()],
      message: s.pick(
        ...votes,
        "heartbeat",
        "append-request",
        "append-reply",
        "append-reply",
        "any",
      ),
      verdict: s.pick("deliver-after", "deliver-after", "drop"),
      afterMs: s.pick(1, 30, 300, 2000),
      skip: s.pick(0, 0, 1, 5),
      count: s.pick(null, null, 1, 3, 20),
      ...(s.oneIn(3) ? { faultMs: s.pick(20, 120, 500), healthMs: s.pick(20, 120, 500) } : {}),
      forMs: spanMs(s),
    });
  },
  /** Linearizable reads arrive while earlier ones wait for slow replies. */
  "overlapping-reads"(s) {
    const [usual, afterMs] = [s.target(), s.pick(30, 90)];
    s.strike(0, delay(s.pick("read-request", "read-reply", "append-reply"), afterMs, 2 * afterMs));
    for (const _ of places(4)) {
      const once = { node: s.oneIn(4) ? s.target() : usual, withinMs: s.pick(20, 400, 400) };
      s.send(s.pick(0, s.prng.below(afterMs)), { kind: "check-tail", times: 2, once });
    }
  },
  "new-address"(s) {
    const [node, isOldGone] = [s.prng.pick(s.founders), !s.has("member changes")];
    // A member that has left its address dials only the members that it knows.
    s.avoid("new address", "ending");
    s.strike(0, { kind: "new-address", node, downMs: s.pick(20, 300), isOldGone });
    if (!s.oneIn(3)) s.send(400, { kind: "add-member", node, asVoter: s.oneIn(2) });
  },
  "clock-step"(s) {
    const byMs = s.pick(10, 1000, 60_000, 600_000) * s.pick(1, -1);
    s.strike(
      0,
      s.oneIn(3)
        ? { kind: "frozen-wall", ...spell(s) }
        : { kind: "wall-step", node: s.target(), byMs },
    );
  },
  /** One clock or all are months off, and may be corrected. */
  "clock-leap"(s) {
    const nodes = s.oneIn(2) ? s.nodes : [s.node()];
    const byMs = s.pick(60, 200, -200, nodes.length > 1 ? 200 : -9000) * DAY_MS;
    s.strike(0, ...stepClocks(nodes, byMs));
    if (!s.oneIn(3)) s.strike(spanMs(s), ...stepClocks(nodes, -byMs));
  },
  "shorter-retention"(s) {
    const restart = { retentionMs: s.pick(300, 2000, 10_000), downMs: s.pick(20, 200) };
    s.avoid("final changes", "ending");
    // The limit of one member alone must delete nothing.
    for (const node of s.oneIn(2) ? s.nodes : [s.node()])
      s.strike(300 * node, { kind: "shorten-retention", node, ...restart });
  },
  "slow-disk": (s) => maybeStop(s, { kind: "slow-disk", ...spell(s), times: s.pick(5, 20, 80) }),
  "slow-reads": (s) => s.strike(0, { kind: "slow-reads", ...spell(s), byMs: s.pick(10, 60, 300) }),
  "disk-stall": (s) => s.strike(0, stall(s, s.target())),
  "disk-hang"(s) {
    s.strike(0, {
      kind: "disk-hang",
      ...spell(s),
      of: s.pick("all", "next-change"),
      downMs: spanMs(s),
    });
  },
  "disk-error"(s) {
    const error = s.pick("read", "write", "sync", "sync", "full");
    maybeStop(s, failing(s.target(), error, spanMs(s), s.pick(50, 300, 1000)));
  },
  /** A fault of one kind of file. Those of a whole disk nearly always strike the active store. */
  "file-fault"(s) {
    const files =
      s.has("topics") && s.oneIn(2)
        ? s.pick(".topics.tmp", ".archive", ".archive", ".table")
        : s.pick(".index", ".seal", ".checkpoint.tmp", "catalogue");
    const [node, error] = [s.node(), s.pick("full", "full", "read", "write", "sync")];
    const effect = { nth: s.prng.between(1, 4), of: "any", edge: "after", files } as const;
    if (s.oneIn(3)) s.strike(0, crash(s, node, 20, effect));
    else if (s.oneIn(2)) s.strike(0, { ...failing(node, error, 2000, s.pick(300, 1000)), files });
    else s.strike(0, { kind: "slow-disk", node, files, times: s.pick(20, 300), forMs: 2000 });
  },
  /** A node starts while its reads return wrong bytes. */
  misreads(s) {
    const [node, forMs] = [s.node(), spanMs(s)];
    s.strike(0, failing(node, "misread", forMs, s.pick(30, 100, 300)));
    s.strike(s.prng.below(forMs), crash(s, node, 1));
  },
  "filled-disks"(s) {
    for (const node of some(s, s.nodes.length))
      maybeStop(s, { kind: "disk-filled", node, roomBytes: s.pick(0, 0, 4096) });
    s.send(0, { kind: "append", bytes: 1400, times: 10, everyMs: 40 });
  },
  "bit-rot"(s) {
    const file = s.pick(
      "store",
      "store",
      "archive",
      "archive-table",
      "index",
      "checkpoint",
      "manifest",
      "hard-state",
    );
    maybeCrash(s, (node) => rot(node, file, s.pick(1, 1, 3, 20)));
  },
  "lost-write"(s) {
    const how = s.pick("phantom", "misdirected", "names");
    maybeCrash(s, (node) => ({ kind: "lost-write", node, how, nth: s.pick(1, 1, 3, 20) }));
  },
  "lost-file"(s) {
    const stores = ["first-store", "first-store", "middle-store", "last-store"] as const;
    const file = s.pick(
      ...stores,
      "archive",
      "archive-manifest",
      "index",
      "seal",
      "checkpoint",
      "catalogue",
      "hard-state",
    );
    const how = s.pick("delete", "delete", "empty", "halve");
    s.strike(0, { kind: "lose-file", node: s.node(), file, how, downMs: s.pick(20, 500) });
  },
  /** A disk is replaced by an empty one, or by an older image of itself. */
  "replaced-disk"(s) {
    const away = { node: s.node(), downMs: spanMs(s), returns: s.settings.bounded === false };
    const backup = s.oneIn(3) ? { backupAgeMs: s.pick(100, 700) } : {};
    if (s.oneIn(3)) s.strike(0, { kind: "older-image", ...away, ageMs: 100 + spanMs(s) });
    else
      s.strike(0, { kind: "wipe", ...away, ...(s.oneIn(4) ? {} : { returns: true, ...backup }) });
  },
  rollback(s) {
    const ageMs = s.pick(20, 100, 500, s.prng.between(1, 2 * s.forMs));
    s.strike(0, { kind: "rollback", node: s.node(), ageMs, downMs: spanMs(s) });
  },
} satisfies ScriptRows;

/** Within one term, over several, or in between. Short plans have short faults. */
function spanMs(s: Script): number {
  const spans = [20, 150, 400, 1000, 2500, 5000].filter((ms) => ms < s.forMs / 2);
  return s.prng.pick(spans) + s.prng.below(300);
}

function spell(s: Script): { node: FaultTarget; forMs: number } {
  return { node: s.target(), forMs: spanMs(s) };
}

function some(s: Script, countMax: number): number[] {
  return s.prng.shuffled(s.nodes).slice(0, s.prng.between(1, Math.max(1, countMax)));
}

/** Operators often stop a node whose disk is in trouble. */
function maybeStop(s: Script, fault: ScriptedFault & { node: FaultTarget; forMs?: number }): void {
  s.strike(0, fault);
  const stop = { kind: "stop", node: fault.node, downMs: s.pick(20, 300) } as const;
  if (s.oneIn(3)) s.strike(s.prng.below(fault.forMs ?? 1000), stop);
}

/** A node finds most damage when it starts. */
function maybeCrash(s: Script, damage: (node: FaultTarget) => ScriptedFault): void {
  const node = s.target();
  s.strike(0, damage(node));
  if (!s.oneIn(3)) s.strike(spanMs(s), { ...crash(s, node), how: "power" });
}
