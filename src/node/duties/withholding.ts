// Kafka's clients read only from the leader. So a member that cannot serve every partition leads
// only if no other member can: it declines transfers, lets the others stand for election first
// (src/raft/raft.ts), and hands over if it leads nevertheless. It still votes and acknowledges.

import { after, type Instant, type Micros, millis, NEVER } from "../../base/ids.ts";
import type { EntryHead } from "../../entries/entry.ts";
import type { LogOutput } from "../../log/protocol.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "./duties.ts";

/** A transfer stops appends for a moment, so the pause between two grows up to this. */
const PAUSE_MAX = millis(30_000);

const DAMAGED_ARCHIVE = "archived records are lost or corrupt on this disk";

export class Withholding implements Duty {
  readonly #context: NodeContext;
  #checkAt = NEVER;
  /** The first compacted topic that is withheld (stale-keys.ts); or null. */
  #staleTopic: string | null = null;
  /** Why records are withheld; null if none are. */
  #why: string | null = null;
  #attempts = 0;
  #handOverAt = 0 as Instant;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  get deadline(): Instant {
    return this.#checkAt;
  }

  /** A damaged archive is reported by its repair. */
  get trouble(): string | null {
    if (this.#staleTopic === null) return null;
    return `${this.#why}: until then it serves the other topics, and leads only if no other member can`;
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

  onLeadershipLost(): void {
    this.#attempts = 0;
    this.#handOverAt = 0 as Instant;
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
    if (why !== null && now >= this.#handOverAt) this.#maybeHandOver(now, why);
  }

  #reason(): string | null {
    if (this.#staleTopic !== null)
      return `this member was away, and must compact ${this.#staleTopic} as far as the others`;
    const { log } = this.#context.replica;
    // Raft has a stricter rule for a log that lacks its start.
    return log.archiveGaps.length > 0 && !log.lacksStart ? DAMAGED_ARCHIVE : null;
  }

  /** Asks the voters in turn. One that withholds records itself declines. */
  #maybeHandOver(now: Instant, why: string): void {
    const { replica, options, output } = this.#context;
    const { voters } = replica.state.membership;
    const able = (replica.raft?.status().peers ?? []).filter(
      ({ peer, mode, isFull }) => voters.includes(peer) && mode === "replicate" && !isFull,
    );
    const next = able[this.#attempts % able.length];
    if (next === undefined) return;
    const rounds = 1 + Math.floor(this.#attempts++ / able.length);
    const pause = options.electionTimeoutMin * rounds * rounds;
    this.#handOverAt = after(now, Math.min(pause, PAUSE_MAX) as Micros);
    output.notice("warn", "hands-over", { why });
    replica.transferLeadership(now, next.peer, () => undefined);
  }
}
