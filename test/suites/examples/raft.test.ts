// The host of bare Raft in examples/raft: with real files and sockets, and in the simulator.

import { expect, onTestFinished, test, vi } from "vitest";
import { CounterHost } from "../../../examples/raft/host.ts";
import { counter } from "../../../examples/raft/simulated.ts";
import { drawProtocolPlan, runProtocol } from "../../../sim/sim.ts";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { cases } from "../../effort.ts";
import { ExampleProcess } from "./example-process.ts";

test("real processes count through kills of all, and add a member by a snapshot", async () => {
  const ids = (await findFreePorts(4)).map(String);
  const voters = ids.slice(0, 3);
  const all = ids.map(
    (id, nth) => new ExampleProcess("raft/server.ts", +id, [id, "log", ...(nth < 3 ? voters : [])]),
  );
  const [first, late] = [all.slice(0, 3), all[3] as ExampleProcess];
  let sum = 0;
  /** Asks each member in turn until one has done it. Only an addition must not be repeated blindly. */
  async function done(request: object): Promise<void> {
    for (let nth = 0; ; nth++) {
      const { error } = await (first[nth % 3] as ExampleProcess).ask("", request);
      if (error === undefined || (error === "unknown" && "add" in request)) return;
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }
  const valueAt = async (server: ExampleProcess) => (await server.ask("", { get: true })).value;

  await Promise.all(first.map((server) => server.start()));
  for (let nth = 0; nth < 20; nth++) await done({ add: 1 });
  await expect
    .poll(async () => (sum = await valueAt(first[0] as ExampleProcess)))
    .toBeGreaterThan(10);
  await Promise.all(first.map((server) => server.kill()));
  await Promise.all(all.map((server) => server.start()));
  await done({ members: { voters, learners: [ids[3]] } });
  await done({
    members: { voters: ids.slice(0, 3).with(0, ids[3] as string), learners: [ids[0]] },
  });
  await expect.poll(() => valueAt(late)).toBeGreaterThanOrEqual(sum);
  await expect(late.ask("", { add: "x" })).rejects.toThrow("400");
});

/** The first failure among some seeds, or null. */
function search(seeds: number) {
  for (let seed = 1; seed <= seeds; seed++) {
    const { violation } = runProtocol(
      counter as never,
      drawProtocolPlan(`${seed}`, counter.processes),
    );
    if (violation !== null) return violation.what;
  }
  return null;
}

const memberOfHost = () => {
  const ports = { now: () => 0, write() {}, send() {} };
  return Object.getPrototypeOf(new CounterHost("a", [], null, ports).member);
};

test("the simulator finds nothing, although members restart, change and get snapshots", () => {
  const member = memberOfHost();
  const { takeReady } = member;
  const seen = new Set<string>();
  member.takeReady = function () {
    const wasApplied = this.appliedIndex > 0;
    const ready = takeReady.call(this);
    if (ready?.snapshot) seen.add(wasApplied ? "snapshot from the leader" : "snapshot at a start");
    if (this.id === "n3" && this.status().role === "leader") seen.add("the later member leads");
    return ready;
  };
  onTestFinished(() => {
    member.takeReady = takeReady;
  });
  expect(search(cases(40))).toBeNull();
  expect(seen.size).toBe(3);
});

test("it finds a host that reads without asking the leader", () => {
  const { request } = CounterHost.prototype;
  const spy = vi.spyOn(CounterHost.prototype, "request").mockImplementation(function (
    this: CounterHost,
    asked,
    respond,
  ) {
    if ("get" in asked) respond({ value: this.value });
    else request.call(this, asked, respond);
  });
  onTestFinished(() => spy.mockRestore());
  expect(search(40)).toContain("not linearizable");
});
