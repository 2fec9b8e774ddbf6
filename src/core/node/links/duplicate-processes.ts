// Detects two processes that run on copies of one data directory. Both say hello as the same
// instance, so each new link of one would replace the other's, many times a second. Each process
// draws a number at its start. A process that was replaced and comes back again is not a restart,
// because a process that has ended never returns: its links are refused (links.ts).

import { assertAtMost } from "../../base/assert.ts";
import type { MemberId } from "../../base/ids.ts";

/** One process of a member. */
export interface ProcessRun {
  /** A random number that the process chose when it started; 0 if its hello has none. */
  readonly start: number;
  /** The remote address of its last link; empty when it is not known. */
  readonly from: string;
}

/** Two processes that say hello as one member: the first one, and the one that is refused. */
export interface Double {
  readonly first: ProcessRun;
  readonly copy: ProcessRun;
}

interface Seen {
  current: ProcessRun;
  /** The process before it. */
  former: ProcessRun | null;
  /** The earlier of these two. */
  first: number;
  /** How often a replaced process came back. */
  returns: number;
  copy: number | null;
}

/** A hello that was under way when its process ended may arrive late, once on each lane. */
const RETURNS_MAX = 4;
const MEMBERS_MAX = 256;

export class DuplicateProcesses {
  readonly #members = new Map<MemberId, Seen>();

  /** Null if the hello is accepted. `isUp` says whether a process has a link. */
  judge(member: MemberId, run: ProcessRun, isUp: (start: number) => boolean): Double | null {
    if (run.start === 0) return null;
    const seen = this.#members.get(member);
    if (seen === undefined) {
      this.#remember(member, run);
      return null;
    }
    const { current, former } = seen;
    if (run.start !== current.start) {
      const isBack = run.start === former?.start;
      seen.returns = isBack ? seen.returns + 1 : 0;
      if (!isBack) seen.first = current.start;
      seen.former = current;
      if (seen.returns >= RETURNS_MAX) {
        seen.copy = seen.first === run.start ? current.start : run.start;
      }
    }
    seen.current = run;
    if (seen.copy !== run.start || seen.former === null) return null;
    // The first process has ended, so the other one is the member now.
    if (!isUp(seen.former.start)) {
      seen.copy = null;
      return null;
    }
    const double = { first: seen.former, copy: run };
    seen.current = seen.former;
    seen.former = run;
    return double;
  }

  #remember(member: MemberId, run: ProcessRun): void {
    const [oldest] = this.#members.keys();
    if (oldest !== undefined && this.#members.size >= MEMBERS_MAX) this.#members.delete(oldest);
    const fresh = { former: null, first: run.start, returns: 0, copy: null };
    this.#members.set(member, { current: run, ...fresh });
  }

  checkBounds(): void {
    assertAtMost("runs of members", this.#members, MEMBERS_MAX);
  }
}
