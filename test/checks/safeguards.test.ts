// Safeguards whose own rules are checked, and the node's table that names those checks.

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { GivenSettingsHold } from "../../sim/checks/outcomes/given-settings.ts";
import { SecondCheckpoint } from "../../sim/checks/outcomes/second-checkpoint.ts";
import { ReportedLogs } from "../../sim/checks/raft/reported-logs.ts";
import { TransactionTimeouts } from "../../sim/checks/state/transaction-timeouts.ts";
import { PROPERTIES } from "../../sim/checks/violation.ts";
import type { Observer } from "../../sim/observe/observer.ts";
import { World } from "../../sim/world.ts";
import { concat } from "../../src/core/base/encoding/bytes.ts";
import type { LogIndex } from "../../src/core/base/ids.ts";
import { checkpointFile } from "../../src/core/log/format/file-names.ts";
import { RouteBytes } from "../../src/core/node/wire/head.ts";
import { decodeMessage, encodeHello, type PeerMessage } from "../../src/core/node/wire/wire.ts";
import { type FinishedRun, mustFail, PLAN } from "./finished-run.ts";

/** The follower's last hello to the leader in the run. */
function helloOf({ follower, leader }: FinishedRun) {
  const hellos: Extract<PeerMessage, { kind: "hello" }>[] = [];
  const frameSent: Observer["frameSent"] = ({ name }, to, _, frame) => {
    const decoded = decodeMessage(frame, frame.length);
    if (decoded.kind === "hello" && name === follower.name && to === leader.name)
      hellos.push(decoded);
  };
  new World(PLAN, [{ frameSent }]).run();
  return hellos.at(-1) as (typeof hellos)[number];
}

/** The follower reports this log. Returns a function with which the leader votes for another log. */
function reports(r: FinishedRun, reach: object): (lastIndex: number) => void {
  const { route, hello } = helloOf(r);
  const clusterInfo = { ...hello.clusterInfo, founding: r.leader.host?.status().founding, reach };
  const frame = concat(encodeHello(new RouteBytes(route), { ...hello, clusterInfo } as never));
  r.event("raftChanged", r.leader.raft)
    .event("frameSent", r.leader.name, "control", frame, null)
    .event("noticed", {
      what: "peer-link-up",
      facts: { peer: route.from, instance: hello.instanceId },
    });
  return (lastIndex) => {
    const vote = { term: 100 + lastIndex, preVote: false };
    r.event("frameTaken", route.from, { kind: "vote-request", ...vote, lastIndex, lastTerm: 1 });
    r.sends({ kind: "vote-reply", ...vote, granted: true });
  };
}

mustFail(() => new ReportedLogs(), {
  "reports-heeded": (r) => {
    const voteFor = reports(r, { commitIndex: 4, lastIndex: 5, lastTerm: 1 });
    voteFor(5);
    expect(r.found).toEqual([]);
    voteFor(4);
  },
});

// The end of a reported log counts only for a while, and its commit index for ever.
mustFail(() => new ReportedLogs(), {
  "reports-heeded": (r) => {
    const voteFor = reports(r, { commitIndex: 4, lastIndex: 5, lastTerm: 1 });
    r.set(r.stage, { now: r.stage.now + 60e6 });
    voteFor(4);
    expect(r.found).toEqual([]);
    voteFor(3);
  },
});

mustFail((truth) => new TransactionTimeouts(truth), {
  "transaction-stays": (r) => {
    const commit = (change: object, afterMs = 0) => {
      r.control("transaction", { change: { id: "t", ...change } });
      const { lastIndex } = r.truth.committed;
      r.set(r.stage, { now: r.stage.now + 1000 * afterMs });
      r.event("raftChanged", { lastIndex, commitIndex: lastIndex }).event("atEnd");
    };
    commit({ kind: "init", newProducerId: 7, timeoutMs: 1000 });
    commit({ kind: "add", partitions: [1] });
    commit({ kind: "timeout" }, 900);
    expect(r.found).toEqual([]);
    commit({ kind: "add", partitions: [1] });
    commit({ kind: "timeout" }, 800);
  },
});

const checkpoints = (...indexes: number[]) => indexes.map((at) => checkpointFile(at as LogIndex));

const DAYS = 5 * 86_400_000;
const SETTING = { changes: { "transactional-id-expiry-ms": DAYS } };

mustFail((truth) => new GivenSettingsHold(truth), {
  "settings-agreed": (r) => {
    r.set(r.stage, { plan: { ...PLAN, givenMs: [DAYS, DAYS, DAYS] } });
    r.control("settings", SETTING).event("atEnd");
    expect(r.found).toEqual([]);
    r.set(r.stage.plan, { givenMs: [DAYS, null, DAYS] }).event("atEnd");
  },
});

mustFail((truth) => new GivenSettingsHold(truth), {
  "settings-agreed": (r) => {
    const options = { ...PLAN.options };
    r.set(r.stage, { plan: { ...PLAN, options, givenMs: [DAYS, DAYS, DAYS] } });
  },
});

mustFail((truth) => new GivenSettingsHold(truth), {
  "settings-agreed": (r) => {
    const set = (ms: number) => {
      r.set(r.stage, { plan: { ...PLAN, givenMs: [DAYS, ms, DAYS] } });
      r.control("settings", { changes: { "transactional-id-expiry-ms": ms } }).event("atEnd");
    };
    // One voter may raise the value, but not lower it again.
    set(4 * DAYS);
    expect(r.found).toEqual([]);
    set(3 * DAYS);
  },
});

mustFail((truth) => new SecondCheckpoint(truth), {
  "second-checkpoint": (r) => {
    const committed = { ...r.truth.safety.memberships.committed, voters: [r.leader.raft?.self] };
    const alone = { safety: { memberships: { committed } }, members: [r.leader] };
    const checker = new SecondCheckpoint(alone as never);
    const log = { ...r.leader.host?.log(), startIndex: 6 };
    r.watch(checker);
    r.set(r.leader.host, { log: () => log }).set(r.leader.disk, { files: checkpoints(5, 6) });
    expect(checker.outstanding()).toBeNull();
    r.set(r.leader.disk, { files: checkpoints(4, 6) });
  },
});

test("each act that cannot be undone names the properties that check it", () => {
  const readme = readFileSync("src/core/node/README.md", "utf8");
  const [, table = ""] = readme.split("## Acts that cannot be undone");
  const rows = table.split("\n").filter((line) => line.startsWith("| "));
  expect(rows.length).toBeGreaterThan(10);
  for (const row of rows.slice(1)) {
    const cell = row.split("|").at(-2) ?? "";
    const named = [...cell.matchAll(/`(.+?)`/g)].map(([, name]) => name as string);
    expect(named, row).not.toEqual([]);
    for (const name of named) {
      if (name.startsWith("test/")) expect(readFileSync(name, "utf8")).toContain("fc.assert");
      else expect(PROPERTIES).toHaveProperty(name);
    }
  }
});
