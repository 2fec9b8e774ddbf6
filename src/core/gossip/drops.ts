// Counts ignored messages by reason, and reports them to operators at most once a minute for each
// source, so that garbage cannot flood the log.

import { assertAtMost } from "../base/assert.ts";
import { after, type Instant, millis } from "../base/ids.ts";
import type { Notice } from "../base/notice.ts";
import type { DropReason } from "./protocol.ts";

const QUIET_SPAN = millis(60_000);
/** Sources tracked at once; further ones share one entry. */
export const DROP_SOURCES_MAX = 256;
const ALL_OTHERS = "others";

/** Also happens between correct members: late acks, and messages after we left. */
const USUAL: ReadonlySet<DropReason> = new Set(["no-such-ping", "after-leave"]);

/**
 * The reasons for which a message is dropped if the members have different keys, or one has none.
 */
const KEYS: ReadonlySet<DropReason> = new Set(["encrypted", "plaintext", "undecryptable"]);
const OTHER_KEYS = "its gossip keys are probably others: compare the gossip-keyring-file of both";

interface Source {
  /** No notice about this source before then. */
  quietUntil: Instant;
  /** Drops since the last notice. */
  unreported: number;
}

export class DropLog {
  readonly #counts = new Map<DropReason, number>();
  /** In the order of quietUntil, so that the first entry expires first. */
  readonly #sources = new Map<string, Source>();

  /**
   * Counts a message dropped from `source`, an address as text. Returns the notice to report, or
   * null when the reason is usual or the source was reported less than a minute ago.
   */
  note(now: Instant, source: string, reason: DropReason): Notice | null {
    this.#counts.set(reason, (this.#counts.get(reason) ?? 0) + 1);
    if (USUAL.has(reason)) return null;
    this.#forgetBefore(now);
    const isKnown = this.#sources.has(source) || this.#sources.size < DROP_SOURCES_MAX;
    const name = isKnown ? source : ALL_OTHERS;
    const known = this.#sources.get(name);
    if (known !== undefined && now < known.quietUntil) {
      known.unreported++;
      return null;
    }
    const unreported = known?.unreported ?? 0;
    this.#sources.delete(name);
    this.#sources.set(name, { quietUntil: after(now, QUIET_SPAN), unreported: 0 });
    const cause = KEYS.has(reason) ? { cause: OTHER_KEYS } : {};
    const facts = { source: name, reason, ...cause, untoldSinceLast: unreported };
    return { level: "warn", what: "gossip-dropped", facts };
  }

  /** Since the start, for the reasons that occurred. */
  get counts(): Readonly<Partial<Record<DropReason, number>>> {
    return Object.fromEntries(this.#counts);
  }

  /** Removes sources that were quiet long enough. */
  #forgetBefore(now: Instant): void {
    for (const [name, { quietUntil, unreported }] of this.#sources) {
      if (now < quietUntil) return;
      if (unreported === 0 || now >= after(quietUntil, QUIET_SPAN)) this.#sources.delete(name);
    }
  }

  checkBounds(): void {
    assertAtMost("sources of drops", this.#sources, DROP_SOURCES_MAX + 1);
  }
}
