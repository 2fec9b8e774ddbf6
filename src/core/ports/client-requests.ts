// Requests of clients to a node and the answers, as plain data. The gRPC and REST servers translate
// them from and to their protocols; simulated clients use them directly.

import type { FrozenBytes } from "../base/encoding/bytes.ts";
import type { Fault } from "../base/faults.ts";
import type { FoundStall, WorkerCondition } from "../base/group-stalls.ts";
import type {
  Instant,
  LogIndex,
  Micros,
  NodeId,
  Offset,
  PartitionId,
  RequestId,
  Term,
  WallMs,
} from "../base/ids.ts";
import type { Condition } from "../base/problems.ts";
import type { SettingChanges } from "../entries/cluster-settings.ts";
import type { Draft, Entry, LogPoint } from "../entries/entry.ts";
import type { Founding } from "../entries/founding.ts";
import type { MemberProtocol } from "../entries/groups.ts";
import type { FetchedBatch, JoinFormat } from "../entries/joining/joined-batch.ts";
import {
  DEFAULT_TOPIC,
  type OffloadTotals,
  type PartitionInfo,
  type RecordBounds,
  type TopicInfo,
  type TopicPlace,
} from "../entries/topics.ts";
import type {
  AbortedRange,
  PendingOffsets,
  ProducerEpoch,
  TransactionCondition,
  TransactionPhase,
} from "../entries/transactions.ts";
import type { DescribedGroup, GroupAnswer, GroupRequest } from "../groups/group-requests.ts";

/** What a request means that names no topic. */
export const DEFAULT_PLACE: TopicPlace = { name: DEFAULT_TOPIC, partition: 0 };

/** What a fetch reads of one partition. */
export interface FetchPart {
  readonly topic: TopicPlace;
  /** The part fails if `topic` names another partition than this one by now. */
  readonly partition?: PartitionId;
  /** It begins with the entry that contains this offset. */
  readonly from: Offset;
  /** Instead of `from`: it begins with the first entry of this log time or later. */
  readonly notBefore?: WallMs;
  /** Offloaded records whose own times are all before this may be passed over. */
  readonly recordTime?: number;
  readonly bytesMax: number;
  /** Whether it waits at the end of the partition; otherwise `from` is out of range there. */
  readonly wait: boolean;
  /**
   * Absent: only records of no transaction or a committed one, up to the stable offset. "stable":
   * all entries up to there. "uncommitted": all entries.
   */
  readonly isolation?: "stable" | "uncommitted";
  /** The reader does not care which records were appended together, and takes joined batches of this format. */
  readonly joins?: JoinFormat;
}

/** Entries with records of one partition, and its committed bounds on this node. */
export interface PartitionEntries<Batch = Entry> extends RecordBounds {
  /** The first may begin before the requested offset. */
  readonly entries: readonly Batch[];
  /** Where to continue, if hidden entries follow these. There may then be no entries. */
  readonly nextOffset?: Offset;
  /** An open transaction holds back the record at `nextOffset`, and the part does not wait. */
  readonly isHeld?: true;
  /** With the isolation "stable": the aborted ranges of these entries, by producer and offset. */
  readonly aborted?: readonly AbortedRange[];
}

export interface FetchedPart<Batch = FetchedBatch> {
  /** The place of the part in the request. */
  readonly nth: number;
  readonly result: PartitionEntries<Batch> | Fault;
}

export type ClientRequest =
  /**
   * Appends one entry: a batch of records, or a control entry that clients may append. With a
   * producer id in the draft it is idempotent: if (producerId, epoch, sequence) is in the log
   * already, the answer has the offset of the first append.
   */
  | {
      readonly kind: "append";
      readonly requestId: RequestId;
      readonly draft: Draft;
      /** The partition for records, a trim or a fence. Absent: the default topic. */
      readonly topic?: TopicPlace;
      /** The largest record, for a topic that has a limit of its own. */
      readonly recordBytes?: number;
      /** False: a record has no key, which compacted topics refuse. */
      readonly isKeyed?: boolean;
      readonly transaction?: TransactionCondition | undefined;
      /** One of Kafka's producers that the log does not know may begin at any sequence. */
      readonly mayResume?: boolean;
      /** The sequence 0 follows a batch that may be missing, so it is no new producer's first. */
      readonly hasWrapped?: boolean;
      /** With an idempotency key: how many keys the table must have room for. Absent: 1. */
      readonly keysNeeded?: number;
      /**
       * A follower may pass this to the leader: a change of a topic, of settings or of rights, or plain
       * records without a producer or a condition.
       */
      readonly mayForward?: boolean;
      /** Append only if the log ends exactly here. Null: in any case. */
      readonly expectedEndOffset: Offset | null;
      /** Append only if the log is fenced with this token. Absent: in any case. */
      readonly fencingToken?: string;
      /**
       * For a cursor: commit only if it is here now; null: if it does not exist. Absent: always.
       */
      readonly expectedCursor?: Offset | null;
      /** For a group's offsets: commit only if none of them moves back. */
      readonly isForward?: boolean;
    }
  /**
   * Reads committed entries with records from this node's log. It is answered as soon as one part
   * has entries or a fault.
   */
  | {
      readonly kind: "fetch-partitions";
      readonly requestId: RequestId;
      readonly parts: readonly FetchPart[];
      /** For all parts. The first entry of the answer may be larger. */
      readonly bytesMax: number;
      /** The reader decompresses Kafka's batches, so they count with that size against further parts. */
      readonly convertsKafka?: boolean;
      /** The node goes on watching the parts after the answer, until it is continued or cancelled. */
      readonly isKept?: boolean;
      /** A kept fetch. Equal parts in the same place go on; the same objects cost nothing again. */
      readonly continues?: RequestId;
    }
  /** Reads committed topics from this node's log. Null: all of them. */
  | {
      readonly kind: "read-topics";
      readonly requestId: RequestId;
      /** Names or ids. */
      readonly names: readonly (string | number)[] | null;
      /** Asks for a page of all topics: 0, or the `next` of an earlier page. */
      readonly from?: number;
      /** Asks for a page in the order of names instead: "", or the `nextName` of an earlier page. */
      readonly fromName?: string;
    }
  /** Asks how much space each partition takes on this node's disk. */
  | { readonly kind: "read-sizes"; readonly requestId: RequestId }
  /**
   * The leader begins to copy the objects of other writers. `isCopy`: this cluster was started from
   * copies of another one's disks, so it first takes a new writer.
   */
  | { readonly kind: "adopt-objects"; readonly requestId: RequestId; readonly isCopy: boolean }
  /** Asks the leader which of these names in the object store it does not know. */
  | {
      readonly kind: "find-unlisted";
      readonly requestId: RequestId;
      readonly names: readonly string[];
    }
  /** A member of a consumer group joins, is alive or leaves. Only the leader answers. */
  | {
      readonly kind: "group-member";
      readonly requestId: RequestId;
      readonly request: GroupRequest;
    }
  /** Reads committed consumer groups from this node's log. Null: all of them. */
  | {
      readonly kind: "read-groups";
      readonly requestId: RequestId;
      readonly names: readonly string[] | null;
      /** The `next` of the previous answer. */
      readonly from?: string;
      /** Lets an answer end within a group: 0, or the `nextPartition` of the previous answer. */
      readonly fromPartition?: PartitionId;
      /** Asks only for the offsets in these topics. Absent: for all. */
      readonly offsetsIn?: readonly string[];
      /** Asks for `live`. A member that does not lead refuses. */
      readonly isLive?: boolean;
      /** Asks for each group's `stall`, and the reports of its workers. A member that does not lead refuses. */
      readonly withProgress?: boolean;
    }
  /** Looks up committed partitions in this node's log. */
  | {
      readonly kind: "read-partitions";
      readonly requestId: RequestId;
      readonly partitions: readonly (PartitionId | TopicPlace)[];
      /** Only a leader that has committed an entry of its term answers. */
      readonly isLive?: boolean;
    }
  /** Reads committed transactional ids from this node's log. Null: all, or all open ones. */
  | {
      readonly kind: "read-transactions";
      readonly requestId: RequestId;
      readonly ids: readonly string[] | null;
      readonly isOpen?: boolean;
      /** Selects those with pending offsets of this group, in place of `ids`. */
      readonly group?: string;
      /** Also asks for all producers of these partitions. */
      readonly producersIn?: ReadonlySet<PartitionId>;
    }
  /** Reads committed cursors from this node's log. Null: all of them. */
  | {
      readonly kind: "read-cursors";
      readonly requestId: RequestId;
      readonly names: readonly string[] | null;
    }
  /**
   * The end of the log for a linearizable read (thesis, 6.4). When it is answered, this node has
   * everything that was committed before the request. Only a leader can answer; with `within` any
   * member can, which tries to reach the leader for that long.
   */
  | {
      readonly kind: "check-tail";
      readonly requestId: RequestId;
      readonly within?: Micros;
      /** Absent: the default topic. */
      readonly topic?: TopicPlace;
    }
  /** Changes the membership. Answered with `done` once the whole change is committed. */
  | {
      readonly kind: "change-membership";
      readonly requestId: RequestId;
      readonly change: MembershipChange;
    }
  /** Transfers leadership to `to`, or to the voter with the longest log. */
  | {
      readonly kind: "transfer-leadership";
      readonly requestId: RequestId;
      readonly to: NodeId | null;
    }
  /**
   * Begins a backup of this node's log, including everything that was committed before the request.
   * Until it is read to its end, or cancelled with this request id, the files that it needs are
   * kept. One at a time.
   */
  | { readonly kind: "begin-backup"; readonly requestId: RequestId; readonly within: Micros }
  /** Reads the next part of a backup. `backupId` is the request id of `begin-backup`. */
  | {
      readonly kind: "read-backup";
      readonly requestId: RequestId;
      readonly backupId: RequestId;
      /** A larger single entry is still read. */
      readonly bytesMax: number;
      /** What the client has already, from an earlier backup. Absent: nothing. */
      readonly skips?: BackupSkips;
    }
  /** Cancels a waiting request. Its answer is the fault "cancelled", unless it has one already. */
  | { readonly kind: "cancel"; readonly requestId: RequestId };

/**
 * Members are referred to by name. A new member is the node that answers at the address and proves
 * its name. Each change can be repeated safely.
 */
export type MembershipChange =
  /** Adds a learner. With `asVoter` it becomes a voter once it has caught up. */
  | {
      readonly kind: "add";
      readonly name: NodeId;
      readonly address: string;
      readonly asVoter: boolean;
      /** No operator asked for it. Refused if an operator removed or demoted this process. */
      readonly byDiscovery?: true;
    }
  | {
      readonly kind: "remove";
      readonly name: NodeId;
      /** No operator asked for it: the member has failed, and discovery may add it again. */
      readonly byDiscovery?: true;
    }
  | { readonly kind: "promote"; readonly name: NodeId }
  | { readonly kind: "demote"; readonly name: NodeId }
  /** Both names are equal if the member's directory was wiped. */
  | {
      readonly kind: "replace";
      readonly name: NodeId;
      readonly withName: NodeId;
      readonly withAddress: string;
    }
  | {
      readonly kind: "set";
      readonly voters: readonly NodeId[];
      readonly learners: readonly NodeId[];
    };

export type Answer =
  | {
      readonly kind: "appended";
      readonly requestId: RequestId;
      /** The offset of the first record. */
      readonly offset: Offset;
      /** The partition of the topic, from 0. Absent: 0. */
      readonly partition?: number;
      readonly index: LogIndex;
      readonly term: Term;
      /** The batch was in the log already. */
      readonly duplicate: boolean;
      /** When the entry was durable on the leader's disk; null if other nodes were faster. */
      readonly durableAt: Instant | null;
      /** For a duplicate by idempotency key: among how many partitions the first append was split. */
      readonly splitAmong?: number;
      /** After a change of a transaction: what its producer uses from now on. */
      readonly producer?: ProducerEpoch | undefined;
    }
  | {
      readonly kind: "transactions";
      readonly requestId: RequestId;
      readonly transactions: readonly TransactionInfo[];
      readonly producers?: readonly ProducerInfo[];
    }
  | {
      readonly kind: "fetched-partitions";
      readonly requestId: RequestId;
      /** Without parts that wait. Parts that found no room have no entries; a kept fetch omits them. */
      readonly parts: readonly FetchedPart[];
    }
  | {
      readonly kind: "cursors";
      readonly requestId: RequestId;
      readonly cursors: readonly CursorInfo[];
    }
  | {
      readonly kind: "topics";
      readonly requestId: RequestId;
      readonly topics: readonly TopicInfo[];
      /** Pages go from old topics to new ones. After the last, `next` finds those created since. */
      readonly page?: { readonly next: number; readonly isLast: boolean };
      /** The `fromName` of the next page, if more topics follow. */
      readonly nextName?: string;
    }
  | {
      readonly kind: "sizes";
      readonly requestId: RequestId;
      /** The bytes of each partition's frames, and what they take on the disk. */
      readonly sizes: ReadonlyMap<PartitionId, number>;
      readonly diskSizes: ReadonlyMap<PartitionId, number>;
      /** By id, the topics that have objects or waiting records. */
      readonly offloaded?: ReadonlyMap<number, OffloadTotals>;
    }
  | { readonly kind: "unlisted"; readonly requestId: RequestId; readonly names: readonly string[] }
  | {
      readonly kind: "group-member";
      readonly requestId: RequestId;
      readonly answer: Exclude<GroupAnswer, { kind: "refused" }>;
      /** Where the partitions of the answer belong. */
      readonly places: readonly PartitionPlace[];
      /** The ids of their topics, by name. */
      readonly topicIds?: ReadonlyMap<string, { readonly id: number; readonly createdAt: number }>;
    }
  | {
      readonly kind: "groups";
      readonly requestId: RequestId;
      readonly groups: readonly GroupInfo[];
      /** A long list comes in pages, sorted by name. The next one begins with this group. */
      readonly next?: string;
      /** The group `next` is unfinished, and its offsets continue with this partition. */
      readonly nextPartition?: PartitionId;
      /** By name: the groups that have members now. */
      readonly live?: ReadonlyMap<string, DescribedGroup>;
    }
  | {
      readonly kind: "partitions";
      readonly requestId: RequestId;
      /** In the order of the request. */
      readonly partitions: readonly ((PartitionPlace & PartitionInfo) | Fault)[];
    }
  | { readonly kind: "tail"; readonly requestId: RequestId; readonly endOffset: Offset }
  | {
      readonly kind: "backup-begun";
      readonly requestId: RequestId;
      readonly backup: BackupBegun;
    }
  | { readonly kind: "backup-part"; readonly requestId: RequestId; readonly part: BackupPart }
  | { readonly kind: "done"; readonly requestId: RequestId }
  | { readonly kind: "fault"; readonly requestId: RequestId; readonly fault: Fault };

export interface BackupBegun {
  /** The checkpoint that it begins with; null if it has the log from its first entry on. */
  readonly base: BackupBase | null;
  /** The end of the backup. */
  readonly cut: LogPoint;
  /** The first offset that was not trimmed, as of `cut`. */
  readonly startOffset: Offset;
  /** This node's current term. */
  readonly term: Term;
  /** The id of this node's data directory. */
  readonly instanceId: string;
  /** The node runs a state machine of its user, whose state is not in the entries alone. */
  readonly hasMachine: boolean;
  /** An estimate of the total size, usually too high. */
  readonly bytes: number;
  /** The encoded summary of the node's archive; absent if it has none. */
  readonly summary?: Uint8Array;
  /** With an archive: older checkpoints, whose states are read before that of the base. */
  readonly earlier?: readonly BackupBase[];
}

/** Parts of a backup that are not read. */
export interface BackupSkips {
  /** The state of the base. */
  readonly base: boolean;
  /** All entries before this one. */
  readonly entriesBefore: LogIndex;
  /** The archived frames up to this entry. */
  readonly framesTo?: LogIndex;
}

export interface BackupBase {
  readonly at: LogPoint;
  readonly stateBytes: number;
  readonly stateCrc: number;
}

export type BackupPart =
  /** The next bytes of the base checkpoint's state. */
  | { readonly kind: "state"; readonly bytes: FrozenBytes }
  /** The next frames before the base: all that there are up to `through`. */
  | { readonly kind: "frames"; readonly entries: readonly Entry[]; readonly through: LogIndex }
  /** The next entries after the base. */
  | { readonly kind: "entries"; readonly entries: readonly Entry[] }
  /** The backup is complete, and its files are released. */
  | { readonly kind: "end" };

/** A partition of a topic by its number in the log, and by the topic. */
export interface PartitionPlace {
  /** 0: the default topic. */
  readonly id: PartitionId;
  readonly topic: string;
  /** Ordinal from 0. */
  readonly partition: number;
}

/** A consumer group as clients see it. */
export interface GroupInfo {
  readonly name: string;
  /** 0 if it has never had members. */
  readonly generation: number;
  /** Null: the server assigns partitions. */
  readonly protocol: MemberProtocol | null;
  readonly members: readonly {
    readonly id: string;
    readonly instance: string | null;
    readonly topics: readonly string[];
    readonly partitions: readonly PartitionPlace[];
    readonly worker?: WorkerCondition | undefined;
  }[];
  readonly stall?: FoundStall | undefined;
  /** The protocol type of its last members; empty if it has had none. */
  readonly type: string;
  /** The topics that its lag counts, sorted. */
  readonly topics: readonly string[];
  /** What the group reads next. */
  readonly offsets: readonly (PartitionPlace & {
    readonly offset: Offset;
    readonly metadata: string;
    readonly leaderEpoch?: number;
    readonly negative?: number;
  })[];
  /** The log time of its last change. */
  readonly timestamp: WallMs;
}

/** A transactional id and its last transaction, as clients see them. */
export interface TransactionInfo extends ProducerEpoch {
  readonly id: string;
  readonly phase: TransactionPhase;
  readonly timeoutMs: number;
  /** The entry with which the phase began, and its log time. */
  readonly index: LogIndex;
  readonly timestamp: WallMs;
  /** Of an open transaction. The first offset is null until it has records there. */
  readonly partitions: readonly (PartitionPlace & { readonly firstOffset: Offset | null })[];
  readonly offsets: readonly PendingOffsets[];
}

/** A producer that a partition remembers. */
export interface ProducerInfo {
  readonly id: number;
  readonly partition: PartitionId;
  readonly epoch: number;
  readonly nextSequence: number;
  /** The log time of its last batch. */
  readonly lastTimestamp: WallMs;
  /** Where its open transaction begins in the partition; null if it has none there. */
  readonly openOffset: Offset | null;
}

/** The position of a consumer. */
export interface CursorInfo {
  readonly name: string;
  /** The next offset that the consumer reads. */
  readonly offset: Offset;
  /** 0: the cursor never expires. */
  readonly ttlMs: number;
  /** The log time of its last commit. */
  readonly timestamp: WallMs;
}

/** A member of the cluster, for clients. */
export interface MemberInfo {
  readonly id: NodeId;
  readonly address: string;
  readonly isLeader: boolean;
  /** The id of its data directory; empty before the cluster is founded. */
  readonly instance: string;
  /** "outgoing": a voter until the current membership change is complete. */
  readonly standing: "voter" | "outgoing" | "learner" | "none";
  /** The number of entries that it lacks. Null if this node is not the leader. */
  readonly lag: number | null;
  /**
   * How the leader sends to it (src/core/raft/leader/progress.ts). Null for the leader, and if this node is not
   * the leader.
   */
  readonly replication: "probe" | "pipeline" | "snapshot" | null;
  /** Whether this node can reach it. */
  readonly isUp: boolean;
  /** This node leads, and has had no reply for an election timeout. The link may still be up. */
  readonly isSilent?: true;
  /** The instance that answers instead of this one, because the directory was wiped; else null. */
  readonly answersAs: string | null;
  /** Where Kafka clients reach it; absent if it has no listener or has been down for a while. */
  readonly kafkaAddress?: string;
  /** Given with `kafkaAddress`, and empty if it has none. */
  readonly rack?: string;
}

/** The state of a node's disk and log files. */
export interface DiskStatus {
  /**
   * "scarce": the disk will soon be full. "congested": too many bytes wait for it. "full": it takes
   * no more records until there is room.
   */
  readonly room: "plenty" | "scarce" | "congested" | "full";
  /** The size of the file system; 0 if it is not known, and then so are the next two. */
  readonly totalBytes: number;
  readonly freeBytes: number;
  /** The part of the free space that records may take. */
  readonly spareBytes: number;
  readonly segments: number;
  /** The size of all segments without preallocated space. */
  readonly storeBytes: number;
  /** Whether the space is reserved that trims and clean stops need on a full disk. */
  readonly isReserved: boolean;
  readonly scrub: {
    /** How often all sealed segments were read again. */
    readonly passes: number;
    /** Bytes read since the start. */
    readonly bytes: number;
    /** Where it continues. */
    readonly baseIndex: LogIndex;
    readonly position: number;
  };
  /** How many segments were compared with other nodes, and how many could not be. */
  readonly digests: { readonly checked: number; readonly unchecked: number };
  /** What is corrupt, and what to do; null if nothing is known to be. */
  readonly damage: string | null;
}

/** The backup that deleted or trimmed records are waiting for. */
export interface AwaitedBackup {
  /** The index that the backup must cover. */
  readonly index: LogIndex;
  /** Set if this member has freed space or installed a snapshot since, so another should take the backup. */
  readonly mayLackRecords: boolean;
}

/** The status of a node, for people, probes and GetServers. */
export interface NodeStatus {
  readonly name: NodeId;
  /** Drawn when this process started, 1 to 65,535. */
  readonly start: number;
  readonly clusterId: string;
  /** The cluster's identity; null if the log has none yet (founding.ts). */
  readonly founding: Founding | null;
  readonly state: "opening" | "serving" | "poisoned" | "stopping" | "stopped" | "refused";
  readonly role: string;
  readonly term: Term;
  readonly leader: NodeId | null;
  readonly commitIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly durableIndex: LogIndex;
  readonly startOffset: Offset;
  /** The end of the committed records, exclusive. */
  readonly endOffset: Offset;
  /** Committed records of all topics that exist: those ever appended, and those trimmed since. */
  readonly recordsAppended: number;
  readonly recordsTrimmed: number;
  /** The last entry that the user's state machine has applied; without one, `commitIndex`. */
  readonly appliedIndex: LogIndex;
  /** A transaction is decided, and not all of its markers are committed. */
  readonly owesMarkers?: boolean;
  /** The disk has operations pending, and has completed none for too long. */
  readonly isDiskHung?: boolean;
  /** Topics in its settings are about to be created. */
  readonly awaitsTopics?: true;
  readonly awaitedBackup?: AwaitedBackup;
  /** What is wrong with this member; empty if it is healthy. */
  readonly conditions: readonly Condition[];
  readonly members: readonly MemberInfo[];
  /** The index of the entry with the membership; 0 before the cluster is founded. */
  readonly membershipIndex: LogIndex;
  /** The committed feature level, and the highest that this node accepts. */
  readonly featureLevel: number;
  readonly featureLevelMax: number;
  /** The committed settings of the cluster that any entry has named. */
  readonly settings?: SettingChanges;
  readonly disk: DiskStatus;
  readonly at: Instant;
}
