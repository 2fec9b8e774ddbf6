// The consensus core with defaults, and with checks of what a host gives it. raft-member.ts is a host
// that leaves only the disk and the network to the program.

import { assert } from "../../core/base/assert.ts";
import { crc32c } from "../../core/base/encoding/crc32c.ts";
import {
  type Instant,
  isCount,
  type MemberId,
  millis,
  NO_TERM,
  type WallMs,
} from "../../core/base/ids.ts";
import { Prng } from "../../core/base/prng.ts";
import { membershipOf } from "../../core/entries/cluster-members.ts";
import {
  type Draft,
  type EntryHead,
  FRAME_HEADER_BYTES,
  type HardState,
  LOG_START,
  type SealFrame,
} from "../../core/entries/entry.ts";
import { FRAME_BODY_BYTES_MAX, sealFrame } from "../../core/log/format/frame.ts";
import type { RaftEvent, RaftOptions, RaftRestored } from "../../core/raft/protocol.ts";
import { Raft } from "../../core/raft/raft.ts";

/** Its times are in microseconds, as `millis` gives them. */
export interface RaftNodeOptions extends Partial<Omit<RaftOptions, "self" | "prng" | "startPrng">> {
  /** This member's id: any text that is unique in the cluster. */
  readonly id: string;
  /** The ids of all voters of a new cluster; none for a later member. Ignored if there is `restored`. */
  readonly voters: readonly string[];
  /** Election timeouts are drawn from this seed and the id. Default: a random one. */
  readonly seed?: string;
  /** What was durable before a restart. Absent at the first start. */
  readonly restored?: RaftRestored;
}

/** A host may propose a draft again, so each entry gets a copy of its bytes. */
const seal: SealFrame = (head, bytes) => sealFrame(head, new Uint8Array(bytes));

/** Timeouts for a local network. Sizes are in bytes of `Draft.bytes`. */
const DEFAULTS = {
  electionTimeoutMin: millis(150),
  electionTimeoutMax: millis(300),
  heartbeatInterval: millis(50),
  appendBytesMax: 1024 * 1024,
  appendsInFlightMax: 16,
  uncommittedBytesMax: 64 * 1024 * 1024,
  readsWaitingMax: 4096,
  seal,
};

/** A Raft server. Its clock counts microseconds. */
export class RaftNode extends Raft {
  /** `now` is the host's monotonic clock. Throws an InvariantViolation for options that cannot work. */
  constructor(options: RaftNodeOptions, now: Instant) {
    // The simulator replaces `randomUUID`, so its runs still repeat.
    const { id, voters, seed = crypto.randomUUID(), restored, ...rest } = options;
    const all = { ...DEFAULTS, ...rest };
    const { heartbeatInterval } = all;
    assert(
      heartbeatInterval >= millis(1),
      "times are in microseconds: use millis(50)",
      heartbeatInterval,
    );
    // Request numbers do not come from `seed`, because a host may give the same one after a restart.
    const startPrng = new Prng(crypto.randomUUID());
    const prng = new Prng(`${seed} ${id}`);
    const state = restored ?? restoredFrom(voters, NEVER_VOTED, []);
    super({ ...all, self: id as MemberId, prng, startPrng }, state, now);
  }

  /** Throws a TypeError for a draft that `commandDraft` would not make. The server is unchanged then. */
  override step(now: Instant, event: RaftEvent): void {
    const flaw = event.kind === "proposed" ? findFlaw(event.draft) : null;
    if (flaw !== null)
      throw new TypeError(`the draft is invalid, because ${flaw}: use commandDraft`);
    super.step(now, event);
  }
}

/** Why a peer would drop or misread the entry. A hand-made change of the members could even split the cluster. */
function findFlaw(draft: Draft): string | null {
  const { kind, bytes, control, partition, transaction, idempotency } = draft;
  if (kind !== "command") return `its kind is ${kind}`;
  if (!(bytes instanceof Uint8Array)) return "it has no bytes";
  if (!isCount(draft.timestamp)) return `its timestamp is ${draft.timestamp}`;
  if (draft.rawLength !== bytes.length - FRAME_HEADER_BYTES) return "its rawLength is wrong";
  if (draft.rawLength < 0 || draft.rawLength > FRAME_BODY_BYTES_MAX) return "of its size";
  if (draft.bodyCrc !== crc32c(bytes, 0, FRAME_HEADER_BYTES)) return "its body has changed";
  const isPlain = [draft.codec, draft.producerId, draft.epoch, draft.sequence].every(
    (n) => n === 0,
  );
  const hasMore = [control, partition, transaction, idempotency].some((part) => part !== undefined);
  return isPlain && !hasMore && draft.count === 1 && draft.critical === true
    ? null
    : "it has the fields of Cairn's own entries";
}

/** The hard state at the first start. */
export const NEVER_VOTED: HardState = { term: NO_TERM, votedFor: null };

/** The `restored` option for a host that keeps the whole log and never trims it. */
export function restoredFrom(
  voters: readonly string[],
  hardState: HardState,
  entries: readonly EntryHead[],
): RaftRestored {
  const membership = membershipOf(voters.map((id) => ({ id: id as MemberId, address: "" })));
  return { hardState, membership, base: LOG_START, termRuns: [], tail: entries };
}

/** A proposal with the bytes `body`, which are copied. `bodyOf` returns them from the entry. */
export function commandDraft(body: Uint8Array, wallMs = 0): Draft {
  const timestamp = Math.floor(wallMs) as WallMs;
  if (!(body instanceof Uint8Array)) throw new TypeError("a command must be a Uint8Array");
  if (body.length > FRAME_BODY_BYTES_MAX) throw new RangeError("a command has at most 256 MiB");
  if (!isCount(timestamp)) throw new RangeError(`wallMs must be 0 or more, not ${wallMs}`);
  const bytes = new Uint8Array(FRAME_HEADER_BYTES + body.length);
  bytes.set(body, FRAME_HEADER_BYTES);
  return {
    kind: "command",
    codec: 0,
    critical: true,
    count: 1,
    timestamp,
    bodyCrc: crc32c(body),
    rawLength: body.length,
    producerId: 0,
    epoch: 0,
    sequence: 0,
    bytes,
  };
}
