// The messages of proto/cairn/v1/admin.proto, for both ends. admin.proto says what each field
// means.

import { encodeUtf8 } from "../base/encoding/utf8.ts";
import { MEMBERS_MAX } from "../entries/cluster-members.ts";
import { Malformed } from "./fields.ts";
import {
  bool,
  bytes,
  type Codec,
  message,
  nested,
  type OneOf,
  oneof,
  optional,
  repeated,
  single,
  text,
  textMap,
  uint,
  uint32,
} from "./message.ts";
import type { BackupFile, BackupHead } from "./rpc-messages.ts";

/** A member of the cluster. */
export interface AdminMember {
  readonly name: string;
  /** host:port. */
  readonly address: string;
  readonly isLeader: boolean;
  /** The id of its data directory; empty before the cluster is founded. */
  readonly instance: string;
  /** voter, learner, outgoing (a voter until the current change is complete) or none. */
  readonly standing: string;
  /** How many entries it lacks; null if the asked member does not know. */
  readonly lag: number | null;
  /** How the leader sends to it: probe, pipeline or snapshot; null if that is not known. */
  readonly replication: string | null;
  /** The id of another data directory that answers at its address; null for none. */
  readonly answersAs: string | null;
}

const MEMBER = message<AdminMember>("Member", {
  name: text(1),
  address: text(2),
  isLeader: bool(3),
  instance: text(4),
  standing: text(5),
  lag: optional(uint(6)),
  answersAs: optional(text(7)),
  replication: optional(text(8)),
});

/** A member as gossip knows it. */
export interface AdminGossipMember {
  readonly name: string;
  /** host:port of its gossip. */
  readonly address: string;
  /** alive, leaving, left or failed. */
  readonly status: string;
  readonly tags: Readonly<Record<string, string>>;
}

const GOSSIP_MEMBER = message<AdminGossipMember>("GossipMember", {
  name: text(1),
  address: text(2),
  status: text(3),
  tags: textMap(4),
});

/** A member's log on its disk. */
export interface AdminDisk {
  /** plenty, scarce, congested or full. */
  readonly room: string;
  /** How many segment files there are. */
  readonly segments: number;
  readonly storeBytes: number;
  /** Whether the space is there that a trim and a clean stop need on a full disk. */
  readonly isReserved: boolean;
  /** How often all sealed segments have been read again to find corruption. */
  readonly scrubPasses: number;
  /** How much was read for that since the member started. */
  readonly scrubBytes: number;
  /** The segment where that continues, by the index of its first entry. */
  readonly scrubIndex: number;
  /** How many segments had the same digest as on the leader that wrote them. */
  readonly digestsChecked: number;
  /** How many were trimmed before their digests could be compared. */
  readonly digestsUnchecked: number;
  /** What is wrong with the log, and what to do; empty while no damage is known. */
  readonly damage: string;
  /** How the index is read: mmap or file. Empty from older servers. */
  readonly index: string;
  /** The size of the file system; 0 if it is not known, and then so are the next two. */
  readonly totalBytes: number;
  readonly freeBytes: number;
  /** The part of the free space that records may take. */
  readonly spareBytes: number;
}

const DISK = message<AdminDisk>("Disk", {
  room: text(1),
  segments: uint(2),
  storeBytes: uint(3),
  isReserved: bool(4),
  scrubPasses: uint(5),
  scrubBytes: uint(6),
  scrubIndex: uint(7),
  digestsChecked: uint(8),
  digestsUnchecked: uint(9),
  damage: text(10),
  index: text(11),
  totalBytes: uint(12),
  freeBytes: uint(13),
  spareBytes: uint(14),
});

/** How much is used of a limit of the cluster's state. */
export interface AdminLimit {
  readonly name: string;
  readonly size: number;
  /** The part of `size` that cannot go to make room. Newcomers are refused when it reaches `max`. */
  readonly inUse: number;
  readonly max: number;
}

const LIMIT = message<AdminLimit>("Limit", {
  name: text(1),
  size: uint(2),
  inUse: uint(3),
  max: uint(4),
});

/** The records in object storage. */
export interface AdminOffload {
  /** The bucket or folder of this member; empty if it has none. */
  readonly address: string;
  /** The first part of the names that this cluster writes. */
  readonly writer: string;
  /** The objects with records that readers can ask for. */
  readonly objects: number;
  readonly offloadedBytes: number;
  /** The local records that are due for an upload. Only the leader knows it. */
  readonly waitingBytes: number;
  /** The objects that have expired and are not deleted yet. */
  readonly expiredObjects: number;
  readonly expiredBytes: number;
  /** Those of `objects` that another cluster wrote. */
  readonly borrowedObjects: number;
  readonly borrowedBytes: number;
  /** Whether the cluster is copying the borrowed objects. */
  readonly isAdopting: boolean;
  /** The keys that its objects are encrypted with, including expired objects. */
  readonly keyIds: readonly string[];
  /** Why uploads, copies or deletions do not proceed; empty if nothing is known to be wrong. */
  readonly problem: string;
}

const OFFLOAD = message<AdminOffload>("OffloadStatus", {
  address: text(1),
  writer: text(2),
  objects: uint(3),
  offloadedBytes: uint(4),
  waitingBytes: uint(5),
  expiredObjects: uint(6),
  expiredBytes: uint(7),
  borrowedObjects: uint(8),
  borrowedBytes: uint(9),
  isAdopting: bool(10),
  keyIds: repeated(text(11)),
  problem: text(12),
});

export interface FindOrphansRequest {
  /** The `next` of the previous page; empty for the first. */
  readonly page: string;
  readonly remove: boolean;
}

export const findOrphansRequest: Codec<FindOrphansRequest> = message("FindOrphansRequest", {
  page: text(1),
  remove: bool(2),
});

/** An object that this cluster wrote and no topic lists. */
export interface Orphan {
  readonly name: string;
  readonly bytes: number;
  /** By the store's clock. */
  readonly writtenMs: number;
  /** It may still be an upload in progress, so it is not deleted. */
  readonly isRecent: boolean;
}

export interface OrphanPage {
  readonly orphans: readonly Orphan[];
  /** Empty after the last page. */
  readonly next: string;
}

const ORPHAN = message<Orphan>("Orphan", {
  name: text(1),
  bytes: uint(2),
  writtenMs: uint(3),
  isRecent: bool(4),
});

export const findOrphansResponse: Codec<OrphanPage> = message("FindOrphansResponse", {
  orphans: repeated(nested(1, ORPHAN)),
  next: text(2),
});

/** What a member reports about itself and the others. */
export interface AdminStatus {
  readonly name: string;
  /** 32 hex digits. */
  readonly clusterId: string;
  /** The id of the cluster's founding, for `cluster` of `connect`; empty if there is none. */
  readonly founding: string;
  /** The feature level of the cluster, and the highest that this member accepts. */
  readonly featureLevel: number;
  readonly featureLevelMax: number;
  /** opening, serving, poisoned, stopping, stopped or refused. */
  readonly state: string;
  /** leader, follower, candidate, pre-candidate or none. */
  readonly role: string;
  readonly term: number;
  /** The leader's name; empty while it is not known. */
  readonly leader: string;
  /** The last entry that this member knows to be committed. */
  readonly commitIndex: number;
  /** The last entry in its log. */
  readonly lastIndex: number;
  /** The last entry that is certainly on its disk. */
  readonly durableIndex: number;
  /** The offset of the first record that was not trimmed. */
  readonly startOffset: number;
  /** The end of the committed records, exclusive. */
  readonly endOffset: number;
  /** Committed records of all topics that exist: those ever appended, and those trimmed since. */
  readonly recordsAppended: number;
  readonly recordsTrimmed: number;
  /** All members, including this one. */
  readonly members: readonly AdminMember[];
  /** All members that gossip knows; empty if this member does not gossip. */
  readonly gossip: readonly AdminGossipMember[];
  /** Null from older servers. */
  readonly disk: AdminDisk | null;
  /** Empty from older servers. */
  readonly limits: readonly AdminLimit[];
  /** Null if this member has no object store and the cluster has no objects. */
  readonly offload: AdminOffload | null;
}

export const statusResponse: Codec<AdminStatus> = message("StatusResponse", {
  name: text(1),
  clusterId: text(2),
  state: text(3),
  role: text(4),
  term: uint(5),
  leader: text(6),
  commitIndex: uint(7),
  lastIndex: uint(8),
  durableIndex: uint(9),
  startOffset: uint(10),
  endOffset: uint(11),
  members: repeated(nested(12, MEMBER)),
  gossip: repeated(nested(13, GOSSIP_MEMBER)),
  disk: optional(nested(14, DISK)),
  founding: text(15),
  featureLevel: uint(20),
  featureLevelMax: uint(21),
  recordsAppended: uint(22),
  recordsTrimmed: uint(23),
  limits: repeated(nested(30, LIMIT)),
  offload: optional(nested(31, OFFLOAD)),
});

/** One change of the members. */
export type AdminChange =
  /** Adds a member, as a voter or a learner, or changes the address of an existing one. */
  | {
      readonly kind: "add";
      readonly name: string;
      readonly address: string;
      readonly asVoter: boolean;
    }
  /** Removes a member, makes a learner a voter, or makes a voter a learner. */
  | { readonly kind: "remove" | "promote" | "demote"; readonly name: string }
  /** Replaces a member in one step. `withName` may be the same, if its directory was wiped. */
  | {
      readonly kind: "replace";
      readonly name: string;
      readonly withName: string;
      readonly withAddress: string;
    }
  /** Sets all members at once; each of them must be a member already. */
  | {
      readonly kind: "set";
      readonly voters: readonly string[];
      readonly learners: readonly string[];
    };

type Change<Kind> = Omit<Extract<AdminChange, { kind: Kind }>, "kind">;

const ADD_MEMBER = message<Change<"add">>("AddMember", {
  name: text(1),
  address: text(2),
  // The field is as_learner.
  asVoter: single<boolean>(
    3,
    true,
    (reader) => !reader.bool(),
    (asVoter) => (asVoter ? 0 : 1),
  ),
});

const REPLACE_MEMBER = message<Change<"replace">>("ReplaceMember", {
  name: text(1),
  withName: text(2),
  withAddress: text(3),
});

const SET_MEMBERS = message<Change<"set">>("SetMembers", {
  voters: repeated(text(1), MEMBERS_MAX),
  learners: repeated(text(2), MEMBERS_MAX),
});

/** A member's name alone, in the shape of the other changes. */
function named(number: number) {
  return single<{ readonly name: string }>(
    number,
    { name: "" },
    (reader) => ({ name: reader.string() }),
    ({ name }) => encodeUtf8(name),
  );
}

const CHANGE = oneof("ChangeMembershipRequest", {
  add: nested(1, ADD_MEMBER),
  remove: named(2),
  promote: named(3),
  demote: named(4),
  replace: nested(5, REPLACE_MEMBER),
  set: nested(6, SET_MEMBERS),
});

export const changeRequest: Codec<AdminChange> = {
  encode: (change) => CHANGE.encode({ kind: change.kind, [change.kind]: change } as never),
  decode: (from) => {
    const read = CHANGE.decode(from);
    if (read instanceof Malformed) return read;
    const change = (read as unknown as Record<string, object>)[read.kind];
    return { kind: read.kind, ...change } as AdminChange;
  },
};

/** `to` is empty for the most caught-up voter. */
export const transferRequest: Codec<{ readonly to: string }> = message(
  "TransferLeadershipRequest",
  { to: text(1) },
);

export const leaveRequest: Codec<{ readonly name: string }> = message("LeaveRequest", {
  name: text(1),
});

export interface ForceLeaveRequest {
  readonly name: string;
  readonly prune: boolean;
}

export const forceLeaveRequest: Codec<ForceLeaveRequest> = message("ForceLeaveRequest", {
  name: text(1),
  prune: bool(2),
});

const KEY_ACTS = ["list", "install", "use", "remove"] as const;

export interface KeysRequest {
  readonly act: (typeof KEY_ACTS)[number];
  /** Empty to list. */
  readonly key: string;
}

const KEYS = message<{ act: string; key: string }>("GossipKeysRequest", {
  act: text(1),
  key: text(2),
});

export const keysRequest: Codec<KeysRequest> = {
  encode: KEYS.encode,
  decode: (from) => {
    const read = KEYS.decode(from);
    if (read instanceof Malformed) return read;
    const act = KEY_ACTS.find((each) => each === read.act);
    if (act !== undefined) return { act, key: read.key };
    return new Malformed(`GossipKeysRequest field 1: the act is one of ${KEY_ACTS.join(", ")}`);
  },
};

export const keysResponse: Codec<{ readonly keys: readonly string[] }> = message(
  "GossipKeysResponse",
  { keys: repeated(text(1)) },
);

export interface RoundTripRequest {
  /** Empty for the member that is asked. */
  readonly from: string;
  readonly to: string;
}

const ROUND_TRIP = message<RoundTripRequest>("RoundTripRequest", { from: text(1), to: text(2) });

export const roundTripRequest: Codec<RoundTripRequest> = {
  encode: ROUND_TRIP.encode,
  decode: (from) => {
    const read = ROUND_TRIP.decode(from);
    if (read instanceof Malformed || read.to !== "") return read;
    return new Malformed("RoundTripRequest field 2: `to` must name a member");
  },
};

export interface RoundTrip extends RoundTripRequest {
  /** The length of the round trip in microseconds. */
  readonly micros: number;
}

export const roundTripResponse: Codec<RoundTrip> = message("RoundTripResponse", {
  from: text(1),
  to: text(2),
  micros: uint(3),
});

export const trimRequest: Codec<{ readonly before: number }> = message("TrimRequest", {
  before: uint(1),
});

export const trimResponse: Codec<{ readonly startOffset: number }> = message("TrimResponse", {
  startOffset: uint(1),
});

/** What the client has from an earlier backup, and does not need again; 0 for none. */
export interface BackupRequest {
  readonly baseIndex: number;
  readonly lastIndex: number;
  /** Where its archived frames end, and their size. */
  readonly framesIndex: number;
  readonly framesBytes: number;
  /** The newest format of backups that the client reads. Clients of version 1 send 0. */
  readonly version: number;
}

export const backupRequest: Codec<BackupRequest> = message("BackupRequest", {
  baseIndex: uint(1),
  lastIndex: uint(2),
  framesIndex: uint(3),
  framesBytes: uint(4),
  version: uint(5),
});

export type BackupResponse = OneOf<{
  head: BackupHead;
  bytes: Uint8Array;
  file: BackupFile;
  end: { readonly files: number };
}>;

const BACKUP_HEAD = message<BackupHead>("BackupHead", {
  node: text(1),
  address: text(2),
  clusterId: text(3),
  instanceId: text(4),
  term: uint(5),
  baseIndex: uint(6),
  lastIndex: uint(7),
  lastTerm: uint(8),
  startOffset: uint(9),
  endOffset: uint(10),
  bytes: uint(11),
  hasMachine: bool(12),
  founding: text(13),
  framesIndex: uint(14),
});

const BACKUP_FILE = message<BackupFile>("BackupFile", {
  name: text(1),
  length: uint(2),
  crc: uint32(3),
});

export const backupResponse: Codec<BackupResponse> = oneof("BackupResponse", {
  head: nested(1, BACKUP_HEAD),
  bytes: bytes(2),
  file: nested(3, BACKUP_FILE),
  end: nested(4, message<{ readonly files: number }>("BackupEnd", { files: uint(1) })),
});

export interface AdminEvent {
  readonly name: string;
  readonly payload: Uint8Array;
  readonly coalesce: boolean;
}

export const sendEventRequest: Codec<AdminEvent> = message("SendEventRequest", {
  name: text(1),
  payload: bytes(2),
  coalesce: bool(3),
});

export interface AdminQuery {
  readonly name: string;
  readonly payload: Uint8Array;
  /** Empty for members of any name. */
  readonly nodes: readonly string[];
  readonly tags: Readonly<Record<string, string>>;
  /** 0 for a timeout that grows with the number of members. */
  readonly timeoutMs: number;
  readonly ack: boolean;
  readonly relayFactor: number;
}

/** More filters than these do not fit into a gossip packet. */
const QUERY_NODES_MAX = 256;
const QUERY_TAGS_MAX = 64;

export const queryRequest: Codec<AdminQuery> = message("QueryRequest", {
  name: text(1),
  payload: bytes(2),
  nodes: repeated(text(3), QUERY_NODES_MAX),
  tags: textMap(4, QUERY_TAGS_MAX),
  timeoutMs: uint(5),
  ack: bool(6),
  relayFactor: uint(7),
});

/**
 * A message about a running query: first "begun", then "ack" and "answer" for each member, and last
 * "ended". Ignore other kinds. Fields that a kind does not have are empty or 0.
 */
export interface QueryMessage {
  readonly kind: string;
  /** The member's name; for "ack" and "answer". */
  readonly from: string;
  /** For "answer". */
  readonly payload: Uint8Array;
  /** How long the query takes; for "begun". */
  readonly timeoutMs: number;
  /** How many acknowledgements were received; for "ended". */
  readonly acks: number;
  /** How many answers were received; for "ended". */
  readonly answers: number;
  /** How many were received twice, and not counted; for "ended". */
  readonly duplicates: number;
}

export const queryResponse = message<QueryMessage>("QueryResponse", {
  kind: text(1),
  from: text(2),
  payload: bytes(3),
  timeoutMs: uint(4),
  acks: uint(5),
  answers: uint(6),
  duplicates: uint(7),
});

/**
 * What a member receives by gossip: first "begun", then "event" and "query", and "missed" if there
 * were too many to send. Ignore other kinds. Fields that a kind does not have are empty or 0.
 */
export interface WatchMessage {
  readonly kind: string;
  /** The name of the event or query; for "begun" the name of the member. */
  readonly name: string;
  /** For "event" and "query". */
  readonly payload: Uint8Array;
  /** The member that sent the query, if it is known. */
  readonly from: string;
  /** The logical time of the event. Later events have higher times. */
  readonly time: number;
  /** The event is the last of several with its name. */
  readonly coalesced: boolean;
  /** How many were dropped; for "missed". */
  readonly missed: number;
}

export const watchEventsResponse = message<WatchMessage>("WatchEventsResponse", {
  kind: text(1),
  name: text(2),
  payload: bytes(3),
  from: text(4),
  time: uint(5),
  coalesced: bool(6),
  missed: uint(7),
});
