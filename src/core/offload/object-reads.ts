// Reads a range of an object, and turns each way in which that can fail into a fault that names it.

import type { FrozenBytes } from "../base/encoding/bytes.ts";
import { describeUnreadable, type Fault } from "../base/faults.ts";
import type { Instant, Offset } from "../base/ids.ts";
import type { StoredObject } from "../entries/offload.ts";
import type { StoreFailure, StoreOperation, StoreResult } from "../ports/object-store.ts";

export const SHORT_READ = "it is cut off";

export interface ObjectSource {
  submit(operation: StoreOperation, then: (result: StoreResult, now: Instant) => void): void;
}

export interface ByteRange {
  readonly position: number;
  readonly bytes: number;
}

/** A connection that breaks gives too few bytes, too. Only this many short reads blame the object. */
const SHORT_READS_MAX = 3;

export function readRange(
  store: ObjectSource,
  { name, keyId }: Pick<StoredObject, "name" | "keyId">,
  { position, bytes: length }: ByteRange,
  then: (read: FrozenBytes | Fault, now: Instant) => void,
): void {
  let attempts = 0;
  const attempt = (): void => {
    store.submit({ kind: "get", name, keyId, position, length }, (result, now) => {
      if (result.kind !== "read")
        then(storeFailureToFault(name, position, result as StoreFailure), now);
      else if (result.bytes.length === length) then(result.bytes, now);
      else if (++attempts < SHORT_READS_MAX) attempt();
      else then(corruptObject(name, position + result.bytes.length, SHORT_READ), now);
    });
  };
  attempt();
}

export function directoryRangeOf({ directoryBytes }: StoredObject): ByteRange {
  return { position: 0, bytes: directoryBytes };
}

export function storeFailureToFault(name: string, position: number, failure: StoreFailure): Fault {
  const { reason, what } = failure;
  if (reason === "unavailable") return { code: "store-unavailable", object: name, what };
  return corruptObject(name, position, reason === "missing" ? `it is missing (${what})` : what);
}

export function corruptObject(name: string, position: number, what: string): Fault {
  return { code: "damaged", file: `the offloaded object ${name}`, position, what };
}

/** Adds the offsets that cannot be read, unless the fault already has more exact ones. */
export function withOffsets(
  fault: Fault,
  { firstOffset, endOffset }: { readonly firstOffset: Offset; readonly endOffset: Offset },
): Fault {
  if (fault.code !== "damaged" && fault.code !== "store-unavailable") return fault;
  return { firstOffset, lastOffset: (endOffset - 1) as Offset, ...fault };
}

/** For log messages. */
export function describeFault(fault: Fault): string {
  if (fault.code === "damaged")
    return `${fault.file} is damaged: ${fault.what}${describeUnreadable(fault)}`;
  if (fault.code === "store-unavailable")
    return `the object store failed: ${fault.what}${describeUnreadable(fault)}`;
  return `this node cannot read its own records (${fault.code})`;
}
