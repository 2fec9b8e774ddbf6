// Tells the operator which member an election waits for, after other members were rolled back to
// snapshots. The rules are in src/raft/peer-logs.ts.

import { after, type Instant, type Micros, NEVER } from "../../base/ids.ts";
import { nameOf } from "../../entries/cluster-members.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duties/duties.ts";

/** A voter that can lead is elected within this many times electionTimeoutMax. */
const GRACE_TIMEOUTS = 3;

export class ElectionWatch implements Duty {
  deadline: Instant = NEVER;
  trouble: string | null = null;
  readonly #context: NodeContext;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  advance(now: Instant): void {
    const { replica, options, output } = this.#context;
    const awaited = replica.raft?.leader === null ? replica.raft.awaitedPeer : null;
    if (awaited === null) {
      this.trouble = null;
      this.deadline = NEVER;
    } else if (now >= this.deadline) {
      const member = nameOf(awaited);
      this.trouble = describeWait(member);
      this.deadline = NEVER;
      output.notice("warn", "election-waits", { member, why: this.trouble });
    } else if (this.trouble === null && this.deadline === NEVER) {
      this.deadline = after(now, (GRACE_TIMEOUTS * options.electionTimeoutMax) as Micros);
    }
  }
}

function describeWait(member: string): string {
  return (
    `the election waits for ${member}, which has entries that this node lacks. If ${member} ` +
    "cannot lead, see docs/members.md#rolled-back-volumes"
  );
}
