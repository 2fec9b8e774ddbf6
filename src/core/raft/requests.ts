// Requests that only a leader can fulfil: proposals, membership changes, transfers and reads. Any
// server may receive them. If it does not lead, it refuses and names the leader, or keeps a read
// that has time until there is an answer.

import { type Instant, type MemberId, NEVER } from "../base/ids.ts";
import type { Candidate, PreCandidate } from "./candidate.ts";
import type { Follower } from "./follower.ts";
import type { Leader } from "./leader/leader.ts";
import type { RaftEvent, RaftMessage } from "./protocol.ts";
import type { Server } from "./server.ts";

/** A new object at each change of role or term. */
export type ServerRole = Follower | PreCandidate | Candidate | Leader;

export type Request = Extract<
  RaftEvent,
  { kind: "proposed" | "membership-proposed" | "transfer-requested" | "read-requested" }
>;

/** A request of the host. */
export function serveRequest(
  server: Server,
  role: ServerRole,
  now: Instant,
  request: Request,
): void {
  if (role.kind !== "leader") {
    refuse(server, role.leader, request);
    return;
  }
  switch (request.kind) {
    case "proposed":
      role.propose(request.proposalId, request.draft);
      break;
    case "membership-proposed":
      role.proposeMembership(now, request.proposalId, request.target);
      break;
    case "transfer-requested":
      role.requestTransfer(now, request.transferId, request.to);
      break;
    case "read-requested": {
      const { readId, deadline = NEVER } = request;
      if (role.requestRead({ kind: "here", readId, deadline })) break;
      server.outbox.readVerdict({ kind: "refused", readId, leader: role.leader });
    }
  }
}

function refuse({ outbox, reads }: Server, leader: MemberId | null, request: Request): void {
  switch (request.kind) {
    case "proposed":
    case "membership-proposed": {
      const { proposalId } = request;
      outbox.verdict({ kind: "refused", proposalId, why: "not-leader", leader });
      break;
    }
    case "transfer-requested": {
      const { transferId } = request;
      outbox.transferVerdict({ kind: "aborted", transferId, why: "not-leader" });
      break;
    }
    case "read-requested": {
      const { readId, deadline } = request;
      if (deadline !== undefined && reads.maybeAdd({ readId, deadline })) break;
      outbox.readVerdict({ kind: "refused", readId, leader });
    }
  }
}

/** Another server asks for a read index. */
export function readRequested(
  server: Server,
  role: ServerRole,
  from: MemberId,
  { term, sequence }: Extract<RaftMessage, { kind: "read-request" }>,
): null {
  const leader = role.kind === "leader" && term === server.term ? role : null;
  if (leader?.requestRead({ kind: "peer", peer: from, sequence }) === true) return null;
  const reply = { kind: "read-reply", term: server.term, sequence, readIndex: null } as const;
  server.sendWhenDurable(from, reply);
  return null;
}

/** The leader has sent the read index that we asked for. */
export function readReplied(
  { term, reads, outbox }: Server,
  reply: Extract<RaftMessage, { kind: "read-reply" }>,
): null {
  if (reply.term !== term) return null;
  const { sequence, readIndex } = reply;
  for (const verdict of reads.answered(term, sequence, readIndex)) outbox.readVerdict(verdict);
  return null;
}

/** Leadership ends. Reads that have time wait for the next leader, as many as fit. */
export function keepReads(server: Server, leader: Leader, successor: MemberId | null): void {
  const { reads, outbox } = server;
  for (const read of leader.resign(successor)) {
    if (reads.maybeAdd(read)) continue;
    outbox.readVerdict({ kind: "refused", readId: read.readId, leader: successor });
  }
}
