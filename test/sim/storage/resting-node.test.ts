// One node with the durations of production lives for weeks on a machine that is mostly off or asleep.
// Its background work must be done all the same, and a wrong clock must delete nothing early.

import { describe, expect, test } from "vitest";
import { readPartition } from "../../../sim/fuzzers/salvage/audit.ts";
import { drawOptions, SoleNode } from "../../../sim/fuzzers/salvage/sole-node.ts";
import { appendOf } from "../../../sim/fuzzers/salvage/workload.ts";
import { millis } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";
import { TOPIC_SETTINGS } from "../../../src/core/entries/topics.ts";

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];

class Machine {
  readonly #prng = new Prng("resting node");
  readonly #options;
  readonly #begunMs;
  node: SoleNode;

  constructor(options = {}) {
    // Timers that run more often than a round of archiving would be most of the cost.
    const timers = {
      heartbeatInterval: millis(10_000),
      electionTimeoutMin: millis(20_000),
      electionTimeoutMax: millis(25_000),
    };
    const usual = { cleanAfter: undefined, logSizes: undefined, segmentBytesMax: 16_384 };
    this.#options = { ...drawOptions(this.#prng), ...timers, ...usual, ...options } as never;
    this.node = new SoleNode(this.#prng, this.#options);
    this.#begunMs = this.node.now;
  }

  get day() {
    return (this.node.now - this.#begunMs) / DAY;
  }

  /** The first hour passes turn by turn, and the others in steps. */
  run(hours: number) {
    this.node.wait(millis(Math.min(hours, 1) * HOUR));
    for (let left = 2 * (hours - 1); left > 0; left--) {
      this.node.skip(millis(30 * MINUTE - 3000));
      this.node.wait(millis(3000));
    }
  }

  off(ms: number) {
    const image = this.node.stop("clean");
    const prng = this.#prng.fork(`${this.node.now}`);
    this.node = new SoleNode(prng, this.#options, image, this.node.now + ms);
    return image;
  }

  asleep(ms: number) {
    this.node.stepWall(ms);
  }

  control(control: object, topic?: string) {
    const draft = controlDraft(control as never, this.node.now);
    this.node.get("appended", appendOf(draft, placeOf(topic)));
  }

  create(name: string, settings: object) {
    const change = {
      kind: "create",
      name,
      partitions: 1,
      settings: { ...TOPIC_SETTINGS, ...settings },
    };
    this.control({ kind: "topic", change });
  }

  append(topic: string | undefined, value: string, key = "key") {
    const draft = draftOf([{ key: Buffer.from(key), value: Buffer.from(value) }], this.node.now);
    this.node.get("appended", appendOf(draft, placeOf(topic)));
  }

  read(name: string) {
    return readPartition(this.node, { place: placeOf(name) } as never).records;
  }

  /** Stops the node for a moment. */
  hasOnDisk(text: string) {
    return [...this.off(0).values()].some((bytes) => Buffer.from(bytes).includes(text));
  }
}

const placeOf = (name?: string) => (name === undefined ? undefined : { name, partition: 0 });

/** Each lives through one day, or one Friday with its weekend. */
const SCHEDULES: Record<string, (machine: Machine, workday: number) => void> = {
  "is off at weekends"(machine, workday) {
    machine.run(workday % 5 === 4 ? 8 : 24);
    if (workday % 5 === 4) machine.off(64 * HOUR);
  },
  "sleeps at night and at weekends"(machine, workday) {
    machine.run(8);
    machine.asleep((workday % 5 === 4 ? 64 : 16) * HOUR);
  },
  "runs for an hour a day"(machine) {
    machine.run(1);
    machine.off(23 * HOUR);
  },
};

/** Returns the day on which the condition first holds, shortly after the day's start. */
function liveUntil(machine: Machine, schedule: string, isDone: () => boolean, daily = () => {}) {
  for (let workday = 0; machine.day < 150; workday++) {
    daily();
    SCHEDULES[schedule]?.(machine, workday);
    machine.node.wait(millis(5000));
    if (isDone()) return Math.round(machine.day);
  }
  return Infinity;
}

describe.each(Object.keys(SCHEDULES))("on a machine that %s", (schedule) => {
  test.each(["with", "without"])("retention deletes %s new records", (has) => {
    const machine = new Machine();
    machine.create("orders", { retentionMs: 7 * DAY });
    machine.append("orders", "the first record");
    const daily = () => void (has === "with" && machine.append("orders", "later"));
    const isGone = () => machine.read("orders")[0]?.offset !== 0;
    const day = liveUntil(machine, schedule, isGone, daily);
    expect(day).toBeGreaterThanOrEqual(7);
    // At most two weekends do not count.
    expect(day).toBeLessThanOrEqual(schedule === "runs for an hour a day" ? 8 : 14);
    const leavesDisk = liveUntil(machine, schedule, () => !machine.hasOnDisk("the first record"));
    expect(leavesDisk).toBeLessThanOrEqual(day + 4);
  });

  test("compaction removes a replaced value, and its tombstone after a day or two of uptime", () => {
    const machine = new Machine();
    machine.create("prices", { cleanup: "compact" });
    for (const [key, value] of [
      ["pear", "1"],
      ["pear", ""],
      ["plum", "2"],
    ] as const)
      machine.append("prices", value, key);
    const offsets = () => machine.read("prices").map(({ offset }) => offset);
    expect(liveUntil(machine, schedule, () => !offsets().includes(0))).toBe(1);
    expect(offsets()).toEqual([1, 2]);
    const day = liveUntil(machine, schedule, () => !offsets().includes(1));
    const isShort = schedule === "runs for an hour a day";
    expect(day).toBeGreaterThanOrEqual(isShort ? 24 : 2);
    expect(day).toBeLessThanOrEqual(isShort ? 60 : 9);
    expect(offsets()).toEqual([2]);
  });

  test("small batches are packed", () => {
    const machine = new Machine();
    machine.create("clicks", {});
    for (let nth = 0; nth < 600; nth++) machine.append("clicks", `click ${nth}`);
    const { storeBytes } = machine.node.status.disk;
    const isPacked = () => machine.node.status.disk.storeBytes < storeBytes / 2;
    expect(liveUntil(machine, schedule, isPacked, () => machine.run(0.1))).toBeLessThanOrEqual(2);
    expect(machine.read("clicks")).toHaveLength(600);
  });
});

describe("on a machine that runs for an hour a day", () => {
  const SCHEDULE = "runs for an hour a day";

  test("trimmed records of `default` leave the disk", () => {
    const machine = new Machine();
    for (const value of ["the first record", "later"]) machine.append(undefined, value);
    machine.control({ kind: "trim", startOffset: 1 });
    const isGone = () => !machine.hasOnDisk("the first record");
    expect(liveUntil(machine, SCHEDULE, isGone)).toBeLessThanOrEqual(4);
  });

  test("an idle group expires, also when the state cannot list all the nights", () => {
    const machine = new Machine();
    machine.create("orders", {});
    machine.control({ kind: "settings", changes: { "offsets-expiry-ms": 7 * DAY } });
    for (let day = 0; day < 70; day++) {
      machine.append("orders", "early");
      machine.off(DAY);
    }
    const offsets = [{ partition: 1, offset: 0, metadata: "" }];
    machine.control({ kind: "group", change: { kind: "commit", group: "g", by: null, offsets } });
    const groups = () => machine.node.get("groups", { kind: "read-groups", names: null }).groups;
    const day = liveUntil(machine, SCHEDULE, () => groups().length === 0);
    expect(day).toBeGreaterThanOrEqual(70 + 63);
    expect(day).toBeLessThanOrEqual(70 + 70);
  });

  test.each([undefined, "orders"])("scrubbing begins anywhere in a large log of %s", (topic) => {
    const machine = new Machine({ scrubBytesPerSecond: 1, scrubEvery: millis(DAY) });
    if (topic !== undefined) machine.create(topic, { "kafka.compression.type": "uncompressed" });
    for (let nth = 0; nth < 30; nth++) machine.append(topic, "a".repeat(10_000));
    machine.run(0.1);
    // It reads from there to the end, and then the whole log.
    const shares = Array.from({ length: 20 }, () => {
      machine.off(MINUTE);
      machine.run(0.02);
      const { scrub, storeBytes } = machine.node.status.disk;
      expect(scrub.passes).toBe(1);
      return scrub.bytes / storeBytes - 1;
    });
    expect(Math.min(...shares)).toBeGreaterThan(-0.2);
    expect(Math.min(...shares)).toBeLessThan(0.25);
    expect(Math.max(...shares)).toBeGreaterThan(0.7);
  });
});

test("retention also deletes on a machine that runs for an hour a week", () => {
  const machine = new Machine();
  machine.create("orders", { retentionMs: 7 * DAY });
  machine.append("orders", "the first record");
  for (machine.run(1); machine.read("orders").length > 0 && machine.day < 100; machine.run(1))
    machine.off(7 * DAY - HOUR);
  expect(Math.round(machine.day / 7)).toBe(8);
});

test("a node that has seen a long silence pass deletes on time, also after a restart", () => {
  const machine = new Machine();
  machine.create("orders", { retentionMs: 10 * DAY });
  machine.append("orders", "the first record");
  machine.run(9 * 24);
  machine.off(MINUTE);
  machine.run(23);
  expect(machine.read("orders")).toHaveLength(1);
  machine.run(3);
  expect(machine.read("orders")).toHaveLength(0);
});

describe.each(["off", "asleep"] as const)(
  "a clock that is wrong after the machine was %s",
  (how) => {
    test("deletes each record at its true age, through restarts and a second leap", () => {
      const machine = new Machine();
      machine.create("orders", { retentionMs: 3 * DAY });
      const values = () => machine.read("orders").map(({ value }) => value);
      machine.append("orders", "Monday");
      machine.run(48);
      machine.append("orders", "Wednesday");
      machine[how](100 * DAY);
      machine.run(12);
      machine.append("orders", "Wednesday noon");
      machine.off(0);
      machine.run(10);
      expect(values()).toEqual(["Monday", "Wednesday", "Wednesday noon"]);
      machine[how](100 * DAY);
      machine.run(5);
      expect(values()).toEqual(["Wednesday", "Wednesday noon"]);
      machine.off(0);
      machine.run(44);
      expect(values()).toEqual(["Wednesday", "Wednesday noon"]);
      machine.run(5);
      expect(values()).toEqual(["Wednesday noon"]);
    });
  },
);

test("below feature level 3, a wrong clock deletes nothing early either, and weekends end no retention", () => {
  const machine = new Machine();
  machine.create("orders", { retentionMs: 3 * DAY });
  machine.append("orders", "the first record");
  machine.off(100 * DAY);
  machine.append("orders", "later");
  machine.off(0);
  machine.run(48);
  expect(machine.read("orders")).toHaveLength(2);
  const isGone = () => machine.read("orders")[0]?.offset !== 0;
  const daily = () => machine.append("orders", "later");
  expect(liveUntil(machine, "is off at weekends", isGone, daily)).toBeLessThanOrEqual(110);
});
