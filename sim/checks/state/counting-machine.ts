// The state machine of swarm plans, and its check. The machine only remembers how far it has got,
// which is enough to see every entry that is skipped, repeated, altered or not committed, and every
// checkpoint that has the machine's state of another entry.

import { type FrozenBytes, getU64, viewOf, writeU64 } from "../../../src/base/bytes.ts";
import { crc32c } from "../../../src/base/crc32c.ts";
import type { DiskOperation } from "../../../src/base/disk.ts";
import type { EntryHead } from "../../../src/base/entry.ts";
import type { NodeId } from "../../../src/base/ids.ts";
import type { StateMachine } from "../../../src/state/state-machine.ts";
import type { Computer, Observer, Stage } from "../../observe/observer.ts";

const STATE_BYTES = 8;
/** Clients and peers repeat a read far less often while a machine waits for one of its own. */
const EQUAL_READS_MAX = 300;

class CountingMachine implements StateMachine {
  /** The offset after the last applied record. */
  endOffset = 0;
  /** What was wrong with a call; null if nothing was. */
  fault: string | null = null;
  isUnchecked = false;
  /** The last read of a store, and how often it was repeated since the machine's last call. */
  reads = { file: "", position: 0, count: 0 };

  apply({ index, offset, count, bodyCrc }: EntryHead, body: FrozenBytes): void {
    if (offset !== this.endOffset)
      this.fault ??= `after offset ${this.endOffset} it gets entry ${index} at offset ${offset}`;
    if (crc32c(body) !== bodyCrc) this.fault ??= `it gets entry ${index} with other bytes`;
    this.endOffset = offset + count;
    this.isUnchecked = true;
  }

  snapshot(): Uint8Array {
    const bytes = new Uint8Array(STATE_BYTES);
    writeU64(bytes, 0, this.endOffset);
    return bytes;
  }

  restore(snapshot: FrozenBytes): void {
    const isWhole = snapshot.length === STATE_BYTES;
    const endOffset = isWhole ? getU64(viewOf(snapshot), 0) : -1;
    if (endOffset < this.endOffset)
      this.fault ??= `after offset ${this.endOffset} it is restored to offset ${endOffset}`;
    this.endOffset = endOffset;
    this.isUnchecked = true;
  }
}

export class CountingMachines implements Observer {
  readonly #machines = new Map<NodeId, CountingMachine>();
  #stage: Stage | null = null;

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  /** Makes the machine for a new life of a node. */
  make(name: NodeId): StateMachine {
    const machine = new CountingMachine();
    this.#machines.set(name, machine);
    return machine;
  }

  afterTurn({ name, raft }: Computer): void {
    const machine = this.#machines.get(name);
    if (machine?.isUnchecked !== true) return;
    machine.isUnchecked = false;
    machine.reads.count = 0;
    if (machine.fault !== null) this.#report(name, machine.fault);
    else if (raft !== null && machine.endOffset > raft.endOffset)
      this.#report(name, `it is at offset ${machine.endOffset}, after the end of the log`);
  }

  /** Finds a node that reads the same entries again and again, and applies none. */
  operationCompleted({ name, host }: Computer, operation: DiskOperation): void {
    if (operation.kind !== "read-at" || !operation.file.endsWith(".store")) return;
    const machine = this.#machines.get(name);
    if (machine === undefined) return;
    const { file, position } = operation;
    if (machine.reads.file !== file || machine.reads.position !== position)
      machine.reads = { file, position, count: 0 };
    if (++machine.reads.count !== EQUAL_READS_MAX) return;
    const memory = host?.memory() ?? null;
    if (memory === null || memory.readsAgain) return;
    const { appliedIndex, committed, raft } = memory;
    if ((appliedIndex ?? 0) >= Math.min(committed.index, raft.status().durableIndex)) return;
    this.#report(name, `it stays at entry ${appliedIndex}, while ${file} is read again and again`);
  }

  /** A machine whose node has applied all committed entries is at their end. */
  atEnd(): void {
    for (const { name, host } of this.#stage?.nodes ?? []) {
      const { appliedIndex, committed } = host?.memory() ?? {};
      const { endOffset } = this.#machines.get(name) ?? {};
      if (committed === undefined || appliedIndex !== committed.index) continue;
      if (endOffset === committed.endOffset) continue;
      this.#report(name, `it is at offset ${endOffset}, and they end at ${committed.endOffset}`);
    }
  }

  #report(node: NodeId, second: string): void {
    const facts = [`the state machine of ${node} has to get all committed records`, second];
    this.#stage?.report({ property: "machine-fed", facts, at: this.#stage.now, node });
  }
}
