// Runs alone the part that feeds a user's state machine. Reads are slow or fail, snapshots replace
// the log, the node restarts, and the machine throws. It must get each record once and in order.

import { type FrozenBytes, freeze } from "../../../src/core/base/encoding/bytes.ts";
import { type LogIndex, NEVER } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { clockDraft, type EntryHead } from "../../../src/core/entries/entry.ts";
import type { LogOpened } from "../../../src/core/log/protocol.ts";
import { Applier } from "../../../src/core/node/machine/applier.ts";
import type { ReadPlace } from "../../../src/core/node/replica.ts";
import type { StateMachine } from "../../../src/core/state/state-machine.ts";
import { demand, demandAll, demandSame } from "../expectations.ts";
import { SoloLog } from "../solo-log.ts";

type Method = keyof StateMachine;

const NO_MACHINE = freeze(new Uint8Array(0));
const BYTES_MAX = 1000;

export class ApplierRun {
  readonly #prng: Prng;
  readonly #log = new SoloLog();
  /** The number of records up to each index. The state of the machine is such a number. */
  readonly #counts = [0, ...this.#log.entries.map(() => 0)];
  #applier!: Applier;
  #count = 0;
  #checkpoint: { readonly index: number; readonly saved: FrozenBytes } | null = null;
  #read: (ReadPlace & { isReplaced: boolean }) | null = null;
  #failedAt: number | null = null;
  #thrown: Method | null = null;
  #reported: Method[] = [];
  #isCalm = false;

  constructor(prng: Prng) {
    this.#prng = prng;
    this.#start();
  }

  step(): void {
    const [prng, log] = [this.#prng, this.#log];
    const what = prng.below(30);
    if (what < 10) {
      const hasRecords = prng.chance(2, 3);
      if (hasRecords) log.appendOther();
      else log.append(clockDraft(log.time));
      this.#counts.push((this.#counts.at(-1) as number) + (hasRecords ? 1 : 0));
    } else if (what < 19) this.#endRead(prng.chance(1, 4));
    else if (what < 24) this.#pass(prng.pick([1, 100, 1000]));
    else if (what < 26) this.#save();
    else if (what < 28) this.#install();
    else if (what < 29) this.#start();
    else this.#settle();
    this.#turn();
  }

  end(): void {
    this.#start();
    this.#settle();
  }

  /** Notes a call of the machine, and lets some calls fail. */
  #called(method: Method): unknown {
    // The applier would catch a broken promise.
    if (this.#thrown !== null) this.#reported.push(method);
    if (this.#isCalm || !this.#prng.chance(1, 60)) return undefined;
    this.#thrown = method;
    if (this.#prng.chance(1, 2)) throw new Error("the machine fails");
    return Promise.resolve();
  }

  #start(): void {
    const machine: StateMachine = {
      apply: (head: EntryHead) => {
        demandSame("the offset of the next record", head.offset, this.#count);
        demand(head.kind === "records", "a machine gets only records");
        this.#count++;
        return this.#called("apply");
      },
      snapshot: () => (this.#called("snapshot") ?? bytesOf(this.#count)) as Uint8Array,
      restore: (saved: FrozenBytes) => {
        this.#count = (saved[0] as number) * 256 + (saved[1] as number);
        return this.#called("restore");
      },
    };
    const failed = (method: Method, error: unknown) => {
      if (this.#thrown === null) throw error;
      this.#reported.push(method);
    };
    this.#applier = new Applier(machine, failed, { applyBytesMax: BYTES_MAX });
    [this.#count, this.#read, this.#failedAt, this.#thrown] = [0, null, null, null];
    this.#reported = [];
    const { index = 0, saved = NO_MACHINE } = this.#checkpoint ?? {};
    const base = { index: this.#prng.pick([0, index]) };
    const opened = { checkpoint: this.#checkpoint && { at: { index } }, base } as LogOpened;
    const isLost = saved === NO_MACHINE && base.index > 0;
    demandSame("whether it can begin", this.#applier.maybeBegin(opened, saved), !isLost);
    if (!isLost) return;
    this.#checkpoint = null;
    this.#start();
  }

  #save(): void {
    if (this.#thrown !== null) return;
    const saved = this.#applier.save()?.bytes ?? null;
    demand((saved === null) === (this.#thrown !== null), "only a sound machine is saved");
    if (saved !== null) this.#checkpoint = { index: this.#applier.appliedIndex, saved };
  }

  /** A snapshot replaces the log. The leader that made it may have no machine. */
  #install(): void {
    const [applier, index] = [this.#applier, this.#log.entries.length as LogIndex];
    if (this.#thrown !== null || index <= applier.appliedIndex) return;
    const snapshot = () => bytesOf(this.#counts[index] as number);
    const leader = new Applier({ snapshot } as StateMachine, () => undefined);
    const saved = this.#prng.chance(1, 6) ? NO_MACHINE : (leader.save()?.bytes as FrozenBytes);
    this.#checkpoint = { index, saved };
    demandSame("whether it is restored", applier.maybeRestore(index, saved), saved !== NO_MACHINE);
    if (saved === NO_MACHINE) {
      const count = this.#count;
      applier.stop();
      this.#endRead(false);
      const isStopped = this.#count === count && applier.nextRead(index) === null;
      demand(isStopped, "a machine that is left behind gets no more records");
      this.#start();
    } else if (this.#thrown === null) {
      demandSame("the index after a snapshot", applier.appliedIndex, index);
      if (this.#read !== null) this.#read.isReplaced = true;
    }
  }

  #endRead(fails: boolean): void {
    const [read, log] = [this.#read, this.#log];
    if (read?.from.kind !== "index") return;
    this.#read = null;
    if (fails) {
      this.#applier.apply({ kind: "failed", readId: 0, fault: { code: "cancelled" } }, log.instant);
    } else {
      const last = Math.min(read.lastIndex, read.from.index + this.#prng.pick([0, 2, 20]));
      const entries = log.entries.slice(read.from.index - 1, last);
      this.#applier.apply({ kind: "entries", readId: 0, entries }, log.instant);
    }
    if (read.isReplaced || this.#thrown !== null) return;
    this.#failedAt = fails ? log.now : null;
    if (fails) demand(this.#applier.isWaiting, "the status shows that a read has failed");
  }

  #pass(ms: number): void {
    this.#log.now += ms;
    // Other parts have deadlines, too.
    const isDue = this.#applier.deadline <= this.#log.instant;
    if (isDue || this.#prng.chance(1, 2)) this.#applier.alarm(this.#log.instant);
  }

  #turn(): void {
    const [applier, log] = [this.#applier, this.#log];
    const upTo = (log.entries.length - (this.#isCalm ? 0 : this.#prng.below(3))) as LogIndex;
    const place = applier.nextRead(upTo);
    demandSame("the failures", this.#reported.join(), this.#thrown ?? "");
    if (this.#thrown !== null) {
      demand(place === null, "a machine that has thrown gets no more records");
      return;
    }
    demandSame("the applied records", this.#count, this.#counts[applier.appliedIndex]);
    demand(this.#failedAt !== null || !applier.isWaiting, "only a failed read lets it wait");
    if (place === null) return;
    demand(this.#read === null, "it has one read at a time");
    demand(log.now - (this.#failedAt ?? -100) >= 100, "a failed read is not repeated at once");
    demandAll(
      { keepsIndex: place.lastIndex <= upTo, keepsBytes: place.bytesMax <= BYTES_MAX },
      "a read keeps its limits",
    );
    this.#read = { ...place, isReplaced: false };
  }

  #settle(): void {
    if (this.#thrown !== null) return;
    const { length } = this.#log.entries;
    this.#isCalm = true;
    this.#pass(1000);
    this.#turn();
    for (let count = 0; this.#read !== null; count++) {
      demand(count <= length + 1, "it does not read for ever");
      this.#endRead(false);
      this.#turn();
    }
    this.#isCalm = false;
    demandSame("the last applied entry", this.#applier.appliedIndex, length);
    demand(this.#applier.deadline === NEVER, "it needs no alarm when all is applied");
  }
}

function bytesOf(count: number): Uint8Array {
  return Uint8Array.of(count >>> 8, count & 255);
}
