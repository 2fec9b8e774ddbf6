// The interface for a state machine that users build on the log. The node applies every committed
// entry with records, in order and exactly once. After a restart it creates a new machine, restores
// the latest checkpoint and applies the entries after it.

import type { FrozenBytes } from "../base/encoding/bytes.ts";
import type { EntryHead } from "../entries/entry.ts";
import { validateTopicName } from "../entries/topics.ts";
import type { Place } from "./topic-state.ts";

/**
 * Must be deterministic: equal logs must give equal states on every node. Use no clock, random
 * number or I/O, only the entries. All methods do their work before they return: a promise is
 * refused. If one throws, the node stops.
 */
export interface StateMachine {
  /**
   * The topics whose records it gets, in the order of the log. They need not exist yet. Absent:
   * only `default`. With this list, no body is compressed.
   */
  readonly topics?: readonly string[] | undefined;
  /**
   * Applies a committed entry. `body` is the encoded batch, which src/core/entries/record-batch.ts decodes.
   * It may be kept, but not changed. `head.timestamp` is the current time, in log time. It goes
   * back only if clocks were wrong and log time was set back. `head.offset` counts in the partition
   * `place`, which only a machine with `topics` is given.
   */
  apply(head: EntryHead, body: FrozenBytes, place?: Place): void;
  /** The whole state, as bytes or in pieces. The machine must not change the bytes afterwards. */
  snapshot(): Uint8Array | SnapshotPieces;
  /** Replaces the state by the bytes that `snapshot` returned, or by the first of its pieces. */
  restore(snapshot: FrozenBytes): void;
  /** Adds each later piece to the state, in order. A machine whose snapshot has pieces needs it. */
  restorePiece?(piece: FrozenBytes): void;
}

/**
 * A frozen view of a large state: a function that yields at least one piece. The node reads it while
 * the machine applies further entries, and may call it again. Each call must yield the state as it was
 * when `snapshot` returned.
 */
export type SnapshotPieces = () => Iterable<Uint8Array>;

/** Throws when `machine` lacks a method. */
export function checkStateMachine(machine: StateMachine): void {
  if (typeof machine === "function" && !("snapshot" in machine))
    throw new Error(
      "the state machine must be an object, such as new Counter(), and not a class or function",
    );
  for (const method of ["apply", "snapshot", "restore"] as const) {
    if (typeof machine?.[method] === "function") continue;
    throw new Error(`the state machine has no method ${method}`);
  }
  const { topics = [] } = machine;
  const isName = (name: unknown) => typeof name === "string" && validateTopicName(name) === null;
  if (!Array.isArray(topics) || !topics.every(isName)) {
    throw new Error("the topics of a state machine must be a list of topic names");
  }
}

/** Throws when a method that has to do its work at once returned a promise. */
export function assertNotPromise(result: unknown): void {
  if (typeof (result as { then?: unknown } | undefined | null)?.then !== "function") return;
  throw new Error("it returned a promise, and must have done its work when it returns");
}

/** Calls `snapshot`, and throws if its result could not be restored. */
export function takeSnapshot(
  machine: Pick<StateMachine, "snapshot" | "restorePiece">,
): Uint8Array | SnapshotPieces {
  const snapshot: unknown = machine.snapshot();
  if (snapshot instanceof Uint8Array) return snapshot;
  if (typeof snapshot !== "function")
    throw new Error("snapshot() must return a Uint8Array, or a function that yields the pieces");
  if (machine.restorePiece !== undefined) return snapshot as SnapshotPieces;
  throw new Error("snapshot() returned pieces, but the machine has no method restorePiece");
}

/** Yields the pieces of a snapshot, of which bytes are the only one. Throws unless there is a first. */
export function* readPieces(snapshot: Uint8Array | SnapshotPieces): Generator<Uint8Array> {
  let isEmpty = true;
  for (const piece of snapshot instanceof Uint8Array ? [snapshot] : snapshot()) {
    if (!(piece instanceof Uint8Array)) throw new Error("a piece of the snapshot is no Uint8Array");
    isEmpty = false;
    yield piece;
  }
  if (isEmpty) throw new Error("the snapshot has no piece, and `restore` needs the first");
}

/** Gives the machine a piece after the first. */
export function restorePiece(
  machine: Pick<StateMachine, "restorePiece">,
  piece: FrozenBytes,
): void {
  if (machine.restorePiece === undefined)
    throw new Error("its snapshot has pieces, but the machine has no method restorePiece");
  assertNotPromise(machine.restorePiece(piece));
}
