// Checks the guard against rolled-back disks (src/core/raft/peer-logs.ts): a node gives no vote to a log that is
// behind what a peer has reported in its hello. Without the guard, entries are lost only if a majority of disks
// goes back in time and also wins the election. So the rule itself is checked, at every vote.
//
// The checker does not know which hellos of a peer have arrived, so it takes the least of all that were sent.

import type { FrozenBytes } from "../../../src/core/base/encoding/bytes.ts";
import type { Instant, LogIndex, MemberId, NodeId, Term } from "../../../src/core/base/ids.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import { isVoterIn, memberId } from "../../../src/core/entries/cluster-members.ts";
import { type EntryId, isBehind } from "../../../src/core/entries/entry.ts";
import { decodeMessage, HELLO } from "../../../src/core/node/wire/wire.ts";
import type { RaftMessage, RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";

/** The end of a reported log counts for six election timeouts, and a clock may be a tenth too fast. */
const END_TIMEOUTS = 5;

interface Reported {
  readonly peer: MemberId;
  readonly firstAt: Instant;
  readonly foundings: Set<string | undefined>;
  commitIndex: LogIndex;
  lastTerm: Term;
  end: EntryId;
  /** "void": the node may have ignored or forgotten the report. */
  state: "sent" | "taken" | "void";
}

/** One life of a node. */
interface Life {
  readonly reports: Map<string, Reported>;
  /** The reports that each request for a vote is behind; null if it may be granted. */
  readonly requests: Map<string, Objection | null>;
  founding: string | undefined;
  members: string | null;
}

interface Objection {
  readonly report: Reported;
  readonly last: EntryId;
}

export class ReportedLogs extends Checker {
  readonly #lives = new Map<NodeId, Life>();

  nodeStarted({ name }: Computer): void {
    const life = { reports: new Map(), requests: new Map(), founding: undefined, members: null };
    this.#lives.set(name, life);
  }

  raftChanged({ name, host }: Computer, { committedMembership }: RaftStatus): void {
    const life = this.#lives.get(name) as Life;
    life.founding ??= host?.status().founding?.id;
    const members = committedMembership.members.map(({ id }) => id).join();
    if (members !== (life.members ?? members))
      for (const report of life.reports.values()) report.state = "void";
    life.members = members;
  }

  noticed({ name }: Computer, { what, facts }: Notice): void {
    if (what !== "peer-link-up") return;
    const life = this.#lives.get(name) as Life;
    const report = life.reports.get(memberId(facts["peer"] as NodeId, String(facts["instance"])));
    if (report?.state !== "sent" || life.founding === undefined) return;
    if (report.foundings.size === 1 && report.foundings.has(life.founding)) report.state = "taken";
  }

  frameTaken(node: Computer, from: NodeId, message: RaftMessage | null): void {
    if (message?.kind !== "vote-request") return;
    const { reports, requests } = this.#lives.get(node.name) as Life;
    const last = { index: message.lastIndex, term: message.lastTerm };
    const report = [...reports.values()].find((each) =>
      this.#objects(node, { report: each, last }),
    );
    const key = keyOf(from, message);
    if (requests.get(key) !== null) requests.set(key, report ? { report, last } : null);
  }

  frameSent(
    node: Computer,
    to: NodeId,
    _lane: unknown,
    frame: FrozenBytes,
    message: RaftMessage | null,
  ): void {
    if (message === null && frame[1] === HELLO) this.#helloSent(to, frame);
    if (message?.kind !== "vote-reply" || !message.granted) return;
    const objection = this.#lives.get(node.name)?.requests.get(keyOf(to, message));
    if (objection == null || !this.#objects(node, objection)) return;
    const { report, last } = objection;
    this.fail(
      "reports-heeded",
      node,
      `${node.name} votes for ${to}, whose log ends with entry ${last.index} of term ${last.term}`,
      `${report.peer} has reported the commit index ${report.commitIndex}, and a log that ends with entry ${report.end.index} of term ${report.end.term}`,
    );
  }

  #helloSent(to: NodeId, frame: FrozenBytes): void {
    const decoded = decodeMessage(frame, frame.length);
    const reports = this.#lives.get(to)?.reports;
    if (decoded.kind !== "hello" || reports === undefined) return;
    const { reach, founding } = decoded.hello.clusterInfo ?? {};
    if (reach === undefined) return;
    const peer = memberId(decoded.route.from, decoded.hello.instanceId);
    const { commitIndex, lastIndex, lastTerm } = reach;
    const end = { index: lastIndex, term: lastTerm };
    const report = reports.get(peer) ?? {
      ...{ peer, firstAt: this.stage.now, foundings: new Set(), state: "sent" },
      ...{ commitIndex, lastTerm, end },
    };
    reports.set(peer, report);
    report.foundings.add(founding?.id);
    if (commitIndex < report.commitIndex) report.commitIndex = commitIndex;
    if (lastTerm < report.lastTerm) report.lastTerm = lastTerm;
    if (isBehind(end, report.end)) report.end = end;
  }

  /** Whether the report forbids a vote for this log now. */
  #objects({ raft }: Computer, { report, last }: Objection): boolean {
    if (report.state !== "taken" || raft === null) return false;
    const isVoter = [raft.membership, raft.committedMembership].every((membership) =>
      isVoterIn(membership, report.peer),
    );
    if (!isVoter) return false;
    if (last.index < report.commitIndex && last.term <= report.lastTerm) return true;
    const { now, plan } = this.stage;
    const isRecent = now - report.firstAt < END_TIMEOUTS * plan.options.electionTimeoutMaxMs * 1000;
    return isRecent && isBehind(last, report.end);
  }
}

function keyOf(candidate: NodeId, { term, preVote }: { term: Term; preVote: boolean }): string {
  return `${candidate} ${term} ${preVote}`;
}
