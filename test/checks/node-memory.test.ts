// The checkers that look into a node. Each case runs a calm plan, and shows them one wrong value.
import { expect, test } from "vitest";
import { CountingMachines } from "../../sim/checks/counting-machine.ts";
import { MemoryWatch } from "../../sim/checks/node-memory.ts";
import type { Computer, Stage } from "../../sim/observe/observer.ts";
import { planOf } from "../../sim/plan/plan.ts";
import { runPlan } from "../../sim/run.ts";
import { freeze } from "../../src/base/bytes.ts";
import type { EntryHead } from "../../src/base/entry.ts";
import type { NodeId } from "../../src/base/ids.ts";
import type { NodeMemory } from "../../src/node/memory.ts";

const PLAN = planOf({
  ...{ format: 1, seed: "1", nodes: 3, hasMachine: true, healAtMs: 2000, mishaps: [] },
  operations: [{ kind: "append", client: 0, atMs: 500, times: 5, everyMs: 50 }],
});

/** The properties that the first node violates if its memory is changed so, and it has no files. */
function violated(change: (memory: NodeMemory) => object): string[] {
  let stage: Stage | undefined;
  const attach = (own: Stage) => {
    stage = own;
  };
  expect(runPlan(PLAN, [{ attach }]).violation).toBeNull();
  const { name, host, disk } = (stage as Stage).nodes[0] as Computer;
  const memory = host?.memory() as NodeMemory;
  const changed = { memory: () => ({ ...memory, ...change(memory) }) };
  const own = { ...changed, mail: () => host?.mail(), log: () => host?.log() };
  const found: string[] = [];
  const watch = new MemoryWatch(PLAN, ({ property }) => void found.push(property));
  const node = { name, place: 0, host: own, disk } as unknown as Computer;
  watch.look(node, { file: () => null, noted: null });
  return found;
}

test("a state that ends elsewhere than its log is found", () => {
  expect(violated(({ end }) => ({ end: { ...end, index: 1 } }))[0]).toBe("memory-agrees");
});

test("a lock that is held while the disk is idle is found", () => {
  expect(violated(({ log }) => ({ log: { ...log, work: { lock: true } } }))).toEqual(["work-ends"]);
});

test("a state machine that stays behind is found", () => {
  expect(violated(() => ({ appliedIndex: 1 }))).toEqual(["work-ends"]);
});

test("files that a node remembers and its disk lacks are found", () => {
  expect(violated(() => ({}))).toEqual(["memory-true"]);
});

test.each([
  [0, []],
  [1, ["machine-fed"]],
])("a new machine that gets offset %i violates %j", (offset, expected) => {
  const found: string[] = [];
  const machines = new CountingMachines();
  const report: Stage["report"] = ({ property }) => void found.push(property);
  machines.attach({ report } as Stage);
  const head = { index: 2, offset, count: 1, bodyCrc: 0 } as EntryHead;
  machines.make("n0" as NodeId).apply(head, freeze(new Uint8Array(0)));
  machines.afterTurn({ name: "n0", raft: null } as Computer);
  expect(found).toEqual(expected);
});

test("a reserve that nothing creates again is found", () => {
  const space = { hasWaiters: false, lacksReserve: true, wantsReserve: true };
  expect(violated(({ log }) => ({ log: { ...log, space } }))[0]).toBe("work-ends");
});
