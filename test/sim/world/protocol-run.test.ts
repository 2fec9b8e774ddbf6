// What processes of other protocols can rely on: their disk, their clock, and clear errors.

import { expect, test } from "vitest";
import { simulate } from "../../../sim/commands/simulate.ts";
import { planOf } from "../../../sim/plan/plan.ts";
import type {
  Process,
  ProcessEvent,
  ProcessOutput,
  Protocol,
} from "../../../sim/tools/protocol/protocol.ts";
import { runProtocol } from "../../../sim/tools/protocol/protocol-run.ts";
import { decodeValues, encodeValue } from "../../../sim/tools/protocol/stored-values.ts";
import { concat } from "../../../src/core/base/encoding/bytes.ts";
import { watchWarnings } from "../app/helpers.ts";

type Event = ProcessEvent;
type Output = ProcessOutput;

function protocolOf(step: Process["step"], deadline: number | null = null): Protocol {
  return {
    processes: 2,
    process: () => ({ step, deadline }),
    request: (nth) => ({ to: "n0", request: nth }),
    invariant: () => null,
  };
}

const plan = planOf({
  format: 1,
  seed: "a",
  nodes: 2,
  operations: [{ kind: "append", client: 0, atMs: 100, times: 5, everyMs: 100 }],
  mishaps: [{ kind: "crash", node: 0, how: "power", effect: null, atMs: 800, downMs: 100 }],
  healAtMs: 2000,
});

test("a synced value survives a power loss, and the next life starts with it", () => {
  const starts: unknown[] = [];
  const step = (_now: number, event: Event): Output[] => {
    if (event.kind === "start" && event.name === "n0") starts.push(event.stored.get("last"));
    if (event.kind !== "request") return [];
    return [
      { kind: "write", key: "last", value: event.request },
      { kind: "sync", id: event.id },
    ];
  };
  expect(runProtocol(protocolOf(step), plan).verdict).toBe("pass");
  expect(starts).toEqual([undefined, 4]);
});

test("a deadline comes once, and not before its time", () => {
  const rung: string[] = [];
  let now = 0;
  const process = (name: string): Process => ({
    deadline: null as number | null,
    step(at, { kind }) {
      if (kind === "start") Object.assign(this, { deadline: at + 500 });
      if (kind === "deadline") {
        rung.push(name);
        now = at - (this.deadline ?? 0);
      }
      return [];
    },
  });
  const calm = { ...plan, mishaps: [], operations: [] };
  runProtocol({ ...protocolOf(() => []), process }, calm);
  expect(rung.sort()).toEqual(["n0", "n1"]);
  expect(now).toBeGreaterThanOrEqual(0);
});

test("a process that throws ends the run, and is named", () => {
  const step = (_now: number, { kind }: Event): Output[] => {
    if (kind === "request") throw new Error("no idea");
    return [];
  };
  const { verdict, violation } = runProtocol(protocolOf(step), plan);
  expect(verdict).toBe("crash");
  expect(violation?.what).toBe("n0 threw Error: no idea");
});

test("values that follow a torn one are not read, nor those of an earlier life behind the end", () => {
  const frames = [1, 2, 3].map((value) => encodeValue(1, "key", value));
  const [first = new Uint8Array(), second = new Uint8Array()] = frames;
  const torn = concat(frames);
  torn[first.length + 9] = 0;
  expect(decodeValues(torn)).toEqual({ values: new Map([["key", 1]]), end: first.length });
  // The next life writes on, and what it writes is as long as the torn value was.
  torn.set(encodeValue(2, "key", 4), first.length);
  const { values, end } = decodeValues(torn);
  expect(values.get("key")).toBe(4);
  expect(end).toBe(first.length + second.length);
});

test("a protocol needs no clients, and its invariant remembers within one run only", () => {
  let beginnings = 0;
  const protocol: Protocol = {
    processes: 2,
    process: () => ({ step: () => [] }),
    invariant({ memory }) {
      if (memory.size === 0) beginnings++;
      memory.set("seen", true);
      return null;
    },
  };
  for (const _ of [1, 2])
    expect(runProtocol(protocol, plan)).toMatchObject({ verdict: "pass", calls: [] });
  expect(beginnings).toBe(2);
});

test("a written plan whose crash waits for a write that never comes proves nothing", () => {
  const warnings = watchWarnings();
  const effect = { of: "write-at", edge: "after", nth: 1 };
  const waiting = planOf({ ...plan, mishaps: [{ ...plan.mishaps[0], atMs: 200, effect }] });
  const idle = protocolOf(() => []);
  const misspelt = { ...idle, atend: () => "missing" };
  expect(() => runProtocol(misspelt, waiting)).toThrow('no option "atend"');
  expect(runProtocol(idle, waiting)).toMatchObject({ verdict: "unknown", missed: waiting.mishaps });
  expect(warnings()).toMatch(/has not struck/);
  const writing = protocolOf(() => [{ kind: "write", key: "a", value: 1 }]);
  expect(runProtocol(writing, waiting)).toMatchObject({ verdict: "pass", missed: [] });
});

test("a misspelt output ends the run", () => {
  const { violation } = runProtocol(
    protocolOf(() => [{ kind: "reply" } as never]),
    plan,
  );
  expect(violation?.what).toContain('the kind "reply"');
});

test("a search says when the processes did nothing, or answered nothing", async () => {
  const lines: string[] = [];
  const search = (protocol: Protocol) =>
    simulate(protocol, ["--seeds", "3"], (line) => lines.push(line));
  const { request: _, ...unasked } = protocolOf(() => []);
  const mute: Protocol = {
    ...protocolOf(() => []),
    invariant: ({ calls }) => (calls.some(({ answer }) => answer === "no") ? "refused" : null),
  };
  expect([await search(unasked), await search(mute)]).toEqual([4, 0]);
  expect(lines.join("\n")).toMatch(/^UNKNOWN .*\nwarning: no request was answered.*\nPASS/);
});
