// The limits that an operator can set: how they are read, which ones are refused, and where they
// apply.

import { writeFileSync } from "node:fs";
import path from "node:path";
import { describe, expect, test } from "vitest";
import { loadAgentConfig } from "../../src/agent/config/config.ts";
import { DEFAULT_LIMITS as STANDARDS } from "../../src/agent/config/limits.ts";
import {
  limitsWithin,
  memoryShortfall,
  shareMemory,
} from "../../src/agent/config/memory-shares.ts";
import {
  grpcBoundsOf,
  nodeOptionsOf,
  restBoundsOf,
  serviceBoundsOf,
} from "../../src/agent/config/node-options.ts";
import { MessageLimits } from "../../src/api/service/appends/message-limits.ts";
import { CommandError } from "../../src/terminal/exit.ts";
import { temporaryFolder } from "../cli/temporary.ts";

const DEFAULT_LIMITS = { ...STANDARDS, "table-bytes": expect.any(Number) };
const folder = temporaryFolder();
const load = (flags: Record<string, unknown>) =>
  loadAgentConfig({ "node-name": "n1", bootstrap: true, "memory-bytes": 2 ** 32, ...flags }, {});

function complaintOf(flags: Record<string, unknown>): string {
  try {
    load(flags);
  } catch (error) {
    if (error instanceof CommandError) return error.message;
  }
  return "accepted";
}

describe("limits", () => {
  test("let a batch decompress only to what fits into the memory", () => {
    const unpackedWith = (flags: Record<string, unknown>) => {
      const node = { settings: () => null, largestLimit: () => 0 };
      const limits = new MessageLimits(serviceBoundsOf(load(flags)), node);
      return Math.floor(limits.unpackedBytesMax / 2 ** 20);
    };
    expect(unpackedWith({})).toBe(100);
    expect(unpackedWith({ "memory-bytes": "256M" })).toBe(32);
    expect(unpackedWith({ "memory-bytes": "128M" })).toBe(4);
  });

  test("of a message size the reserve, whichever setting raises them", () => {
    const reservedMibWith = (flags: Record<string, unknown>) =>
      Number(nodeOptionsOf(load(flags)).reserveEntriesBytes) / 2 ** 20;
    expect(reservedMibWith({})).toBe(8);
    expect(reservedMibWith({ "record-bytes-max": "16M" })).toBe(34);
    expect(reservedMibWith({ "topic-message-bytes": "50M" })).toBe(102);
  });

  test("that are not given have their defaults", () => {
    expect(load({}).limits).toEqual(DEFAULT_LIMITS);
  });

  test("are read from a flag and from a file", () => {
    const { limits } = load({ limits: "calls=64, connections=100" });
    expect(limits).toEqual({ ...DEFAULT_LIMITS, calls: 64, connections: 100 });
    const file = path.join(folder, "node.yaml");
    writeFileSync(file, "limits:\n  calls: 64\n  append-bytes: 70000\n");
    expect(load({ "config-file": file }).limits).toEqual({
      ...DEFAULT_LIMITS,
      calls: 64,
      "append-bytes": 70_000,
    });
  });

  test.each([
    ["calls", "expected name=number,name=number,..."],
    ["calls=1=2", "expected name=number"],
    ["calls=0", "calls:"],
    ["calls=many", "calls:"],
    ["calls=1,calls=2", "calls is given twice"],
    ["call=1", "unknown limit call; the limits are connections, "],
    ["constructor=1", "unknown limit constructor"],
    [[], "expected name=number"],
  ])("%j are refused with a reason", (text, line) => {
    expect(complaintOf({ limits: text })).toContain(`limits: ${line}`);
  });

  test("reach the servers and the service", () => {
    const config = load({
      limits: "connections=1,calls=2,idle-ms=3000,handshake-ms=40,requests=5,append-bytes=65536",
    });
    expect(grpcBoundsOf(config)).toMatchObject({
      connectionsMax: 1,
      callsMax: 2,
      idleMsMax: 3000,
      handshakeMsMax: 40,
    });
    expect(serviceBoundsOf(config)).toMatchObject({ requestsMax: 5, appendBytesMax: 65_536 });
    const rest = load({ limits: "rest-connections=6,rest-request-ms=700,rest-body-bytes=80000" });
    expect(restBoundsOf(rest)).toMatchObject({
      connectionsMax: 6,
      requestMsMax: 700,
      bodiesBytesMax: 80_000,
    });
  });

  test("on a batch make it smaller, never larger than the node accepts", () => {
    const batch = (flags: Record<string, unknown>) => serviceBoundsOf(load(flags)).batchBytesMax;
    expect(batch({})).toBe(4_194_304);
    expect(batch({ "record-bytes-max": 8_388_608 })).toBe(9_437_184);
    expect(batch({ limits: "batch-bytes=5000" })).toBe(5000);
    expect(batch({ limits: "batch-bytes=60000000" })).toBe(4_194_304);
  });
});

describe("the address of REST", () => {
  test("is none, or a host and a port", () => {
    expect(load({}).restAddr).toBeNull();
    expect(load({ "rest-addr": "127.0.0.1:8402" }).restAddr).toEqual({
      host: "127.0.0.1",
      port: 8402,
    });
    expect(load({ "rest-addr": "[::1]:8402" }).restAddr).toEqual({ host: "::1", port: 8402 });
    for (const wrong of ["8402", ":8402", "h:0", "h:99999", 8402]) {
      expect(complaintOf({ "rest-addr": wrong })).toContain("rest-addr: expected host:port");
    }
  });
});

describe("memory", () => {
  const MIB = 2 ** 20;
  const pod = (mib: number) => ({ bytes: mib * MIB, heapBytes: (mib / 2) * MIB });

  test("sizes the pools that are not given", () => {
    const { limits } = load({ "memory-bytes": 512 * MIB, limits: "append-bytes=70000" });
    expect(limits).toMatchObject({ "response-bytes": 64 * MIB, "append-bytes": 70_000 });
    expect(shareMemory(null, pod(512))).toEqual(shareMemory(512 * MIB, pod(9000)));
  });

  test("sizes the buffers of uploads and queues, which have their usual sizes from 1 GiB on", () => {
    const sizesOf = (mib: number) => {
      const config = load({ "memory-bytes": mib * MIB });
      const { logSizes, gatheredBytesMax, backlogBytesMax } = nodeOptionsOf(config);
      const { backupFileBytes } = serviceBoundsOf(config);
      return [logSizes?.objectBytesMax, backupFileBytes, gatheredBytesMax, backlogBytesMax].map(
        (bytes = 0) => Math.ceil(bytes / MIB),
      );
    };
    expect(sizesOf(244)).toEqual([5, 2, 5, 20]);
    expect(sizesOf(1024)).toEqual([64, 16, 16, 64]);
    expect(sizesOf(8192)).toEqual(sizesOf(1024));
  });

  test("counts the bodies of REST only if it is served", () => {
    const shares = shareMemory(null, pod(256));
    const limits = limitsWithin(shares, {}, 16 * MIB);
    expect(memoryShortfall(shares, limits, pod(256), false)).toBeNull();
    expect(memoryShortfall(shares, limits, pod(256), true)).toContain("rest-body-bytes");
  });

  test.each([
    [1024, null, {}, null],
    [512, null, {}, null],
    [300, null, {}, null],
    [244, null, {}, null],
    [200, null, {}, expect.stringMatching(/but has 200 MiB$/)],
    [1024, 2048 * MIB, {}, expect.stringContaining("may use only 1024 MiB")],
    [1024, null, { "append-bytes": 900 * MIB }, expect.stringContaining("with its append-bytes")],
  ])("of %i MiB, set to %s, with %j, is judged at the start", (mib, set, given, doubt) => {
    const shares = shareMemory(set, pod(mib));
    expect(memoryShortfall(shares, limitsWithin(shares, given, MIB), pod(mib), true)).toEqual(
      doubt,
    );
  });
});

test("tables, connections and the entries after a checkpoint follow the memory", () => {
  const host = { bytes: 2 ** 36, heapBytes: 2 ** 32 };
  const within = (bytes: number, given = {}) => limitsWithin(shareMemory(bytes, host), given, 1);
  expect(within(256e6)).toMatchObject({ "table-bytes": 42_666_666, connections: 976 });
  expect(within(2 ** 30).connections).toBe(STANDARDS.connections);
  // The tables are in the heap, however much memory there is beside it.
  expect(within(2 ** 35)["table-bytes"]).toBe(Math.floor(2 ** 32 / 3));
  expect(within(256e6, { "table-bytes": 2 ** 30 })["table-bytes"]).toBe(2 ** 30);
  expect(nodeOptionsOf(load({ "memory-bytes": 256e6 }))).toMatchObject({
    tableBytesMax: 42_666_666,
    indexEntriesMax: 31_250,
    logSizes: { restEntriesMax: 31_250 },
  });
});
