// Delivers the replies to an earlier life of a process again, when a later life sends the same
// message. That finds request numbers which repeat after a restart. A duplicate at a random time would
// hardly ever meet the few milliseconds in which it matters.

import type { FrozenBytes } from "../../../src/core/base/encoding/bytes.ts";
import type { NodeId } from "../../../src/core/base/ids.ts";

/** Nobody says which message is a reply, so these many after a request count as one. */
const REPLIES_MAX = 3;
/** Numbers repeat from their beginning, so the first messages of a life matter most. */
const REQUESTS_MAX = 256;

export class EarlierReplies {
  /** Both are by the receiver and the checksum of the request. */
  readonly #earlier = new Map<string, FrozenBytes[]>();
  readonly #current = new Map<string, FrozenBytes[]>();
  /** The lists that still take frames from each peer. */
  readonly #open = new Map<NodeId, FrozenBytes[][]>();

  /** Returns the frames that followed this message in an earlier life. */
  sent(to: NodeId, checksum: number): readonly FrozenBytes[] {
    const key = `${to} ${checksum}`;
    if (this.#current.has(key) || this.#current.size === REQUESTS_MAX) return [];
    const replies: FrozenBytes[] = [];
    this.#current.set(key, replies);
    this.#open.getOrInsertComputed(to, () => []).push(replies);
    return this.#earlier.get(key) ?? [];
  }

  received(from: NodeId, frame: FrozenBytes): void {
    const open = this.#open.get(from) ?? [];
    for (const replies of open) replies.push(frame);
    while (open[0]?.length === REPLIES_MAX) open.shift();
  }

  endLife(): void {
    for (const [key, replies] of this.#current)
      if (replies.length > 0) this.#earlier.set(key, replies);
    this.#current.clear();
    this.#open.clear();
  }
}
