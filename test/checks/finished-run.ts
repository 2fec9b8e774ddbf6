// A short run without faults, after its end. A test adds events that no correct node would cause.

import { expect, test } from "vitest";
import { GroundTruth } from "../../sim/checks/ground-truth.ts";
import type { Property } from "../../sim/checks/violation.ts";
import type { Computer, Observer, Stage, Violation } from "../../sim/observe/observer.ts";
import { RunObservers } from "../../sim/observe/observers.ts";
import { type Plan, planOf } from "../../sim/plan/plan.ts";
import { World } from "../../sim/world.ts";
import type { PartitionId } from "../../src/core/base/ids.ts";
import type { EntryHead } from "../../src/core/entries/entry.ts";
import type { NodeHost } from "../../src/core/node/ports.ts";
import { entry } from "./cluster.ts";

export const PLAN: Plan = planOf({
  format: 1,
  seed: "1",
  nodes: 3,
  healAtMs: 1000,
  mishaps: [],
  options: {
    segmentBytesMax: 3072,
    scrubBytesPerSecond: 16_000,
    scrubEveryMs: 400,
    clockPatienceMs: 100,
    // The cases need the first segments, so nothing is archived.
    cleanAfterMs: 60_000,
  },
  operations: [
    { kind: "append", client: 0, atMs: 500, times: 6, everyMs: 20, bytes: 1000 },
    { kind: "create-topic", client: 1, atMs: 500, topic: 0, partitions: 1 },
    {
      kind: "topic-append",
      client: 1,
      atMs: 700,
      topic: 0,
      partition: 0,
      times: 14,
      everyMs: 10,
      bytes: 1000,
    },
  ],
});

/** A view of `real` in which the test can overwrite any property. */
function writable<Real extends object>(real: Real): Real {
  const get = (own: Real, key: string): unknown => {
    const value = Reflect.get(key in own ? own : real, key);
    return typeof value === "function" ? value.bind(real) : value;
  };
  return new Proxy({} as Real, { get });
}

/** Tests share a run until one of them changes what is committed, or on the disks. */
let shared: { readonly world: World; readonly truth: GroundTruth } | null = null;

function runToEnd(): NonNullable<typeof shared> {
  const truth = new GroundTruth(PLAN);
  const world = new World(PLAN, [truth]);
  expect(world.run()).toEqual({ kind: "pass" });
  return { world, truth };
}

export class FinishedRun {
  readonly found: string[] = [];
  readonly truth: GroundTruth;
  readonly stage: Stage;
  readonly leader: Computer;
  readonly follower: Computer;
  readonly topic: string;
  #observers = new RunObservers([], 0);

  constructor() {
    shared ??= runToEnd();
    const { world, truth } = shared;
    this.truth = truth;
    const nodes = world.nodes.map((node) =>
      Object.assign(writable(node), {
        disk: writable(node.disk),
        host: writable(node.host as NodeHost),
      }),
    );
    const report = ({ property }: Violation): void => void this.found.push(property);
    this.stage = {
      plan: structuredClone(PLAN),
      now: world.now,
      nodes,
      history: world.history,
      report,
    };
    this.leader = nodes.find(({ raft }) => raft?.role === "leader") as Computer;
    this.follower = nodes.find((node) => node !== this.leader) as Computer;
    this.topic = this.truth.topics.partition(1 as PartitionId)?.topic ?? "";
    this.truth.attach(Object.assign(this.stage, { nodes: [] }));
    Object.assign(this.stage, { nodes });
  }

  watch(checker: Observer): void {
    this.#observers = new RunObservers([checker], 0);
    if (checker === this.truth) {
      shared = null;
      return;
    }
    checker.attach?.(this.stage);
    for (const node of this.stage.nodes) checker.nodeStarted?.(node);
  }

  /** An event of the leader. The facts need only the fields that the checker reads. */
  event(hook: keyof Observer, ...facts: unknown[]): this {
    this.#observers.notify(hook, this.leader, ...(facts as []));
    return this;
  }

  sends(message: object | null, frame: Uint8Array = new Uint8Array(0)): this {
    return this.event("frameSent", this.follower.name, "control", frame, message);
  }

  asks(request: object): this {
    return this.event("offered", { requestId: 1, ...request });
  }

  answers(answer: object): this {
    return this.event("answered", { requestId: 1, ...answer });
  }

  /** Changes the leader's Raft status in a turn. */
  turn(raft: object = {}): this {
    return this.set(this.leader, { raft: { ...this.leader.raft, ...raft } }).event("afterTurn");
  }

  set(target: object | null, values: object): this {
    Object.assign(target ?? {}, values);
    return this;
  }

  repeat(times: number, act: (nth: number) => void): this {
    for (let nth = 0; nth < times; nth++) act(nth);
    return this;
  }

  /** Commits an entry that no node knows of. */
  commit(fields: object): this {
    shared = null;
    const { committed, groups, topics } = this.truth;
    const { index, term, timestamp } = committed.at(committed.lastIndex) as EntryHead;
    const head = entry(index + 1, term, {
      kind: "noop",
      count: 0,
      offset: committed.endOffset,
      timestamp,
      ...fields,
    });
    committed.extend(head, this.leader.name, term);
    groups.follow();
    topics.topicsAt(head.index);
    return this;
  }

  control(kind: string, fields: object): this {
    return this.commit({ kind, control: { kind, ...fields } });
  }

  /** Lets a tenth of a second pass, and notes what the checker still waits for. */
  settle(): void {
    this.set(this.stage, { now: this.stage.now + 100_000 });
    const missing = this.#observers.outstanding();
    if (missing !== null) this.found.push(missing.property);
  }
}

/** A test for each case: the checker accepts the run, and reports the property after the case. */
export function mustFail(
  make: (truth: GroundTruth) => Observer,
  cases: Partial<Record<Property, (run: FinishedRun) => unknown>>,
): void {
  test.each(Object.entries(cases))("%s can fail", (property, violate) => {
    const run = new FinishedRun();
    run.watch(make(run.truth));
    run.settle();
    expect(run.found).toEqual([]);
    violate(run);
    run.settle();
    expect(run.found).toContain(property);
  });
}
