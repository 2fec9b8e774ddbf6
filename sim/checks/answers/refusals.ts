// Checks the reasons of refused appends. A refusal is definite, so it must rest on entries that are
// committed: an uncommitted one may be truncated, and then the reason was never true.

import type { Fault } from "../../../src/core/base/faults.ts";
import type { LogIndex } from "../../../src/core/base/ids.ts";
import type { Control } from "../../../src/core/entries/entry.ts";
import type { ShortRequest } from "../../cluster/requests.ts";
import type { CommittedLog } from "../raft/committed-log.ts";

type Append = Extract<ShortRequest, { kind: "append" }>;

/** These refusals depend on earlier appends, so a leader that lacks committed entries must not give them. */
export const REST_ON_LOG: ReadonlySet<Fault["code"]> = new Set([
  "sequence-gap",
  "producer-fenced",
  "duplicate-forgotten",
  "end-offset-mismatch",
  "fenced-off",
  "cursor-mismatch",
  "topic-exists",
  "unknown-topic",
  "transaction-state",
]);

/**
 * What contradicts the reason of a refusal; null if nothing does. `from` is the last entry that was
 * committed when the node was asked: the reason must have been true then or later.
 */
export function contradict(
  fault: Fault,
  { draft, fencingToken }: Append,
  committed: CommittedLog,
  from: LogIndex,
): string | null {
  switch (fault.code) {
    case "end-offset-mismatch":
      return fault.endOffset <= committed.endOffset
        ? null
        : `all committed records end at offset ${committed.endOffset}`;
    case "fenced-off": {
      const tokens = since(committed, from, (control) =>
        control.kind === "fence" && control.partition === undefined ? control.token : undefined,
      );
      // Before the first fence the token is empty.
      const isTrue = tokens.some((token) => (token ?? "") !== fencingToken);
      return isTrue ? null : `the committed fence has had the token "${fencingToken}" since then`;
    }
    case "cursor-mismatch": {
      const { control } = draft;
      // The cursor may have expired.
      if (fault.offset === null || control?.kind !== "cursor") return null;
      const offsets = since(committed, from, (other) =>
        other.kind === "cursor" && other.name === control.name ? other.offset : undefined,
      );
      if (offsets.includes(fault.offset)) return null;
      return `since then ${control.name} was at ${offsets.map((at) => at ?? "no offset").join(", ")}`;
    }
    default:
      return null;
  }
}

/**
 * The values after entry `from` and after each later one that changes them. `read` returns
 * undefined for an entry that does not. Null: there was none yet.
 */
function since<Value>(
  committed: CommittedLog,
  from: LogIndex,
  read: (control: Control) => Value | undefined,
): (Value | null)[] {
  const values: (Value | null)[] = [];
  for (let index = committed.lastIndex; index > 0; index--) {
    const control = committed.at(index as LogIndex)?.control;
    const value = control === undefined ? undefined : read(control);
    if (value === undefined) continue;
    values.push(value);
    if (index <= from) return values;
  }
  values.push(null);
  return values;
}
