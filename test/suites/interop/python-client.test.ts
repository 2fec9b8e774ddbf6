// A Python client on gRPC's C core, which knows the published .proto files only, against three real
// nodes over mutual TLS: log.v1 and cairn.v1, allowed and denied.

import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { LocalCluster } from "../../../src/cli/dev/local-cluster.ts";
import { type CairnClient, connect } from "../../../src/client/client.ts";
import { naming } from "../../naming.ts";
import { fetchTool } from "../deploy/tools.ts";
import { readClientPems } from "./client-pems.ts";

const repository = fileURLToPath(new URL("../../../", import.meta.url));
const folder = mkdtempSync(path.join(tmpdir(), "cairn-python-"));
const descriptors = path.join(repository, "dist/src/descriptors.binpb");
const built = fetchTool("grpc", "python");

type Seen = Record<string, unknown>;

let cluster: LocalCluster;
let client: CairnClient;

/** Runs one scenario at the leader and gives what it printed. */
async function run(scenario: string, as: "root" | "nobody" = "root", ...flags: string[]) {
  const { ca, subjects } = cluster.profile();
  const pems = subjects[as];
  if (pems === undefined) throw new Error(`no certificate for ${as}`);
  await client.checkTail();
  const leader = (await client.servers()).find(({ isLeader }) => isLeader)?.address ?? "";
  const { stdout } = await promisify(execFile)(`${built}/run`, [
    ...[scenario, "--address", leader, "--descriptors", descriptors],
    ...["--ca", ca, "--cert", pems.cert, "--key", pems.key, ...flags],
  ]);
  return JSON.parse(stdout) as Seen;
}

describe.skipIf(built === null)("a Python client", () => {
  beforeAll(async () => {
    cluster = await LocalCluster.create({
      folder,
      mainFile: path.join(repository, "dist/bundle/command/main.js"),
      clusterId: "fedcba9876543210fedcba9876543210",
      // This client does not follow a new leader.
      electionTimeoutMs: 2000,
      died: (_name, line) => process.stderr.write(`${line}\n`),
    });
    await cluster.startAll();
    client = connect({
      addresses: cluster.names.map((name) => cluster.addressOf(name)),
      credentials: readClientPems(cluster.profile(), "root"),
    });
  });

  afterAll(async () => {
    client?.close();
    await cluster?.stopAll();
    rmSync(folder, { recursive: true, force: true });
  });

  test("produces and consumes by the book's messages", async () => {
    const end = await client.checkTail();
    expect(await run("produce-consume")).toEqual({ offset: end, value: "from python" });
  });

  test("produces and consumes over streams", async () => {
    const from = await client.checkTail();
    expect(await run("streams", "root", "--count", "50")).toEqual({
      offsets: Array.from({ length: 50 }, (_, at) => from + at),
      values: Array.from({ length: 50 }, (_, at) => `message ${at}`),
    });
  });

  test("appends a batch once however often, and reads it back with keys and headers", async () => {
    const offset = await client.checkTail();
    const none = { key: null, headers: {} };
    expect(await run("batches")).toEqual({
      offset,
      again: { offset, duplicate: true },
      end: offset + 3,
      records: [
        { offset, value: "one", key: "k1", headers: { lang: "py" } },
        { offset: offset + 1, value: "zwei ☃", ...none },
        { offset: offset + 2, value: "", ...none },
      ],
      gap: {
        code: "ABORTED",
        message: naming("sequence 99", 3),
        hasReason: true,
      },
    });
  });

  test("packs a batch with gzip and reads it back as it was", async () => {
    const seen = await run("packed");
    expect(seen).toMatchObject({ same: true, kind: "gzip" });
    expect(seen["sent"]).toBeLessThan(500);
  });

  test("keeps its place in the log", async () => {
    expect(await run("cursors")).toEqual({ fetched: "2", missing: "NOT_FOUND" });
  });

  test("understands that an offset is past the end", async () => {
    expect(await run("past-end")).toEqual({ code: "OUT_OF_RANGE", same: true });
  });

  test("loads all services from server reflection", async () => {
    expect(await run("reflected")).toEqual({
      services: [
        ...[
          "cairn.v1.Access",
          "cairn.v1.Admin",
          "cairn.v1.Groups",
          "cairn.v1.Log",
          "cairn.v1.Topics",
          "cairn.v1.Transactions",
        ],
        "grpc.health.v1.Health",
        ...["grpc.reflection.v1.ServerReflection", "grpc.reflection.v1alpha.ServerReflection"],
        "log.v1.Log",
      ],
      complete: true,
      fields: ["records", "producer_id"],
    });
  });

  test("as the subject nobody is denied everything, with the reason", async () => {
    const reported = (action: string) => ({
      code: "PERMISSION_DENIED",
      message: `nobody not permitted to ${action} to *`,
      hasReason: true,
    });
    expect(await run("denied", "nobody")).toEqual({
      produce: reported("produce"),
      append: reported("produce"),
      read: reported("consume"),
      stream: reported("consume"),
      trim: reported("admin"),
    });
  });
});
