// The types that the client library exports.

export type {
  BackupHead,
  Cursor,
  OffloadSizes,
  OpenTransaction,
  Orphan,
  PartitionBounds,
  QueryResponse as QueryMessage,
  QueryResponse as QueryNews,
  StatusResponse as ServerStatus,
  WatchEventsResponse as WatchMessage,
  WatchEventsResponse as HeardTalk,
} from "../api/proto/generated/messages.ts";
export type {
  AdminChange as MembershipChange,
  TopicDescription,
} from "../api/proto/rpc-messages.ts";
export type { GroupStall, WorkerCondition } from "../core/base/group-stalls.ts";
export type { AccessRule } from "../core/entries/access.ts";
export type { TopicSettings } from "../core/entries/topics.ts";
export type { AccessChanges, AccessList, AccessQuestion } from "./access.ts";
export type { ServerInfo } from "./admin-client.ts";
export type { AppendOptions, ProducerCounts } from "./appends/producer.ts";
export type {
  PartitionAppend,
  TopicAppendOptions,
  TopicAppendResult,
} from "./appends/topic-appends.ts";
export type { RecordInput, RecordToAppend, TopicName } from "./arguments.ts";
export type { BackupEvent, KnownBackup } from "./backup.ts";
export type { CallOptions } from "./caller.ts";
export type {
  AppendResult,
  CommitCursorOptions,
  ProducerPosition,
  ReadCursorOptions,
} from "./calls.ts";
export type { ConnectOptions, ProfileConnectOptions } from "./connect-options.ts";
export type {
  ClientCredentials,
  CredentialsSource,
  PasswordCredentials,
} from "./connection/credentials.ts";
export type { LetterOptions, ReplayOptions, ReplayResult } from "./dead-letters/replay.ts";
export type { CairnErrorCode, LogBounds } from "./errors.ts";
export type { GossipEvent, GossipQuery } from "./gossip-events.ts";
export type {
  ConsumerGroup,
  GroupDescription,
  GroupPosition,
  RecordOf,
} from "./groups/group-calls.ts";
export type { ConsumeOptions, GroupBatch } from "./groups/group-consumer.ts";
export type { ProfileOptions } from "./profile.ts";
export type { ReadOptions } from "./reads/log-reads.ts";
export type { LogRecord, ReadRecord } from "./reads/reader.ts";
export type { AsyncCodec, Codec, Schema, TypedTopicOptions } from "./record-codecs.ts";
export type { Frozen } from "./tables/frozen.ts";
export type { Table, TableChange, TableOptions } from "./tables/table.ts";
export type { TableState } from "./tables/table-copies.ts";
export type {
  CreateTopicOptions,
  DescribeOptions,
  PartitionOptions,
  RemovalOptions,
  Topic,
  TopicOptions,
  TopicReadOptions,
  TopicRecord,
} from "./topics.ts";
export type { Transaction, TransactionTopic } from "./transactions/transaction.ts";
export type { AbortTransactionOptions, TransactionOptions } from "./transactions/transactions.ts";
export type { TypedReadOptions, TypedRecord, TypedRecordInput, TypedTopic } from "./typed-topic.ts";
export type {
  Delivery,
  Handler,
  RateLimit,
  RunningWorker,
  WorkOptions,
} from "./workers/worker-options.ts";
export type { WorkerCounts, WorkerState } from "./workers/worker-status.ts";
