// The StateMachine that `commands` returns. It gives a program's machine each command once, wakes it at
// its time, and reports the outcomes to the member that submitted them (submitter.ts).
//
// Its snapshot has pieces: a head in JSON, the stored results in JSON, and the program's own pieces.

import { brand } from "../../client/brands.ts";
import { CairnError } from "../../client/errors.ts";
import { asBuffer } from "../../client/record-codecs.ts";
import { type FrozenBytes, freeze } from "../../core/base/encoding/bytes.ts";
import { crc32c } from "../../core/base/encoding/crc32c.ts";
import type { EntryHead } from "../../core/entries/entry.ts";
import {
  assertNotPromise,
  checkStateMachine,
  readPieces,
  restorePiece,
  type SnapshotPieces,
  type StateMachine,
  takeSnapshot,
} from "../../core/state/state-machine.ts";
import { COMMAND_TOPIC, decodeCommands, type EncodedCommand } from "./batch.ts";
import { CommandCodecs, type CommandOptions, type CommandOutcome } from "./command-codecs.ts";
import { Rejection } from "./rejection.ts";
import { type SavedSessions, Sessions } from "./sessions.ts";
import { type StoredResult, StoredResults } from "./stored-results.ts";

/** Where a command stands in the log. */
export interface CommandContext {
  /** 1 for the first command of the cluster, and higher for each later one: a fencing token. */
  readonly number: number;
  /** Log time, in milliseconds since 1970. It is the same on every member. */
  readonly timeMs: number;
}

/**
 * Your state, of which each member has a copy. It must be deterministic and synchronous: use no
 * clock, random number or I/O. If a method throws anything but a Rejection, the node stops.
 */
export interface CommandState<Command = never, Result = unknown> {
  /** Its result goes to the caller of `submit`. Return nothing that later commands change. */
  apply(command: Command, context: CommandContext): Result;
  /** The log time at which to call `wake`, even if no command comes. Null or Infinity: never. */
  readonly wakeAtMs?: number | null | undefined;
  /** Does what is due at `timeMs`, which is `wakeAtMs` or later. It runs before the commands of that time. */
  wake?(timeMs: number): void;
  /** The whole state, as bytes or in pieces. */
  snapshot(): Uint8Array | SnapshotPieces;
  /** Replaces the state by the bytes that `snapshot` returned, or by the first of its pieces. */
  restore(snapshot: Buffer): void;
  /** Adds each later piece to the state, in order. A machine whose snapshot has pieces needs it. */
  restorePiece?(piece: Buffer): void;
}

/** What the machine has done that concerns one session. */
export type SessionEvent =
  | {
      readonly kind: "applied";
      readonly number: number;
      readonly timeMs: number;
      readonly outcomes: readonly CommandOutcome[];
    }
  /** The batch was ignored, and each copy of it will be. */
  | { readonly kind: "doubtful"; readonly number: number }
  /** A snapshot may have skipped a batch. `sessions` is as it was in the snapshot. */
  | { readonly kind: "restored"; readonly sessions: Sessions };

interface SnapshotHead {
  readonly commands: typeof FORMAT;
  readonly number: number;
  readonly timeMs: number;
  readonly sessions: SavedSessions;
  readonly resultsClockMs: number;
  readonly resultPieces: number;
}

const FORMAT = 1;
/** A machine that is still due after this many calls of `wake` gets more with the next batch. */
const WAKES_MAX = 1000;

/** What `commands` returns. Its members other than `state` are for the node. */
export class CommandMachine<State extends CommandState = CommandState> implements StateMachine {
  readonly topics: readonly string[] = [COMMAND_TOPIC];
  /** Your machine. It may be behind, or half restored: `node.read` waits until it is current. */
  readonly state: State;
  readonly codecs: CommandCodecs;
  #sessions = new Sessions();
  #results = new StoredResults();
  #number = 0;
  #timeMs = 0;
  /** PERF: the state may search for it. Undefined until it is asked after a change. */
  #wakeAtMs: number | undefined;
  #stuckAtMs: number | null = null;
  /** During a restore: the pieces with results that are to come. -1 once the state has its first piece. */
  #resultPiecesLeft = -1;
  readonly #events = new Map<string, SessionEvent[]>();

  constructor(state: State, options: CommandOptions<unknown, unknown>) {
    checkStateMachine(state as unknown as StateMachine);
    if ("wakeAtMs" in state && typeof state.wake !== "function")
      throw new Error("the state machine has wakeAtMs, but no method wake");
    if (state.wake !== undefined && !("wakeAtMs" in state))
      throw new Error("the state machine has a method wake, but no property wakeAtMs");
    this.state = state;
    this.codecs = new CommandCodecs(options);
    findWakeTime(state);
  }

  /** The time of the last batch. */
  get timeMs(): number {
    return this.#timeMs;
  }

  /** Infinity for never. */
  get wakeAtMs(): number {
    this.#wakeAtMs ??= findWakeTime(this.state);
    return this.#wakeAtMs;
  }

  /** The number of batches that it has applied. */
  get seen(): number {
    return this.#sessions.count;
  }

  /** Returns the list to which it adds the events of a session. The caller empties it. */
  follow(session: string): SessionEvent[] {
    return this.#events.getOrInsert(session, []);
  }

  unfollow(session: string): void {
    this.#events.delete(session);
  }

  apply({ timestamp: timeMs }: EntryHead, body: FrozenBytes): void {
    const batch = decodeCommands(body);
    if (batch === null) return;
    const { number, commands } = batch;
    const events = this.#events.get(batch.session);
    const verdict = this.#sessions.judge(batch);
    if (verdict === "doubtful") events?.push({ kind: "doubtful", number });
    if (verdict !== "new") return;
    const { refused } = this.#sessions.add(batch);
    if (this.#timeMs > 0) this.#results.advance(timeMs - this.#timeMs);
    this.#timeMs = timeMs;
    this.#wake();
    const outcomes = commands.map((command, place) => {
      const outcome =
        command.key === null ? this.#run(command) : this.#runOnce(command, command.key);
      if ("error" in outcome && command.key === null) refused.push(place);
      return outcome;
    });
    this.#wake();
    events?.push({ kind: "applied", number, timeMs, outcomes });
  }

  /** Many calls of `wake` have left its time as it was, so further ticks would not help a read. */
  get isStuck(): boolean {
    return this.wakeAtMs === this.#stuckAtMs;
  }

  #wake(): void {
    const dueMs = this.wakeAtMs;
    for (let left = WAKES_MAX; left > 0 && this.wakeAtMs <= this.#timeMs; left--) {
      this.#wakeAtMs = undefined;
      assertNotPromise(this.state.wake?.(this.#timeMs));
    }
    this.#stuckAtMs = dueMs <= this.#timeMs && this.wakeAtMs === dueMs ? dueMs : null;
  }

  #run({ value }: EncodedCommand): CommandOutcome {
    const command = this.#decode(value);
    this.#wakeAtMs = undefined;
    try {
      const context = { number: ++this.#number, timeMs: this.#timeMs };
      const result = this.state.apply(command as never, context);
      assertNotPromise(result);
      return { result };
    } catch (error) {
      if (error instanceof Rejection) return { error };
      throw error;
    }
  }

  /** The submitting member could decode it, and so applies it. To skip it here would split the state. */
  #decode(value: Uint8Array): unknown {
    try {
      return this.codecs.decode(value);
    } catch (cause) {
      const why = `its codec refuses a command of another member (${(cause as Error)?.message})`;
      throw new Error(`${why}: upgrade this member's program`, { cause });
    }
  }

  #runOnce(command: EncodedCommand, key: Uint8Array): CommandOutcome {
    const [id, crc] = [asBuffer(key).toString(), crc32c(command.value)];
    const [, firstCrc, , stored] = this.#results.get(id) ?? [];
    if (stored !== undefined) {
      if (firstCrc === crc) return this.codecs.load(stored);
      const why = `the id ${JSON.stringify(id)} was used for another command`;
      return { error: new CairnError("idempotency-key-reused", why) };
    }
    if (!this.#results.makeSpace()) {
      const why =
        "the ids of the last two minutes fill their table: submit fewer commands with ids";
      return { error: new CairnError("overloaded", why, { retryAfterMs: 1000 }) };
    }
    const outcome = this.#run(command);
    this.#results.add([id, crc, this.#results.clockMs, this.codecs.store(outcome)]);
    return outcome;
  }

  /** Saves and restores the new machine. The first real snapshot may come after months, on all members at once. */
  trySnapshot(): void {
    const [first, ...rest] = readPieces(this.snapshot()).map((piece) =>
      freeze(new Uint8Array(piece)),
    );
    this.restore(first as FrozenBytes);
    for (const piece of rest) this.restorePiece(piece);
  }

  snapshot(): SnapshotPieces {
    const own = takeSnapshot(this.state as unknown as StateMachine);
    const results = this.#results.freeze();
    const head = JSON.stringify({
      commands: FORMAT,
      number: this.#number,
      timeMs: this.#timeMs,
      sessions: this.#sessions.save(),
      resultsClockMs: this.#results.clockMs,
      resultPieces: results.length,
    } satisfies SnapshotHead);
    return function* () {
      yield Buffer.from(head);
      for (const rows of results) yield Buffer.from(JSON.stringify(rows));
      yield* readPieces(own);
    };
  }

  restore(first: FrozenBytes): void {
    const text = asBuffer(first).toString();
    if (!text.startsWith(`{"commands":${FORMAT},`))
      throw new Error("the snapshot is of a machine without commands: use a new data directory");
    const head = JSON.parse(text) as SnapshotHead;
    this.#number = head.number;
    this.#timeMs = head.timeMs;
    this.#sessions = new Sessions(head.sessions);
    this.#results = new StoredResults();
    this.#results.clockMs = head.resultsClockMs;
    this.#resultPiecesLeft = head.resultPieces;
    for (const events of this.#events.values())
      events.push({ kind: "restored", sessions: new Sessions(head.sessions) });
  }

  restorePiece(piece: FrozenBytes): void {
    const bytes = asBuffer(piece);
    this.#wakeAtMs = undefined;
    if (this.#resultPiecesLeft < 0) {
      restorePiece(this.state as unknown as StateMachine, bytes as Uint8Array as FrozenBytes);
    } else if (this.#resultPiecesLeft-- === 0) assertNotPromise(this.state.restore(bytes));
    else for (const row of JSON.parse(bytes.toString()) as StoredResult[]) this.#results.add(row);
  }
}

brand(CommandMachine, "CommandMachine");

/** Infinity for never. Throws unless it is a number. */
function findWakeTime(state: CommandState): number {
  const atMs = state.wakeAtMs ?? Infinity;
  if (typeof atMs === "number" && !Number.isNaN(atMs)) return atMs;
  throw new Error(`wakeAtMs is ${atMs}, and must be a number or null`);
}

/** The command that the `apply` of a state takes. */
export type CommandFor<State extends CommandState> = Parameters<State["apply"]>[0];
/** What the `apply` of a state returns. */
export type ResultFor<State extends CommandState> = ReturnType<State["apply"]>;

/** Makes the `machine` of `createNode` from your state, so that the node has `submit`. */
export function commands<State extends CommandState>(
  state: State,
  options: CommandOptions<CommandFor<State>, ResultFor<State>> = {},
): CommandMachine<State> {
  return new CommandMachine(state, options as CommandOptions<unknown, unknown>);
}
