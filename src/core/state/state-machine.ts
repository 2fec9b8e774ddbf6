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
  /** The whole state. The machine must not change the bytes afterwards. */
  snapshot(): Uint8Array;
  /** Replaces the state by one that `snapshot` returned. */
  restore(snapshot: FrozenBytes): void;
}

/** Throws when `machine` lacks a method. */
export function checkStateMachine(machine: StateMachine): void {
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

/** Throws when `snapshot` returned anything but bytes. */
export function checkBytes(snapshot: unknown): Uint8Array {
  if (snapshot instanceof Uint8Array) return snapshot;
  throw new Error("it returned no Uint8Array");
}
