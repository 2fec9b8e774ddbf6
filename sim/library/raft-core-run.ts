// Runs `RaftNode` with `MemoryStorage` and the codecs, in a careless host: it gives every member the same
// seed at every start, tries timeouts in the wrong unit, and alters drafts. Its network flips bits. The
// library has to refuse all that would do harm, so the clients must still see a linearizable counter.

import { isDeepStrictEqual } from "node:util";
import { InvariantViolation } from "../../src/core/base/assert.ts";
import {
  type Instant,
  type LogIndex,
  type MemberId,
  millis,
  type WriteId,
} from "../../src/core/base/ids.ts";
import { Prng } from "../../src/core/base/prng.ts";
import { bodyOf, type Draft, type HardState, type LogWrite } from "../../src/core/entries/entry.ts";
import type { RaftEvent, RaftOutput, Send } from "../../src/core/raft/protocol.ts";
import {
  decodeEntry,
  decodeHardState,
  decodeMessage,
  decodeSnapshot,
  encodeEntry,
  encodeHardState,
  encodeMessage,
  encodeSnapshot,
} from "../../src/embedded/raft/codecs.ts";
import { MemoryStorage } from "../../src/embedded/raft/memory-storage.ts";
import { commandDraft, RaftNode } from "../../src/embedded/raft/raft-node.ts";
import { type Plan, planOf } from "../plan/plan.ts";
import type {
  Process,
  ProcessEvent,
  ProcessOutput,
  Protocol,
  Random,
} from "../tools/protocol/protocol.ts";
import { promised } from "./library-checks.ts";

type Request = { readonly add: number; readonly flaw: number } | { readonly get: true };
type Reply = number | "refused";

interface Message {
  readonly bytes: Uint8Array;
  readonly isDamaged: boolean;
}

interface StoredWrite {
  /** The codec's bytes, and what the codec was given. */
  readonly hardState: readonly [Uint8Array, HardState] | null;
  readonly install: Uint8Array | null;
  readonly truncateFrom: LogIndex | null;
  readonly entries: readonly Uint8Array[];
}

const VOTERS = ["n0", "n1", "n2"];
const SNAPSHOT_EVERY = 8;
const PATIENCE_MS = 1000;
const IN_MILLISECONDS = { heartbeatInterval: 50, electionTimeoutMin: 150, electionTimeoutMax: 300 };

const FLAWS: readonly ((draft: Draft) => object)[] = [
  (draft) => ({ ...draft, bytes: draft.bytes.with(-1, 0x21) }),
  (draft) => ({ ...draft, kind: "noop" }),
  (draft) => ({ ...draft, timestamp: -1 }),
  (draft) => ({ ...draft, rawLength: 0 }),
];

const encode = (value: number): Uint8Array => Buffer.from(`${value}`);
const decode = (bytes: Uint8Array): number => Number(Buffer.from(bytes).toString());

function decoded<Value>(value: Value | null, what: string): Value {
  promised("raft-bytes-read-back", value !== null, `${what} cannot be read`);
  return value as Value;
}

class CarelessHost implements Process<Message, Request, Reply> {
  value = 0;
  /** How long it meant to wait for a leader when it started, in microseconds. */
  firstTimeout = 0;
  readonly #storage = new MemoryStorage(VOTERS);
  readonly #outputs: ProcessOutput<Message, Reply>[] = [];
  readonly #snapshotsLostAtMs = new Map<MemberId, number>();
  /** The clients whose proposals and reads wait for this index to be applied. */
  readonly #waiting = new Map<number, { readonly index: number; readonly isRead: boolean }>();
  #node!: RaftNode;
  #random!: Random;
  #name = "";
  #nowMs = 0;
  #writes = 0;
  #appliedIndex = 0;

  get deadline(): number {
    return Math.min(this.#node.deadline / 1000, ...this.#snapshotsLostAtMs.values());
  }

  step(nowMs: number, event: ProcessEvent<Message, Request>): ProcessOutput<Message, Reply>[] {
    this.#nowMs = nowMs;
    if (event.kind === "start") this.#start(event);
    else if (event.kind === "message") this.#receive(event.message);
    else if (event.kind === "request") this.#ask(event.id, event.request);
    else if (event.kind === "deadline") this.#tick();
    else this.#step({ kind: "persisted", writeId: event.id as WriteId });
    for (let output = this.#node.takeOutput(); output !== null; output = this.#node.takeOutput()) {
      if (output.write !== null) this.#store(output.write);
      for (const send of output.sends) this.#send(send);
      this.#noteAnswers(output);
      this.#apply();
    }
    return this.#outputs.splice(0);
  }

  get #now(): Instant {
    return Math.round(this.#nowMs * 1000) as Instant;
  }

  #step(event: RaftEvent): void {
    this.#node.step(this.#now, event);
  }

  #start({ name, stored, random }: Extract<ProcessEvent, { kind: "start" }>): void {
    [this.#name, this.#random, this.#writes] = [name, random, stored.size];
    for (const write of stored.values()) this.#load(write as StoredWrite);
    const options = { id: name, voters: VOTERS, seed: "same", restored: this.#storage.restored };
    try {
      this.#node = new RaftNode({ ...options, ...(IN_MILLISECONDS as object) }, this.#now);
    } catch (error) {
      if (!(error instanceof InvariantViolation)) throw error;
      this.#node = new RaftNode(options, this.#now);
    }
    this.firstTimeout = this.#node.deadline - this.#now;
    promised("raft-timeouts", this.firstTimeout > 1000, `${name} waits ${this.firstTimeout} µs`);
  }

  #load({ hardState, install, truncateFrom, entries }: StoredWrite): void {
    const read = hardState && decodeHardState(hardState[0]);
    const isSame = isDeepStrictEqual(read, hardState?.[1] ?? null);
    promised("raft-bytes-read-back", isSame, "the hard state has changed on the disk");
    this.#storage.write({
      hardState: read,
      truncateFrom,
      entries: entries.map((bytes) => decoded(decodeEntry(bytes), "a stored entry")),
      ...(install && { install: decoded(decodeSnapshot(install), "a stored snapshot") }),
    });
  }

  #store(write: LogWrite): void {
    const { writeId: id, hardState, install, truncateFrom, entries } = write;
    this.#storage.write(write);
    const value: StoredWrite = {
      hardState: hardState && [encodeHardState(hardState), hardState],
      install: install ? encodeSnapshot(install) : null,
      truncateFrom,
      entries: entries.map(encodeEntry),
    };
    this.#outputs.push({ kind: "write", key: `${this.#writes++}`, value }, { kind: "sync", id });
  }

  #send(send: Send): void {
    const [{ to }, message] = [send, this.#storage.messageFor(send)];
    if (message === null) return;
    const bytes = encodeMessage({ from: this.#name, to, message });
    const isSnapshot = message.kind === "snapshot";
    if (isSnapshot) this.#snapshotsLostAtMs.set(to, this.#nowMs + PATIENCE_MS);
    if (isSnapshot || this.#random() < 0.05) {
      const at = Math.floor(this.#random() * bytes.length);
      const flipped = bytes.with(at, (bytes[at] as number) ^ 1);
      this.#outputs.push({ kind: "send", to, message: { bytes: flipped, isDamaged: true } });
    }
    this.#outputs.push({ kind: "send", to, message: { bytes, isDamaged: false } });
  }

  #receive({ bytes, isDamaged }: Message): void {
    const envelope = decodeMessage(bytes);
    if (isDamaged) {
      promised("raft-damage-noticed", envelope === null, "a message with a flipped bit is read");
      return;
    }
    const { from: sender, message } = decoded(envelope, "a peer's message");
    const from = sender as MemberId;
    if (message.kind === "snapshot") this.#step({ ...message, kind: "snapshot-received", from });
    else this.#step({ kind: "received", from, message });
  }

  #tick(): void {
    for (const [peer, atMs] of this.#snapshotsLostAtMs)
      if (atMs <= this.#nowMs && this.#snapshotsLostAtMs.delete(peer))
        this.#step({ kind: "snapshot-ended", peer, ok: false });
    if (this.#node.deadline <= this.#now) this.#step({ kind: "deadline" });
  }

  #ask(id: number, request: Request): void {
    if ("get" in request) {
      const deadline = (this.#now + millis(PATIENCE_MS)) as Instant;
      this.#step({ kind: "read-requested", readId: id, deadline });
      return;
    }
    const whole = commandDraft(encode(request.add));
    const draft = (FLAWS[request.flaw]?.(whole) ?? whole) as Draft;
    try {
      this.#step({ kind: "proposed", proposalId: id, draft });
    } catch (error) {
      if (draft === whole || !(error instanceof TypeError)) throw error;
      this.#answer(id, "refused");
    }
  }

  #noteAnswers({ verdicts, reads }: RaftOutput): void {
    for (const verdict of verdicts)
      if (verdict.kind === "committed")
        this.#waiting.set(verdict.proposalId, { index: verdict.index, isRead: false });
      else if (verdict.kind !== "unknown") this.#answer(verdict.proposalId, "refused");
    for (const read of reads)
      if (read.kind === "ready")
        this.#waiting.set(read.readId, { index: read.readIndex, isRead: true });
      else this.#answer(read.readId, "refused");
  }

  #apply(): void {
    const { at, state } = this.#storage.snapshot;
    if (this.#appliedIndex < at.index) [this.#appliedIndex, this.value] = [at.index, decode(state)];
    for (const entry of this.#storage.entriesBetween(this.#appliedIndex, this.#node.commitIndex)) {
      if (entry.kind === "command") this.value += decode(bodyOf(entry));
      this.#appliedIndex = entry.index;
      for (const [id, { index, isRead }] of this.#waiting)
        if (!isRead && index === entry.index) this.#answer(id, this.value);
    }
    for (const [id, { index, isRead }] of this.#waiting)
      if (isRead && index <= this.#appliedIndex) this.#answer(id, this.value);
    if (this.#appliedIndex < at.index + SNAPSHOT_EVERY) return;
    const snapshot = this.#storage.compact(this.#appliedIndex, encode(this.value));
    this.#step({ kind: "trimmed", base: snapshot.at });
  }

  #answer(id: number, answer: Reply): void {
    this.#waiting.delete(id);
    this.#outputs.push({ kind: "answer", id, answer });
  }
}

export const RAFT_CORE: Protocol<Message, Request, Reply, CarelessHost> = {
  processes: VOTERS.length,
  process: () => new CarelessHost(),
  request(nth, random) {
    const below = (end: number): number => Math.floor(random() * end);
    const add = { add: nth + 1, flaw: below(3 * FLAWS.length) };
    return { to: `n${below(VOTERS.length)}`, request: random() < 0.5 ? add : { get: true } };
  },
  model: {
    init: 0,
    step(state, request, seen) {
      if (seen === "refused") return [state, seen];
      const next = (state as number) + ("add" in request ? request.add : 0);
      return [next, next];
    },
  },
  atEnd({ processes }) {
    const hosts = [...processes.values()];
    const timeouts = new Set(hosts.map(({ firstTimeout }) => firstTimeout));
    promised("raft-timeouts", timeouts.size > 1, "all members have drawn the same timeout");
    const values = new Set(hosts.map(({ value }) => value));
    return values.size === 1 ? null : `the members end with the values ${[...values]}`;
  },
};

/** One member restarts again and again among busy clients, and gets replies to its earlier lives. */
export function drawRestarts(seed: string): Plan {
  const node = new Prng(seed).below(VOTERS.length);
  const crash = { kind: "crash", node, how: "process", effect: null, downMs: 10 } as const;
  return planOf({
    format: 1,
    seed,
    nodes: VOTERS.length,
    network: { duplicatePerMille: 10 },
    operations: [{ kind: "append", client: 0, atMs: 500, times: 250, everyMs: 10 }],
    mishaps: Array.from({ length: 10 }, (_, nth) => ({ ...crash, atMs: 800 + 200 * nth })),
    healAtMs: 3000,
  });
}
