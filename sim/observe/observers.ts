// Calls all observers of a run. A hook that no observer has costs nothing.

import type { DiskOperation, DiskResult } from "../../src/core/base/disk.ts";
import type { FrozenBytes } from "../../src/core/base/encoding/bytes.ts";
import type { NodeId } from "../../src/core/base/ids.ts";
import { RouteBytes } from "../../src/core/node/wire/head.ts";
import { isRaftType } from "../../src/core/node/wire/raft-wire.ts";
import { decodeMessage } from "../../src/core/node/wire/wire.ts";
import type { Lane } from "../../src/core/ports/network.ts";
import type { RaftMessage, RaftStatus } from "../../src/core/raft/protocol.ts";
import type { ShortAnswer, ShortRequest } from "../cluster/requests.ts";
import type { Computer, Observer, Violation } from "./observer.ts";

type Hook = keyof Observer;
type Bound<H extends Hook> = NonNullable<Observer[H]>;
type AnyHook = (...facts: unknown[]) => void;

export class RunObservers {
  readonly #observers: readonly Observer[];
  readonly #batchBytesMax: number;
  /** For each sender, by its place, and for each peer: the route with which the messages begin. */
  readonly #routes: Map<NodeId, RouteBytes>[] = [];
  readonly #afterTurn: readonly Bound<"afterTurn">[];
  readonly #raftChanged: readonly Bound<"raftChanged">[];
  readonly #operationSubmitted: readonly Bound<"operationSubmitted">[];
  readonly #operationCompleted: readonly Bound<"operationCompleted">[];
  readonly #frameSent: readonly Bound<"frameSent">[];
  readonly #frameTaken: readonly Bound<"frameTaken">[];
  readonly #offered: readonly Bound<"offered">[];
  readonly #answered: readonly Bound<"answered">[];
  /** The other hooks, from their first call on. */
  readonly #others = new Map<Hook, readonly AnyHook[]>();

  /** `batchBytesMax` limits what is decoded of a frame, as in a node. */
  constructor(observers: readonly Observer[], batchBytesMax: number) {
    this.#observers = observers;
    this.#batchBytesMax = batchBytesMax;
    this.#afterTurn = bindAll(observers, "afterTurn");
    this.#raftChanged = bindAll(observers, "raftChanged");
    this.#operationSubmitted = bindAll(observers, "operationSubmitted");
    this.#operationCompleted = bindAll(observers, "operationCompleted");
    this.#frameSent = bindAll(observers, "frameSent");
    this.#frameTaken = bindAll(observers, "frameTaken");
    this.#offered = bindAll(observers, "offered");
    this.#answered = bindAll(observers, "answered");
  }

  /** Calls a hook of all observers that have it. */
  notify<H extends Hook>(hook: H, ...facts: Parameters<Bound<H>>): void {
    let methods = this.#others.get(hook);
    if (methods === undefined) {
      methods = bindAll(this.#observers, hook) as AnyHook[];
      this.#others.set(hook, methods);
    }
    for (const method of methods) method(...facts);
  }

  /** Whether any observer has this hook. */
  has(hook: Hook): boolean {
    return this.#observers.some((observer) => observer[hook] !== undefined);
  }

  /** The first thing that an observer still waits for; null if there is none. */
  outstanding(): Omit<Violation, "at"> | null {
    for (const observer of this.#observers) {
      const missing = observer.outstanding?.() ?? null;
      if (missing !== null) return missing;
    }
    return null;
  }

  // PERF: frequent events have methods of their own, so that no array of arguments is allocated.

  notifyTurn(node: Computer): void {
    for (const hook of this.#afterTurn) hook(node);
  }

  notifyRaft(node: Computer, raft: RaftStatus): void {
    for (const hook of this.#raftChanged) hook(node, raft);
  }

  notifySubmitted(node: Computer, operation: DiskOperation): void {
    for (const hook of this.#operationSubmitted) hook(node, operation);
  }

  notifyCompleted(node: Computer, operation: DiskOperation, result: DiskResult): void {
    for (const hook of this.#operationCompleted) hook(node, operation, result);
  }

  notifyOffered(node: Computer, request: ShortRequest): void {
    for (const hook of this.#offered) hook(node, request);
  }

  notifyAnswered(node: Computer, answer: ShortAnswer): void {
    for (const hook of this.#answered) hook(node, answer);
  }

  /**
   * Decodes the frame once, and only if an observer needs it. Returns the message, for
   * `notifyTaken` when the frame arrives.
   */
  notifyFrame(from: Computer, to: NodeId, lane: Lane, frame: FrozenBytes): RaftMessage | null {
    if (this.#frameSent.length === 0) return null;
    const message = this.#raftMessageIn(frame, from, to);
    for (const hook of this.#frameSent) hook(from, to, lane, frame, message);
    return message;
  }

  #raftMessageIn(frame: FrozenBytes, from: Computer, to: NodeId): RaftMessage | null {
    const routes = this.#routesOf(from);
    const known = routes.get(to) ?? null;
    // PERF: of other frames only the route is needed, and only once.
    if (known !== null && !isRaftType(frame[1] ?? 0)) return null;
    const decoded = decodeMessage(frame, this.#batchBytesMax, known);
    if (known === null && decoded.kind === "hello") routes.set(to, new RouteBytes(decoded.route));
    return decoded.kind === "raft" ? decoded.message : null;
  }

  #routesOf({ place }: Computer): Map<NodeId, RouteBytes> {
    let routes = this.#routes[place];
    if (routes === undefined) {
      routes = new Map();
      this.#routes[place] = routes;
    }
    return routes;
  }

  /** The frame with this message is in the mailbox of `node`. */
  notifyTaken(node: Computer, from: NodeId, message: RaftMessage | null): void {
    for (const hook of this.#frameTaken) hook(node, from, message);
  }
}

/** PERF: a call of a bound method needs no lookup, which is slow among so many classes. */
function bindAll<H extends Hook>(observers: readonly Observer[], hook: H): Bound<H>[] {
  return observers
    .filter((observer) => observer[hook] !== undefined)
    .map((observer) => (observer[hook] as AnyHook).bind(observer) as Bound<H>);
}
