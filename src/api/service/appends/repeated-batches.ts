// Compares a batch that the node takes for a retry with the stored one. The node sees only sequence
// numbers. If a producer uses one again for other records, it would acknowledge and drop them.

import { type Fault, isFault } from "../../../core/base/faults.ts";
import type { Offset } from "../../../core/base/ids.ts";
import type { Entry } from "../../../core/entries/entry.ts";
import type { TopicPlace } from "../../../core/entries/topics.ts";
import { Caller } from "../caller.ts";
import type { Appended } from "../in-flight.ts";
import type { NodeRequests } from "../node-requests.ts";

/** What a format knows about one batch that may be a retry. */
export interface RepeatCheck {
  /** Whether the entry has the batch's records at `offset`, as far as it still has any. Null if it cannot be decoded. */
  isSame(stored: Entry, offset: Offset): boolean | null;
  /** Refuses or appends the batch, whose records differ from those at `offset`. */
  takeOther(offset: Offset): Fault | Promise<Appended | Fault>;
}

const UNKNOWN: Fault = { code: "outcome-unknown" };

/** Returns the final answer for a batch whose first answer, `original`, says that it is a duplicate. */
export async function verifyRepeat(
  node: NodeRequests,
  topic: TopicPlace,
  check: RepeatCheck,
  original: Appended,
): Promise<Appended | Fault> {
  const { offset } = original;
  const part = { topic, from: offset, bytesMax: 1, isolation: "uncommitted", wait: false } as const;
  const found = await node.read(new Caller(null), part);
  if (isFault(found)) return found.code === "offset-out-of-range" ? original : UNKNOWN;
  const [stored] = found.entries;
  const isSame = stored === undefined || check.isSame(stored, offset);
  if (isSame !== false) return isSame ? original : UNKNOWN;
  const answer = await check.takeOther(offset);
  if (isFault(answer) || !answer.duplicate) return answer;
  // Each comparison is with a later batch, so this ends. Otherwise the client retries.
  return answer.offset > offset ? verifyRepeat(node, topic, check, answer) : UNKNOWN;
}
