// What the callers of the libraries are promised, as far as they can observe it.

import { CairnError } from "../../src/client/errors.ts";
import { Rejection } from "../../src/embedded/commands/rejection.ts";
import type { AppliedRow, Ledger, LedgerCommand } from "./ledger.ts";

export const LIBRARY_PROPERTIES = [
  "command-once",
  "command-result",
  "command-outcome",
  "command-order",
  "token-rises",
  "read-fresh",
  "read-writes-nothing",
  "lease-ends",
  "machine-woken",
  "work-while-leading",
  "removal-told",
  "join-votes",
  "removed-stays-out",
  "raft-bytes-read-back",
  "raft-damage-noticed",
  "raft-timeouts",
  "raft-linearizable",
  "raft-goes-on",
  "handler-contained",
  "handler-reported",
] as const;
export type LibraryProperty = (typeof LIBRARY_PROPERTIES)[number];

export class BrokenGuarantee extends Error {
  readonly property: LibraryProperty;

  constructor(property: LibraryProperty, what: string) {
    super(what);
    this.name = property;
    this.property = property;
  }
}

export function promised(property: LibraryProperty, holds: boolean, otherwise: string): void {
  if (!holds) throw new BrokenGuarantee(property, otherwise);
}

/** What one call of `submit` has told its caller. */
interface Submission {
  readonly tag: string;
  /** The calls of one object without an id must take effect in their order. */
  readonly caller: object | null;
  effect: "yes" | "no" | "unknown";
  number: number | null;
}

/** Rare outcomes, which the seeds together must reach. */
export type LibrarySituation =
  | "result-lost"
  | "outcome-unknown"
  | "no-effect"
  | "id-repeated"
  | "lease-seen"
  | "join-interrupted";

export class LibraryChecks {
  readonly reached: Set<LibrarySituation> = new Set();
  readonly #submissions: Submission[] = [];
  /** The highest number that any caller has seen. */
  #seenNumber = 0;

  /** `caller` is null for a command with an id. */
  async submit(
    command: LedgerCommand,
    caller: object | null,
    submit: () => Promise<AppliedRow>,
  ): Promise<void> {
    const { tag, isRefused = false } = command;
    const call: Submission = { tag, caller, effect: "unknown", number: null };
    const isRepeat = caller === null && this.#submissions.some((other) => other.tag === tag);
    const before = this.#seenNumber;
    this.#submissions.push(call);
    try {
      const [ofTag, number] = await submit();
      promised("command-result", ofTag === tag && !isRefused, `${tag} got the result of ${ofTag}`);
      promised("token-rises", isRepeat || number > before, `${tag} got ${number} after ${before}`);
      [call.effect, call.number] = ["yes", number];
      this.#seenNumber = Math.max(this.#seenNumber, number);
      if (isRepeat) this.reached.add("id-repeated");
    } catch (error) {
      call.effect = this.#effectAfter(error, command);
    }
  }

  #effectAfter(error: unknown, { tag, isRefused }: LedgerCommand): Submission["effect"] {
    if (error instanceof Rejection) {
      promised("command-result", isRefused === true, `${tag} was rejected: ${error.message}`);
      return "no";
    }
    if (!(error instanceof CairnError)) throw error;
    const isLost = error.code === "result-lost";
    this.reached.add(
      isLost ? "result-lost" : error.isOutcomeUnknown ? "outcome-unknown" : "no-effect",
    );
    return isLost ? "yes" : error.isOutcomeUnknown ? "unknown" : "no";
  }

  async read(
    name: string,
    read: (query: (ledger: Ledger) => void) => Promise<void>,
  ): Promise<void> {
    const [before, beganMs] = [this.#seenNumber, Date.now()];
    const query = ({ rows, leases }: Ledger): void => {
      const number = rows.at(-1)?.[1] ?? 0;
      promised(
        "read-fresh",
        number >= before,
        `${name} has command ${number}, after ${before} was seen`,
      );
      const lateMs = beganMs - Math.min(...leases);
      promised(
        "lease-ends",
        lateMs <= 0,
        `${name} has a lease that ended ${lateMs} ms before the read`,
      );
      if (leases.length > 0) this.reached.add("lease-seen");
      this.#seenNumber = Math.max(this.#seenNumber, number);
    };
    await read(query).catch((error: unknown) => {
      if (!(error instanceof CairnError)) throw error;
    });
  }

  /** Compares what the callers were told with what has taken effect. */
  atEnd({ rows }: Ledger): void {
    const numbers = new Map<string, number>();
    for (const [tag, number] of rows) {
      promised("command-once", !numbers.has(tag), `${tag} took effect twice`);
      numbers.set(tag, number);
    }
    const lastNumbers = new Map<object, number>();
    for (const { tag, caller, effect, number } of this.#submissions) {
      const actual = numbers.get(tag);
      // Another call with the same id may have taken effect.
      const isWrong = actual === undefined ? effect === "yes" : effect === "no" && caller !== null;
      promised(
        "command-outcome",
        !isWrong,
        `the caller of ${tag} was told "${effect}" about its effect`,
      );
      promised(
        "command-result",
        number === null || number === actual,
        `${tag} got ${number}, and was ${actual}`,
      );
      if (caller === null || actual === undefined) continue;
      promised("command-order", actual > (lastNumbers.get(caller) ?? 0), `${tag} was overtaken`);
      lastNumbers.set(caller, actual);
    }
  }
}
