// Restricts the votes of a node whose data directory is a copy. The original may have acknowledged
// entries after the copy was made:
//
//   1. C's directory is copied. Then A commits entry 9 with C, while B is down.
//   2. C is rolled back to the copy. A goes down, and B returns.
//   3. If C voted for B, they would replace entry 9.
//
// So a copy takes no part in elections until it knows how far its log may have reached. A leader
// tells it, and so do the logs of all other voters together, which lets a whole cluster be moved by
// copying. From then on it votes only for logs that reach as far, until its own does.

import type { Instant, MemberId } from "../../base/ids.ts";
import { nameOf } from "../../entries/cluster-members.ts";
import { type EntryId, isBehind, LOG_START } from "../../entries/entry.ts";
import type { Duty } from "../duties/duties.ts";
import type { OutputDraft } from "../output.ts";
import type { Greeting, Links } from "../peers/links.ts";
import type { Replica } from "../replica.ts";

const WHY =
  "the data directory is a copy and may lack acknowledged records: this node votes again once it " +
  "has caught up with a leader or with all other voters; see docs/operate.md if one is gone for good";

export class CopiedLog implements Duty {
  readonly #replica: Replica;
  readonly #links: Links;
  readonly #output: OutputDraft;
  #isCopy: boolean;
  /** What Raft was last told. */
  #floor: EntryId | "unknown" = LOG_START;
  /** The last committed entry when this node first was level with a leader. */
  #committed: EntryId | null = null;

  constructor(isCopy: boolean, replica: Replica, links: Links, output: OutputDraft) {
    this.#isCopy = isCopy;
    this.#replica = replica;
    this.#links = links;
    this.#output = output;
  }

  get awaitsEntries(): boolean {
    return this.#isCopy;
  }

  advance(now: Instant): void {
    const { raft, state, self } = this.#replica;
    const { durableIndex } = this.#replica.log;
    if (!this.#isCopy || raft === null) return;
    const { voters, outgoing } = state.membership;
    const others = [...new Set([...voters, ...outgoing])].filter((id) => id !== self);
    if (this.#floor === LOG_START) {
      const facts = { voters: others.map(nameOf).join(", "), why: WHY };
      this.#output.notice("warn", "data-dir-copied", facts);
    }
    if (!this.#replica.isBehind) this.#committed ??= state.committed;
    const floor = this.#floorOf(others, this.#links.greetings);
    const durable = { index: durableIndex, term: raft.termAt(durableIndex) ?? LOG_START.term };
    this.#isCopy = floor === "unknown" || isBehind(durable, floor);
    if (!this.#isCopy) this.#output.notice("info", "copy-caught-up", { index: durableIndex });
    this.#floor = this.#isCopy ? floor : LOG_START;
    this.#replica.consult(now, { kind: "vote-floor", floor: this.#floor });
  }

  #floorOf(voters: readonly MemberId[], greetings: readonly Greeting[]): EntryId | "unknown" {
    let floor: EntryId = this.#committed ?? LOG_START;
    for (const voter of voters) {
      const greeting = greetings.find(({ member }) => member === voter);
      if (greeting === undefined && this.#committed === null) return "unknown";
      // COMPAT 0.1a: it does not say where its log ends.
      const reach = greeting?.clusterInfo?.reach;
      if (reach === undefined) continue;
      const last = { index: reach.lastIndex, term: reach.lastTerm };
      if (isBehind(floor, last)) floor = last;
    }
    return floor;
  }
}
