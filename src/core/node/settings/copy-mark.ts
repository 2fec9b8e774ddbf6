// Notes in the log that all voters were started from copies of their directories. The original may
// still need the offloaded objects, so none is deleted until an operator adopts them. Claims
// (offload/sweep.ts) protect only an original that runs.

import { after, type Instant, NEVER, type WallMs } from "../../base/ids.ts";
import type { SettingChanges } from "../../entries/cluster-settings.ts";
import { controlDraft } from "../../entries/control.ts";
import type { Draft } from "../../entries/entry.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duty.ts";
import { STARTED_AS_COPY, type VoterSettings } from "./voter-settings.ts";

/** A setting that operators can neither see nor change. */
const MARK = "objects-shared";

export function isMarkedAsCopy(changes: SettingChanges): boolean {
  return (changes as Record<string, number | null>)[MARK] === 1;
}

export function draftCopyMark(isCopy: boolean): Draft {
  const changes = { [MARK]: isCopy ? 1 : null } as SettingChanges;
  return controlDraft({ kind: "settings", changes }, 0 as WallMs);
}

export class CopyMark implements Duty {
  readonly #context: NodeContext;
  readonly #voters: VoterSettings;
  /** Set if this node was started from a copy, and has not seen the mark in the log since. */
  #isPending: boolean;
  /** When to propose again after Raft has refused, for example during a leadership transfer. */
  #retryAt: Instant = NEVER;

  constructor(context: NodeContext, voters: VoterSettings) {
    this.#context = context;
    this.#voters = voters;
    this.#isPending = context.options.isCopy === true;
  }

  get deadline(): Instant {
    return this.#retryAt;
  }

  advance(now: Instant): void {
    if (this.#retryAt <= now) this.#retryAt = NEVER;
    const { replica, gate, options } = this.#context;
    const { raft, state } = replica;
    if (!this.#isPending || raft?.leader == null || state.committed.term !== raft.term) return;
    const { topics, dead } = state.topics.offload;
    const isMarked = isMarkedAsCopy(state.settings.changesAt(state.committed.index));
    this.#isPending = !isMarked && topics.length + dead.length > 0;
    if (!this.#isPending || !gate.isLeading || this.#retryAt !== NEVER) return;
    if (this.#voters.objections(STARTED_AS_COPY).length > 0) return;
    this.#retryAt = after(now, options.electionTimeoutMax);
    const leadership = gate.enter();
    if (!isMarkedAsCopy(state.settings.changesAt())) leadership?.propose(now, draftCopyMark(true));
  }
}
