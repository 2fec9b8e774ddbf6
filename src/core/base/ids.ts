// The numbers and names that all layers share. Each has a type of its own, so that an index cannot
// be passed where an offset is expected.

declare const brand: unique symbol;
export type Brand<Base, Name extends string> = Base & { readonly [brand]: Name };

/** The name of a node, unique in its cluster (`--node-name`). */
export type NodeId = Brand<string, "NodeId">;
/**
 * A member of a Raft cluster: the name of a node with the id of its data directory
 * (cluster-members.ts).
 */
export type MemberId = Brand<string, "MemberId">;
/** 0 before the first election. */
export type Term = Brand<number, "Term">;
/** The position of an entry in the Raft log, from 1. Control entries count, too. */
export type LogIndex = Brand<number, "LogIndex">;
/** The position of a record that clients see, from 0, without gaps. */
export type Offset = Brand<number, "Offset">;
/** The number of a partition in the log; never used again. */
export type PartitionId = Brand<number, "PartitionId">;
/** A position in a file, in bytes. */
export type Position = Brand<number, "Position">;
/** Microseconds of a node's monotonic clock. Only comparable on that node. */
export type Instant = Brand<number, "Instant">;
/** A duration in microseconds. */
export type Micros = Brand<number, "Micros">;
/** Milliseconds since 1970, of a wall clock or of log time. */
export type WallMs = Brand<number, "WallMs">;
/** The number of a LogWrite, ascending. */
export type WriteId = Brand<number, "WriteId">;
/** The number of a disk operation, never reused while the process runs. */
export type OpId = Brand<number, "OpId">;
/** The number of a client request at a node, never reused while the process runs. */
export type RequestId = Brand<number, "RequestId">;
/** The number of a connection between nodes, never reused while the process runs. */
export type LinkId = Brand<number, "LinkId">;
/** The number of a TCP connection of gossip: odd if this node dialed it, even if it accepted it. */
export type StreamId = Brand<number, "StreamId">;

/** The deadline of a state machine that waits for nothing. */
export const NEVER = Number.MAX_SAFE_INTEGER as Instant;
/** Before the first entry. */
export const NO_INDEX = 0 as LogIndex;
/** The only partition of the topic `default`. */
export const DEFAULT_PARTITION = 0 as PartitionId;
/** The term before the first election. */
export const NO_TERM = 0 as Term;

/** Whether a value can be an index, offset, term or position: an integer from 0 to 2^53-1. */
export function isCount(value: unknown): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= 0;
}

export function millis(count: number): Micros {
  return Math.round(count * 1000) as Micros;
}

export function after(at: Instant, span: Micros): Instant {
  return (at + span) as Instant;
}

export function earlier(a: Instant, b: Instant): Instant {
  return a <= b ? a : b;
}

/** The earliest instant of all items; NEVER when there are none. */
export function earliest<Item>(items: Iterable<Item>, instantOf: (item: Item) => Instant): Instant {
  let first = NEVER;
  for (const item of items) first = earlier(first, instantOf(item));
  return first;
}
