// What a server records about its calls: metrics, spans and log lines. Also the standard services
// health and reflection.

import "../../built.ts";
import type { Client } from "@grpc/grpc-js";
import { context, propagation, type Span, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { W3CTraceContextPropagator } from "@opentelemetry/core";
import {
  InMemorySpanExporter,
  type ReadableSpan,
  SimpleSpanProcessor,
  TracerProvider,
} from "@opentelemetry/sdk-trace";
import { service as Health } from "grpc-health-check";
import pino from "pino";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";

import {
  LogWatcher,
  MetricsWatcher,
  TraceWatcher,
} from "../../../src/adapters/grpc/call-watchers.ts";
import { isAlive } from "../../../src/adapters/grpc/grpc-standard.ts";
import { Metrics } from "../../../src/adapters/telemetry/metrics.ts";
import { connect } from "../../../src/client/client.ts";
import { beginSpan } from "../../../src/client/span.ts";
import type { NodeId } from "../../../src/core/base/ids.ts";
import { SecuredServers } from "./secured-servers.ts";
import { base64, failureOf, until } from "./stock-client.ts";

const servers = new SecuredServers();
const PRODUCE = "/log.v1.Log/Produce";
const record = { record: { value: base64("x") } };

/** The samples of a metric as Prometheus would read them, by their labels. */
async function samples(metrics: Metrics, name: string): Promise<Record<string, number>> {
  const lines = (await metrics.text()).split("\n");
  const found = lines.flatMap((line) => {
    const match = /^(\w+)(?:\{(.*)\})? ([\d.e+-]+)$/.exec(line);
    return match?.[1] === name ? [[match[2] ?? "", Number(match[3])] as const] : [];
  });
  return Object.fromEntries(found);
}

describe("the metrics of a call", () => {
  test("are its count, status, duration and messages", async () => {
    const metrics = new Metrics("1.2.3");
    const server = await servers.start({ grpc: { watchers: [new MetricsWatcher(metrics)] } });
    const client = servers.clientOf(server);
    await client.call(PRODUCE, record);
    await failureOf(client.call("/log.v1.Log/Consume", { offset: 99 }));
    expect(await samples(metrics, "cairn_rpc_handled_total")).toEqual({
      'method="log.v1.Log/Produce",code="OK"': 1,
      'method="log.v1.Log/Consume",code="404"': 1,
    });
    expect(await samples(metrics, "cairn_rpc_duration_seconds_count")).toEqual({
      'method="log.v1.Log/Produce"': 1,
      'method="log.v1.Log/Consume"': 1,
    });
    expect(await samples(metrics, "cairn_rpc_in_flight")).toEqual({
      'method="log.v1.Log/Produce"': 0,
      'method="log.v1.Log/Consume"': 0,
    });
    expect(await samples(metrics, "cairn_rpc_messages_total")).toMatchObject({
      'method="log.v1.Log/Produce",direction="received"': 1,
      'method="log.v1.Log/Produce",direction="sent"': 1,
    });
  });

  test("count the messages of a stream that leave together", async () => {
    const metrics = new Metrics("1.2.3");
    const server = await servers.start({ grpc: { watchers: [new MetricsWatcher(metrics)] } });
    const client = servers.clientOf(server);
    for (let count = 0; count < 3; count++) await client.call(PRODUCE, record);
    const stream = client.consumeStream(0);
    stream.on("error", () => undefined);
    let received = 0;
    await new Promise<void>((resolve) => {
      stream.on("data", () => {
        if (++received === 3) resolve();
      });
    });
    stream.cancel();
    expect(await samples(metrics, "cairn_rpc_messages_total")).toMatchObject({
      'method="log.v1.Log/ConsumeStream",direction="sent"': 3,
    });
  });

  test("include refused calls and interrupted streams", async () => {
    const metrics = new Metrics("1.2.3");
    const server = await servers.start({ grpc: { watchers: [new MetricsWatcher(metrics)] } });
    const nobody = servers.clientOf(server, await servers.certificates.client("stranger"));
    await failureOf(nobody.call(PRODUCE, record));
    const client = servers.clientOf(server);
    await client.call(PRODUCE, record);
    const stream = client.consumeStream(0);
    stream.on("error", () => undefined);
    await new Promise((resolve) => stream.once("data", resolve));
    stream.cancel();
    const handled = () => samples(metrics, "cairn_rpc_handled_total");
    const cut = 'method="log.v1.Log/ConsumeStream",code="CANCELLED"';
    while ((await handled())[cut] === undefined) await new Promise((go) => setTimeout(go, 5));
    expect(await handled()).toMatchObject({
      'method="log.v1.Log/Produce",code="PERMISSION_DENIED"': 1,
      [cut]: 1,
    });
  });

  test("have no row for a method that does not exist", async () => {
    const metrics = new Metrics("1.2.3");
    const server = await servers.start({ grpc: { watchers: [new MetricsWatcher(metrics)] } });
    const { client } = servers.clientOf(server);
    const asIs = (bytes: Buffer) => bytes;
    const error = await new Promise<{ code?: number } | null>((resolve) => {
      client.makeUnaryRequest("/made.Up/Name", asIs, asIs, Buffer.alloc(0), resolve);
    });
    expect(error?.code).toBe(12);
    expect(await samples(metrics, "cairn_rpc_started_total")).toEqual({});
  });
});

describe("the spans of a call", () => {
  const exporter = new InMemorySpanExporter();
  const provider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] });
  beforeAll(() => {
    trace.setGlobalTracerProvider(provider);
    context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
    propagation.setGlobalPropagator(new W3CTraceContextPropagator());
  });
  afterAll(() => {
    trace.disable();
    context.disable();
    propagation.disable();
  });
  beforeEach(() => exporter.reset());

  const spanOf = (name: string, kind: number): ReadableSpan | undefined =>
    exporter.getFinishedSpans().find((span) => span.name === name && span.kind === kind);
  const SERVER = 1;
  const CLIENT = 2;

  test("are children of each other: the program's, the client's and the leader's", async () => {
    const watchers = [new TraceWatcher("1.2.3")];
    const server = await servers.start({ grpc: { watchers } });
    const client = connect({ addresses: [server.address], credentials: servers.rootPems });
    let program: Span | null = null;
    await trace.getTracer("program").startActiveSpan("checkout", async (span) => {
      program = span;
      await client.append([{ value: "paid" }]);
      span.end();
    });
    client.close();
    const name = "cairn.v1.Log/Append";
    await until(() => spanOf(name, SERVER) !== undefined);
    const [ours, theirs] = [spanOf(name, CLIENT), spanOf(name, SERVER)];
    const outermost = (program as unknown as ReadableSpan).spanContext();
    expect(ours?.parentSpanContext?.spanId).toBe(outermost.spanId);
    expect(theirs?.parentSpanContext?.spanId).toBe(ours?.spanContext().spanId);
    expect(theirs?.spanContext().traceId).toBe(outermost.traceId);
    expect(theirs?.attributes).toEqual({
      "rpc.system": "grpc",
      "rpc.service": "cairn.v1.Log",
      "rpc.method": "Append",
      "rpc.grpc.status_code": 0,
    });
    expect(theirs?.events.map((event) => event.name)).toEqual(["sync", "replicate"]);
  });

  test("are errors of the server only if it is the cause", async () => {
    const server = await servers.start({ grpc: { watchers: [new TraceWatcher("1.2.3")] } });
    const nobody = await servers.certificates.client("nobody-to-trace");
    await failureOf(servers.clientOf(server, nobody).call(PRODUCE, record));
    const ended = () => exporter.getFinishedSpans().filter(({ kind }) => kind === SERVER);
    await until(() => ended().length === 1);
    server.service.close();
    await failureOf(servers.clientOf(server).call(PRODUCE, record));
    await until(() => ended().length === 2);
    const seen = ended().map(({ status, attributes }) => [
      attributes["rpc.grpc.status_code"],
      status,
    ]);
    expect(seen).toEqual([
      [7, { code: 0 }],
      [14, { code: 2, message: "UNAVAILABLE" }],
    ]);
  });

  test.each([
    ["10.0.0.1:8400", "10.0.0.1", 8400],
    ["[::1]:8400", "::1", 8400],
    ["cairn.example:8400", "cairn.example", 8400],
  ])("name the server %s by host and port", (address, host, port) => {
    beginSpan("/a.B/C", address).ended(0);
    const attributes = spanOf("a.B/C", CLIENT)?.attributes;
    expect([attributes?.["server.address"], attributes?.["server.port"]]).toEqual([host, port]);
  });
});

describe("the log of calls", () => {
  const linesAt = async (level: string) => {
    const lines: Record<string, unknown>[] = [];
    const logger = pino({ level }, { write: (line: string) => lines.push(JSON.parse(line)) });
    const server = await servers.start({ grpc: { watchers: [new LogWatcher(logger)] } });
    await servers.clientOf(server).call(PRODUCE, record);
    return { lines, server };
  };

  test("has the subject, method, address, status and id, at the level debug", async () => {
    const { lines } = await linesAt("debug");
    expect(lines).toHaveLength(1);
    expect(lines[0]).toMatchObject({ msg: "call", method: PRODUCE, subject: "root", code: "OK" });
    expect(lines[0]?.["peer"]).toMatch(/^127\.0\.0\.1:\d+$/);
    expect(lines[0]?.["requestId"]).toMatch(/^[\w-]+$/);
    expect(lines[0]?.["ms"]).toBeGreaterThan(0);
  });

  test("has the same id for a denied call as the audit log", async () => {
    const { lines, server } = await linesAt("debug");
    const nobody = await servers.certificates.client("nobody-to-log");
    await failureOf(servers.clientOf(server, nobody).call(PRODUCE, record));
    const audit = server.notices.find(({ what }) => what === "denied");
    expect(lines[1]).toMatchObject({ subject: "nobody-to-log", code: "PERMISSION_DENIED" });
    expect(audit?.facts["requestId"]).toBe(lines[1]?.["requestId"]);
  });

  test("has nothing at info", async () => {
    expect((await linesAt("info")).lines).toEqual([]);
  });
});

describe("health", () => {
  const clients: Client[] = [];
  afterEach(() => {
    for (const client of clients.splice(0)) client.close();
  });

  function check(server: { address: string }, service: string): Promise<string> {
    const { client } = servers.clientOf(server as never);
    const { path, requestSerialize, responseDeserialize } = Health["Check"] as never as {
      path: string;
      requestSerialize: (request: object) => Buffer;
      responseDeserialize: (bytes: Buffer) => { status: string };
    };
    return new Promise((resolve, reject) => {
      client.makeUnaryRequest(
        path,
        requestSerialize,
        responseDeserialize,
        { service },
        (error, answer) =>
          error === null ? resolve(answer?.status ?? "") : reject(new Error(error.details)),
      );
    });
  }

  test("is SERVING while the node serves and knows the leader", async () => {
    const server = await servers.start();
    for (const service of [
      "",
      "log.v1.Log",
      "cairn.v1.Log",
      "cairn.v1.Access",
      "cairn.v1.Admin",
      "cairn.v1.Topics",
      "cairn.v1.Transactions",
      "cairn.v1.Groups",
      "liveness",
    ]) {
      await expect.poll(() => check(server, service)).toBe("SERVING");
    }
    await expect(check(server, "nonsense")).rejects.toThrow("nonsense");
  });

  test("is NOT_SERVING without a leader, and alive all the same", async () => {
    const server = await servers.start();
    servers.cluster.leader = null;
    await expect.poll(() => check(server, "")).toBe("NOT_SERVING");
    expect(await check(server, "liveness")).toBe("SERVING");
    servers.cluster.leader = "n1" as NodeId;
    await expect.poll(() => check(server, "")).toBe("SERVING");
  });

  test("notifies watchers of changes only", async () => {
    const server = await servers.start();
    await expect.poll(() => check(server, "")).toBe("SERVING");
    const { client } = servers.clientOf(server);
    const { path, requestSerialize, responseDeserialize } = Health["Watch"] as never as {
      path: string;
      requestSerialize: (request: object) => Buffer;
      responseDeserialize: (bytes: Buffer) => { status: string };
    };
    const request = { service: "" };
    const watch = client.makeServerStreamRequest(
      path,
      requestSerialize,
      responseDeserialize,
      request,
    );
    const seen: string[] = [];
    watch.on("data", ({ status }: { status: string }) => seen.push(status));
    watch.on("error", () => undefined);
    await until(() => seen.length > 0);
    const looks = vi.spyOn(server.service, "status");
    await until(() => looks.mock.calls.length > 2);
    servers.cluster.leader = null;
    await until(() => seen.length > 1);
    servers.cluster.leader = "n1" as NodeId;
    await until(() => seen.length > 2);
    await server.grpc.close(1000);
    expect(seen).toEqual(["SERVING", "NOT_SERVING", "SERVING", "NOT_SERVING"]);
  });

  test.each([
    ["opening", true],
    ["serving", true],
    ["stopping", true],
    ["poisoned", false],
    ["refused", false],
    ["stopped", false],
  ] as const)("of a node that is %s: alive %s", (state, isSo) => {
    expect(isAlive({ state })).toBe(isSo);
  });
});

describe("reflection", () => {
  /** The answer to a request with one field, which is a text. */
  async function reflect(field: number, text: string): Promise<Buffer> {
    const server = await servers.start();
    const { client } = servers.clientOf(server);
    const asIs = (bytes: Buffer) => bytes;
    const path = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo";
    const call = client.makeBidiStreamRequest<Buffer, Buffer>(path, asIs, asIs);
    return new Promise<Buffer>((resolve, reject) => {
      call.on("data", resolve);
      call.on("error", reject);
      call.write(Buffer.concat([Buffer.of(8 * field + 2, text.length), Buffer.from(text)]));
      call.end();
    });
  }

  test("lists the services for clients that may describe the cluster", async () => {
    const answer = await reflect(7, "");
    const services = ["log.v1.Log", "cairn.v1.Log", "cairn.v1.Admin", "grpc.health.v1.Health"];
    for (const name of services) expect(answer.includes(name), name).toBe(true);
  });

  test("sends the files as they are, with their comments", async () => {
    const admin = await reflect(4, "cairn.v1.Admin");
    const log = await reflect(4, "cairn.v1.Log");
    expect(admin.includes("\n\tTagsEntry")).toBe(true);
    for (const text of [
      "cairn/v1/log.proto",
      "cairn/v1/batch.proto",
      "\x0bproducer_id",
      "Appends",
    ]) {
      expect(log.includes(text), text).toBe(true);
    }
  });

  test("knows the details of failed calls, so that tools can show them", async () => {
    expect((await reflect(4, "google.rpc.ErrorInfo")).includes("reason")).toBe(true);
  });
});
