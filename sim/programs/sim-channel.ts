// Stands in for a client of grpc-js, as far as the client library uses one. Its connection delivers
// messages late but in order, and may be refused, be reset, or fall silent.

import { EventEmitter } from "node:events";
import {
  Metadata,
  connectivityState as State,
  status as Status,
  type StatusObject,
} from "@grpc/grpc-js";
import type { Prng } from "../../src/core/base/prng.ts";
import type { ClientContext } from "../clients/sim-caller.ts";
import type { EventLoop } from "./event-loop.ts";
import type { CallResponses, NodeService } from "./node-service.ts";

/** Until both sides notice that a connection is silent. */
const KEEPALIVE_MICROS = 1_500_000;
const RECONNECT_MICROS = 100_000;
/** TCP repairs most losses. One in this many ends the connection. */
const LOSSES_PER_BREAK = 3;
const RETRANSMIT_MICROS = 20_000;

/** Connects one process to all servers. */
export interface ProcessLine {
  /** Messages wait until this instant. */
  cutUntil: number;
  /** Until this instant a message is lost, and its connection with it. */
  brokenUntil?: number;
  /** Whether a partition separates the process from this node. Messages are then lost. */
  isCutFrom?(node: string): boolean;
  /** Hands an event of a connection to the process, which may be frozen or dead. */
  receive?(task: () => void): void;
  /**
   * Lets a message leave the process. `request` is its path or API key, if it begins one. Messages
   * of one `lane` must stay in order: it is a call of gRPC, or a connection of Kafka's protocol.
   */
  send?(request: string | number | null, task: () => void, lane: object): void;
  /** Whether the request of a unary call is kept back. `send` sends a copy, and drops its answer. */
  intercepts?(path: string, send: () => void): boolean;
}

function atClient({ line }: ChannelParts, task: () => void): () => void {
  return () => (line.receive === undefined ? task() : line.receive(task));
}

export interface ChannelParts {
  readonly context: Pick<ClientContext, "timeline" | "path" | "isClosing" | "history">;
  readonly loop: EventLoop;
  readonly prng: Prng;
  readonly line: ProcessLine;
  /** What listens at the channel's address now. */
  readonly findService: () => NodeService | null;
}

export class SimConnection {
  readonly service: NodeService;
  /** The server's side of the open calls. */
  readonly served = new Map<ClientCall, EventEmitter>();
  readonly #parts: ChannelParts;
  readonly #broke: () => void;
  /** The last packet to each side. Messages that are sent at the same instant share one. */
  readonly #last = {
    server: { sentAt: -1, dueAt: 0, messages: [] as (() => void)[] },
    client: { sentAt: -1, dueAt: 0, messages: [] as (() => void)[] },
  };
  #isOpen = true;

  constructor(service: NodeService, parts: ChannelParts, broke: () => void) {
    this.service = service;
    this.#parts = parts;
    this.#broke = atClient(parts, broke);
    service.whenEnded.add(this.#break);
  }

  send(
    to: "server" | "client",
    arrive: () => void,
    request: string | number | null = null,
    lane: object = this,
  ): void {
    const { line } = this.#parts;
    if (to === "client" || line.send === undefined) this.#transmit(to, arrive);
    else line.send(request, () => this.#transmit(to, arrive), lane);
  }

  #transmit(to: "server" | "client", arrive: () => void): void {
    const { context, loop, prng, line } = this.#parts;
    const { now } = context.timeline;
    const last = this.#last[to];
    if (!this.#isOpen) return;
    if (last.sentAt === now) {
      last.messages.push(arrive);
      return;
    }
    const delay = context.path.drawDelay();
    const isBroken = now < (line.brokenUntil ?? 0) || line.isCutFrom?.(this.service.computer.name);
    if (isBroken || (delay === null && prng.chance(1, LOSSES_PER_BREAK))) {
      this.#break();
      return;
    }
    const dueAt = Math.max(now + 1 + (delay ?? RETRANSMIT_MICROS), last.dueAt, line.cutUntil);
    const messages = [arrive];
    this.#last[to] = { sentAt: now, dueAt, messages };
    const deliver = () => {
      for (const message of messages) message();
    };
    loop.after(
      dueAt - now,
      to === "client" ? atClient(this.#parts, deliver) : () => this.service.run(deliver),
    );
  }

  /** Requests that are on their way still arrive. After them the server cancels the open calls. */
  close(closed?: () => void): void {
    const { context, loop } = this.#parts;
    this.#isOpen = false;
    this.service.whenEnded.delete(this.#break);
    const cancel = () => {
      for (const call of this.served.values()) call.emit("cancelled");
      closed?.();
    };
    const micros = Math.max(0, this.#last.server.dueAt - context.timeline.now);
    loop.after(micros, () => this.service.run(cancel));
  }

  readonly #break = (): void => {
    const { loop, prng } = this.#parts;
    this.#isOpen = false;
    loop.after(prng.chance(1, 4) ? KEEPALIVE_MICROS : 1000, this.#broke);
  };
}

export class SimChannel {
  readonly #parts: ChannelParts;
  readonly #watchers = new Set<() => void>();
  readonly #calls = new Set<ClientCall>();
  #state = State.IDLE;
  #connection: SimConnection | null = null;

  constructor(parts: ChannelParts) {
    this.#parts = parts;
  }

  getChannel(): this {
    return this;
  }

  getConnectivityState(connects: boolean): State {
    const before = this.#state;
    if (connects && before === State.IDLE) {
      const { context, line, loop } = this.#parts;
      const delay = context.path.drawDelay() ?? RETRANSMIT_MICROS;
      this.#change(State.CONNECTING);
      loop.after(
        Math.max(delay, line.cutUntil - context.timeline.now),
        atClient(this.#parts, () => this.#connect()),
      );
    }
    return before;
  }

  watchConnectivityState(known: State, deadline: number, done: (error?: Error) => void): void {
    if (this.#state !== known) {
      this.#parts.loop.soon(done);
      return;
    }
    const settle = (error?: Error) => {
      clearTimeout(timer);
      if (this.#watchers.delete(settle)) done(error);
    };
    const timer = setTimeout(() => settle(new Error("deadline passed")), deadline - Date.now());
    this.#watchers.add(settle);
  }

  close(): void {
    this.#disconnect(State.SHUTDOWN);
  }

  #connect(): void {
    if (this.#state !== State.CONNECTING) return;
    const { findService, loop } = this.#parts;
    const service = findService();
    if (service === null) {
      this.#change(State.TRANSIENT_FAILURE);
      loop.after(
        RECONNECT_MICROS,
        atClient(this.#parts, () => this.#change(State.IDLE)),
      );
    } else if (service.computer.isPaused) {
      service.computer.whenAwake(() => loop.soon(atClient(this.#parts, () => this.#connect())));
    } else {
      const connection = new SimConnection(service, this.#parts, () => {
        if (this.#connection === connection) this.#disconnect(State.IDLE);
      });
      this.#connection = connection;
      this.#change(State.READY);
    }
  }

  #disconnect(state: State): void {
    this.#connection?.close();
    this.#connection = null;
    this.#change(state);
    for (const call of this.#calls) call.fail(Status.UNAVAILABLE, "Connection dropped");
  }

  #change(state: State): void {
    if (this.#state === State.SHUTDOWN) return;
    this.#state = state;
    for (const changed of [...this.#watchers]) changed();
  }

  makeUnaryRequest(
    path: string,
    _write: unknown,
    _read: unknown,
    request: Buffer,
    ...rest: unknown[]
  ): ClientCall {
    const done = rest.at(-1) as (error: Error | null, answer?: Buffer) => void;
    const metadata = rest[0] instanceof Metadata ? rest[0] : new Metadata();
    const { line, loop } = this.#parts;
    const begin = () => this.#begin(path, request, metadata);
    const isKept = line.intercepts?.(path, () => begin().on("error", () => undefined));
    const call = isKept ? new ClientCall(loop, () => undefined) : begin();
    return call.on("error", done).on("data", (answer) => call.on("end", () => done(null, answer)));
  }

  makeServerStreamRequest(
    path: string,
    _write: unknown,
    _read: unknown,
    request: Buffer,
    metadata: Metadata,
  ): ClientCall {
    return this.#begin(path, request, metadata);
  }

  makeBidiStreamRequest(
    path: string,
    _write: unknown,
    _read: unknown,
    metadata: Metadata,
  ): ClientCall {
    return this.#begin(path, Buffer.alloc(0), metadata);
  }

  #begin(path: string, request: Buffer, metadata: Metadata): ClientCall {
    const connection = this.#connection;
    const call: ClientCall = new ClientCall(this.#parts.loop, (event, bytes) => {
      const arrive = () => {
        connection?.served.get(call)?.emit(event, bytes);
        if (event === "cancelled") connection?.served.delete(call);
      };
      connection?.send("server", arrive, event === "data" ? path : null, call);
    });
    if (connection === null) {
      call.fail(Status.UNAVAILABLE, "No connection established: connection refused");
      return call;
    }
    this.#calls.add(call.on("close", () => this.#calls.delete(call)));
    const responses: CallResponses = {
      write: (bytes, headers, arrived) => {
        connection.send("client", () => {
          call.receive(bytes, headers);
          connection.service.run(arrived);
        });
      },
      end: (status) => {
        connection.send("client", () => {
          connection.served.delete(call);
          call.finish(status);
        });
      },
    };
    const serve = () => {
      const served = connection.service.serve(path, Buffer.from(request), metadata, responses);
      connection.served.set(call, served);
    };
    connection.send("server", serve, request.length > 0 ? path : null, call);
    return call;
  }
}

type Send = (event: "data" | "end" | "cancelled", bytes?: Buffer) => void;

/** The client's side of a call. */
class ClientCall extends EventEmitter {
  readonly #loop: EventLoop;
  readonly #send: Send;
  /** What has arrived for a paused reader. */
  readonly #kept: (() => void)[] = [];
  #isOver = false;
  #isPaused = false;

  constructor(loop: EventLoop, send: Send) {
    super();
    this.#loop = loop;
    this.#send = send;
  }

  write(bytes: Buffer): void {
    if (!this.#isOver) this.#send("data", Buffer.from(bytes));
  }

  end(): void {
    if (!this.#isOver) this.#send("end");
  }

  cancel(): void {
    if (this.#isOver) return;
    this.#send("cancelled");
    this.fail(Status.CANCELLED, "Cancelled on client");
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    while (!this.#isPaused && !this.#isOver && this.#kept.length > 0) this.#kept.shift()?.();
  }

  isPaused(): boolean {
    return this.#isPaused;
  }

  receive(bytes: Buffer, headers: Metadata): void {
    this.#inOrder(() => {
      this.emit("metadata", headers);
      this.emit("data", bytes);
    });
  }

  finish(status: StatusObject | null): void {
    this.#inOrder(() => this.#close(status));
  }

  /** Like grpc-js, it never calls listeners from within a method of the call. */
  fail(code: Status, details: string): void {
    this.#loop.soon(() => this.#close({ code, details, metadata: new Metadata() }));
  }

  #inOrder(deliver: () => void): void {
    if (this.#isPaused) this.#kept.push(deliver);
    else if (!this.#isOver) deliver();
  }

  #close(status: StatusObject | null): void {
    if (this.#isOver) return;
    this.#isOver = true;
    if (status === null) this.emit("end");
    else this.emit("error", { ...status, message: status.details });
    this.emit("close");
  }
}
