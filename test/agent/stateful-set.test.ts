import { beforeEach, expect, test } from "vitest";

import type { Replicas } from "../../src/adapters/kubernetes-api.ts";
import { loadAgentConfig } from "../../src/agent/config/config.ts";
import { isSurplus, podNameOf, StatefulSet } from "../../src/agent/stateful-set.ts";
import type { LogIndex, NodeId } from "../../src/core/base/ids.ts";
import type { MemberInfo, NodeStatus } from "../../src/core/ports/client-requests.ts";

let members: string[];
let role: string;
let wanted: Replicas | null | Error;
let events: string[];

beforeEach(() => {
  members = ["log-0", "log-1", "log-2", "elsewhere"];
  role = "leader";
  wanted = { first: 0, count: 3 };
  events = [];
});

function setOf(ordinal: number): StatefulSet {
  const status = () => {
    const infos = members.map((id) => ({ id }) as MemberInfo);
    const own = { name: `log-${ordinal}` as NodeId, role, lastIndex: 7 as LogIndex };
    return { ...own, members: infos } as unknown as NodeStatus;
  };
  return new StatefulSet(
    { set: "log", ordinal },
    {
      host: { status },
      telemetry: { notice: ({ what }) => events.push(what) },
      read: async () => {
        if (wanted instanceof Error) throw wanted;
        return wanted;
      },
      remove: async (name) => {
        members = members.filter((each) => each !== name);
        return null;
      },
      handOver: async () => {
        role = "follower";
        setImmediate(() => {
          members = members.filter((each) => each !== `log-${ordinal}`);
        });
      },
    },
  );
}

test.each([
  ["with fewer replicas removes the members beyond them", { first: 0, count: 1 }, 2],
  ["with all replicas removes nobody", { first: 0, count: 3 }, 4],
  ["without replicas is stopped and keeps its members", { first: 0, count: 0 }, 4],
  ["that is deleted keeps its members", null, 4],
  ["that is not known keeps its members", new Error("forbidden"), 4],
])("a StatefulSet %s", async (_what, replicas, left) => {
  wanted = replicas;
  const set = setOf(0);
  await new Promise(setImmediate);
  await set.leave(0);
  expect(members).toHaveLength(left);
  expect(events.includes("replicas-unknown")).toBe(replicas instanceof Error);
});

test("a pod that is scaled away stops when it is no member any more", async () => {
  wanted = { first: 0, count: 2 };
  await setOf(2).leave(60_000);
  expect([role, members]).toEqual(["follower", ["log-0", "log-1", "elsewhere"]]);
});

test("a pod that restarts stays a member", async () => {
  await setOf(2).leave(60_000);
  expect([role, members.length]).toEqual(["leader", 4]);
});

test("numbers may begin elsewhere", () => {
  const replicas = { first: 5, count: 2 };
  const surplus = [4, 5, 6, 7].map((ordinal) => isSurplus({ set: "log", ordinal }, replicas));
  expect(surplus).toEqual([true, false, false, true]);
});

test("a pod has the name of its StatefulSet and a number", () => {
  expect(podNameOf("log", "log-12")).toEqual({ set: "log", ordinal: 12 });
  for (const other of ["log", "log-", "log-x", "log-01", "log-a-1", "blog-1"]) {
    expect(podNameOf("log", other)).toBe(null);
  }
  const flags = { "stateful-set": "log", "node-name": "n1", "bind-addr": "10.0.0.1:7946" };
  expect(() => loadAgentConfig(flags, {})).toThrow(/expected a node-name such as log-0, got n1/);
});
