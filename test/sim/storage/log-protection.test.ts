// How a cluster protects its logs. The leader's digests find entries that are wrong on one node and
// have valid checksums. Scrubbing finds corruption in sealed segments before a client reads it. A
// leader hands over if its disk is full, or if it cannot send its base checkpoint to a follower. A
// full disk is trimmed and serves again.

import { describe, expect, test } from "vitest";
import { scanStore } from "../../../sim/checks/disk/scanned-store.ts";
import type { ShortAnswer, ShortRequest } from "../../../sim/cluster/requests.ts";
import type { Computer, Observer, Stage } from "../../../sim/observe/observer.ts";
import { type PlanDraft, planOf } from "../../../sim/plan/plan.ts";
import { type RunReport, runPlan } from "../../../sim/run.ts";
import type { SimDisk } from "../../../sim/world/sim-disk.ts";
import { World } from "../../../sim/world.ts";
import { freeze } from "../../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../../src/core/base/encoding/crc32c.ts";
import type { Instant, NodeId, Offset, RequestId, WallMs } from "../../../src/core/base/ids.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import { FRAME_HEADER_BYTES } from "../../../src/core/entries/entry.ts";
import { baseOfStore } from "../../../src/core/log/format/file-names.ts";
import { sealFrame } from "../../../src/core/log/format/frame.ts";
import type { LogStatus } from "../../../src/core/log/protocol.ts";
import type { Stopped } from "../../../src/core/node/protocol.ts";
import { situation, trySeeds } from "../../seeds.ts";

const APPENDS: PlanDraft["operations"] = [
  { kind: "append", client: 0, atMs: 600, times: 200, everyMs: 20, records: 3, bytes: 200 },
  { kind: "append", client: 1, atMs: 610, times: 200, everyMs: 20, records: 2, bytes: 300 },
];

function planWith(outcome: Partial<PlanDraft> & { readonly seed: string }) {
  const { options, ...rest } = outcome;
  return planOf({
    format: 1,
    nodes: 3,
    mishaps: [],
    options: { segmentBytesMax: 8192, preallocateBytes: 2048, cacheBytesMax: 4096, ...options },
    operations: APPENDS,
    healAtMs: 5000,
    ...rest,
  });
}

/** An entry of the active store with one bit of its body wrong and all sums right. */
function forge(disk: SimDisk): void {
  const image = disk.durableImage();
  const stores = [...image.keys()].filter((file) => baseOfStore(file) !== null);
  const store = stores.sort().at(-1) ?? "";
  const scanned = scanStore(freeze(image.get(store) ?? new Uint8Array()))?.entries ?? [];
  const found = scanned.find(({ entry: { kind } }) => kind === "records");
  if (found === undefined) throw new Error("nothing to forge");
  const { entry, position } = found;
  const frame = Uint8Array.from(entry.frame);
  frame[frame.length - 1] = (frame.at(-1) ?? 0) ^ 1;
  const bodyCrc = crc32c(frame, 0, FRAME_HEADER_BYTES);
  disk.forge(store, position, sealFrame({ ...entry, bodyCrc }, frame));
}

/** Forges an entry of n2 when it crashes, and sees who stops by itself. */
class Forger implements Observer {
  forged = 0;
  readonly stopped: string[] = [];
  stoppedAt = 0;
  wasLeader = false;
  doubtedAt = 0;
  #stage: Stage | null = null;

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  nodeCrashed({ name, disk }: Computer): void {
    if (name !== "n2") return;
    this.forged++;
    forge(disk as SimDisk);
  }

  noticed({ name, raft }: Computer, { what }: Notice): void {
    if (what !== "log-differs") return;
    this.doubtedAt ||= this.#stage?.now ?? 0;
    if (name === "n2") this.wasLeader = raft?.role === "leader";
  }

  nodeStopped({ name }: Computer, how: Stopped): void {
    if (how.kind === "clean") return;
    this.stopped.push(`${name}: ${how.why}`);
    this.stoppedAt ||= this.#stage?.now ?? 0;
  }
}

describe("an entry that differs on one node, with valid checksums", () => {
  const crash = { kind: "crash", node: 2, how: "power", atMs: 1000, downMs: 100 } as const;
  const lead = { kind: "transfer", client: 2, atMs: 1900, to: 2 } as const;
  const long = { segmentBytesMax: 131_072 };
  const operations = [...(APPENDS ?? []), lead];

  function forging(outcome: Parameters<typeof planWith>[0]): Forger {
    const forger = new Forger();
    const report = runPlan(planWith(outcome), [forger]);
    expect([report.verdict, report.violation]).toEqual(["pass", null]);
    expect(forger.forged).toBe(1);
    const [first] = forger.stopped;
    expect(first).toMatch(/^n2: .*\.store at byte 0/);
    expect(first).toContain("differ");
    expect(forger.stopped.filter((who) => !who.startsWith("n2: "))).toEqual([]);
    return forger;
  }

  test("is found by the leader's digest, and the node refuses to continue", () => {
    expect(forging({ seed: "forged", mishaps: [crash] }).wasLeader).toBe(false);
  });

  test("stops only the leader, if it is on the leader", () =>
    trySeeds("forged leader", (seed) => {
      const forger = forging({ seed, mishaps: [crash], operations, options: long });
      situation(() => expect(forger.wasLeader).toBe(true));
    }));

  test("stops no node before a majority shows which one is right", () =>
    trySeeds("forged leader", (seed) => {
      const away = { kind: "crash", node: 1, how: "process", atMs: 2200, downMs: 1500 } as const;
      const forger = forging({ seed, mishaps: [crash, away], operations, options: long });
      situation(() => {
        expect(forger.wasLeader).toBe(true);
        expect(forger.doubtedAt).toBeGreaterThan(2_200_000);
        expect(forger.doubtedAt).toBeLessThan(3_700_000);
      });
      expect(forger.stoppedAt).toBeGreaterThan(3_700_000);
    }));

  test("is not reported where there is none, after crashes, new segments and other leaders", () => {
    const mishaps = [1200, 2000, 2900, 3800].map((atMs, at) => {
      const node = at % 2 === 0 ? ("leader" as const) : at % 3;
      const how = at % 2 === 0 ? ("power" as const) : ("process" as const);
      return { kind: "crash", node, how, atMs, downMs: 200 } as const;
    });
    const world = new World(planWith({ seed: "honest", mishaps }), []);
    expect(world.run()).toEqual({ kind: "pass" });
    const digests = world.nodes.map(({ host }) => host?.status().disk.digests);
    expect(Math.min(...digests.map((counts) => counts?.checked ?? 0))).toBeGreaterThan(3);
    // What a node made no digest of in this life it has read again.
    expect(digests.map((counts) => counts?.unchecked)).toEqual([0, 0, 0]);
  });
});

/** Of one node: whether a read of a client's ever met the damage, and when it stopped. */
class Rot implements Observer {
  damagedReads = 0;
  rottedAt = 0;
  stoppedAt = 0;
  scrubbed: LogStatus["scrub"] | null = null;
  #stage: Stage | null = null;

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  bitsRotted(): void {
    this.rottedAt ||= this.#stage?.now ?? 0;
  }

  answered(_: Computer, answer: ShortAnswer): void {
    if (answer.kind === "fault" && answer.fault.code === "damaged") this.damagedReads++;
  }

  nodeStopped({ host }: Computer): void {
    this.stoppedAt ||= this.#stage?.now ?? 0;
    this.scrubbed ??= host?.log().scrub ?? null;
  }
}

describe("corruption in sealed segments", () => {
  const rot = { kind: "bit-rot", node: 1, file: "store", bits: 40, atMs: 2500 } as const;

  function rotting(scrubBytesPerSecond: number): [RunReport, Rot] {
    const observer = new Rot();
    const options = { scrubBytesPerSecond, scrubEveryMs: 500 };
    const plan = planWith({ seed: "rotting", options, mishaps: [rot] });
    return [runPlan(plan, [observer]), observer];
  }

  test("is found by scrubbing before a client reads it, and the node stops", () => {
    const [report, seen] = rotting(400_000);
    expect([report.verdict, report.violation]).toEqual(["pass", null]);
    expect(seen.damagedReads).toBe(0);
    expect(seen.stoppedAt).toBeGreaterThan(seen.rottedAt);
    expect(seen.stoppedAt - seen.rottedAt).toBeLessThan(2_000_000);
    expect(seen.scrubbed?.bytes).toBeGreaterThan(8192);
  });

  test("is not found without scrubbing while no client reads", () => {
    const [, seen] = rotting(0);
    expect(seen.rottedAt).toBeGreaterThan(0);
    expect(seen.stoppedAt === 0 || seen.stoppedAt > 5_000_000).toBe(true);
  });
});

/** Counts what appenders are told, and who led. */
class Appending implements Observer {
  readonly acked: Instant[] = [];
  diskFull = 0;
  readonly leaders: NodeId[] = [];
  handovers = 0;
  #stage: Stage | null = null;

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  answered(_: Computer, answer: ShortAnswer): void {
    if (answer.kind === "appended" && this.#stage !== null) this.acked.push(this.#stage.now);
    if (answer.kind === "fault" && answer.fault.code === "disk-full") this.diskFull++;
  }

  afterTurn({ name, raft }: Computer): void {
    if (raft?.role === "leader" && this.leaders.at(-1) !== name) this.leaders.push(name);
  }

  ackedWithin(fromMs: number, toMs: number): number {
    return this.acked.filter((at) => at >= fromMs * 1000 && at < toMs * 1000).length;
  }
}

describe("a leader whose disk is full", () => {
  test("hands over, and the cluster continues without refusing a client", () => {
    const observer = new Appending();
    const full = {
      kind: "disk-error",
      node: "leader",
      error: "full",
      failPerMille: 1000,
      atMs: 1500,
      forMs: 3000,
      restartMs: 100,
    } as const;
    const report = runPlan(planWith({ seed: "full leader", mishaps: [full] }), [observer]);
    expect([report.verdict, report.violation]).toEqual(["pass", null]);
    expect(observer.leaders).toHaveLength(2);
    expect(observer.diskFull).toBe(0);
    for (let ms = 1500; ms < 4500; ms += 500) {
      expect(observer.ackedWithin(ms, ms + 500)).toBeGreaterThan(20);
    }
  });
});

test("a leader with a corrupt base checkpoint hands over to a member that can send its own (seed 90013)", () => {
  const mishaps: PlanDraft["mishaps"] = [
    { kind: "crash", node: 2, how: "power", atMs: 900, downMs: 2600 },
    { kind: "bit-rot", node: "leader", file: "checkpoint", bits: 64, atMs: 2800 },
  ];
  const operations: PlanDraft["operations"] = [
    { kind: "append", client: 0, atMs: 500, times: 250, everyMs: 16, records: 2, bytes: 200 },
    { kind: "trim", client: 1, atMs: 1000, times: 12, everyMs: 100, keep: 40 },
  ];
  const observer = new Appending();
  const plan = planWith({ seed: "leader-with-a-rotten-base", mishaps, operations });
  const options = { ...plan.options, segmentBytesMax: 4096 };
  const report = runPlan({ ...plan, options }, [observer]);
  expect([report.verdict, report.violation]).toEqual(["pass", null]);
  expect(observer.leaders).toHaveLength(2);
  expect(report.counts.rottenBits).toBe(64);
});

/** Asks whoever leads to trim all but the last records, from an instant on, once a second. */
class Trimmer implements Observer {
  readonly rooms = new Set<string>();
  #stage: Stage | null = null;
  #nextAt = 3_000_000;
  #asked = 0;

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  afterTurn({ host, raft }: Computer): void {
    if (host === null || this.#stage === null) return;
    const { endOffset, disk } = host.status();
    this.rooms.add(disk.room);
    if (raft?.role !== "leader" || this.#stage.now < this.#nextAt) return;
    this.#nextAt = this.#stage.now + 1_000_000;
    const startOffset = Math.max(0, endOffset - 40) as Offset;
    const draft = controlDraft({ kind: "trim", startOffset }, 0 as WallMs);
    const requestId = (1_000_000 + this.#asked++) as RequestId;
    const request: ShortRequest = { kind: "append", requestId, draft, expectedEndOffset: null };
    host.offer(request);
  }
}

test.each([
  ["everywhere", 3, 2048, 116_000],
  ["in a cluster of one", 1, 8192, 101_000],
  ["in a cluster of one whose next segment has no room for zeros ahead", 1, 8192, 111_000],
])("disks that are full %s are trimmed and serve again", (_, nodes, ahead, capacityBytes) => {
  const [observer, trimmer] = [new Appending(), new Trimmer()];
  // The disks do not report their free space, so records fill them to the last byte.
  const options = { preallocateBytes: ahead, indexEntriesMax: 64, workBytes: null };
  const plan = planWith({ seed: "small disks", nodes, disk: { capacityBytes }, options });
  const world = new World(plan, [observer, trimmer]);
  expect(world.run()).toEqual({ kind: "pass" });
  expect(trimmer.rooms.has("full")).toBe(true);
  expect(observer.diskFull).toBeGreaterThan(0);
  expect(observer.ackedWithin(2800, 3000)).toBe(0);
  expect(observer.ackedWithin(3000, 5000)).toBeGreaterThan(20);
  for (const { host } of world.nodes) {
    expect(host?.status().startOffset).toBeGreaterThan(0);
    expect(host?.status().disk.room).toBe("plenty");
  }
});

test("a trim that frees too little on the only disk is followed by another (seed 1300021)", () => {
  const plan = planOf({
    format: 1,
    seed: "1300021",
    nodes: 1,
    // An index is longer than its segment: what a trim frees is soon written again.
    options: {
      electionTimeoutMinMs: 300,
      electionTimeoutMaxMs: 900,
      segmentBytesMax: 4096,
      mailboxEventsMax: 16,
      turnEventsMax: 8,
    },
    network: { delayMinMicros: 1000, delayMeanMicros: 5000, clientLatePerMille: 15 },
    operations: [
      { kind: "append", client: 3, atMs: 300, times: 3, bytes: 16 },
      { kind: "append-stream", client: 255, atMs: 467, batches: 256 },
    ],
    mishaps: [
      { kind: "crash-at-moment", moment: "segment-roll", how: "process", atMs: 467, downMs: 2834 },
      { kind: "disk-filled", node: 0, roomBytes: 0, atMs: 4582 },
    ],
    healAtMs: 5147,
    settleMs: 10_000,
  });
  const report = runPlan(plan);
  expect([report.verdict, report.violation]).toEqual(["pass", null]);
  expect(report.marks["log-trimmed"]).toBeGreaterThan(1);
});

test("a trim is refused, and does not wait for ever, if the only disk has no reserve", () => {
  const disk = { capacityBytes: 24_000 };
  const world = new World(planWith({ seed: "tiny disk", nodes: 1, disk }), [new Trimmer()]);
  expect(world.run()).toMatchObject({ kind: "liveness" });
  const status = world.nodes[0]?.host?.status();
  expect(status?.disk).toMatchObject({ room: "full", isReserved: false });
  // At most the append that met the full disk; sixty trims were asked for since.
  expect((status?.lastIndex ?? 0) - (status?.durableIndex ?? 0)).toBeLessThanOrEqual(1);
});

/** Whether a node served again, in its second life, before an instant. */
class SecondLife implements Observer {
  servedAt = Number.POSITIVE_INFINITY;
  #stage: Stage | null = null;

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  afterTurn({ life, host }: Computer): void {
    if (life < 2 || host?.status().state !== "serving" || this.#stage === null) return;
    this.servedAt = Math.min(this.servedAt, this.#stage.now);
  }
}

test("a node that is killed on a full disk starts again while the disk is full", () => {
  const observer = new SecondLife();
  const full = {
    kind: "disk-error",
    node: 1,
    error: "full",
    failPerMille: 1000,
    atMs: 1500,
    forMs: 2500,
    restartMs: 100,
  } as const;
  const crash = { kind: "crash", node: 1, how: "process", atMs: 2500, downMs: 200 } as const;
  const report = runPlan(planWith({ seed: "full follower", mishaps: [full, crash] }), [observer]);
  expect([report.verdict, report.violation]).toEqual(["pass", null]);
  expect(observer.servedAt).toBeLessThan(4_000_000);
});

test("a leader whose peer needs an entry that it is just recovering keeps leading", async () => {
  // n1 comes back and needs what rotted here; n3, which learns, has it, and n2 cannot be heard.
  const plan = planWith({
    seed: "hole filled 0",
    nodes: 4,
    founders: 3,
    options: { segmentBytesMax: 16_384, appendBytesMax: 4096 },
    operations: [
      { kind: "add-member", client: 201, atMs: 1200, node: 3 },
      { kind: "transfer", client: 202, atMs: 1700, to: 0 },
      { kind: "append", client: 0, atMs: 1000, times: 120, everyMs: 25, bytes: 1500 },
    ],
    mishaps: [
      { kind: "crash", node: 1, how: "process", atMs: 2000, downMs: 1500 },
      { kind: "bit-rot", node: "leader", file: "records", bits: 1, atMs: 3400 },
      { kind: "partition", side: [2], atMs: 3450, forMs: 1500 },
    ],
    healAtMs: 5200,
  });
  // The seed decides which entry rots, and n1 needs only some of them.
  await trySeeds(plan.seed, (seed) => {
    const said: string[] = [];
    const { violation } = runPlan({ ...plan, seed }, [
      { noticed: (_, { what }) => void said.push(what) },
    ]);
    expect(violation).toBeNull();
    situation(() => expect(said).toContain("replication-read-failed"));
    expect(said).toContain("holes-filled");
    expect(said).not.toContain("hands-over");
  });
});
