// Tells the operator that the data directory is a copy, which members it waits for, and when it has
// caught up. The rules for a copy are in src/core/raft/copied-disk.ts.

import { after, type Instant, type Micros, NEVER } from "../../base/ids.ts";
import { nameOf } from "../../entries/cluster-members.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duty.ts";

const WHY =
  "the data directory is a copy and may lack acknowledged records: this node counts again once it " +
  "has caught up with a leader, or all other voters have answered";
/** Voters that are up answer within this many times electionTimeoutMax. */
const TIMEOUT_FACTOR = 3;

export class CopiedLog implements Duty {
  deadline: Instant = NEVER;
  trouble: string | null = null;
  readonly #context: NodeContext;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  get awaitsEntries(): boolean {
    return this.trouble !== null;
  }

  start(now: Instant): void {
    if (this.#context.options.isCopy !== true) return;
    this.#context.output.notice("warn", "data-dir-copied", { voters: this.#awaited, why: WHY });
    this.trouble = WHY;
    this.#wait(now);
  }

  advance(now: Instant): void {
    const { replica, output } = this.#context;
    if (this.trouble === null || replica.raft === null) return;
    if (!replica.raft.isDiskCopied) {
      [this.trouble, this.deadline] = [null, NEVER];
      output.notice("info", "copy-caught-up", { index: replica.log.durableIndex });
    } else if (now >= this.deadline) {
      const voters = this.#awaited;
      const why = voters === "" ? WHY : describeWait(voters);
      if (why !== WHY && why !== this.trouble) output.notice("warn", "copy-waits", { voters, why });
      this.trouble = why;
      this.#wait(now);
    }
  }

  get #awaited(): string {
    return (this.#context.replica.raft?.awaitedVoters ?? []).map(nameOf).join(", ");
  }

  #wait(now: Instant): void {
    const { electionTimeoutMax } = this.#context.options;
    this.deadline = after(now, (TIMEOUT_FACTOR * electionTimeoutMax) as Micros);
  }
}

function describeWait(voters: string): string {
  return (
    `the data directory is a copy, and there is no leader: this node waits for ${voters}, which may ` +
    "have records that the copy lacks. If a member is gone for good, see " +
    "docs/operate/members.md#copied-and-moved-directories"
  );
}
