// The mirror as a producer of one partition of the target. The target counts a producer's records
// atomically with appending them, so that count says how far a killed process has come.
//
// All instances of a mirror have the same producer id, and each takes an epoch of its own. So only one
// process ever decides which records a count stands for, and its first append fences all earlier ones.
// That append has a condition: the partition must still end where it did before the count was read.

import { createHash } from "node:crypto";
import { NO_SEQUENCE } from "../api/proto/rpc-messages.ts";
import type { RecordToAppend, TopicDescription } from "../client/client.ts";
import { CommandError } from "../terminal/exit.ts";
import { findFact, MirrorError, overtakenError, type Side } from "./side.ts";

/** The producer's latest epoch, and how many records the target has got in it. Both are 0 for an unknown one. */
export interface Count {
  readonly epoch: number;
  readonly sequence: number;
}

/** Gives each copy of a topic an epoch that no other has. */
export interface Epochs {
  /** Returns the same epoch at every call. The first call makes it higher than `above`. */
  claim(above: number): Promise<number>;
  /** Whether nobody has claimed a later one. */
  isLatest(): Promise<boolean>;
}

/** What the appender stores about the count that an append leads to. */
export interface Notes {
  write(count: Count): Promise<void>;
  /** The append can no longer succeed. */
  withdraw(count: Count): Promise<void>;
}

/**
 * After so many attempts that only other programs' records have spoilt, the first append goes without
 * its condition. A running instance would have appended long before.
 */
const CONDITIONAL_ATTEMPTS_MAX = 20;
const PROBE = [{ key: "?", value: "?" }];

export class MirrorProducer {
  /** The count after this process's last append, or at `lookUp`. */
  count: Count = { epoch: 0, sequence: 0 };
  readonly #target: Side;
  readonly #topic: TopicDescription;
  readonly #partition: number;
  readonly #epochs: Epochs;
  /** 48 bits. */
  readonly #id: number;
  /** "failed": an append may still arrive, so its epoch must not be used for other records. */
  #state: "new" | "owner" | "failed" = "new";

  constructor(
    target: Side,
    topic: TopicDescription,
    partition: number,
    name: string,
    epochs: Epochs,
  ) {
    this.#target = target;
    this.#topic = topic;
    this.#partition = partition;
    this.#epochs = epochs;
    this.#id = 1 + createHash("sha256").update(`mirror of ${name}`).digest().readUIntBE(0, 6);
  }

  async lookUp(): Promise<void> {
    this.count = await this.#ask();
  }

  /** Rejects if another instance has appended since `count` was set. */
  async assertUnmoved(): Promise<void> {
    const { epoch, sequence } = await this.#ask();
    if (epoch !== this.count.epoch || sequence !== this.count.sequence) throw overtakenError();
  }

  /** Appends the records directly after those that `count` stands for, or rejects. */
  async append(records: readonly RecordToAppend[], notes: Notes): Promise<void> {
    const state = this.#state;
    if (state === "failed") throw overtakenError();
    this.#state = "failed";
    // An instance that stands by ends here, before it has written anything.
    if (state === "new") await this.assertUnmoved();
    const from = state === "new" ? await this.#beginEpoch() : this.count;
    const to = { epoch: from.epoch, sequence: from.sequence + records.length };
    await notes.write(to);
    try {
      if (state === "new") await this.#takeOver(from, records, () => notes.withdraw(to));
      else await this.#send(from, records, null);
    } catch (error) {
      const isFenced = error instanceof MirrorError && error.code === "producer-fenced";
      throw isFenced ? overtakenError() : error;
    }
    this.count = to;
    this.#state = "owner";
  }

  async #beginEpoch(): Promise<Count> {
    const epoch = await this.#epochs.claim(this.count.epoch);
    if (epoch <= this.count.epoch) throw overtakenError();
    return { epoch, sequence: 0 };
  }

  /** Makes the first append of an epoch. `withdraw` runs if that is certain to fail. */
  async #takeOver(
    from: Count,
    records: readonly RecordToAppend[],
    withdraw: () => Promise<void>,
  ): Promise<void> {
    let end = this.#topic.partitions[this.#partition]?.endOffset ?? 0;
    for (let attempts = 1; attempts <= CONDITIONAL_ATTEMPTS_MAX; attempts++) {
      try {
        return await this.#send(from, records, end);
      } catch (error) {
        const actual = findFact(error, "end-offset-mismatch", "endOffset");
        if (actual === null) throw error;
        end = actual;
      }
      try {
        if (attempts === CONDITIONAL_ATTEMPTS_MAX && !(await this.#epochs.isLatest()))
          throw overtakenError();
        await this.assertUnmoved();
      } catch (error) {
        await withdraw();
        throw error;
      }
    }
    await this.#send(from, records, null);
  }

  /** An append with an impossible sequence is refused with the right epoch, or with the right sequence. */
  async #ask(): Promise<Count> {
    for (let { epoch } = this.count; ;) {
      try {
        await this.#send({ epoch, sequence: NO_SEQUENCE }, PROBE, null);
      } catch (error) {
        const sequence = findFact(error, "sequence-gap", "expected");
        if (sequence !== null) return { epoch: sequence === 0 ? 0 : epoch, sequence };
        const later = findFact(error, "producer-fenced", "currentEpoch");
        if (later === null) throw error;
        epoch = later;
        continue;
      }
      throw new CommandError(
        "the target accepted an impossible sequence number: it cannot be used",
      );
    }
  }

  #send(count: Count, records: readonly RecordToAppend[], end: number | null): Promise<void> {
    const { name, id } = this.#topic;
    const place = { name, id, partition: this.#partition };
    return this.#target.append(place, { id: this.#id, ...count }, records, end);
  }
}
