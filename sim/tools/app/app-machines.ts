// Runs a user's state machine on the nodes of a run with a program. A short test writes too little
// for a checkpoint, so some nodes restore their machine from its snapshot after each entry. All nodes
// must still have the same snapshot after the same records, although their clocks show different years.

import { type FrozenBytes, freeze } from "../../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../../src/core/base/encoding/crc32c.ts";
import type { EntryHead } from "../../../src/core/entries/entry.ts";
import {
  checkBytes,
  checkNothing,
  checkStateMachine,
  type StateMachine,
} from "../../../src/core/state/state-machine.ts";
import type { Place } from "../../../src/core/state/topic-state.ts";
import type { OwnMachine } from "../../observe/machine-watch.ts";
import type { Computer } from "../../observe/observer.ts";
import type { Until } from "../../scripts/waits.ts";

export interface MachineOptions<M extends StateMachine = StateMachine> {
  /** Makes an empty state machine. Every node runs one, and runs take and restore its snapshots. */
  machine?(): M;
  /**
   * Replaces the comparison of the nodes' snapshots. Called with the machines of the running nodes
   * whenever one has changed. Returns what is wrong, or null.
   */
  invariant?(machines: ReadonlyMap<string, M>): string | null;
}

export const MACHINE_PROPERTY = "machine-invariant";
/** PERF: a snapshot takes longer as the state grows. After this index, only some entries get one. */
const DENSE_INDEX_MAX = 256;
const SPARSE_STEP = 16;
const SHOWN_BYTES = 300;
/** The clock of each life of a node is this far ahead of the last: all fields of a date differ. */
const CLOCK_STEP_MS = (((400 * 24 + 7) * 60 + 13) * 60 + 17) * 1000 + 123;

export const CLOCK_ADVICE =
  "A real node may apply an entry years later, so take the time from `head.timestamp`.";

/** Moves the program's clocks while a machine's code runs. */
class MachineClock {
  wasRead = false;
  #aheadMs: number | null = null;

  /** Call it whenever somebody reads a clock. */
  readAheadMs(): number {
    this.wasRead ||= this.#aheadMs !== null;
    return this.#aheadMs ?? 0;
  }

  run<Result>(aheadMs: number, task: () => Result): Result {
    const before = this.#aheadMs;
    this.#aheadMs = aheadMs;
    try {
      return task();
    } finally {
      this.#aheadMs = before;
    }
  }
}

type WithClock = <Result>(task: () => Result) => Result;

/** A node that restarts restores into a new machine, and one that has fallen behind into a used one. */
type Restoring = "never" | "into a new machine" | "into a used machine";

type Compare = (records: string, history: string, snapshot: Uint8Array) => void;

/** The machine of one life of a node. */
class RestoringMachine implements StateMachine {
  readonly topics: readonly string[] | undefined;
  current: StateMachine;
  readonly #make: () => StateMachine;
  readonly #restoring: Restoring;
  readonly #compare: Compare;
  readonly #withClock: WithClock;
  #previous: StateMachine | null = null;
  #history = "never restored";
  #hasApplied = false;

  constructor(
    make: () => StateMachine,
    restoring: Restoring,
    compare: Compare,
    withClock: WithClock,
  ) {
    this.#make = () => withClock(make);
    this.#withClock = withClock;
    this.#restoring = restoring;
    this.#compare = compare;
    this.current = this.#make();
    this.topics = this.current.topics;
  }

  apply(head: EntryHead, body: FrozenBytes, place?: Place): void {
    checkNothing(this.#withClock(() => this.current.apply(head, body, place)));
    if (this.#hasApplied && head.index > DENSE_INDEX_MAX && head.index % SPARSE_STEP !== 0) return;
    this.#hasApplied = true;
    const partition = `${place?.topic ?? "default"}/${place?.partition ?? 0}`;
    const records = `offset ${head.offset + head.count - 1} of ${partition} (entry ${head.index})`;
    const snapshot = this.snapshot();
    this.#compare(records, this.#history, snapshot);
    if (this.#restoring === "never") return;
    const used = this.#restoring === "into a used machine" ? this.#previous : null;
    this.#previous = this.current;
    this.current = used ?? this.#make();
    this.restore(freeze(new Uint8Array(snapshot)));
    this.#history = `restored into a ${used === null ? "new" : "used"} machine`;
    this.#compare(records, this.#history, this.snapshot());
  }

  snapshot(): Uint8Array {
    return checkBytes(this.#withClock(() => this.current.snapshot()));
  }

  restore(snapshot: FrozenBytes): void {
    checkNothing(this.#withClock(() => this.current.restore(snapshot)));
    this.#history = "restored from a checkpoint";
  }
}

export class AppMachines implements OwnMachine<RestoringMachine> {
  readonly property: string = MACHINE_PROPERTY;
  readonly clock: MachineClock = new MachineClock();
  readonly #options: MachineOptions;
  readonly #nodes: number;
  readonly #latest = new Map<string, RestoringMachine>();
  readonly #made = new WeakSet<StateMachine>();
  /** The first snapshot that any node had after these records. */
  readonly #known = new Map<string, { readonly crc: number; readonly line: string }>();
  #difference: string | null = null;
  #lives = 0;

  constructor(options: MachineOptions, nodes: number) {
    this.#options = options;
    this.#nodes = nodes;
  }

  get hasApplied(): boolean {
    return this.#known.size > 0;
  }

  get isClockUnchecked(): boolean {
    return this.clock.wasRead && (this.#nodes === 1 || this.#options.invariant !== undefined);
  }

  machine(name: string): RestoringMachine {
    const compare: Compare = (records, history, snapshot) =>
      this.#compare(records, `${name}, ${history}`, snapshot);
    const aheadMs = CLOCK_STEP_MS * this.#lives++;
    const withClock: WithClock = (task) => this.clock.run(aheadMs, task);
    const machine = new RestoringMachine(
      () => this.#make(),
      this.#restoringOf(name),
      compare,
      withClock,
    );
    this.#latest.set(name, machine);
    return machine;
  }

  invariant(running: ReadonlyMap<string, RestoringMachine>): string | null {
    if (this.#options.invariant === undefined) return this.#difference;
    return this.#options.invariant(
      new Map([...running].map(([name, { current }]) => [name, current])),
    );
  }

  /** The machines of the running nodes, once each has applied what is committed now. */
  caughtUp(nodes: readonly Computer[], until: Until): Promise<StateMachine[]> {
    let due = { term: 0, lastIndex: Infinity };
    const isBehind = ({ host, raft }: Computer): boolean =>
      raft === null || (host?.status().appliedIndex ?? 0) < due.lastIndex;
    const find = (): StateMachine[] | null => {
      // The latest leader has every committed entry, even before it knows the commit index.
      for (const { raft } of nodes)
        if (raft?.role === "leader" && raft.term > due.term)
          due = { term: raft.term, lastIndex: raft.lastIndex };
      const running = nodes.filter(({ host }) => host !== null);
      if (running.length === 0 || running.some(isBehind)) return null;
      return running.flatMap(({ name }) => this.#latest.get(name)?.current ?? []);
    };
    return until(find, { what: "the machines of all running nodes to catch up" });
  }

  #restoringOf(name: string): Restoring {
    if (name === `n${this.#nodes - 1}`) return "into a new machine";
    return name === "n0" ? "never" : "into a used machine";
  }

  #make(): StateMachine {
    const machine = this.#options.machine?.() as StateMachine;
    checkStateMachine(machine);
    if (this.#made.has(machine)) throw new Error("`machine` must make a new machine at each call");
    this.#made.add(machine);
    return machine;
  }

  #compare(records: string, whose: string, snapshot: Uint8Array): void {
    const own = { crc: crc32c(snapshot), line: `  ${whose}: ${excerptOf(snapshot)}` };
    const known = this.#known.get(records) ?? own;
    this.#known.set(records, known);
    if (known.crc === own.crc) return;
    this.#difference ??= [
      `Two snapshots of the state machine differ after ${records}:`,
      known.line,
      own.line,
      ...(this.clock.wasRead ? [`The machine reads the clock. ${CLOCK_ADVICE}`] : []),
      "If equal states can have different snapshots, pass your own `invariant`.",
    ].join("\n");
  }
}

function excerptOf(snapshot: Uint8Array): string {
  const start = Buffer.from(snapshot.subarray(0, SHOWN_BYTES));
  const shown = start.toString(start.some((byte) => byte < 9) ? "hex" : "utf8");
  return snapshot.length > SHOWN_BYTES ? `${shown}… (${snapshot.length} bytes)` : shown;
}
