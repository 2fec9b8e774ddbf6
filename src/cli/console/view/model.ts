// What the console's page asks its server, and the answers. Types only.

/** Pairs of a time in seconds since 1970 and a value. */
export type Series = readonly (readonly [number, number])[];

export interface Listing<Row> {
  /** The first rows that match the search. */
  readonly rows: readonly Row[];
  readonly total: number;
}

export interface MemberRow {
  readonly name: string;
  readonly address: string;
  readonly role: string;
  /** Null if the member does not answer. */
  readonly storeBytes: number | null;
  /** Empty if all is well. */
  readonly trouble: string;
}

export interface TopicRow {
  readonly name: string;
  readonly partitions: number;
  /** Between the first and the last offset; compaction may have removed some. */
  readonly records: number;
  readonly recordsPerSecond: number;
}

export interface SizedTopicRow extends TopicRow {
  /** On the leader's disk; null if it is not known. */
  readonly sizeBytes: number | null;
}

export interface TopicDetails {
  readonly partitions: readonly { readonly startOffset: number; readonly endOffset: number }[];
  /** In bytes, by partition, as far as they are known. */
  readonly sizes: readonly (number | null)[];
  readonly settings: Readonly<Record<string, unknown>>;
}

export interface GroupRow {
  readonly name: string;
  readonly members: number;
  readonly lag: number;
}

export interface PositionRow {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number | null;
  readonly member: string | null;
  readonly lag: number;
}

export interface GroupDetails {
  readonly members: readonly { readonly id: string; readonly topics: readonly string[] }[];
  readonly topics: readonly string[];
  /** Those with the most lag first. */
  readonly positions: Listing<PositionRow>;
  readonly lag: Series;
}

/** Bytes as people read them. */
export interface Shown {
  readonly kind: "json" | "text" | "hex";
  readonly text: string;
  /** Bytes at the end that `text` leaves out. */
  readonly omittedBytes: number;
}

export interface RecordRow {
  readonly partition: number;
  readonly offset: number;
  readonly timestampMs: number;
  readonly key: Shown | null;
  readonly value: Shown | null;
  readonly headers: readonly { readonly name: string; readonly value: Shown }[];
}

export interface RecordQuery {
  readonly topic: string;
  /** A list has the next offset of each partition. */
  readonly from: "oldest" | "newest" | readonly number[];
  /** A text that key, value or a header must contain. */
  readonly search: string;
}

export interface RecordPage {
  readonly records: readonly RecordRow[];
  readonly next: readonly number[];
  readonly isAtEnd: boolean;
}

export interface Api {
  members(request: object): Promise<readonly MemberRow[]>;
  throughput(request: object): Promise<Series>;
  topics(request: { search: string }): Promise<Listing<SizedTopicRow>>;
  topic(request: { name: string }): Promise<TopicDetails>;
  records(request: RecordQuery): Promise<RecordPage>;
  groups(request: { search: string }): Promise<Listing<GroupRow>>;
  group(request: { name: string }): Promise<GroupDetails>;
  createTopic(request: { name: string; partitions: number }): Promise<void>;
  append(request: { topic: string; key: string; value: string }): Promise<void>;
  resetGroup(request: { name: string; topic: string; to: "earliest" | "latest" }): Promise<void>;
}
