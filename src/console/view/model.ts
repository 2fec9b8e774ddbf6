// What the console's page asks its server, and the answers. Types only.

import type { ResetPlan } from "../../terminal/effects/reset-plan.ts";

/** Pairs of a time in seconds since 1970 and a value. */
export type Series = readonly (readonly [number, number])[];

export interface Listing<Row> {
  /** The first rows that match the search. */
  readonly rows: readonly Row[];
  readonly total: number;
}

export interface MemberRow {
  readonly version?: string;
  /** Where Kafka's clients reach it, separated by commas. */
  readonly kafkaListeners?: string;
  readonly name: string;
  readonly address: string;
  readonly role: string;
  /** Null if the member does not answer. */
  readonly storeBytes: number | null;
  readonly freeBytes: number | null;
  /** The member's problems in a few words; empty if it has none. */
  readonly trouble: string;
}

export interface LimitRow {
  readonly name: string;
  readonly size: number;
  /** The part of `size` that cannot go to make room. */
  readonly inUse: number;
  readonly max: number;
}

export interface FindingRow {
  readonly code: string;
  readonly level: string;
  readonly what: string;
  readonly remedy: string;
}

export interface ClusterDetails {
  readonly findings: readonly FindingRow[];
  readonly members: readonly MemberRow[];
  /** Null if no member answers. */
  readonly limits: readonly LimitRow[] | null;
}

export interface TopicOverview {
  readonly name: string;
  readonly partitions: number;
  /** Both count offsets, and are labelled so. `cairn top --json` has these names. */
  readonly records: number;
  readonly recordsPerSecond: number;
  /** A restore has not filled it yet. */
  readonly isUnfinished?: boolean;
}

export interface SizedTopicRow extends TopicOverview {
  /** On the leader's disk; null if it is not known. */
  readonly sizeBytes: number | null;
  /** The size of the same records before packing. */
  readonly recordBytes: number | null;
  /** Null for a topic that does not offload. */
  readonly offloadSizes: { readonly offloadedBytes: number; readonly waitingBytes: number } | null;
}

/** A topic's settings as the flags of `cairn topics configure` take them. */
export interface SettingTexts {
  readonly partitions: string;
  readonly cleanup: string;
  readonly retention: string;
  readonly retentionBytes: string;
  /** Empty: the cluster's limit. */
  readonly recordBytesMax: string;
  readonly compactAfter: string;
  readonly tombstones: string;
  /** Empty: the default. */
  readonly idempotencyWindow: string;
  readonly compression: string;
  readonly offload: string;
  /** Empty: the cluster's setting. */
  readonly localRetention: string;
  readonly localRetentionBytes: string;
}

export interface TopicDetails extends KnownTopic {
  readonly partitions: readonly {
    readonly startOffset: number;
    readonly endOffset: number;
    readonly localStartOffset?: number;
  }[];
  /** Null unless it is a retry topic. */
  readonly retryDelayMs: number | null;
  /** The bytes on disk and before packing, by partition, as far as they are known. */
  readonly sizes: readonly (number | null)[];
  readonly recordSizes: readonly (number | null)[];
  readonly settings: SettingTexts;
  /** About settings that have no effect. */
  readonly warnings: readonly string[];
}

/** Where a group with lag makes no progress. */
export interface StallRow {
  readonly topic: string;
  readonly partition: number;
  readonly sinceMs: number;
  /** False for a group that only has no members. */
  readonly isStuck: boolean;
  readonly why: string;
}

export interface GroupRow {
  readonly name: string;
  readonly members: number;
  /** Without the retries that wait in the group's retry topics. */
  readonly lag: number;
  /** Absent if there are none. */
  readonly retries?: number;
  readonly stall?: StallRow;
}

export interface LettersRow {
  readonly topic: string;
  readonly waiting: number;
}

export interface PositionRow {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number | null;
  readonly member: string | null;
  readonly lag: number;
}

export interface GroupDetails {
  readonly members: readonly {
    readonly id: string;
    readonly instance: string;
    readonly topics: readonly string[];
    readonly worker?: { readonly state: string; readonly error: string };
  }[];
  readonly stall: StallRow | null;
  /** Its retry topics come last. */
  readonly topics: readonly string[];
  /** The positions, with the largest lag first. */
  readonly positions: Listing<PositionRow>;
  readonly lag: Series;
}

export interface TransactionRow {
  readonly id: string;
  /** Distinguishes it from other transactions with this id. */
  readonly serial: number;
  readonly startedMs: number;
  readonly timeoutMs: number;
  /** Readers of each partition wait at `firstOffset`. */
  readonly partitions: Listing<{
    readonly topic: string;
    readonly partition: number;
    readonly firstOffset: number;
  }>;
}

/** Bytes as people read them. */
export interface Shown {
  readonly kind: "json" | "text" | "hex";
  /** For "hex": the text within the bytes, with a dot for each other byte. Absent if there is none. */
  readonly printable?: string;
  readonly text: string;
  /** Bytes at the end that `text` leaves out. */
  readonly omittedBytes: number;
}

export interface RecordPlace {
  readonly partition: number;
  readonly offset: number;
}

/** As much of a record as fits on one line. */
export interface RecordRow extends RecordPlace {
  readonly timestampMs: number;
  readonly key: Shown | null;
  readonly value: Shown | null;
  readonly bytes: number;
  /** Why the record is a dead letter or a retry; null if it is neither. */
  readonly error: string | null;
}

export interface RecordDetails {
  readonly key: Shown | null;
  readonly value: Shown | null;
  readonly headers: Listing<{ readonly name: string; readonly value: Shown | null }>;
  /** The record that a dead letter is a copy of. */
  readonly source: (RecordPlace & { readonly topic: string }) | null;
}

/**
 * Which records a page shows, as its link says it. A cursor has an offset for each chosen partition,
 * such as "12,0,7". Without `offset`, `from` and `before`, the page has the newest records.
 */
export interface RecordQuery {
  /** Default: all partitions. */
  readonly partition?: string | undefined;
  /** The page begins with this record. */
  readonly offset?: string | undefined;
  /** "begin", a time or a cursor. */
  readonly from?: string | undefined;
  /** A cursor. */
  readonly before?: string | undefined;
  /** A text that key, value or a header must contain. */
  readonly search?: string | undefined;
}

export interface RecordPage {
  /** The oldest first. */
  readonly records: readonly RecordRow[];
  /** The cursor for `before`; null if the page cannot be turned back. */
  readonly older: string | null;
  /** The cursor for `from`. */
  readonly next: string;
  readonly isAtEnd: boolean;
  /** How many records a search has looked at. */
  readonly searched: number;
  /** Why the record at `offset` is missing; otherwise empty. */
  readonly note: string;
}

export interface KeyValue {
  readonly state: "found" | "deleted" | "missing";
  /** The key's latest record, with its whole value. */
  readonly record: RecordRow | null;
  readonly warnings: readonly string[];
}

export interface EnteredRecord {
  readonly topic: string;
  /** Default: the key decides. */
  readonly partition?: number | undefined;
  readonly key: string;
  readonly value: string | null;
  readonly headers: readonly { readonly name: string; readonly value: string }[];
}

/** The id keeps a page that is out of date from changing a new topic of the same name. */
export interface KnownTopic {
  readonly name: string;
  readonly id: number;
}

export interface GroupReset {
  readonly name: string;
  readonly topic: string;
  /** Default: all partitions. */
  readonly partition?: number | undefined;
  /** "begin", "end", an offset or a time. */
  readonly to: string;
}

export interface ReplayRequest {
  readonly topic: string;
  /** The target topic. Empty: the groups that failed, or with `allGroups` the letters' source topics. */
  readonly to: string;
  readonly allGroups: boolean;
  /** Unless it is empty, only the letters of this group. */
  readonly group: string;
  readonly skipRefused: boolean;
  /** Default: all letters. */
  readonly limit?: number | undefined;
}

export interface Replayed {
  /** How many letters, by the topic that they go to. */
  readonly replayed: Readonly<Record<string, number>>;
  readonly duplicates: number;
  readonly refused: number;
  readonly left?: number;
}

/** What a replay would do. */
export interface ReplayPlan extends Replayed {
  /** The id of the letters' topic, and the ends of its partitions. */
  readonly id: number;
  readonly before: readonly number[];
  /** Names the groups that would read the letters although they did not fail at them. */
  readonly warnings: readonly string[];
}

/** A dead letter, with the id of its topic. */
export interface KnownLetter extends RecordPlace {
  readonly topic: string;
  readonly id: number;
}

/** The state of a dead letter or a retry. "settled" means that it no longer waits, for an unknown reason. */
export type LetterState = "waiting" | "settled" | "replayed" | "discarded";

export interface DownloadRequest {
  readonly topic: string;
  readonly records: readonly RecordPlace[];
  /** The exact bytes of the value, or a line for each record as `cairn consume --json` prints it. */
  readonly format: "value" | "json";
}

export interface ConsoleApi {
  cluster(request: object): Promise<ClusterDetails>;
  throughput(request: object): Promise<Series>;
  topics(request: { search: string }): Promise<Listing<SizedTopicRow>>;
  topic(request: { name: string }): Promise<TopicDetails>;
  records(request: RecordQuery & { topic: string }): Promise<RecordPage>;
  record(request: RecordPlace & { topic: string }): Promise<RecordDetails>;
  keyValue(request: { topic: string; key: string }): Promise<KeyValue>;
  download(request: DownloadRequest): Promise<AsyncIterable<Uint8Array | string>>;
  groups(request: { search: string }): Promise<Listing<GroupRow>>;
  group(request: { name: string }): Promise<GroupDetails>;
  /** With `topic`, only those that hold it back. */
  transactions(request: { topic?: string | undefined }): Promise<Listing<TransactionRow>>;
  access(request: { search: string }): Promise<{
    readonly mode: "off" | "on" | "suspended";
    readonly users: Listing<Record<"name" | "place", string>>;
    readonly rules: Listing<
      Record<"subject" | "permission" | "operation" | "object" | "host", string>
    >;
  }>;
  createTopic(request: { name: string; partitions?: number | undefined }): Promise<void>;
  configureTopic(request: KnownTopic & { changes: Partial<SettingTexts> }): Promise<void>;
  /** What that change would delete. */
  effectsOfChange(
    request: KnownTopic & { changes: Partial<SettingTexts> },
  ): Promise<readonly string[]>;
  deleteTopic(request: KnownTopic): Promise<void>;
  effectsOfAppend(
    request: Pick<EnteredRecord, "topic" | "key" | "partition">,
  ): Promise<readonly string[]>;
  append(request: EnteredRecord): Promise<RecordPlace>;
  planReplay(request: ReplayRequest): Promise<ReplayPlan>;
  /** `allowTopics` are the targets that the operator has confirmed. */
  replay(
    request: ReplayRequest & Pick<ReplayPlan, "id" | "before"> & { allowTopics: readonly string[] },
  ): Promise<Replayed>;
  /** The topics in which dead letters wait. */
  deadLetters(request: object): Promise<Listing<LettersRow>>;
  /** Nothing changes if the letter was replayed or discarded before. */
  retryLetter(
    request: KnownLetter & { allowTopics: readonly string[] },
  ): Promise<{ isChanged: boolean }>;
  discardLetter(request: KnownLetter): Promise<{ isChanged: boolean }>;
  /** Returns the state of each record, keyed by "PARTITION/OFFSET". */
  states(request: {
    topic: string;
    records: readonly RecordPlace[];
  }): Promise<Readonly<Record<string, LetterState>>>;
  /** What a deletion would do to groups, retries and dead letters. */
  effectsOfDeletion(request: { kind: "topic" | "group"; name: string }): Promise<readonly string[]>;
  planReset(request: GroupReset): Promise<ResetPlan & { readonly warnings: readonly string[] }>;
  /** Returns what the reset means for retries and dead letters. */
  resetGroup(request: ResetPlan): Promise<readonly string[]>;
  deleteGroup(request: { name: string }): Promise<void>;
  abortTransaction(request: { id: string; serial: number }): Promise<void>;
}
