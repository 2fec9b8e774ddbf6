// Flows: sequences of disk operations, written as generators. A flow yields a batch of operations
// and is resumed with their results when all are done. After a crash it is never resumed.
//
// If the disk fails, `perform` throws a DiskError, which ends the flow and is passed to the flow's
// owner. Anything else that is thrown is a bug and is not caught. A flow can also wait at a gate
// until another flow or an event opens it.

import { assert } from "../base/assert.ts";
import type { DiskOperation, DiskResult } from "../base/disk.ts";
import type { FrozenBytes } from "../base/encoding/bytes.ts";
import type { Fault } from "../base/faults.ts";
import { type Instant, NEVER, type OpId, type Position } from "../base/ids.ts";
import { takeAll } from "../base/machine.ts";

type Unnumbered<Kind> = Kind extends unknown ? Omit<Kind, "opId"> : never;
/** A disk operation before it has its id. */
export type FlowOperation = Unnumbered<DiskOperation>;
type DiskFailure = Extract<DiskResult, { kind: "failed" }>;

export type Flow<Result> = Generator<
  readonly FlowOperation[] | FlowGate,
  Result,
  readonly DiskResult[]
>;

/** Flows wait here until it is opened; each then checks for itself whether it can continue. */
export class FlowGate {
  #waiting: (() => void)[] = [];

  open(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const goOn of waiting) goOn();
  }

  wait(goOn: () => void): void {
    this.#waiting.push(goOn);
  }
}

/** Lets one flow at a time into the section between `lock` and `unlock`. */
export class Mutex {
  readonly #gate = new FlowGate();
  #taken = false;

  get isTaken(): boolean {
    return this.#taken;
  }

  *lock(): Flow<void> {
    while (this.#taken) yield this.#gate;
    this.#taken = true;
  }

  *around<Result>(work: () => Flow<Result>): Flow<Result> {
    yield* this.lock();
    try {
      return yield* work();
    } finally {
      this.unlock();
    }
  }

  unlock(): void {
    assert(this.#taken, "a mutex has one owner at a time");
    this.#taken = false;
    this.#gate.open();
  }
}

/** A failed disk operation; ends the flow in which it is thrown. */
export class DiskError {
  readonly fault: Fault;
  /** The disk was full, nothing depends on the operation yet, and it can be repeated. */
  readonly isFull: boolean;

  constructor(fault: Fault, isFull = false) {
    this.fault = fault;
    this.isFull = isFull;
  }
}

/** The fault that says which operation failed on which file, and why. */
export function diskFault(operation: FlowOperation, failure: DiskFailure): Fault {
  if (failure.code === "ENOSPC") return { code: "disk-full" };
  const place = "file" in operation ? ` ${operation.file}` : "";
  return {
    code: "disk-failed",
    operation: `${operation.kind}${place}`,
    message: `${failure.code}: ${failure.message}`,
  };
}

/**
 * Performs all operations at once and returns when all are done. The first failure ends the flow
 * without waiting for the others; but a full disk is reported only if nothing else failed.
 */
export function* perform(...operations: readonly FlowOperation[]): Flow<readonly DiskResult[]> {
  if (operations.length === 0) return [];
  const results = yield operations;
  let full: DiskError | null = null;
  for (let n = 0; n < operations.length; n++) {
    const result = results[n];
    if (result?.kind !== "failed") continue;
    const operation = operations[n] as FlowOperation;
    const error = new DiskError(diskFault(operation, result), isNoRoom(operation, result));
    // A file that could not be created for lack of room cannot be written to either.
    if (error.isFull || (full !== null && result.code === "ENOENT")) full ??= error;
    else throw error;
  }
  if (full !== null) throw full;
  return results;
}

/** A failed sync may have lost data, whatever its error code is. */
function isNoRoom({ kind }: FlowOperation, { code }: DiskFailure): boolean {
  if (code !== "ENOSPC") return false;
  return kind === "create" || kind === "write-at" || kind === "flush-map" || kind === "rename";
}

/** Performs one operation and returns its result even if it failed. */
export function* attempt(operation: FlowOperation): Flow<DiskResult> {
  const [result] = yield [operation];
  assert(result !== undefined, "a batch of one has one result");
  return result;
}

/** At most `length` bytes; fewer only at the end of the file. */
export function* readAt(file: string, position: number, length: number): Flow<FrozenBytes> {
  const [result] = yield* perform({
    kind: "read-at",
    file,
    position: position as Position,
    length,
  });
  assert(result?.kind === "read", "a read is answered with bytes", result?.kind ?? null);
  return result.bytes;
}

export function* listFiles(): Flow<Set<string>> {
  const [listed] = yield* perform({ kind: "list" });
  assert(listed?.kind === "listed", "a list is answered with files", listed?.kind ?? null);
  return new Set(listed.files);
}

/** The sizes of these files, all of which exist. */
export function* sizesOf(...files: readonly string[]): Flow<readonly number[]> {
  const results = yield* perform(...files.map((file): FlowOperation => ({ kind: "size", file })));
  return results.map((result) => {
    assert(result.kind === "sized", "a size is answered with bytes", result.kind);
    return result.bytes;
  });
}

interface Batch {
  readonly flow: Flow<void>;
  readonly failed: (error: DiskError) => void;
  readonly results: (DiskResult | undefined)[];
  missing: number;
  /** One of its operations met a full disk. */
  isFull: boolean;
  /** The flow has continued or ended: later results are ignored. */
  isOver: boolean;
}

export class FlowRunner {
  /** Set by the owner before every other call. */
  now = 0 as Instant;
  /** When an operation last completed, or was submitted while none was pending. */
  #progressAt = 0 as Instant;
  #lastOpId = 0;
  #operations: DiskOperation[] = [];
  readonly #waiting = new Map<OpId, { readonly batch: Batch; readonly place: number }>();

  /** Whether any operation is pending. */
  get busy(): boolean {
    return this.#waiting.size > 0;
  }

  /** Since when no operation has completed although some are pending; NEVER if none is. */
  get waitingSince(): Instant {
    return this.busy ? this.#progressAt : NEVER;
  }

  /**
   * Whether the owner must pass on now that these operations have succeeded: with the last of them
   * a batch is complete, so its flow continues.
   */
  isAwaited(succeeded: readonly OpId[]): boolean {
    const batch = this.#waiting.get(succeeded.at(-1) as OpId)?.batch;
    if (batch === undefined || batch.isOver) return true;
    let { missing } = batch;
    for (const opId of succeeded) if (this.#waiting.get(opId)?.batch === batch) missing--;
    return missing === 0;
  }

  /** Runs `flow` up to its first batch; `failed` is called if a disk error ends it. */
  start(flow: Flow<void>, failed: (error: DiskError) => void): void {
    this.#resume({ flow, failed, results: [], missing: 0, isFull: false, isOver: true }, []);
  }

  done(opId: OpId, result: DiskResult): void {
    const waiting = this.#waiting.get(opId);
    assert(waiting !== undefined, "an operation completes exactly once", opId);
    this.#waiting.delete(opId);
    this.#progressAt = this.now;
    const { batch, place } = waiting;
    if (batch.isOver) return;
    batch.results[place] = result;
    batch.missing--;
    // A failure ends the flow at once: another operation of the batch may never complete, and until
    // then a node with a failed disk would continue as if nothing had happened. A full disk is not
    // a failure yet, because a pending sync may still fail.
    if (result.kind === "failed") {
      batch.isFull ||= result.code === "ENOSPC";
      batch.isOver = !(batch.isFull && (result.code === "ENOSPC" || result.code === "ENOENT"));
    }
    batch.isOver ||= batch.missing === 0;
    if (batch.isOver) this.#resume(batch, batch.results as DiskResult[]);
  }

  /** The operations submitted since the last call, in order. */
  take(): readonly DiskOperation[] {
    return takeAll(this.#operations);
  }

  #resume(batch: Batch, results: readonly DiskResult[]): void {
    let next: IteratorResult<readonly FlowOperation[] | FlowGate, void>;
    try {
      next = batch.flow.next(results);
    } catch (thrown) {
      if (!(thrown instanceof DiskError)) throw thrown;
      batch.failed(thrown);
      return;
    }
    if (next.done === true) return;
    if (next.value instanceof FlowGate) next.value.wait(() => this.#resume(batch, []));
    else this.#submit(batch, next.value);
  }

  #submit(before: Batch, operations: readonly FlowOperation[]): void {
    assert(operations.length > 0, "a flow never yields an empty batch");
    if (!this.busy) this.#progressAt = this.now;
    const missing = operations.length;
    const { flow, failed } = before;
    const results: (DiskResult | undefined)[] = new Array(missing);
    const batch: Batch = { flow, failed, results, missing, isFull: false, isOver: false };
    for (let place = 0; place < missing; place++) {
      this.#lastOpId++;
      const opId = this.#lastOpId as OpId;
      this.#operations.push(numbered(operations[place] as FlowOperation, opId));
      this.#waiting.set(opId, { batch, place });
    }
  }
}

/**
 * PERF: the common kinds are written out, and for the others the spread comes last. V8 gives an
 * object that is spread first and then extended a hidden class of its own, which takes a
 * microsecond to make, and as much again at each place that reads it.
 */
function numbered(operation: FlowOperation, opId: OpId): DiskOperation {
  switch (operation.kind) {
    case "write-at": {
      const { kind, file, position, parts } = operation;
      return { kind, opId, file, position, parts };
    }
    case "read-at": {
      const { kind, file, position, length, more } = operation;
      if (more !== undefined) return { kind, opId, file, position, length, more };
      return { kind, opId, file, position, length };
    }
    case "sync":
      return { kind: "sync", opId, file: operation.file };
    default:
      return { opId, ...operation };
  }
}
