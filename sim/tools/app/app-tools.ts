// What a user's program is given in a run. supervisor.ts implements it.

import type { CairnClient, ConnectOptions } from "../../../src/client/client.ts";
import type { StateMachine } from "../../../src/core/state/state-machine.ts";
import type { EmbeddedNode } from "../../../src/embedded/embedded-node.ts";
import type { SimulatedCluster } from "../../scripts/scripted-cluster.ts";
import type { Until } from "../../scripts/waits.ts";
import type { HistoryRecorder, HistoryRecorderOptions } from "../linearizability/history.ts";
import type { SequentialModel } from "../linearizability/model.ts";
import type { KafkaOptions } from "./runtime/kafka-sockets.ts";

export interface AppTools<M extends StateMachine = StateMachine> {
  /** A client of the simulated cluster. It belongs to the process that calls this. */
  connect(options?: Omit<ConnectOptions, "addresses" | "credentials">): CairnClient;
  /** Finds the leader, and kills, freezes, restarts and partitions nodes and processes. */
  readonly cluster: SimulatedCluster;
  /** Waits until a condition holds. It is checked after every event, or every 100 ms if it is async. */
  readonly until: Until;
  /** For kafkajs: `new Kafka({ ...kafka })`. A connection belongs to the process that opens it. */
  readonly kafka: KafkaOptions;
  /**
   * Runs `main` as a process that faults can strike. After a crash it is called again. Variables
   * outside of it survive, like a database. Resolves when it has returned. Faults still strike
   * it after that, while it works.
   */
  spawn(name: string, main: () => Promise<unknown>): Promise<void>;
  /** Crashes the spawned process that awaits this, at exactly this point. */
  crash(): Promise<never>;
  /** Await it at a point where faults should strike. It takes no time otherwise. */
  mark(name: string): Promise<void>;
  /**
   * Calls `hook` when the calling process crashes or the run ends, or at once if that has happened.
   * The restart waits for it. Returns the function that removes it.
   */
  onCrash(hook: () => unknown): () => void;
  /**
   * The state machines of the running nodes of `cluster.names`, once they have applied all that is committed. Nodes replace
   * their machines, so call it again after further appends. Needs the option `machine`.
   */
  machines(): Promise<M[]>;
  /**
   * What `createNode` would return for this node, once it runs. A spawned process that calls this
   * crashes and freezes with the node. In the test itself, the object's calls fail after a crash,
   * so call this again. Its `machine` needs the option `machine`.
   */
  embed(name: string): Promise<EmbeddedNode<M>>;
  /**
   * Calls `hook` with the name of each node that the fault `add-member` starts. If a process embeds it, it
   * joins as with the option `join` of `createNode`. Otherwise an operator adds it.
   */
  onMemberAdded(hook: (name: string) => unknown): void;
  /** The true time in milliseconds, for mocks and checks. `Date.now()` of a spawned process may be wrong. */
  now(): number;
  /** Records calls. When the program has ended, they must be linearizable for this model. */
  history<State, Input, Result>(
    model: SequentialModel<State, Input, Result>,
    options?: HistoryRecorderOptions,
  ): HistoryRecorder<Input, Result>;
  /** Adds a line to the story of the run. */
  log(text: string): void;
  /** Resolves when the last fault of the plan is over. */
  readonly healed: Promise<void>;
}

/** Sets up the test, and throws if the result is wrong. Only the faults of the cluster strike it. */
export type App<M extends StateMachine = StateMachine> = (tools: AppTools<M>) => Promise<void>;
