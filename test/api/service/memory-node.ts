// A node without Raft, disk or network, for tests of the service and the clients. It applies the
// usual checks to a log in memory, and a script makes requests fail. `cluster.leader` sets the
// leader.

import { CATCH_UP } from "../../../src/api/service/readiness.ts";
import { type Fault, isFault } from "../../../src/core/base/faults.ts";
import type {
  Instant,
  LogIndex,
  NodeId,
  Offset,
  RequestId,
  Term,
  WallMs,
} from "../../../src/core/base/ids.ts";
import { withDefaults, withStandards } from "../../../src/core/entries/cluster-settings.ts";
import { controlDraft, draftIn } from "../../../src/core/entries/control.ts";
import {
  type Entry,
  type EntryHead,
  FRAME_HEADER_BYTES,
  LOG_START,
  pointAfter,
  spanOf,
} from "../../../src/core/entries/entry.ts";
import type { Founding } from "../../../src/core/entries/founding.ts";
import { NO_STORE } from "../../../src/core/entries/offload-settings.ts";
import { decodeBatch } from "../../../src/core/entries/record-batch.ts";
import type { TopicInfo, TopicPlace } from "../../../src/core/entries/topics.ts";
import { sealFrame } from "../../../src/core/log/format/frame.ts";
import type { ReadFrom } from "../../../src/core/log/protocol.ts";
import type { NodeHost } from "../../../src/core/node/ports.ts";
import type { FetchSource } from "../../../src/core/node/replica/partition-scan.ts";
import { Fetches } from "../../../src/core/node/requests/fetches.ts";
import type {
  Answer,
  BackupPart,
  ClientRequest,
  CursorInfo,
  NodeStatus,
} from "../../../src/core/ports/client-requests.ts";
import type { Clients } from "../../../src/core/ports/clients.ts";
import { State } from "../../../src/core/state/state.ts";
import type { FoundPartition, RecordFacts } from "../../../src/core/state/topic-state.ts";

type AppendRequest = Extract<ClientRequest, { kind: "append" }>;

/** What a member of the cluster is to its clients. */
export interface MemoryMember {
  readonly id: NodeId;
  address: string;
}

/** One log that all nodes of a test share, as if replication were instant. */
export class MemoryCluster {
  readonly members: MemoryMember[] = [];
  readonly nodes: MemoryNode[] = [];
  readonly entries: Entry[] = [];
  #state = State.empty(100);
  leader: NodeId | null = null;
  id = "0".repeat(32);
  /** Of its founding; null as of a log from before there were such ids. */
  founding: string | null = null;
  term = 1 as Term;

  get state(): State {
    return this.#state;
  }

  get startOffset(): Offset {
    return this.#state.startOffset;
  }

  get endOffset(): Offset {
    return this.#state.end.endOffset;
  }

  topics(names: readonly string[] | null): readonly TopicInfo[] {
    return this.#state.topics.infos(names);
  }

  partition(topic: TopicPlace, records: RecordFacts = {}): FoundPartition | Fault {
    return this.#state.topics.lastPartition(topic, records);
  }

  cursors(names: readonly string[] | null): readonly CursorInfo[] {
    return this.#state.committedCursors(names);
  }

  /** Everything in the log, as text. */
  get texts(): string[] {
    return this.entries.flatMap((entry) =>
      (decodeBatch(entry.frame.subarray(FRAME_HEADER_BYTES)) ?? []).map(({ value }) =>
        Buffer.from(value).toString(),
      ),
    );
  }

  /** Puts the log back to its first `count` entries, as an older copy of all disks would. */
  restore(count: number): void {
    this.#replay(this.entries.splice(0).slice(0, count));
  }

  /** Takes the log of another cluster, as a restore from its backup would. */
  restoreFrom(other: MemoryCluster): void {
    this.entries.length = 0;
    this.#replay(other.entries);
  }

  /** As after an hour's silence, and ten thousand other producers. */
  forgetProducers(): void {
    this.#replay(
      this.entries.splice(0).map((entry) => ({ ...entry, producerId: 0, epoch: 0, sequence: 0 })),
    );
  }

  #replay(entries: readonly Entry[]): void {
    this.#state = State.empty(100);
    for (const entry of entries) {
      this.entries.push(entry);
      this.#state.append(entry);
      this.#state.commit(entry.index, () => {});
    }
  }

  append(request: AppendRequest): Answer {
    const { requestId, topic } = request;
    let { draft } = request;
    if (draft.control?.kind === "topic") {
      const change = withDefaults(draft.control.change, withStandards({}));
      draft = controlDraft({ kind: "topic", change }, draft.timestamp);
    }
    if (topic !== undefined) {
      const found = this.partition(topic, request);
      if (isFault(found)) return { kind: "fault", requestId, fault: found };
      draft = draftIn(draft, found.id, found.endOffset, found.keptFrom);
    }
    const admission = this.#state.admit(draft, request);
    if (admission.kind === "refused") return { kind: "fault", requestId, fault: admission.fault };
    if (admission.kind === "duplicate") {
      const { offset, index, term } = admission.batch;
      return { kind: "appended", requestId, offset, index, term, duplicate: true, durableAt: null };
    }
    const end = this.entries.length === 0 ? LOG_START : this.#state.end;
    const { bytes, ...rest } = draft;
    const head: EntryHead = {
      ...rest,
      index: (end.index + 1) as LogIndex,
      term: this.term,
      prevTerm: end.term,
      offset: end.endOffset,
      timestamp: (end.timestamp > draft.timestamp ? end : draft).timestamp,
      bodyLength: bytes.length - FRAME_HEADER_BYTES,
    };
    this.entries.push({ ...head, frame: sealFrame(head, bytes) });
    this.#state.append(head);
    this.#state.commit(head.index, () => {});
    const { index, term } = head;
    const { offset } = head.partition ?? head;
    for (const node of this.nodes) node.committed(head);
    const durableAt = Math.round(performance.now() * 1000) as Instant;
    return { kind: "appended", requestId, offset, index, term, duplicate: false, durableAt };
  }

  /** Entries of a partition, up to `bytesMax` but at least one. */
  read(from: ReadFrom, bytesMax: number): Entry[] {
    const entries = this.entries.filter((entry) => {
      const span = spanOf(entry);
      if (!("partition" in from) || span?.id !== from.partition) return false;
      return "at" in from ? entry.timestamp >= from.at : span.offset + span.count > from.offset;
    });
    const taken: Entry[] = [];
    let bytes = 0;
    for (const entry of entries) {
      bytes += entry.frame.length;
      if (taken.length > 0 && bytes > bytesMax) break;
      taken.push(entry);
    }
    return taken;
  }
}

/** What befalls one request instead of its plain answer. */
export type InjectedFault =
  /** It happens, and nobody hears of it. */
  | "lose-answer"
  /** It does not happen, and nobody hears of it. */
  | "lose-request"
  /** It happens, and then it is answered with the fault. */
  | { readonly after: Fault }
  /** It is answered with the fault instead. */
  | { readonly instead: Fault };

export class MemoryNode implements NodeHost {
  readonly #cluster: MemoryCluster;
  readonly #name: NodeId;
  readonly #clients: Clients;
  readonly #fetches: Fetches;
  /** All that was offered, in order. */
  readonly offered: ClientRequest[] = [];
  /** For the next appends and checks of the tail, one each. */
  readonly mishaps: (InjectedFault | null)[] = [];
  /** Entries of the backup that were read. */
  #backedUp = 0;
  /** False: the mailbox is full. */
  hasRoom = true;
  /** Bytes handed out by fetches so far. */
  fetchedBytes = 0;

  constructor(cluster: MemoryCluster, name: string, clients: Clients) {
    this.#cluster = cluster;
    this.#name = name as NodeId;
    this.#clients = clients;
    cluster.nodes.push(this);
    const source: FetchSource = {
      log: { origin: LOG_START },
      isBehind: false,
      get state() {
        return cluster.state;
      },
      read: (now, { from, bytesMax }, then) => {
        const entries = cluster.read(from, bytesMax);
        for (const entry of entries) this.fetchedBytes += entry.frame.length;
        then({ kind: "entries", readId: 0, entries }, now);
      },
    };
    this.#fetches = new Fetches(source, clients, Number.POSITIVE_INFINITY, {
      read: () => "loading",
    });
  }

  get waiting(): number {
    return this.#fetches.size;
  }

  partition(place: TopicPlace): FoundPartition | Fault {
    return this.#cluster.partition(place);
  }

  start(): void {}

  stop(): void {}

  offer(request: ClientRequest): boolean {
    if (!this.hasRoom) return false;
    if (request.kind === "check-tail" && request.within === CATCH_UP) {
      // The health service asks this at times of its own.
      const { requestId } = request;
      const { endOffset } = this.#cluster;
      queueMicrotask(() => this.#clients.answer({ kind: "tail", requestId, endOffset }));
      return true;
    }
    this.offered.push(request);
    queueMicrotask(() => this.#turn(request));
    return true;
  }

  discovered(): void {
    // Nothing is discovered here.
  }

  memory(): null {
    return null;
  }

  checkTurn(): void {}

  progress(): never {
    throw new Error("no program embeds this node");
  }

  watch(): void {}

  latestState(): null {
    return null;
  }

  committedState(): null {
    return null;
  }

  limits() {
    return [];
  }

  offload() {
    return null;
  }

  topicMetrics() {
    return {
      topics: [],
      groups: [],
      groupsOmitted: 0,
      retries: [],
      transactions: { count: 0, oldestMs: Infinity },
    };
  }

  get #founding(): Founding | null {
    const { founding: id } = this.#cluster;
    const rest = { at: 0 as WallMs, clusterId: "0".repeat(32), isNamedLater: false, madeOf: null };
    return id === null ? null : { id, ...rest };
  }

  status(): NodeStatus {
    const { members, leader, endOffset, term } = this.#cluster;
    const index = this.#cluster.entries.length as LogIndex;
    return {
      name: this.#name,
      start: 1,
      clusterId: this.#cluster.id,
      founding: this.#founding,
      state: "serving",
      role: leader === this.#name ? "leader" : "follower",
      term,
      leader,
      commitIndex: index,
      lastIndex: index,
      durableIndex: index,
      startOffset: this.#cluster.startOffset,
      endOffset,
      members: members.map((member) => {
        const rest = {
          instance: "",
          standing: "voter",
          lag: null,
          isUp: true,
          replication: null,
          answersAs: null,
        } as const;
        return { ...member, ...rest, isLeader: member.id === leader };
      }),
      conditions: [],
      membershipIndex: 1 as LogIndex,
      featureLevel: 0,
      featureLevelMax: 0,
      recordsAppended: 0,
      recordsTrimmed: 0,
      appliedIndex: 0 as LogIndex,
      disk: {
        room: "plenty",
        totalBytes: 0,
        freeBytes: 0,
        spareBytes: 0,
        segments: 1,
        storeBytes: 0,
        isReserved: true,
        scrub: { passes: 0, bytes: 0, baseIndex: 1 as LogIndex, position: 0 },
        digests: { checked: 0, unchecked: 0 },
        damage: null,
      },
      at: 0 as Instant,
    };
  }

  /** The service reads only these fields. */
  raft(): ReturnType<NodeHost["raft"]> {
    const { role, term } = this.status();
    return { role, term } as ReturnType<NodeHost["raft"]>;
  }

  log(): never {
    throw new Error("a memory node has no log to look at");
  }

  mail(): never {
    throw new Error("a memory node has no mailbox to look at");
  }

  committed(head: EntryHead): void {
    this.#fetches.entryCommitted(head);
    this.#fetches.advanced(0 as Instant);
  }

  #turn(request: ClientRequest): void {
    switch (request.kind) {
      case "append":
        if (request.draft.kind === "transaction") {
          // There are no transactions here.
          this.#refuse(request.requestId, { code: "group-not-found", group: "" });
          return;
        }
        this.#perhaps(request.requestId, () => this.#cluster.append(request));
        return;
      case "check-tail": {
        const { requestId } = request;
        const place = request.topic === undefined ? null : this.#cluster.partition(request.topic);
        if (place !== null && isFault(place)) {
          this.#refuse(requestId, place);
          return;
        }
        const { endOffset } = place ?? this.#cluster;
        this.#perhaps(requestId, () => ({ kind: "tail", requestId, endOffset }));
        return;
      }
      case "read-topics": {
        const { requestId, names } = request;
        this.#clients.answer({
          kind: "topics",
          requestId,
          topics: this.#cluster.topics(names?.map(String) ?? null),
        });
        return;
      }
      case "read-sizes": {
        const { requestId } = request;
        this.#clients.answer({ kind: "sizes", requestId, sizes: new Map(), diskSizes: new Map() });
        return;
      }
      case "group-member":
      case "read-groups":
      case "read-partitions":
      case "read-transactions":
        // Nobody is a member here.
        this.#refuse(request.requestId, { code: "group-not-found", group: "" });
        return;
      case "read-cursors": {
        const { requestId, names } = request;
        this.#clients.answer({ kind: "cursors", requestId, cursors: this.#cluster.cursors(names) });
        return;
      }
      case "change-membership":
      case "transfer-leadership": {
        const { requestId } = request;
        this.#perhaps(requestId, () => ({ kind: "done", requestId }));
        return;
      }
      case "fetch-partitions":
        this.#fetches.request(0 as Instant, request);
        return;
      case "begin-backup":
        this.#perhaps(request.requestId, () => this.#beginBackup(request.requestId));
        return;
      case "read-backup":
        this.#perhaps(request.requestId, () => this.#readBackup(request.requestId));
        return;
      case "adopt-objects":
      case "find-unlisted": {
        const fault = { code: "change-refused", what: NO_STORE } as const;
        this.#clients.answer({ kind: "fault", requestId: request.requestId, fault });
        return;
      }
      case "cancel":
        this.#fetches.maybeCancel(request.requestId);
    }
  }

  #beginBackup(requestId: RequestId): Answer {
    const { entries, startOffset, term } = this.#cluster;
    const last = entries.at(-1);
    const cut = last === undefined ? LOG_START : pointAfter(last);
    this.#backedUp = 0;
    const rest = { instanceId: "1".repeat(32), hasMachine: false, bytes: 0 };
    const backup = { base: null, cut, startOffset, term, ...rest };
    return { kind: "backup-begun", requestId, backup };
  }

  /** One entry at a time. */
  #readBackup(requestId: RequestId): Answer {
    const entry = this.#cluster.entries[this.#backedUp++];
    const part: BackupPart =
      entry === undefined ? { kind: "end" } : { kind: "entries", entries: [entry] };
    return { kind: "backup-part", requestId, part };
  }

  #perhaps(requestId: RequestId, perform: () => Answer): void {
    const fault = this.mishaps.shift() ?? null;
    if (fault === "lose-request") return;
    if (fault !== null && typeof fault === "object" && "instead" in fault) {
      this.#refuse(requestId, fault.instead);
      return;
    }
    const { leader, members } = this.#cluster;
    if (leader !== this.#name) {
      const address = members.find(({ id }) => id === leader)?.address ?? null;
      this.#refuse(requestId, { code: "not-leader", leader, address });
      return;
    }
    const answer = perform();
    if (fault === "lose-answer") return;
    if (fault === null) this.#clients.answer(answer);
    else this.#refuse(requestId, fault.after);
  }

  #refuse(requestId: RequestId, fault: Fault): void {
    this.#clients.answer({ kind: "fault", requestId, fault });
  }
}
