// The status of a server as one plain object, for people and tests.

import type { RaftStatus } from "./protocol.ts";
import type { ServerRole } from "./requests.ts";
import type { Server } from "./server.ts";

/** The only reason to drop a valid message: a reply can arrive after its sender was removed. */
export const NOT_A_MEMBER = "the sender is not a member";

/** Ignored messages: see RaftStatus. */
export interface Dropped {
  readonly dropped: number;
  readonly lastDropped: string | null;
}

/**
 * Returns `before` itself if it is still correct. A caller that polls then allocates nothing, and
 * can compare by identity.
 */
export function statusOf(
  server: Server,
  role: ServerRole,
  { dropped, lastDropped }: Dropped,
  before: RaftStatus | null,
): RaftStatus {
  const { self, term, votedFor, log, journal, commitIndex, configuration, transfers } = server;
  const { hasCorruptEntries: isHoled } = server;
  const isMending = server.loss !== 0;
  const isLeader = role.kind === "leader";
  const peers = isLeader ? role.status(before?.peers ?? NONE) : NONE;
  const transferTo = isLeader ? (transfers.current?.to ?? null) : null;
  if (
    before !== null &&
    before.lastIndex === log.lastIndex &&
    before.commitIndex === commitIndex &&
    before.durableIndex === journal.durableIndex &&
    before.role === role.kind &&
    before.term === term &&
    before.votedFor === votedFor &&
    before.leader === role.leader &&
    before.lastTerm === log.lastTerm &&
    before.endOffset === log.endOffset &&
    before.membership === configuration.effective &&
    before.committedMembership === configuration.committed &&
    before.isVoter === configuration.isVoter &&
    before.isMending === isMending &&
    before.isHoled === isHoled &&
    before.transferTo === transferTo &&
    before.peers === peers &&
    before.dropped === dropped &&
    before.lastDropped === lastDropped
  )
    return before;
  return {
    self,
    role: role.kind,
    term,
    votedFor,
    leader: role.leader,
    lastIndex: log.lastIndex,
    lastTerm: log.lastTerm,
    endOffset: log.endOffset,
    commitIndex,
    durableIndex: journal.durableIndex,
    membership: configuration.effective,
    committedMembership: configuration.committed,
    isVoter: configuration.isVoter,
    isMending,
    isHoled,
    transferTo,
    peers,
    dropped,
    lastDropped,
  };
}

const NONE: readonly never[] = [];
