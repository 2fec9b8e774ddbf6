// Your own state machine in the simulator, with an invariant that must hold through every fault.
// fast-check draws plans of faults, and shrinks the first plan that breaks the invariant.
//
//   node dist/examples/own-machine.js 10

import {
  decodeBatch,
  type EntryHead,
  type FrozenBytes,
  type OwnMachine,
  plans,
  runPlan,
  type StateMachine,
} from "cairnlog/sim";
import * as fc from "fast-check";

/** The number of bytes ever written. Every node must have the same count. */
class Total implements StateMachine {
  endOffset = 0;
  bytes = 0;

  apply(head: EntryHead, body: FrozenBytes): void {
    for (const { value } of decodeBatch(body) ?? []) this.bytes += value.length;
    this.endOffset = head.offset + head.count;
  }

  snapshot(): Uint8Array {
    return new TextEncoder().encode(`${this.endOffset} ${this.bytes}`);
  }

  restore(snapshot: FrozenBytes): void {
    const [endOffset, bytes] = new TextDecoder().decode(snapshot).split(" ").map(Number);
    [this.endOffset, this.bytes] = [endOffset ?? 0, bytes ?? 0];
  }
}

/** Two machines that have applied the same records are equal, on all nodes, also after restarts. */
function ownMachine(sums = new Map<number, number>()): OwnMachine<Total> {
  const invariant = (machines: ReadonlyMap<string, Total>) => {
    for (const [name, { endOffset, bytes }] of machines) {
      const known = sums.get(endOffset) ?? bytes;
      if (known !== bytes) return `${name} has ${bytes} up to ${endOffset}, another had ${known}`;
      sums.set(endOffset, bytes);
    }
    return null;
  };
  return { machine: () => new Total(), invariant, property: "equal-sums" };
}

const numRuns = Number(process.argv[2] ?? 3);
const property = fc.property(plans(fc), (plan) => {
  const { violation } = runPlan(plan, [], ownMachine());
  if (violation !== null) throw new Error(`${violation.property}: ${violation.facts.join("; ")}`);
});
await fc.assert(property, { numRuns });
console.log(`the sums were equal in ${numRuns} plans`);
