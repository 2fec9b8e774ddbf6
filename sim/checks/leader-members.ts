// Checks what a leader does about its members: it gives a vote only to a learner that has caught
// up, takes none that the cluster needs now, forgets removed members, and reports them truly. A
// mistake here makes a cluster unavailable only for as long as a fault lasts, so healing hides it.

import type { MemberInfo } from "../../src/base/client-requests.ts";
import { instanceOf, isJoint, nameOf } from "../../src/base/cluster-members.ts";
import type { MemberId } from "../../src/base/ids.ts";
import type { RaftStatus } from "../../src/raft/protocol.ts";
import type { Computer, Observer, Stage } from "../observe/observer.ts";
import { describeMembership } from "./memberships.ts";
import type { Property } from "./violation.ts";

export class LeaderMembers implements Observer {
  #stage: Stage | null = null;
  /** By place: the state after the last turn. */
  readonly #last: RaftStatus[] = [];
  /** When a leader last committed a membership. */
  #changedAt = 0;

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  raftChanged(node: Computer, raft: RaftStatus): void {
    const before = this.#last[node.place];
    this.#last[node.place] = raft;
    if (raft.role !== "leader" || before === undefined) return;
    if (before.committedMembership !== raft.committedMembership)
      this.#changedAt = this.#stage?.now ?? 0;
    if (before.membership === raft.membership || isJoint(before.membership)) return;
    if (before.role !== "leader" || before.term !== raft.term) return;
    const why = findUnready(before, raft) ?? findLackOfMajority(before, raft, node);
    if (why === null) return;
    const first = `${node.name} appends the membership ${describeMembership(raft.membership)}`;
    this.#report("change-careful", node, first, why);
  }

  atEnd(): void {
    const { nodes, now, plan } = this.#stage as Stage;
    const isSettled = now - this.#changedAt > 2000 * plan.options.electionTimeoutMaxMs;
    for (const node of nodes) {
      const { name, raft, host, isOutside } = node;
      if (raft === null || host === null || isOutside) continue;
      const { members } = raft.membership;
      const reported = host.status().members;
      for (const [nth, { id }] of members.entries()) {
        const wrong = Object.entries(expectedOf(id, raft)).find(([field, value]) => {
          return reported[nth]?.[field as keyof MemberInfo] !== value;
        });
        if (wrong === undefined) continue;
        const first = `${name} reports the member ${JSON.stringify(reported[nth])}`;
        this.#report("members-true", node, first, `by its Raft, ${wrong[0]} is ${wrong[1]}`);
      }
      const gone = raft.peers.find(({ peer }) => members.every(({ id }) => id !== peer));
      if (gone === undefined || !isSettled || raft.commitIndex < raft.lastIndex) continue;
      this.#report("members-true", node, `${gone.peer} was removed`, `${name} still sends to it`);
    }
  }

  #report(property: Property, { name }: Computer, ...facts: [string, string]): void {
    this.#stage?.report({ property, facts, at: this.#stage.now, node: name });
  }
}

/** The turn may have changed a peer before or after the step, so either state will do. */
function findUnready(before: RaftStatus, raft: RaftStatus): string | null {
  const unready = raft.membership.voters.find((id) => {
    const states = [...before.peers, ...raft.peers].filter(({ peer }) => peer === id);
    const isReady = states.some(({ mode, isMending }) => mode === "replicate" && !isMending);
    return !isReady && !before.membership.voters.includes(id) && id !== raft.self;
  });
  return unready === undefined ? null : `${unready} gets a vote, and has not caught up`;
}

function findLackOfMajority(
  before: RaftStatus,
  { membership: { voters } }: RaftStatus,
  { host }: Computer,
): string | null {
  const members = host?.status().members ?? [];
  // The status does not say whether a removed member has a link, so it counts as down.
  const isUp = (id: MemberId) => members.some((each) => each.id === nameOf(id) && each.isUp);
  const leaving = before.membership.voters.filter((id) => !voters.includes(id));
  const needed = leaving.find((id) => {
    return (
      id === before.self || members.some((each) => each.instance === instanceOf(id) && each.isUp)
    );
  });
  if (needed === undefined || 2 * voters.filter(isUp).length > voters.length) return null;
  return `${needed} loses its vote, and most of the other voters have no link`;
}

function expectedOf(id: MemberId, raft: RaftStatus): Partial<MemberInfo> {
  const { voters, outgoing } = raft.membership;
  const peer = raft.peers.find((each) => each.peer === id);
  const ownLag = id === raft.self && raft.role === "leader" ? 0 : null;
  return {
    id: nameOf(id),
    instance: instanceOf(id),
    isLeader: id === raft.leader,
    standing: voters.includes(id) ? "voter" : outgoing.includes(id) ? "outgoing" : "learner",
    lag: peer === undefined ? ownLag : raft.lastIndex - peer.matchIndex,
    replication: peer?.mode === "replicate" ? "pipeline" : (peer?.mode ?? null),
    ...(id === raft.self ? { isUp: true, answersAs: null } : {}),
  };
}
