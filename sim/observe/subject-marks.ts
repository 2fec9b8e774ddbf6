// The coverage marks of what lies above Raft and the log: the archive, compaction, offloading, the three
// group protocols, transactions and Kafka's handlers. coverage-marks.ts counts them with its own.

import type { DiskOperation, DiskResult } from "../../src/core/base/disk.ts";
import { concat } from "../../src/core/base/encoding/bytes.ts";
import type { NodeId } from "../../src/core/base/ids.ts";
import type { Notice } from "../../src/core/base/notice.ts";
import type { Entry } from "../../src/core/entries/entry.ts";
import type { GroupAnswer } from "../../src/core/groups/group-requests.ts";
import { decodeCopy } from "../../src/core/log/archive/manifest.ts";
import { ARCHIVE_MANIFESTS, idOfArchived } from "../../src/core/log/format/file-names.ts";
import { FRAME_ALIGNMENT } from "../../src/core/log/format/frame.ts";
import { packAt, packSalt, readyPartOf } from "../../src/core/log/packs/pack.ts";
import type { FetchedPart } from "../../src/core/ports/client-requests.ts";
import type { StoreOperation, StoreResult } from "../../src/core/ports/object-store.ts";
import type { RaftMessage } from "../../src/core/raft/protocol.ts";
import { isCompressed } from "../checks/answers/joined-batches.ts";
import { isArchiveFile } from "../checks/disk/archived-frames.ts";
import type { ShortAnswer } from "../cluster/requests.ts";
import { isClaim } from "../world/sim-store.ts";
import type { Computer, Observer, Stage } from "./observer.ts";

export const SUBJECT_MARKS = {
  "segment-adopted": "a segment becomes an archive file",
  "archive-merged": "a merge copies archive files",
  "archive-file-removed": "an archive file is deleted",
  "archive-read": "a client reads archived records",
  "joined-read": "a client gets small entries as one batch",
  "joined-archive-read": "such a batch comes from the archive",
  "pack-written": "a node writes a pack",
  "ready-pack-written": "that pack has a ready batch",
  "ready-compressed-read": "a client gets a ready batch with its compression",
  "archive-received": "a node gets archived frames from a peer",
  "archive-repaired": "a node repairs a lost or corrupt archive file",
  "crash-in-archiving": "a crash while an archive file is not yet in the manifest",
  compacted: "a member finishes a compaction",
  "compacted-read": "a client reads a batch of which compaction has removed records",
  "tombstone-dropped": "a compaction may remove tombstones",
  "object-listed": "a leader proposes to list an offloaded object",
  "upload-repeated": "the store gets an object a second time",
  "offloaded-read": "a client reads offloaded records",
  "store-away": "a read fails because the object store does",
  "object-damaged": "a read fails because its object is damaged",
  "object-dropped": "a leader proposes to drop expired or trimmed objects",
  "object-deleted": "an object is deleted from the store",
  "cairn-assigned": "a member of Cairn's group protocol gets partitions",
  "cairn-revoked": "such a member is asked to give up a partition",
  "consumer-assigned": "a member of Kafka's consumer protocol gets partitions",
  "consumer-revoked": "such a member is asked to give up a partition",
  "classic-assigned": "a member of Kafka's classic protocol gets its assignment",
  "classic-shared": "a generation of that protocol has several members",
  "member-expelled": "a group refuses a member that it has removed",
  "txn-committed": "a transaction is committed",
  "txn-aborted": "a transaction is aborted",
  "txn-unknown": "a client does not learn how its transaction has ended",
  "txn-timed-out": "the leader aborts a transaction after its timeout",
  "txn-fenced": "a producer goes on after another one has taken its id",
  "txn-offsets": "a transaction commits the offsets of a group",
  "cluster-restored": "a backup is restored as a new cluster",
  "limit-near": "a table of the state is nearly full",
  "kafka-metadata": "the broker answers Metadata",
  "kafka-produce": "the broker answers Produce",
  "kafka-fetch": "the broker answers Fetch",
  "kafka-follower-fetch": "a follower serves a consumer that names a rack",
  "kafka-list-offsets": "the broker answers ListOffsets",
  "kafka-create-topics": "the broker answers CreateTopics",
  "kafka-join": "the broker answers JoinGroup",
  "kafka-heartbeat": "the broker answers ConsumerGroupHeartbeat",
  "kafka-offset-commit": "the broker answers OffsetCommit",
  "kafka-txn-offsets": "the broker answers TxnOffsetCommit",
  "kafka-end-txn": "the broker answers EndTxn",
} as const;

type SubjectMark = keyof typeof SUBJECT_MARKS;

const API_MARKS: Readonly<Record<string, SubjectMark>> = {
  Metadata: "kafka-metadata",
  Produce: "kafka-produce",
  Fetch: "kafka-fetch",
  "Fetch at a follower": "kafka-follower-fetch",
  ListOffsets: "kafka-list-offsets",
  CreateTopics: "kafka-create-topics",
  JoinGroup: "kafka-join",
  ConsumerGroupHeartbeat: "kafka-heartbeat",
  OffsetCommit: "kafka-offset-commit",
  TxnOffsetCommit: "kafka-txn-offsets",
  EndTxn: "kafka-end-txn",
};

const NOTICE_MARKS: Readonly<Record<string, SubjectMark>> = {
  "archive-received": "archive-received",
  "archive-repaired": "archive-repaired",
  "limit-near": "limit-near",
  "transaction-timed-out": "txn-timed-out",
};

function hasCompressed(parts: readonly FetchedPart[]): boolean {
  return parts.some(
    ({ result }) =>
      "entries" in result &&
      result.entries.some((each) => each.kind === "joined" && isCompressed(each)),
  );
}

export class SubjectMarks implements Observer {
  readonly #reach: (mark: SubjectMark) => void;
  /** The last entry of each node's archive. */
  readonly #archivedTo = new Map<Computer, number>();
  /** Nodes that have created an archive file since they last wrote their manifest. */
  readonly #copying = new Set<Computer>();
  readonly #uploaded = new Set<string>();
  /** The offloaded offsets of each partition end here. */
  readonly #offloadedTo = new Map<number, number>();
  /** The nodes that have read from the object store since their last answer with records. */
  readonly #loading = new Set<Computer>();
  #stage: Stage | null = null;

  constructor(reach: (mark: SubjectMark) => void) {
    this.#reach = reach;
  }

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  nodeCrashed(node: Computer): void {
    if (this.#copying.delete(node)) this.#reach("crash-in-archiving");
  }

  clusterRestored(): void {
    this.#reach("cluster-restored");
  }

  diskReplaced(node: Computer): void {
    this.#archivedTo.delete(node);
  }

  noticed(_node: Computer, { what }: Notice): void {
    const mark = NOTICE_MARKS[what];
    if (mark !== undefined) this.#reach(mark);
  }

  operationCompleted(node: Computer, operation: DiskOperation, result: DiskResult): void {
    if (result.kind === "failed") return;
    const { kind } = operation;
    if (kind === "rename" && isArchiveFile(operation.to)) this.#reach("segment-adopted");
    if (kind === "create" && isArchiveFile(operation.file)) this.#copying.add(node);
    if (kind === "unlink" && isArchiveFile(operation.file)) this.#reach("archive-file-removed");
    if (kind === "write-at" && operation.file === ARCHIVE_MANIFESTS[0])
      this.#manifestWritten(node, concat(operation.parts));
    if (kind === "write-at" && isArchiveFile(operation.file)) this.#runWritten(operation);
  }

  #runWritten({ file, position, parts }: Extract<DiskOperation, { kind: "write-at" }>): void {
    const [bytes = new Uint8Array()] = parts;
    const id = idOfArchived(file) ?? 0;
    for (let at = 0; at < bytes.length; at += FRAME_ALIGNMENT) {
      const pack = packAt(bytes, at, packSalt(id, position + at));
      if (pack !== null) this.#reach("pack-written");
      if (pack !== null && readyPartOf(pack) !== null) this.#reach("ready-pack-written");
    }
  }

  #manifestWritten(node: Computer, bytes: Uint8Array): void {
    const manifest = decodeCopy(bytes);
    if (manifest === null) return;
    this.#copying.delete(node);
    this.#archivedTo.set(node, manifest.end.index);
    if ((node.host?.log().archive.copiedBytes ?? 0) > 0) this.#reach("archive-merged");
    const { marks } = manifest.summary;
    if (marks.some(({ cleanTo }) => cleanTo > 0)) this.#reach("compacted");
    if (marks.some(({ purgedTo }) => purgedTo > 0)) this.#reach("tombstone-dropped");
  }

  storeApplied(node: Computer, operation: StoreOperation, result: StoreResult): void {
    if (operation.kind === "get") this.#loading.add(node);
    if (operation.kind === "delete" && !isClaim(operation.name)) this.#reach("object-deleted");
    if (result.kind !== "stored" || isClaim(result.name)) return;
    if (this.#uploaded.has(result.name)) this.#reach("upload-repeated");
    this.#uploaded.add(result.name);
  }

  frameTaken(_node: Computer, _from: NodeId, message: RaftMessage | null): void {
    if (this.#uploaded.size === 0 || message?.kind !== "append-request") return;
    for (const { control } of message.entries) {
      const change = control?.kind === "offload" ? control.change : null;
      if (change?.kind === "dropped") this.#reach("object-dropped");
      if (change?.kind !== "stored") continue;
      this.#reach("object-listed");
      for (const { id, endOffset } of change.partitions) this.#offloadedTo.set(id, endOffset);
    }
  }

  answered(node: Computer, answer: ShortAnswer): void {
    const fault = answer.kind === "fault" ? answer.fault : null;
    if (fault?.code === "store-unavailable") this.#reach("store-away");
    if (fault?.code === "damaged" && fault.file.includes("object")) this.#reach("object-damaged");
    if ("joined" in answer && hasCompressed(answer.joined.parts))
      this.#reach("ready-compressed-read");
    if (answer.kind === "fetched") this.#served(node, answer.entries, "joined" in answer);
    else if (answer.kind === "group-member") this.#toldMember(answer.answer);
    else if (fault?.code === "unknown-member") this.#reach("member-expelled");
  }

  #served(node: Computer, entries: readonly Entry[], isJoined: boolean): void {
    const first = entries[0]?.index ?? Infinity;
    const isArchived = first <= (this.#archivedTo.get(node) ?? 0);
    if (isArchived) this.#reach("archive-read");
    if (isJoined) this.#reach("joined-read");
    if (isJoined && isArchived) this.#reach("joined-archive-read");
    if (entries.some(({ isCompacted }) => isCompacted)) this.#reach("compacted-read");
    const { id = 0, offset = 0 } = entries[0]?.partition ?? {};
    if (this.#loading.delete(node) && offset < (this.#offloadedTo.get(id) ?? 0))
      this.#reach("offloaded-read");
  }

  #toldMember(answer: GroupAnswer): void {
    if (answer.kind === "synced") this.#reach("classic-assigned");
    if (answer.kind === "joined" && answer.members.length > 1) this.#reach("classic-shared");
    if (answer.kind !== "assigned") return;
    const protocol = answer.consumer === undefined ? "cairn" : "consumer";
    if (answer.partitions.length > 0) this.#reach(`${protocol}-assigned`);
    if (answer.givesUp.length > 0) this.#reach(`${protocol}-revoked`);
  }

  atEnd(): void {
    if (this.#stage === null) return;
    const { transactions, kafkaApis } = this.#stage.history;
    for (const { outcome, fencedAfter, consumed } of transactions) {
      this.#reach(`txn-${outcome}`);
      if (fencedAfter !== null) this.#reach("txn-fenced");
      if (outcome === "committed" && consumed.length > 0) this.#reach("txn-offsets");
    }
    for (const [api, mark] of Object.entries(API_MARKS)) if (kafkaApis.has(api)) this.#reach(mark);
  }
}
