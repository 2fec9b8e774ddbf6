// Runs the processes of a protocol on a simulated server: gives them events, and performs their
// outputs on its clock, disk and links. It does for them what createNode does for nodes of Cairn.

import { decode, encode } from "@msgpack/msgpack";

import { assert } from "../../../src/core/base/assert.ts";
import type { DiskOperation, DiskResult } from "../../../src/core/base/disk.ts";
import {
  EMPTY_BYTES,
  type FrozenBytes,
  freeze,
  viewOf,
} from "../../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../../src/core/base/encoding/crc32c.ts";
import type { Instant, LinkId, NodeId, OpId, Position } from "../../../src/core/base/ids.ts";
import type { Network } from "../../../src/core/ports/network.ts";
import type { CrashKind, CrashLoss } from "../../world/disk-view.ts";
import { addressOf, type ServerParts, SimServer } from "../../world/server.ts";
import { EarlierReplies } from "./earlier-replies.ts";
import type { Process, ProcessEvent, ProcessOutput } from "./protocol.ts";
import { decodeValues, encodeValue } from "./stored-values.ts";

/** How a host reports to the run. */
export interface ProcessWitness {
  started(host: ProcessHost): void;
  crashed(host: ProcessHost, kind: CrashKind, loss: CrashLoss): void;
  paused(host: ProcessHost): void;
  resumed(host: ProcessHost): void;
  /** A process handled an event, and its outputs have been performed. */
  stepped(
    host: ProcessHost,
    event: ProcessEvent<unknown, unknown>,
    outputs: readonly ProcessOutput<unknown, unknown>[],
  ): void;
}

export interface HostParts extends ServerParts {
  readonly names: readonly NodeId[];
  readonly makeProcess: (name: NodeId) => Process;
  readonly witness: ProcessWitness;
  /** A disk operation is about to take effect, or just did. False if the process is gone. */
  readonly effect: (
    host: ProcessHost,
    operation: DiskOperation,
    edge: "before" | "after",
  ) => boolean;
}

const FILE = "values";
const START = 0 as Position;
/** The first frame of a link. It is never lost, so it carries no message. */
const HELLO = freeze(Uint8Array.of(0));
const CHECKSUM_BYTES = 4;
/** Messages that wait for a link. Later ones are lost. */
const WAITING_MAX = 64;

/** A link that has not opened after this time is given up. */
const OPENING_MICROS_MAX = 1_000_000;

interface Link {
  readonly id: LinkId;
  readonly dialedAt: number;
  /** Null once the link is open. */
  waiting: FrozenBytes[] | null;
}

export class ProcessHost extends SimServer {
  readonly #parts: HostParts;
  #process: Process | null = null;
  #hasBegun = false;
  #network: Network | null = null;
  #events: ProcessEvent<unknown, unknown>[] = [];
  /** Links that were dialed, by peer. */
  readonly #links = new Map<NodeId, Link>();
  /** The peer of each link that was accepted. */
  readonly #callers = new Map<LinkId, NodeId>();
  readonly #earlierReplies = new EarlierReplies();
  #nextLink = 1;
  #nextOperation = 0;
  readonly #done = new Map<OpId, (result: DiskResult) => void>();
  /** The end of the file, where the next value is written. */
  #end = 0;
  /** The last deadline that the process was notified of. */
  #rungDeadline: number | null = null;

  constructor(place: number, parts: HostParts) {
    super(place, parts);
    this.#parts = parts;
  }

  get isUp(): boolean {
    return this.clock !== null;
  }

  /** Null while it is down, and until it has handled its first event. */
  get process(): Process | null {
    return this.#hasBegun ? this.#process : null;
  }

  // ---- its lives ----

  start(): void {
    assert(!this.isUp, "a server runs one process at a time", this.name);
    const { prng, origin } = this.beginLife();
    this.clock = this.makeClock(origin, prng.fork("clock"), {
      rings: () => {
        this.isInTurn = true;
      },
      rang: () => {
        this.isInTurn = false;
      },
    });
    this.clock.attach({ alarm: () => this.#turn() });
    this.disk.attach({ diskDone: (id, result) => this.#completed(id, result) });
    this.#parts.witness.started(this);
    const random = prng.fork("process");
    this.#load((stored) => {
      const { names, makeProcess } = this.#parts;
      this.#process = makeProcess(this.name);
      this.#listen();
      const peers = names.filter((name) => name !== this.name);
      const next = () => random.below(2 ** 30) / 2 ** 30;
      this.#happens({ kind: "start", name: this.name, peers, stored, random: next });
    });
  }

  maybeStart(): void {
    if (!this.isUp && !this.isOutside) this.start();
  }

  crash(kind: CrashKind): void {
    if (this.isUp) this.endLife(kind);
    this.#process = null;
    this.#hasBegun = false;
    this.#network = null;
    this.#events = [];
    this.#links.clear();
    this.#callers.clear();
    this.#earlierReplies.endLife();
    this.#done.clear();
    this.#nextOperation = 0;
    this.#rungDeadline = null;
    this.deliverKept();
    this.#parts.witness.crashed(this, kind, this.disk.crash(kind));
  }

  /** A client's request has arrived. It is lost if the process is down. */
  ask(id: number, request: unknown): void {
    if (this.isPaused) this.whenAwake(() => this.ask(id, request));
    else if (this.#process !== null) this.#happens({ kind: "request", id, request });
  }

  protected paused(): void {
    this.#parts.witness.paused(this);
  }

  protected resumes(): void {
    this.#parts.witness.resumed(this);
  }

  protected resumed(): void {}

  // ---- turns ----

  #happens(event: ProcessEvent<unknown, unknown>): void {
    this.#events.push(event);
    this.clock?.wakeSoon();
  }

  #turn(): void {
    for (const event of this.#events.splice(0)) this.#step(event);
    const due = this.#process?.deadline ?? null;
    if (due === null || due === this.#rungDeadline) return;
    if (due * 1000 <= this.#now) {
      this.#rungDeadline = due;
      this.#step({ kind: "deadline" });
    }
    const next = this.#process?.deadline ?? null;
    // No run lasts until a deadline such as Infinity, and the clock could not count to it.
    if (next !== null && next !== this.#rungDeadline && next * 1000 < 2 ** 50)
      this.clock?.wakeAt(Math.ceil(next * 1000) as Instant);
  }

  #step(event: ProcessEvent<unknown, unknown>): void {
    const outputs = this.#process?.step(this.#now / 1000, event) ?? [];
    this.#hasBegun = true;
    for (const output of outputs) this.#perform(output);
    this.#parts.witness.stepped(this, event, outputs);
  }

  get #now(): number {
    return this.clock?.now() ?? 0;
  }

  #perform(output: ProcessOutput<unknown, unknown>): void {
    switch (output.kind) {
      case "send":
        this.#send(output.to as NodeId, output.message);
        return;
      case "write": {
        const bytes = encodeValue(this.life, output.key, output.value);
        const position = this.#end as Position;
        this.#end += bytes.length;
        this.#submit({ kind: "write-at", file: FILE, position, parts: [bytes] });
        return;
      }
      case "sync":
        this.#submit({ kind: "sync", file: FILE }, () => {
          this.#happens({ kind: "synced", id: output.id });
        });
        return;
      case "answer":
        // The run itself passes the answer to the client.
        return;
      default:
        throw new Error(
          `an output has the kind ${JSON.stringify(Object(output).kind)}; the kinds are send, write, sync and answer`,
        );
    }
  }

  // ---- the disk ----

  #load(then: (stored: ReadonlyMap<string, unknown>) => void): void {
    const read = ({ bytes }: { readonly bytes: number }) => {
      this.#submit({ kind: "read-at", file: FILE, position: START, length: bytes }, (result) => {
        const { values, end } = decodeValues(result.kind === "read" ? result.bytes : EMPTY_BYTES);
        this.#end = end;
        // After a crash of the process alone, some of the values are not durable yet.
        this.#submit({ kind: "sync", file: FILE }, () => then(values));
      });
    };
    // An earlier process may have created the file and crashed before its name was durable.
    this.#submit({ kind: "create", file: FILE }, () => {
      this.#submit({ kind: "sync-dir" }, () => {
        this.#submit({ kind: "size", file: FILE }, (result) => {
          read(result.kind === "sized" ? result : { bytes: 0 });
        });
      });
    });
  }

  #submit(
    operation: DiskOperation extends infer O
      ? O extends unknown
        ? Omit<O, "opId">
        : never
      : never,
    then: (result: DiskResult) => void = () => undefined,
  ): void {
    const opId = this.#nextOperation++ as OpId;
    this.#done.set(opId, then);
    this.disk.submit({ ...operation, opId } as DiskOperation);
  }

  #completed(id: OpId, result: DiskResult): void {
    const then = this.#done.get(id);
    this.#done.delete(id);
    then?.(result);
  }

  protected submitted(): void {}

  protected reached(operation: DiskOperation): boolean {
    return this.#parts.effect(this, operation, "before");
  }

  protected applied(operation: DiskOperation): boolean {
    return this.#parts.effect(this, operation, "after");
  }

  // ---- links ----

  #listen(): void {
    this.#network = this.#parts.network.plug(this.name);
    this.#network.attach({
      nextLinkId: () => this.#nextLink++ as LinkId,
      linkOpened: (id, dialed, identity) => {
        if (dialed) this.#opened(id);
        else this.#callers.set(id, identity?.[0] as NodeId);
      },
      linkFrame: (id, frame) => {
        this.#received(this.#callers.get(id), frame);
        return true;
      },
      linkClosed: (id) => {
        this.#callers.delete(id);
        for (const [peer, link] of this.#links) if (link.id === id) this.#links.delete(peer);
      },
    });
  }

  #send(to: NodeId, message: unknown): void {
    const payload = encode(message);
    const frame = new Uint8Array(CHECKSUM_BYTES + payload.length);
    const checksum = crc32c(payload);
    viewOf(frame).setUint32(0, checksum);
    frame.set(payload, CHECKSUM_BYTES);
    const replies = this.#earlierReplies.sent(to, checksum);
    if (this.#parts.network.profile.duplicatePerMille > 0)
      for (const reply of replies)
        this.#happens({ kind: "message", from: to, message: decode(reply) });
    const link = this.#linkTo(to);
    if (link.waiting === null) this.#network?.send(link.id, [frame]);
    else if (link.waiting.length < WAITING_MAX) link.waiting.push(freeze(frame));
  }

  #linkTo(to: NodeId): Link {
    const link = this.#links.get(to);
    if (link === undefined) return this.#dial(to);
    if (link.waiting === null || this.#now < link.dialedAt + OPENING_MICROS_MAX) return link;
    this.#network?.close(link.id, "it does not open");
    return this.#dial(to);
  }

  #dial(to: NodeId): Link {
    const link: Link = { id: this.#nextLink++ as LinkId, dialedAt: this.#now, waiting: [] };
    this.#links.set(to, link);
    this.#network?.dial(link.id, to, addressOf(to), "control");
    return link;
  }

  #opened(id: LinkId): void {
    const link = [...this.#links.values()].find((each) => each.id === id);
    if (link === undefined) return;
    for (const frame of [HELLO, ...(link.waiting ?? [])]) this.#network?.send(id, [frame]);
    link.waiting = null;
  }

  #received(from: NodeId | undefined, frame: FrozenBytes): void {
    if (from === undefined || frame.length <= CHECKSUM_BYTES) return;
    const payload = frame.subarray(CHECKSUM_BYTES);
    // Drops frames that were corrupted on the way, as TLS would.
    if (crc32c(payload) !== viewOf(frame).getUint32(0)) return;
    this.#earlierReplies.received(from, payload as FrozenBytes);
    this.#happens({ kind: "message", from, message: decode(payload) });
  }
}
