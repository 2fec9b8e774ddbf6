// Kafka's clients without a rack read only from the leader. So a member that cannot serve every
// partition leads only if no other member can: it declines transfers, lets the others stand for
// election first (src/core/raft/raft.ts), and hands over if it leads nevertheless (handover.ts). It
// still votes and acknowledges.

import { after, type Instant, NEVER } from "../../base/ids.ts";
import type { EntryHead } from "../../entries/entry.ts";
import type { LogOutput } from "../../log/protocol.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duty.ts";

const DAMAGED_ARCHIVE = "archived records are lost or corrupt on this disk";

export class Withholding implements Duty {
  readonly #context: NodeContext;
  #checkAt = NEVER;
  /** The first compacted topic that is withheld (stale-keys.ts); or null. */
  #staleTopic: string | null = null;
  /** Why records are withheld; null if none are. */
  #why: string | null = null;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  get deadline(): Instant {
    return this.#checkAt;
  }

  get isWithholding(): boolean {
    return this.#why !== null;
  }

  /** A damaged archive is reported by its repair. */
  get trouble(): string | null {
    if (this.#staleTopic === null) return null;
    return `${this.#why}: until then it may withhold any compacted topic, and leads only if no other member can`;
  }

  start(now: Instant): void {
    this.#checkAt = now;
  }

  onControlEntry({ kind }: EntryHead): void {
    if (kind === "membership") this.#checkAt = this.#context.now();
  }

  onSnapshot(): void {
    this.#checkAt = this.#context.now();
  }

  onLogOutput(now: Instant, { hasFoundCorrupt }: LogOutput): void {
    if (hasFoundCorrupt) this.#checkAt = now;
  }

  advance(now: Instant): void {
    if (now < this.#checkAt) return;
    const { replica, options, output } = this.#context;
    const { log, staleKeys } = replica;
    this.#staleTopic = staleKeys.firstTopic;
    const why = this.#reason();
    if ((why === null) !== (this.#why === null)) {
      replica.consult(now, { kind: "records-withheld", isWithheld: why !== null });
      if (why === null) output.notice("info", "serves-all-records", {});
      else output.notice("warn", "withholds-records", { why });
    }
    this.#why = why;
    const mayChange = why !== null || log.absence !== undefined || log.isInstalling;
    this.#checkAt = mayChange ? after(now, options.electionTimeoutMin) : NEVER;
  }

  #reason(): string | null {
    if (this.#staleTopic !== null)
      return `this member was away, and must compact ${this.#staleTopic} as far as the others`;
    const { log } = this.#context.replica;
    // Raft has a stricter rule for a log that lacks its start.
    return log.archiveGaps.length > 0 && !log.lacksStart ? DAMAGED_ARCHIVE : null;
  }
}
