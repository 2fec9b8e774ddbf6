// What a run shows to its checkers, and to observers that you pass to `runPlan`. Observers see
// everything and change nothing: the digest of a run is the same with and without them.

import type { Api } from "../../src/api/kafka/protocol/schema.ts";
import type { DiskOperation, DiskResult } from "../../src/core/base/disk.ts";
import type { FrozenBytes } from "../../src/core/base/encoding/bytes.ts";
import type { Instant, LogIndex, NodeId } from "../../src/core/base/ids.ts";
import type { Notice } from "../../src/core/base/notice.ts";
import type { GossipStatus } from "../../src/core/gossip/protocol.ts";
import type { DiscoveryView } from "../../src/core/node/membership/discovery.ts";
import type { NodeHost } from "../../src/core/node/ports.ts";
import type { Stopped } from "../../src/core/node/protocol.ts";
import type { MembershipChange } from "../../src/core/ports/client-requests.ts";
import type { Lane } from "../../src/core/ports/network.ts";
import type { StoreOperation, StoreResult } from "../../src/core/ports/object-store.ts";
import type { RaftMessage, RaftStatus } from "../../src/core/raft/protocol.ts";
import type { CallHistory, HistoryCall } from "../clients/history.ts";
import type { LostStore } from "../cluster/named-files.ts";
import type { ShortAnswer, ShortRequest } from "../cluster/requests.ts";
import type { CrashMoment, FuzzerName, Plan, PlannedFault, PlannedOutsider } from "../plan/plan.ts";
import type { CrashKind, CrashLoss, DiskView } from "../world/disk-view.ts";
import type { LostWrite } from "../world/lost-writes.ts";
import type { SimStore, StoreSettings } from "../world/sim-store.ts";

/** One computer of the simulated cluster. It stays the same when its node restarts. */
export interface Computer {
  /** The node's mistakes in the settings of the object store; null if it has no store. */
  readonly storeSettings?: StoreSettings | null;
  readonly name: NodeId;
  /**
   * The name by which its cluster knows the node. It differs from `name` if two clusters use the
   * same names.
   */
  readonly member: NodeId;
  /** The node's position in the plan; 0 is the first node. */
  readonly place: number;
  /** Counts the starts of its node, from 1. */
  readonly life: number;
  /** Null while the node is down. */
  readonly host: NodeHost | null;
  /**
   * The state of Raft after the node's last turn. Null while the node is down or has not opened its
   * log.
   */
  readonly raft: RaftStatus | null;
  /** Whether it has opened its log since its last start, even if it is closed again. */
  readonly hasOpened: boolean;
  readonly disk: DiskView;
  /** What the node knows by gossip. Null while it is down, and in plans without discovery. */
  readonly gossip: GossipStatus | null;
  /** Down for good, because its disk is damaged or has lost durable data. */
  readonly isLost: boolean;
  /** The node's directory is an older copy, the node knows that, and it has not caught up yet. */
  readonly isRolledBack?: boolean;
  /** The node's volume went back to a snapshot, which its node cannot detect. */
  readonly hasOldVolume?: boolean;
  /** The node's disk is not mounted, so its directory is an empty mount point. */
  readonly isUnmounted?: boolean;
  /** The node is in the middle of a turn. */
  readonly isInTurn?: boolean;
  /** The process does not run, but is still there. */
  readonly isPaused: boolean;
  /** The node failed for good at the time of healing, and the cluster must recover without it. */
  readonly isOutside: boolean;
  readonly passesOnlySmallFrames: boolean;
  /** The error of its wall clock. */
  readonly wallAheadMs: number;
}

/** The start of a new log. There is more than one if a cluster is bootstrapped again by mistake. */
export interface LogFounding {
  /** Counts from 1 in each run. */
  readonly number: number;
  readonly founder: NodeId;
  readonly at: Instant;
  /** For a restored cluster: the log whose entries up to `lastIndex` it took over. */
  readonly madeOf: { readonly founding: LogFounding; readonly lastIndex: LogIndex } | null;
}

/** Tells which log each node has (sim/checks/clusters/foundings.ts). */
export interface FoundingLookup {
  /** The founding of the node's log; null if it has no log. */
  of(computer: Computer): LogFounding | null;
  /** The founding of the node that answered the call last; null if no node did. */
  servedBy(call: HistoryCall): LogFounding | null;
  /** The first founding by one of these computers that a disk still has; null if there is none. */
  firstBy(computers: readonly Computer[]): LogFounding | null;
  /** Whether any disk still has this log. */
  isThere(founding: LogFounding): boolean;
}

/** What observers can look at during a run. `report` ends the run after the current event. */
export interface Stage {
  readonly plan: Plan;
  readonly now: Instant;
  readonly nodes: readonly Computer[];
  readonly history: CallHistory;
  /** Null if the plan cannot lead to a second log. */
  readonly foundings?: FoundingLookup | null;
  /** Null in plans without an object store. */
  readonly store?: SimStore | null;
  report(violation: Violation): void;
}

export interface KafkaRequest {
  readonly api: Api;
  readonly version: number;
  /** As the broker decodes it. */
  readonly request: unknown;
}

/** A property that did not hold, with facts that contradict each other. */
export interface Violation {
  /** The name of the property, in kebab-case. It does not change between versions. */
  readonly property: string;
  /** One sentence each; usually two that cannot both be true. */
  readonly facts: readonly string[];
  readonly at: Instant;
  readonly node: NodeId | null;
  /** The fuzzer that has found it. The first fact is then the broken rule. */
  readonly fuzzer?: { readonly name: FuzzerName; readonly step: number };
}

/**
 * All methods are optional. For each event, observers are called in the order in which they were
 * given.
 */
export interface Observer {
  /** Called once, before the first node starts. */
  attach?(stage: Stage): void;
  /** An operation of the object store took effect. The node may be down by now. With `isOfCopy`, its namesake in a copy of the cluster has asked for it. */
  storeApplied?(
    node: Computer,
    operation: StoreOperation,
    result: StoreResult,
    isOfCopy?: boolean,
  ): void;
  /** The object store answers a request. A failed write or deletion may still take effect. */
  storeAnswered?(node: Computer, operation: StoreOperation, result: StoreResult): void;
  nodeStarted?(node: Computer): void;
  /** The node has crashed: `host` is null, and the disk is as the crash left it. */
  nodeCrashed?(node: Computer, kind: CrashKind, loss: CrashLoss): void;
  /** The node stopped by itself. `host` still answers. */
  nodeStopped?(node: Computer, how: Stopped): void;
  /** A fault of the plan begins, or begins to wait for its moment. */
  mishapBegan?(fault: PlannedFault): void;
  /** A node reached the moment for which a planned crash waited. The crash comes next. */
  momentStruck?(node: Computer, moment: CrashMoment): void;
  /** The node logged an event. */
  noticed?(node: Computer, notice: Notice): void;
  /** The node's gossip took a turn. */
  gossiped?(node: Computer): void;
  /** The node's gossip reports that a member has failed. The report enters the mailbox next. */
  peerFailed?(node: Computer, member: NodeId): void;
  /** The node's discovery has looked, at `now` of the node's clock, and asks for `change`. */
  discoveryLooked?(
    node: Computer,
    now: Instant,
    view: DiscoveryView,
    change: MembershipChange | null,
  ): void;
  /** The node's gossip sent a datagram. */
  gossipSent?(node: Computer): void;
  /** The process stops running, and later goes on. */
  nodePaused?(node: Computer): void;
  nodeResumed?(node: Computer): void;
  /** The node took a turn, and all its outputs have been performed. */
  afterTurn?(node: Computer): void;
  /** The state of Raft changed in this turn. Called before `afterTurn`. */
  raftChanged?(node: Computer, raft: RaftStatus): void;
  /** The node's disk completes nothing more, or skips a change, until the node is killed. */
  diskHung?(node: Computer): void;
  /** Durable bits on the node's disk flipped. */
  bitsRotted?(node: Computer, bits: number): void;
  /** An entry on the disk of a stopped node was changed, and its checksums are valid. */
  entryForged?(node: Computer, index: LogIndex): void;
  /** An operator deleted or cut off a file of a stopped node, or its disk lost a confirmed name. */
  diskTampered?(node: Computer): void;
  /**
   * The operator's change has damaged a store of the log, but not the last one. Called before
   * `diskTampered`.
   */
  storeLost?(node: Computer, lost: LostStore): void;
  /** The disk acknowledged an operation that it did not do. */
  writeLost?(node: Computer, how: LostWrite): void;
  /**
   * The disk of a stopped node was replaced: by an empty one, or by its own state of `ageMs`
   * before.
   */
  diskReplaced?(node: Computer, ageMs: number | null): void;
  /**
   * A cluster was restored from a backup. All nodes are down. `node` has the log of a new cluster,
   * which begins with entries of the old one; the others have no log.
   */
  clusterRestored?(node: Computer, nodes: readonly Computer[]): void;
  /** A stopped node will start with a copy of the disk of another node. */
  diskCopied?(node: Computer, of: Computer): void;
  /** A node is about to start on a disk that has lost `what`, and may not notice. */
  diskForgot?(node: Computer, what: string): void;
  /**
   * The node stays down for good: it refuses its disk, or the plan has taken the disk away.
   */
  diskLost?(node: Computer): void;
  /** A fault cut the paths from `from` to `to`, and back if both ways. */
  pathsCut?(from: readonly NodeId[], to: readonly NodeId[], isBothWays: boolean): void;
  /** These paths work again. */
  pathsMended?(from: readonly NodeId[], to: readonly NodeId[], isBothWays: boolean): void;
  /** The node fails for good, just after the others were healed. */
  nodeLeftOutside?(node: Computer, how: PlannedOutsider["how"]): void;
  /** The plan wanted the node to fail for good, but the others would not be a quorum without it. */
  nodeSpared?(node: Computer): void;
  /** The cluster does not have to recover; `proof` says why. */
  excused?(proof: string): void;
  /** The cluster has recovered. From here on clients send nothing. */
  recovered?(): void;
  /** All faults are over. From here on the cluster must recover. */
  healed?(): void;
  operationSubmitted?(node: Computer, operation: DiskOperation): void;
  /** The operation took effect on the disk. The node learns of it next. */
  operationCompleted?(node: Computer, operation: DiskOperation, result: DiskResult): void;
  /**
   * A frame leaves a node; the network has not decided its fate yet. `message` is null if the frame
   * is not a Raft message or cannot be decoded.
   */
  frameSent?(
    from: Computer,
    to: NodeId,
    lane: Lane,
    frame: FrozenBytes,
    message: RaftMessage | null,
  ): void;
  /** A node tried to send a frame on a link that is full or closed. No `frameSent` follows. */
  frameRefused?(from: Computer, frame: FrozenBytes): void;
  /** A full path dropped a frame. */
  frameEvicted?(from: NodeId, to: NodeId): void;
  /** A frame is in the mailbox of `node`. `message` is null if it is not a Raft message. */
  frameTaken?(node: Computer, from: NodeId, message: RaftMessage | null): void;
  /**
   * The node closes a link on which it received from `from`, and ignores the frames of that link
   * that are still in its mailbox. Called before the frames of the same turn are sent.
   */
  linkRefused?(node: Computer, from: NodeId): void;
  /** The node accepted a request of a client. */
  offered?(node: Computer, request: ShortRequest): void;
  /** The node answers a client. The answer may still be lost. */
  answered?(node: Computer, answer: ShortAnswer): void;
  /** The request of a simulated Kafka client has reached the node's broker. */
  kafkaAsked?(node: Computer, asked: KafkaRequest): void;
  /** The broker responds to it. The response may still be lost. */
  kafkaAnswered?(node: Computer, asked: KafkaRequest, response: unknown): void;
  /** A program has called the client library or got a result, or its handler has begun or ended. */
  programDid?(program: string, what: string): void;
  /** A client's call has its outcome. */
  returned?(call: HistoryCall): void;
  /**
   * What the recovered cluster has not reached yet; null if nothing is missing. This is the one hook
   * that changes a run: it goes on for up to `settleMs`, and then fails with this violation.
   */
  outstanding?(): Omit<Violation, "at"> | null;
  /** A fuzzer takes a step. Fuzzers run after the cluster, within one event. */
  fuzzerStepped?(): void;
  /** The run is over. This is the last chance to report a violation. */
  atEnd?(): void;
}
