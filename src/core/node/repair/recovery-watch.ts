// Tells the operator what the log lacked when it was opened, and when peers have sent it again.

import type { LogOpened } from "../../log/protocol.ts";
import type { Duty } from "../duty.ts";
import { describeLoss, describeMissing, LACKS_START, RECOVERING } from "../explanations.ts";
import type { OutputDraft } from "../output.ts";
import type { Replica } from "../replica.ts";

const SKIPPED = "this checkpoint cannot be read, so the log was replayed from an earlier point";

export class RecoveryWatch implements Duty {
  readonly #replica: Replica;
  readonly #output: OutputDraft;
  /** The log has lost entries at its end. */
  #isRecovering: boolean;
  #lacksStart = false;

  constructor(replica: Replica, output: OutputDraft, opened: LogOpened) {
    this.#replica = replica;
    this.#output = output;
    this.#isRecovering = opened.hardState.loss !== undefined;
    this.#reportOpened(opened);
  }

  get awaitsEntries(): boolean {
    return this.#isRecovering || this.#lacksStart;
  }

  get trouble(): string | null {
    if (this.#isRecovering) return RECOVERING;
    return this.#lacksStart ? LACKS_START : null;
  }

  advance(): void {
    const { raft, log } = this.#replica;
    if (this.#isRecovering && raft?.hasLostEntries === false) {
      this.#isRecovering = false;
      this.#output.notice("info", "log-mended", { lastIndex: raft.lastIndex });
    }
    // Peers have sent the missing start of the log, or it was trimmed away.
    if (this.#lacksStart && !log.lacksStart) {
      this.#output.notice("info", "log-refilled", { startOffset: log.start.endOffset });
    }
    this.#lacksStart = log.lacksStart;
  }

  #reportOpened(opened: LogOpened): void {
    const { hardState, lost, missing } = opened;
    for (const { file } of opened.skipped)
      this.#output.notice("warn", "checkpoint-skipped", { file, why: SKIPPED });
    if (missing !== null) {
      const facts = { from: missing.index, why: describeMissing(missing) };
      this.#output.notice("error", "log-lacks-start", facts);
    }
    if (lost !== null) {
      const { index: from } = lost;
      this.#output.notice("error", "log-lost-entries", { from, why: describeLoss(lost) });
    } else if (hardState.loss !== undefined) {
      // The start that cut the log may have ended before it could report this.
      const facts = { from: opened.end.index + 1, why: RECOVERING };
      this.#output.notice("error", "log-lost-entries", facts);
    }
    this.#output.notice("info", "log-opened", {
      instance: opened.identity.instanceId,
      lastIndex: opened.end.index,
      endOffset: opened.end.endOffset,
      term: hardState.term,
      cleanStop: opened.cleanStop,
      tornBytes: opened.tornBytes,
    });
  }
}
