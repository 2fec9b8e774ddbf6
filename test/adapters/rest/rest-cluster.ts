// Real nodes on the simulator's clocks and disks, each with a service and a REST port on loopback.

import { setImmediate as pause } from "node:timers/promises";
import { expect, onTestFinished } from "vitest";
import { REAL_PACKING } from "../../../src/adapters/packing.ts";
import { RestServer, type RestServerOptions } from "../../../src/adapters/rest/rest-server.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import { LogService } from "../../../src/api/service/log-service.ts";
import { sha256Of } from "../../../src/backup/sha256.ts";
import type { Instant } from "../../../src/core/base/ids.ts";
import type { TopicSettings } from "../../../src/core/entries/topics.ts";
import type { NodeOptions } from "../../../src/core/node/protocol.ts";
import { SERVICE_OPTIONS } from "../../api/service/service-options.ts";
import { Cluster, type Member } from "../../core/offload/cluster.ts";

const ROOMY: Partial<NodeOptions> = {
  segmentBytesMax: 1 << 20,
  indexEntriesMax: 1024,
  reserveEntriesBytes: 1 << 20,
  batchBytesMax: 1 << 19,
  recordBytesMax: 1 << 18,
  requestsWaitingMax: 1024,
};

export interface Reply {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
  /** The JSON of each line. */
  // biome-ignore lint/suspicious/noExplicitAny: tests look into any answer
  readonly lines: any[];
  // biome-ignore lint/suspicious/noExplicitAny: tests look into any answer
  readonly json: any;
}

export interface Sent {
  /** Default: the leader. */
  readonly at?: Member | undefined;
  readonly headers?: Record<string, string>;
}

export class RestCluster {
  readonly nodes: Cluster;
  /** What the only subject may not do, as "ACTION OBJECT". */
  readonly denied = new Set<string>();
  readonly #options: Partial<RestServerOptions>;
  readonly #served = new Map<Member, { service: LogService; port: Promise<number> }>();

  constructor(size = 1, node: Partial<NodeOptions> = {}, options: Partial<RestServerOptions> = {}) {
    this.nodes = new Cluster(size, { ...ROOMY, ...node });
    this.#options = options;
    for (const member of this.nodes.members) this.serve(member);
  }

  /** Gives a node its service and port; also after a restart. */
  serve(member: Member): void {
    const { nodes, denied } = this;
    const telemetry = { notice: () => undefined };
    const authorizer = {
      allows: (_: string, object: string, action: string) => !denied.has(`${action} ${object}`),
    };
    const clock = { now: () => nodes.timeline.now as Instant, wall: () => nodes.time };
    const service = new LogService(
      {
        ...SERVICE_OPTIONS,
        ...ROOMY,
        anonymousSubject: "ann",
        sliceItemsMax: 100,
      } as typeof SERVICE_OPTIONS,
      {
        authorizer,
        clock,
        packing: REAL_PACKING,
        sha256: sha256Of,
        telemetry,
        nextTurn: setImmediate,
      },
    );
    member.clients = service;
    service.attach(member.host);
    const server = new RestServer(service, {
      host: "127.0.0.1",
      port: 0,
      tls: null,
      bodyBytesMax: 1_000_000,
      bodiesBytesMax: 4_000_000,
      connectionsMax: 100,
      handshakeMsMax: 60_000,
      requestMsMax: 60_000,
      ageMsMax: 0,
      telemetry,
      ...this.#options,
    });
    onTestFinished(() => server.close(0));
    this.#served.set(member, { service, port: server.listen() });
  }

  service(member: Member = this.nodes.leader): LogService {
    return this.#served.get(member)?.service as LogService;
  }

  /** Lets virtual time pass until `isDone`, but only while some service waits for its node. */
  async until(isDone: () => boolean, stepMs = 1): Promise<void> {
    while (!isDone()) {
      const services = [...this.#served].flatMap(([{ life }, { service }]) =>
        life ? service : [],
      );
      if (services.some(({ inFlight }) => inFlight > 0)) this.nodes.wait(stepMs);
      for (const service of services) service.expire();
      await pause();
    }
  }

  async settle<Result>(promise: Promise<Result>): Promise<Result> {
    let isSettled = false;
    const done = () => (isSettled = true);
    promise.then(done, done);
    await this.until(() => isSettled);
    return promise;
  }

  async create(name: string, partitions = 1, settings: Partial<TopicSettings> = {}): Promise<void> {
    const created = this.service().topics.create(new Caller("ann"), { name, partitions, settings });
    expect(await this.settle(created)).toMatchObject({ kind: "done" });
  }

  async url(path: string, at: Member = this.nodes.leader): Promise<string> {
    return `http://127.0.0.1:${await this.#served.get(at)?.port}${path}`;
  }

  /** Sends a request. Virtual time does not pass for it. */
  async send(path: string, body: unknown, { at, headers = {} }: Sent = {}): Promise<Reply> {
    const isRaw = typeof body === "string" || body instanceof Uint8Array;
    const posted = body !== undefined && {
      method: "POST",
      body: isRaw ? (body as string) : JSON.stringify(body),
    };
    const response = await fetch(await this.url(path, at), { headers, ...posted });
    const text = await response.text();
    const lines = text.split("\n").flatMap((line) => (line === "" ? [] : [JSON.parse(line)]));
    return { status: response.status, headers: response.headers, text, lines, json: lines[0] };
  }

  post(path: string, body: unknown, sent?: Sent): Promise<Reply> {
    return this.settle(this.send(path, body, sent));
  }

  get(path: string, sent?: Sent): Promise<Reply> {
    return this.settle(this.send(path, undefined, sent));
  }

  /** The values of a partition, as text. */
  async values(topic: string, partition = 0): Promise<string[]> {
    const { lines } = await this.get(`/topics/${topic}/records?format=text&partition=${partition}`);
    return lines.map(({ value }) => value);
  }
}
