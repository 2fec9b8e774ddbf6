// Reports when a majority of the voters answers with empty or other data directories. No leader can
// be elected then, and only an operator can help.

import type { Duty } from "../duty.ts";
import { describeLostMajority } from "../explanations.ts";
import type { Links } from "../links/links.ts";
import type { OutputDraft } from "../output.ts";
import type { Replica } from "../replica.ts";
import { lostVoters } from "./members.ts";

export class MajorityWatch implements Duty {
  trouble: string | null = null;
  readonly #replica: Replica;
  readonly #links: Links;
  readonly #output: OutputDraft;
  #changesSeen = -1;

  constructor(replica: Replica, links: Links, output: OutputDraft) {
    this.#replica = replica;
    this.#links = links;
    this.#output = output;
  }

  advance(): void {
    const { raft, self, state } = this.#replica;
    // A leader has a majority. A node that is still catching up may know only earlier members.
    if (raft?.leader != null && raft.leader !== self) {
      if (this.trouble !== null) this.#changesSeen = -1;
      this.trouble = null;
      return;
    }
    if (this.#links.changes === this.#changesSeen) return;
    this.#changesSeen = this.#links.changes;
    const lost = lostVoters(state.membership, this.#links.greetings);
    const why = lost.length === 0 ? null : describeLostMajority(lost);
    if (why !== null && this.trouble === null) {
      this.#output.notice("error", "majority-lost", { voters: lost.join(", "), why });
    }
    this.trouble = why;
  }
}
