// Requests of operators about gossip: leaving, keys and round trips, and the reasons for refusals.

import { expect, test } from "vitest";

import { REAL_PACKING } from "../../../src/adapters/packing.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import { LogService } from "../../../src/api/service/log-service.ts";
import { AdminRequests } from "../../../src/api/service/requests/admin.ts";
import type { Fault } from "../../../src/core/base/faults.ts";
import type { Instant, WallMs } from "../../../src/core/base/ids.ts";
import { naming } from "../../naming.ts";
import { MemoryCluster, MemoryNode } from "./memory-node.ts";
import { SERVICE_OPTIONS } from "./service-options.ts";

const cancelled: Fault = { code: "cancelled" };

/** The operators' part of a service in front of n1, where root alone may administrate. */
function operators(): AdminRequests {
  const denied: Fault = { code: "permission-denied", subject: "", action: "admin", object: "*" };
  const clock = { now: () => 0 as Instant, wall: () => 0 as WallMs };
  const authorizer = { allows: () => true };
  const telemetry = { notice: () => undefined };
  const ports = { authorizer, clock, packing: REAL_PACKING, telemetry };
  const node = new MemoryNode(new MemoryCluster(), "n1", new LogService(SERVICE_OPTIONS, ports));
  const requests = {
    limits: () => [],
    status: () => node.status(),
    ask: () => Promise.resolve(cancelled),
    change: () => Promise.resolve(cancelled),
  };
  const refusal = ({ subject }: Caller) => (subject === "root" ? null : denied);
  return new AdminRequests(requests, { refusal, decide: () => "denied" }, "mmap");
}

function withGossip(admin: AdminRequests): string[] {
  const departed: string[] = [];
  admin.attachGossip({
    members: () =>
      ["n1", "n2", "n3"].map((name) => {
        return { name, addr: "10.0.0.1:7946", tags: {}, status: "alive" };
      }),
    rtt: (from, to) => ([from, to].every((name) => ["n1", "n3"].includes(name)) ? 0.5 : null),
    sendEvent: () => Promise.reject(new Error("this test tells of nothing")),
    query: () => Promise.reject(new Error("this test asks nothing")),
    watch: () => null,
    keys: (act, key) => {
      if (act === "remove")
        throw new Error("this is the primary key: make another key the primary one first");
      departed.push(`${act} ${key}`);
      return ["first", key];
    },
    leave: async () => void departed.push("itself"),
    forceLeave: async (name, prune) => {
      if (name === "n3") throw new Error("there is no member with this name");
      departed.push(`${name} ${prune}`);
    },
  });
  return departed;
}

const root = () => new Caller("root");
const refused = (what: string) => ({ code: "change-refused", what });

test("an operator makes the asked member leave, and marks a failed one as left", async () => {
  const admin = operators();
  const departed = withGossip(admin);
  expect(await admin.leave(root(), "n1")).toEqual({ kind: "done" });
  expect(await admin.forceLeave(root(), "n2", true)).toEqual({ kind: "done" });
  expect(departed).toEqual(["itself", "n2 true"]);
});

test("a refused departure has a reason", async () => {
  const admin = operators();
  expect(await admin.leave(root(), "n1")).toEqual(refused(naming("gossip")));
  const departed = withGossip(admin);
  expect(await admin.leave(root(), "n2")).toEqual(refused(naming("n1", "n2")));
  const unknown = await admin.forceLeave(root(), "n3", false);
  expect(unknown).toEqual(refused("there is no member with this name"));
  const denied = await admin.leave(new Caller("nobody"), "n1");
  expect(denied).toMatchObject({ code: "permission-denied" });
  expect(departed).toEqual([]);
});

test("an operator lists and changes the gossip keys, and a refusal has a reason", async () => {
  const admin = operators();
  expect(await admin.keys(root(), "list", "")).toEqual(refused(naming("gossip")));
  const asked = withGossip(admin);
  expect(await admin.keys(root(), "install", "k")).toEqual({ kind: "keys", keys: ["first", "k"] });
  const kept = refused("this is the primary key: make another key the primary one first");
  expect(await admin.keys(root(), "remove", "k")).toEqual(kept);
  const denied = await admin.keys(new Caller("nobody"), "list", "");
  expect(denied).toMatchObject({ code: "permission-denied" });
  expect(asked).toEqual(["install k"]);
});

test("a client that may describe the cluster gets a round trip, or why it is unknown", async () => {
  const admin = operators();
  const silent = refused(naming("gossip"));
  expect(await admin.roundTrip(root(), "", "n3")).toEqual(silent);
  withGossip(admin);
  const reported = { kind: "round-trip", from: "n1", to: "n3", micros: 500 };
  expect(await admin.roundTrip(root(), "", "n3")).toEqual(reported);
  const why = naming("coordinate", "n2");
  expect(await admin.roundTrip(root(), "n2", "n3")).toEqual(refused(why));
  const stranger = refused(naming("n9"));
  expect(await admin.roundTrip(root(), "n3", "n9")).toEqual(stranger);
  const denied = await admin.roundTrip(new Caller("nobody"), "", "n3");
  expect(denied).toMatchObject({ code: "permission-denied" });
});
