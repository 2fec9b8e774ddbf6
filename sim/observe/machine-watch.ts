// Runs a user's state machine on every node, and checks the user's invariant after each turn that
// changed one of them.

import type { NodeId } from "../../src/core/base/ids.ts";
import {
  assertNotPromise,
  checkStateMachine,
  restorePiece,
  type StateMachine,
  takeSnapshot,
} from "../../src/core/state/state-machine.ts";
import type { RecordValues } from "../clients/sim-record.ts";
import type { Computer, Observer, Stage } from "./observer.ts";

/** A state machine of your own, for a run. */
export interface OwnMachine<M extends StateMachine = StateMachine> {
  /** Makes the machine for one life of a node. `life` counts the starts of the node, from 1. */
  machine(name: string, life: number): M;
  /** Called with the machines of all running nodes, by name. Returns what is wrong, or null. */
  invariant?(machines: ReadonlyMap<string, M>): string | null;
  /** The name of the property that the invariant checks; by default "machine-invariant". */
  readonly property?: string;
  /** What the clients write; by default values without a meaning. */
  readonly values?: RecordValues;
}

export class MachineWatch<M extends StateMachine> implements Observer {
  /** How often the nodes have called `apply` and `restore`. */
  readonly calls = { applies: 0, restores: 0 };
  readonly #own: OwnMachine<M>;
  readonly #living = new Map<string, M>();
  #stage: Stage | null = null;
  #hasChanged = false;

  constructor(own: OwnMachine<M>) {
    this.#own = own;
  }

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  /** Makes the machine for a new life of a node. */
  make(name: NodeId, life: number): StateMachine {
    const machine = this.#own.machine(name, life);
    checkStateMachine(machine);
    this.#living.set(name, machine);
    return {
      topics: machine.topics,
      apply: (head, body, place) => {
        this.#hasChanged = true;
        this.calls.applies++;
        assertNotPromise(machine.apply(head, body, place));
      },
      snapshot: () => takeSnapshot(machine),
      restorePiece: (piece) => {
        this.#hasChanged = true;
        restorePiece(machine, piece);
      },
      restore: (snapshot) => {
        this.#hasChanged = true;
        this.calls.restores++;
        assertNotPromise(machine.restore(snapshot));
      },
    };
  }

  nodeCrashed({ name }: Computer): void {
    this.#living.delete(name);
  }

  nodeStopped({ name }: Computer): void {
    this.#living.delete(name);
  }

  afterTurn({ name }: Computer): void {
    if (!this.#hasChanged || this.#stage === null) return;
    // A machine that has only some pieces of its snapshot need not hold the invariant.
    if (this.#stage.nodes.some(({ host }) => host?.progress().isIncomplete)) return;
    this.#hasChanged = false;
    const broken = this.#own.invariant?.(this.#living) ?? null;
    if (broken === null) return;
    const property = this.#own.property ?? "machine-invariant";
    const facts = [broken, `it is so after a turn of ${name}`];
    this.#stage.report({ property, facts, at: this.#stage.now, node: name });
  }
}
