// The ports of a node, and what its service can call. Production (src/main.ts) and simulation
// (sim/world.ts) share these types.

import type { Fault } from "../base/faults.ts";
import type { Instant } from "../base/ids.ts";
import type { Prng } from "../base/prng.ts";
import type { Condition } from "../base/problems.ts";
import type { SettingChanges } from "../entries/cluster-settings.ts";
import type { TopicPlace } from "../entries/topics.ts";
import type { LogStatus } from "../log/protocol.ts";
import type { ClientRequest, NodeStatus } from "../ports/client-requests.ts";
import type { Clients } from "../ports/clients.ts";
import type { Clock } from "../ports/clock.ts";
import type { CrashPoints } from "../ports/crash-points.ts";
import type { Disk } from "../ports/disk.ts";
import type { Network } from "../ports/network.ts";
import type { ObjectStorePort } from "../ports/object-store.ts";
import type { Packing } from "../ports/packing.ts";
import type { Telemetry } from "../ports/telemetry.ts";
import type { RaftStatus } from "../raft/protocol.ts";
import type { AccessViews } from "../state/access.ts";
import type { LimitUsage } from "../state/limits.ts";
import type { ProducerState } from "../state/producers.ts";
import type { StateMachine } from "../state/state-machine.ts";
import type { FoundPartition } from "../state/topic-state.ts";
import type { Survey } from "./health/setups.ts";
import type { Surroundings } from "./live.ts";
import type { MailClass } from "./mailbox.ts";
import type { EncodedState, NodeMemory } from "./memory.ts";
import type { OffloadStatus } from "./offload/status.ts";
import type { NodeProgress } from "./progress.ts";
import type { HostFinding, NodeEvent, NodeOutput, Stopped } from "./protocol.ts";
import type { TopicMetrics } from "./topic-metrics.ts";

export interface NodePorts {
  readonly clock: Clock;
  readonly disk: Disk;
  /** Present exactly if the options have `offloadTo`. */
  readonly store?: ObjectStorePort | undefined;
  readonly network: Network;
  readonly clients: Clients;
  readonly telemetry: Telemetry;
  readonly prng: Prng;
  /** Records every turn; null when there is no recording. */
  readonly recorder: Recorder | null;
  /** Where the simulator may end the process; null in production. */
  readonly crashPoints: CrashPoints | null;
  readonly packing: Packing;
  /** The conditions of the process. The status shows them, and the node does not act on them. */
  readonly conditions?: (() => readonly Condition[]) | undefined;
  /** A user's own state machine; null without one. */
  readonly machine: StateMachine | null;
  /** Called once, when the node has stopped, cleanly or not. */
  readonly stopped: (how: Stopped) => void;
}

/** Called twice for every turn: with its events before anything is done, and with its output. */
export interface Recorder {
  turnBegins(now: Instant, events: readonly NodeEvent[]): void;
  /** `rang` is true when the turn ended with a deadline event. */
  turnEnds(rang: boolean, output: NodeOutput | null): void;
}

/** A running node, for the code that assembled it. */
export interface NodeHost {
  /** Opens the log; requests are refused until the node serves. */
  start(): void;
  /** False if too many such requests wait. The request was then not accepted and gets no answer. */
  offer(request: ClientRequest): boolean;
  /** Passes on what discovery has found. */
  discovered(finding: HostFinding): void;
  /** Begins a clean stop; `stopped` is called at its end. */
  stop(): void;
  status(): NodeStatus;
  progress(): NodeProgress;
  /** Calls `listener` after each turn from now on, with the time at which the turn began. */
  watch(listener: (now: Instant) => void): void;
  /** A partition as far as this node knows it to be committed. */
  partition(place: TopicPlace): FoundPartition | Fault;
  /** The last batches of a producer in a partition, committed or not. */
  producer?(id: number, place: TopicPlace): ProducerState | undefined;
  /** The highest limit on a message that a topic has of its own. It looks at every topic. */
  largestLimit?(): number;
  /** The committed settings of the cluster. The same object until they change. */
  settings?(): SettingChanges;
  /** Whether this node is the only voter, so that no other could take over from it. */
  isOnlyVoter?(): boolean;
  /** The users and rules in the log. A snapshot replaces the object. */
  access?(): AccessViews;
  /** Null until the log is open. The same object until it changes. */
  raft(): RaftStatus | null;
  /** The status of the log; a new object each time. */
  log(): LogStatus;
  /** For the findings of the agent. Null until the log is open. */
  survey?(): Survey | null;
  /** Computed anew each time. */
  topicMetrics(): TopicMetrics;
  /** Null if this node has no object store and the cluster needs none. */
  offload(): OffloadStatus | null;
  /** How full the tables of the state are. With large tables it may be some seconds old. */
  limits(): readonly LimitUsage[];
  /** The state after the committed entries; null until the log is open. */
  committedState(): EncodedState | null;
  /** The state after all entries, including uncommitted ones. */
  latestState(): EncodedState | null;
  /** For the simulator: private state, which its checkers and its page read. */
  memory(): NodeMemory | null;
  /** For the simulator: see Node.checkTurn. */
  checkTurn(): void;
  /** For the simulator: see Node.checkBounds. */
  checkBounds?(surroundings: Surroundings): void;
  /** Events that wait, by class. */
  mail(): Readonly<Record<MailClass, number>>;
}
