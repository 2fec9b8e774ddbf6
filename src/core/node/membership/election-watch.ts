// Tells the operator which member an election waits for, and whether the wait ends by itself. The
// rules are in src/core/raft/peer-logs.ts.

import { after, type Instant, type MemberId, type Micros, NEVER } from "../../base/ids.ts";
import { nameOf } from "../../entries/cluster-members.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duty.ts";
import type { Links } from "../links/links.ts";

/** A voter that can lead is elected within this many times electionTimeoutMax. */
const GRACE_TIMEOUTS = 3;

export class ElectionWatch implements Duty {
  deadline: Instant = NEVER;
  trouble: string | null = null;
  readonly #context: NodeContext;
  readonly #links: Links;

  constructor(context: NodeContext, links: Links) {
    this.#links = links;
    this.#context = context;
  }

  advance(now: Instant): void {
    const { replica, options, output } = this.#context;
    const awaited = replica.raft?.leader === null ? replica.raft.awaitedPeer : null;
    if (awaited === null) {
      this.trouble = null;
      this.deadline = NEVER;
    } else if (this.trouble !== null) {
      this.trouble = this.#describeWait(awaited);
    } else if (now >= this.deadline) {
      this.trouble = this.#describeWait(awaited);
      this.deadline = NEVER;
      output.notice("warn", "election-waits", { member: nameOf(awaited), why: this.trouble });
    } else if (this.deadline === NEVER) {
      this.deadline = after(now, (GRACE_TIMEOUTS * options.electionTimeoutMax) as Micros);
    }
  }

  #describeWait(awaited: MemberId): string {
    const member = nameOf(awaited);
    const state = this.#links.isUp(awaited) ? "" : "is down and ";
    const outlook = this.#context.replica.raft?.isWaitLimited
      ? `The wait ends by itself, twelve election timeouts after ${member} first connected`
      : `They are committed, so the wait has no limit. If ${member} cannot lead, see docs/operate/members.md#rolled-back-volumes`;
    return `the election waits for ${member}, which ${state}has entries that this node lacks. ${outlook}`;
  }
}
