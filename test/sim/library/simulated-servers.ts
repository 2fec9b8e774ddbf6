// What a client of the library talks to in a simulated cluster: the services of the simulated
// nodes, behind connections that break, are silent, or are refused. It stands in for gRPC alone.

import { EventEmitter } from "node:events";
import { type Client, connectivityState, Metadata, status as Status } from "@grpc/grpc-js";

import type { Computer, Observer } from "../../../sim/observe/observer.ts";
import { FramedMessages } from "../../../src/adapters/grpc/framed-messages.ts";
import {
  type ServedMethods,
  serveDuplex,
  UnaryRequest,
} from "../../../src/adapters/grpc/grpc-gate.ts";
import {
  cairnV1Methods,
  logV1Methods,
  UnreadAnswers,
} from "../../../src/adapters/grpc/grpc-methods.ts";
import { grpcStatusOf } from "../../../src/adapters/grpc/grpc-status.ts";
import { GZIP_PACKING } from "../../../src/adapters/gzip-packing.ts";
import type { Answer, ClientRequest } from "../../../src/base/client-requests.ts";
import type { Instant, RequestId, WallMs } from "../../../src/base/ids.ts";
import { millis } from "../../../src/base/ids.ts";
import { CLUSTER_METADATA } from "../../../src/base/rpc-messages.ts";
import type { NodeHost } from "../../../src/node/ports.ts";
import { Caller } from "../../../src/service/caller.ts";
import { LogService } from "../../../src/service/log-service.ts";
import { SERVICE_OPTIONS } from "../../service/service-options.ts";
import type { VirtualTimers } from "./virtual-timers.ts";

/** Requests of the world's own clients have lower ids. */
const FIRST_ID = 1_000_000_000;
const LOOK_MS = 5;
/** Of a thousand messages, so many break their connection, and so many are the last on it. */
const BROKEN_PER_MILLE = 3;
const SILENT_PER_MILLE = 2;
/** Until somebody notices that a connection is silent. */
const SILENCE_MS = 3000;

/** Between one client and all servers. While it is cut, messages wait. */
export interface Line {
  isCut: boolean;
}

/** One life of one node, with its service. */
interface Life {
  readonly node: Computer;
  readonly service: LogService;
  readonly methods: ServedMethods;
  /** Ends the connections of clients. */
  readonly connections: Set<Connection>;
}

export class SimulatedServers implements Observer {
  readonly timers: VirtualTimers;
  readonly #lives = new Map<string, Life>();
  /** No connection breaks by chance any more. */
  isCalm = false;

  constructor(timers: VirtualTimers) {
    this.timers = timers;
  }

  nodeStarted(node: Computer): void {
    const { host } = node;
    if (host === null) return;
    const clock = {
      now: () => this.timers.now as Instant,
      wall: () => Date.now() as WallMs,
    };
    const options = { ...SERVICE_OPTIONS, anonymousSubject: "root" };
    const telemetry = { notice: () => undefined };
    const ports = { authorizer: { allows: () => true }, clock, packing: GZIP_PACKING, telemetry };
    const service = new LogService(options, ports);
    service.attach(renumbered(host));
    const unread = new UnreadAnswers(64 * 1024 * 1024);
    const methods = { ...logV1Methods(service, unread, false), ...cairnV1Methods(service, unread) };
    this.#lives.set(addressOf(node), { node, service, methods, connections: new Set() });
  }

  nodeCrashed(node: Computer): void {
    this.#end(node);
  }

  nodeStopped(node: Computer): void {
    this.#end(node);
  }

  #end(node: Computer): void {
    const life = this.#lives.get(addressOf(node));
    this.#lives.delete(addressOf(node));
    for (const connection of life?.connections ?? [])
      connection.break("the connection was dropped");
  }

  answered(node: Computer, answer: Answer): void {
    if (answer.requestId < FIRST_ID) return;
    const requestId = (answer.requestId - FIRST_ID) as RequestId;
    this.#lives.get(addressOf(node))?.service.answer({ ...answer, requestId });
  }

  /** Services answer late requests with an error. */
  expire(): void {
    for (const { node, service } of this.#lives.values()) if (!node.isPaused) service.expire();
  }

  lifeAt(address: string): Life | null {
    return this.#lives.get(address) ?? null;
  }

  /** A client of gRPC for this address, as far as the library uses one. */
  clientFor(address: string, line: Line): Client {
    return new Connection(this, address, line) as unknown as Client;
  }
}

function addressOf({ name }: Computer): string {
  return `${name}.sim:1`;
}

function renumbered(host: NodeHost): NodeHost {
  const offer = (request: ClientRequest) =>
    host.offer({ ...request, requestId: (request.requestId + FIRST_ID) as RequestId });
  return { offer, status: () => host.status() } as NodeHost;
}

type Callback = (error: Error | null, answer?: Buffer) => void;

/** One direction of a connection: messages arrive late, and in order. */
class Pipe {
  readonly #delay: () => number;
  readonly #isStopped: () => boolean;
  readonly #messages: { readonly due: number; readonly arrive: () => void }[] = [];
  #isSilent = false;

  constructor(delay: () => number, isStopped: () => boolean) {
    this.#delay = delay;
    this.#isStopped = isStopped;
  }

  carry(arrive: () => void): void {
    if (this.#isSilent) return;
    const due = Math.max(performance.now() + this.#delay(), this.#messages.at(-1)?.due ?? 0);
    this.#messages.push({ due, arrive });
    setTimeout(() => this.#deliver(), due - performance.now());
  }

  silence(): void {
    this.#isSilent = true;
    this.#messages.length = 0;
  }

  #deliver(): void {
    if (this.#messages.length === 0) return;
    if (this.#isStopped()) {
      setTimeout(() => this.#deliver(), LOOK_MS);
      return;
    }
    while ((this.#messages[0]?.due ?? Number.POSITIVE_INFINITY) <= performance.now() + 0.01)
      this.#messages.shift()?.arrive();
  }
}

/** A channel of gRPC, with at most one connection. */
class Connection {
  readonly #servers: SimulatedServers;
  readonly #address: string;
  readonly #line: Line;
  #state: connectivityState = connectivityState.IDLE;
  #life: Life | null = null;
  #there: Pipe | null = null;
  #back: Pipe | null = null;
  readonly #watchers = new Set<() => void>();
  readonly #calls = new Set<ClientCall>();

  constructor(servers: SimulatedServers, address: string, line: Line) {
    this.#servers = servers;
    this.#address = address;
    this.#line = line;
  }

  getChannel() {
    return {
      getConnectivityState: (connects: boolean) => {
        const before = this.#state;
        if (connects && before === connectivityState.IDLE) this.#connect();
        return before;
      },
      watchConnectivityState: (
        known: connectivityState,
        deadline: number | Date,
        done: (error?: Error) => void,
      ) => {
        if (this.#state !== known) {
          queueMicrotask(() => done());
          return;
        }
        const timer = setTimeout(() => settle(new Error("late")), Number(deadline) - Date.now());
        const settle = (error?: Error) => {
          clearTimeout(timer);
          if (this.#watchers.delete(changed)) done(error);
        };
        const changed = () => settle();
        this.#watchers.add(changed);
      },
    };
  }

  close(): void {
    this.break("the channel was closed");
    this.#change(connectivityState.SHUTDOWN);
  }

  #connect(): void {
    this.#change(connectivityState.CONNECTING);
    const arrive = () => {
      if (this.#state !== connectivityState.CONNECTING) return;
      const life = this.#servers.lifeAt(this.#address);
      if (life?.node.isPaused === true || this.#line.isCut) {
        setTimeout(arrive, LOOK_MS);
        return;
      }
      this.#life = life;
      this.#there = new Pipe(
        () => this.#delay,
        () => life?.node.isPaused === true || this.#line.isCut,
      );
      this.#back = new Pipe(
        () => this.#delay,
        () => this.#line.isCut,
      );
      life?.connections.add(this);
      this.#change(life === null ? connectivityState.TRANSIENT_FAILURE : connectivityState.READY);
      if (life === null) setTimeout(() => this.#change(connectivityState.IDLE), 100);
    };
    setTimeout(arrive, this.#delay);
  }

  break(why: string): void {
    this.#there?.silence();
    this.#back?.silence();
    this.#life?.connections.delete(this);
    this.#life = null;
    if (this.#state === connectivityState.READY) this.#change(connectivityState.IDLE);
    for (const call of [...this.#calls]) call.fail(Status.UNAVAILABLE, why);
  }

  #change(state: connectivityState): void {
    if (this.#state === connectivityState.SHUTDOWN) return;
    this.#state = state;
    for (const changed of [...this.#watchers]) changed();
  }

  get #delay(): number {
    return 0.2 + 3 * this.#servers.timers.random();
  }

  /** Calls `arrive` when the message has arrived, unless its connection breaks before. */
  #carry(life: Life, direction: "there" | "back", arrive: () => void): void {
    const { isCalm, timers } = this.#servers;
    if (this.#life !== life) return;
    const chance = isCalm ? 1000 : timers.random() * 1000;
    if (chance < BROKEN_PER_MILLE) {
      // gRPC never ends a call while it is being made.
      setTimeout(() => {
        if (this.#life === life) this.break("reset by peer");
      }, 0);
      return;
    }
    (direction === "there" ? this.#there : this.#back)?.carry(arrive);
    if (chance >= BROKEN_PER_MILLE + SILENT_PER_MILLE) return;
    this.#there?.silence();
    this.#back?.silence();
    setTimeout(() => {
      if (this.#life === life) this.break("keepalive timeout");
    }, SILENCE_MS);
  }

  makeUnaryRequest(
    path: string,
    _write: unknown,
    _read: unknown,
    request: Buffer,
    ...rest: unknown[]
  ): ClientCall {
    const done = rest.at(-1) as Callback;
    const metadata = rest[0] instanceof Metadata ? rest[0] : new Metadata();
    let answer: Buffer | null = null;
    const call = new ClientCall((error) => {
      this.#calls.delete(call);
      done(error, answer ?? undefined);
    });
    call.on("data", (bytes: Buffer) => {
      answer = bytes;
    });
    this.#begin(path, request, metadata, call);
    return call;
  }

  makeServerStreamRequest(
    path: string,
    _write: unknown,
    _read: unknown,
    request: Buffer,
    metadata: Metadata,
  ): ClientCall {
    const call = this.#makeStream();
    this.#begin(path, request, metadata, call);
    return call;
  }

  makeBidiStreamRequest(
    path: string,
    _write: unknown,
    _read: unknown,
    metadata: Metadata,
  ): ClientCall {
    const call = this.#makeStream();
    const life = this.#life;
    call.whenWritten = (bytes) => {
      if (life !== null) this.#carry(life, "there", () => call.whenArrived(bytes));
    };
    this.#begin(path, Buffer.alloc(0), metadata, call);
    return call;
  }

  #makeStream(): ClientCall {
    const call = new ClientCall((error) => {
      this.#calls.delete(call);
      if (error !== null) call.emit("error", error);
      else call.emit("end");
      call.emit("close");
    });
    return call;
  }

  #begin(path: string, request: Buffer, metadata: Metadata, call: ClientCall): void {
    const life = this.#life;
    this.#calls.add(call);
    if (life === null) {
      const why = "No connection established: connection refused";
      queueMicrotask(() => call.fail(Status.UNAVAILABLE, why));
      return;
    }
    this.#carry(life, "there", () => this.#serve(life, path, request, metadata, call));
  }

  #serve(life: Life, path: string, request: Buffer, metadata: Metadata, call: ClientCall): void {
    const { service, methods } = life;
    const method = methods[path];
    const back = (act: () => void) => this.#carry(life, "back", act);
    const [expected] = metadata.get(CLUSTER_METADATA);
    const refused = expected === undefined ? null : service.refusalOfCluster(String(expected));
    const { cluster } = service;
    const headers = new Metadata();
    if (cluster !== null) headers.set(CLUSTER_METADATA, cluster);
    const end = (status: { code: number; details: string; metadata?: Metadata } | null) => {
      if (status !== null && cluster !== null) status.metadata?.set(CLUSTER_METADATA, cluster);
      back(() => call.finish(status));
    };
    if (refused !== null || method === undefined) {
      end(refused === null ? { code: Status.UNIMPLEMENTED, details: path } : grpcStatusOf(refused));
      return;
    }
    const [limit] = metadata.get("grpc-timeout");
    const timeout = limit === undefined ? null : millis(Number.parseInt(String(limit), 10));
    const caller = new Caller("root", undefined, timeout);
    const given = method.kind === "unary" ? new UnaryRequest(request) : request;
    const served = new ServedCall(given, {
      write: (bytes, done) =>
        back(() => {
          call.emit("metadata", headers);
          call.receive(bytes);
          done();
        }),
      end,
    });
    call.whenCancelled = () => {
      served.cancelled = true;
      served.emit("cancelled");
      caller.leave();
    };
    const respond = (error: unknown, answer?: Buffer) => {
      if (error !== null) end(error as ReturnType<typeof grpcStatusOf>);
      else {
        served.write(answer ?? Buffer.alloc(0));
        served.end();
      }
    };
    if (method.kind === "unary") method.serve(caller, served.request as UnaryRequest, respond);
    else if (method.kind === "duplex") serveDuplex(method, caller, served as never);
    else method.serve(caller, served as never);
    call.whenArrived = (bytes) => {
      if (bytes === null) served.emit("end");
      else served.emit("data", bytes);
    };
  }
}

/** The client's side of a call. */
class ClientCall extends EventEmitter {
  readonly #ended: (error: Error | null) => void;
  #isOver = false;
  #isPaused = false;
  /** Messages for a paused reader, and what comes after them. */
  #kept: (() => void)[] = [];
  whenCancelled: () => void = () => undefined;
  /** Null is the end of what the client sends. */
  whenWritten: (bytes: Buffer | null) => void = () => undefined;
  /** What was written has arrived at the server. */
  whenArrived: (bytes: Buffer | null) => void = () => undefined;

  constructor(ended: (error: Error | null) => void) {
    super();
    this.#ended = ended;
  }

  write(bytes: Buffer): void {
    if (!this.#isOver) this.whenWritten(bytes);
  }

  end(): void {
    if (!this.#isOver) this.whenWritten(null);
  }

  receive(bytes: Buffer): void {
    this.#inOrder(() => this.emit("data", bytes));
  }

  finish(status: { code: number; details: string; metadata?: Metadata } | null): void {
    this.#inOrder(() => {
      if (status === null) this.#end(null);
      else this.fail(status.code, status.details, status.metadata);
    });
  }

  fail(code: number, details: string, metadata = new Metadata()): void {
    this.#end(Object.assign(new Error(details), { code, details, metadata }));
  }

  cancel(): void {
    queueMicrotask(() => this.fail(Status.CANCELLED, "Cancelled on client"));
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    while (!this.#isPaused && this.#kept.length > 0) this.#kept.shift()?.();
  }

  isPaused(): boolean {
    return this.#isPaused;
  }

  #inOrder(act: () => void): void {
    if (this.#isOver) return;
    if (this.#isPaused || this.#kept.length > 0) this.#kept.push(act);
    else act();
  }

  #end(error: Error | null): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.whenCancelled();
    this.#ended(error);
  }
}

interface ResponseSink {
  write(bytes: Buffer, done: () => void): void;
  end(status: ReturnType<typeof grpcStatusOf> | null): void;
}

/** The server's side of a call. */
class ServedCall extends EventEmitter {
  readonly request: Buffer | UnaryRequest;
  cancelled = false;
  #unsent = 0;
  readonly #sink: ResponseSink;

  constructor(request: Buffer | UnaryRequest, sink: ResponseSink) {
    super();
    this.request = request;
    this.#sink = sink;
    this.on("error", (status) => this.#sink.end(status));
  }

  get writableNeedDrain(): boolean {
    return this.#unsent > 16;
  }

  write(written: Buffer | FramedMessages, sent?: () => void): boolean {
    const messages = written instanceof FramedMessages ? written.apart() : [written];
    for (const [at, message] of messages.entries()) {
      this.#unsent++;
      this.#sink.write(message, () => {
        this.#unsent--;
        if (at === messages.length - 1) sent?.();
        if (this.#unsent === 8) this.emit("drain");
      });
    }
    return !this.writableNeedDrain;
  }

  end(): void {
    this.#sink.end(null);
  }

  /** Streams of appends read on: the library has one append in flight on each. */
  resume(): void {}

  getPeer(): string {
    return "client";
  }
}
