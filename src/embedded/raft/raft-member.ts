// Raft for a program that brings only a file, a network and a clock. It gives the member messages and the
// time, and then carries out each `takeReady()` until that returns null. examples/raft is such a host.
//
// The member keeps the core's other duties to itself: what to send, when a snapshot is lost, when a read
// is current, and what belongs to another cluster.

import { createHash } from "node:crypto";
import { refuseUnknown } from "../../client/options.ts";
import { type Instant, type MemberId, millis, NEVER, type WriteId } from "../../core/base/ids.ts";
import { brokenMembership, type Member, membershipOf } from "../../core/entries/cluster-members.ts";
import { bodyOf, type LogWrite } from "../../core/entries/entry.ts";
import { BOOTSTRAP_TERM, bootstrapEntries } from "../../core/node/replica/first-entry.ts";
import type { RaftEvent, RaftOutput, RaftStatus, Send } from "../../core/raft/protocol.ts";
import { decodeMessage, encodeMessage, NO_CLUSTER } from "./codecs.ts";
import { MemoryStorage } from "./memory-storage.ts";
import { commandDraft, RaftNode } from "./raft-node.ts";
import type { CommittedCommand, RaftAnswer, RaftFileWrite, RaftReady } from "./ready.ts";
import { decodeWrites, encodeWrite } from "./stored-writes.ts";

export interface RaftMemberOptions {
  /** Unique in the cluster, for ever: a member that has lost its file must join with a new one. */
  readonly id: string;
  /** The shortest silence of a leader before an election: 10 or more. Default: 300. */
  readonly electionTimeoutMs?: number;
}

/** All members of a cluster, by their ids. Learners get the log, but do not vote. */
export interface RaftMembers {
  readonly voters: readonly string[];
  readonly learners?: readonly string[];
}

const ELECTION_TIMEOUT_MS = 300;
const HEARTBEATS_IN_TIMEOUT = 5;
/** A read waits for a leader, and a snapshot for its acknowledgement, for this many election timeouts. */
const PATIENCE_TIMEOUTS = 10;
/** A large snapshot gets time for this slow a network. */
const SNAPSHOT_BYTES_PER_MS = 1000;
const READY_ENTRIES_MAX = 4096;

/** One member. `nowMs` is a monotonic clock, such as `performance.now()`. `Caller` is whatever you answer with. */
export class RaftMember<Caller = unknown> {
  readonly id: string;
  readonly #storage: MemoryStorage;
  readonly #raft: RaftNode;
  readonly #patienceMs: number;
  #clusterId: string;
  #nowMs: number;
  #appliedIndex = 0;
  /** The next write has to replace the file. */
  #isFileStale: boolean;
  /** The id of the core's last write, which a write of the whole file includes. */
  #writeId = 0;
  #persistedId = 0;
  #lastCallId = 0;
  readonly #callers = new Map<number, Caller>();
  /** The callers of committed proposals, by index, and of confirmed reads. */
  readonly #proposers = new Map<number, Caller>();
  #readers: { readonly caller: Caller; readonly index: number }[] = [];
  /** When the snapshot that a peer was sent counts as lost. */
  readonly #snapshotsLostAtMs = new Map<MemberId, number>();

  /** Starts a new cluster. Call it on each of the `voters`, with the same list, while it has no file. */
  static bootstrap<Caller>(
    { voters, ...options }: RaftMemberOptions & Pick<RaftMembers, "voters">,
    nowMs: number,
  ): RaftMember<Caller> {
    if (!Array.isArray(voters) || !voters.includes(options.id))
      throw new RangeError(`voters must be a list that has ${options.id}: a later member joins`);
    const membership = membershipOf(voters.map(toMember));
    const flaw = brokenMembership(membership);
    if (flaw !== null) throw new RangeError(`voters: ${flaw}`);
    const storage = new MemoryStorage([]);
    const hardState = { term: BOOTSTRAP_TERM, votedFor: null };
    storage.write({ hardState, truncateFrom: null, entries: bootstrapEntries(membership, 0) });
    // Members with different lists have different first entries, so they must not hear each other.
    const clusterId = createHash("sha256").update(JSON.stringify(membership.voters)).digest("hex");
    return new RaftMember(options, storage, clusterId.slice(0, NO_CLUSTER.length), nowMs);
  }

  /** Starts a later member without a file. It waits until the leader adds it with `changeMembers`. */
  static join<Caller>(options: RaftMemberOptions, nowMs: number): RaftMember<Caller> {
    return new RaftMember(options, new MemoryStorage([]), NO_CLUSTER, nowMs);
  }

  /** Starts a member again, from the content of its file. Throws if that is damaged, or another member's. */
  static restart<Caller>(
    options: RaftMemberOptions,
    file: Uint8Array,
    nowMs: number,
  ): RaftMember<Caller> {
    if (!ArrayBuffer.isView(file))
      throw new TypeError("RaftMember.restart needs the whole file as one Uint8Array");
    const storage = new MemoryStorage([]);
    const writes = decodeWrites(file);
    const last = writes.at(-1);
    if (last === undefined)
      throw new Error("the stored log is empty or damaged: its first write is missing");
    if (last.id !== options.id)
      throw new Error(`the stored log is that of ${last.id}, not of ${options.id}`);
    for (const write of writes) storage.write(write);
    return new RaftMember(options, storage, last.clusterId, nowMs);
  }

  private constructor(
    options: RaftMemberOptions,
    storage: MemoryStorage,
    clusterId: string,
    nowMs: number,
  ) {
    refuseUnknown("RaftMember", options, ["id", "electionTimeoutMs"]);
    const { id, electionTimeoutMs: timeoutMs = ELECTION_TIMEOUT_MS } = options;
    const flaw =
      typeof id === "string" && id.isWellFormed()
        ? brokenMembership(membershipOf([toMember(id)]))
        : "no text";
    if (flaw !== null) throw new RangeError(`id: ${flaw}`);
    if (!(Number.isFinite(timeoutMs) && timeoutMs >= 10))
      throw new RangeError(`electionTimeoutMs must be 10 or more, not ${timeoutMs}`);
    this.id = id;
    this.#storage = storage;
    this.#clusterId = clusterId;
    this.#patienceMs = PATIENCE_TIMEOUTS * timeoutMs;
    this.#nowMs = -Infinity;
    // After a restart, this also removes a torn write.
    this.#isFileStale = true;
    const times = {
      electionTimeoutMin: millis(Math.ceil(timeoutMs)),
      electionTimeoutMax: millis(2 * Math.ceil(timeoutMs)),
      heartbeatInterval: millis(Math.ceil(timeoutMs / HEARTBEATS_IN_TIMEOUT)),
    };
    this.#raft = new RaftNode(
      { id, voters: [], restored: storage.restored, ...times },
      this.#now(nowMs),
    );
  }

  /** Its role, term, leader and members, and on the leader the progress of the others. */
  status(): RaftStatus {
    return this.#raft.status();
  }

  /** The last entry whose command `takeReady` has given out. */
  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  /** When to call `tick`. Read it after `takeReady`. It may be Infinity. */
  get deadlineMs(): number {
    const { deadline } = this.#raft;
    return Math.min(
      deadline === NEVER ? Infinity : deadline / 1000,
      ...this.#snapshotsLostAtMs.values(),
    );
  }

  /** Lets time pass. A call before the deadline does nothing. */
  tick(nowMs: number): void {
    for (const [peer, atMs] of this.#snapshotsLostAtMs) {
      if (atMs > nowMs) continue;
      this.#snapshotsLostAtMs.delete(peer);
      this.#step(nowMs, { kind: "snapshot-ended", peer, ok: false });
    }
    if (this.#raft.deadline <= this.#now(nowMs)) this.#step(nowMs, { kind: "deadline" });
  }

  /** Takes the bytes of a message. Returns why it ignores them, or null. It does not authenticate the sender. */
  receive(nowMs: number, bytes: Uint8Array): string | null {
    const envelope = decodeMessage(bytes);
    if (envelope === null) return "the message is damaged";
    const { clusterId, to, message } = envelope;
    const from = envelope.from as MemberId;
    if (to !== this.id) return `the message is for ${to}`;
    const isOfLeader = message.kind === "append-request" || message.kind === "snapshot";
    if (this.#clusterId === NO_CLUSTER && isOfLeader) this.#clusterId = clusterId;
    if (clusterId !== this.#clusterId) return `${from} was bootstrapped with other voters`;
    if (message.kind !== "snapshot") this.#step(nowMs, { kind: "received", from, message });
    else this.#step(nowMs, { ...message, kind: "snapshot-received", from });
    return null;
  }

  /** The write with this id is on the disk. */
  persisted(nowMs: number, id: number): void {
    if (!(id <= this.#writeId)) throw new RangeError(`there was no write ${id}`);
    if (id <= this.#persistedId) return;
    this.#persistedId = id;
    this.#step(nowMs, { kind: "persisted", writeId: id as WriteId });
  }

  /** Appends a command, if this member leads. */
  propose(nowMs: number, body: Uint8Array, caller: Caller): void {
    const draft = commandDraft(body);
    this.#step(nowMs, { kind: "proposed", proposalId: this.#remember(caller), draft });
  }

  /** Asks for a linearizable read, on any member. */
  read(nowMs: number, caller: Caller): void {
    const deadline = (this.#now(nowMs) + millis(Math.ceil(this.#patienceMs))) as Instant;
    this.#step(nowMs, { kind: "read-requested", readId: this.#remember(caller), deadline });
  }

  /** On the leader, changes the members to these. Add a member as a learner, and make it a voter once it has caught up. */
  changeMembers(nowMs: number, { voters, learners = [] }: RaftMembers, caller: Caller): void {
    const target = { voters: voters.map(toMember), learners: learners.map(toMember) };
    this.#step(nowMs, { kind: "membership-proposed", proposalId: this.#remember(caller), target });
  }

  /** Shortens the log. `state` is yours after all commands that `takeReady` has given out. */
  compact(nowMs: number, state: Uint8Array): void {
    if (!(state instanceof Uint8Array)) throw new TypeError("the state must be a Uint8Array");
    if (this.#appliedIndex <= this.#storage.snapshot.at.index) return;
    const { at } = this.#storage.compact(this.#appliedIndex, state);
    this.#isFileStale = true;
    this.#step(nowMs, { kind: "trimmed", base: at });
  }

  /** Call it after each of the calls above, or after several, until it returns null. */
  takeReady(): RaftReady<Caller> | null {
    const output = this.#raft.takeOutput();
    const write = this.#store(output?.write ?? null);
    const messages = output?.sends.flatMap((send) => this.#encode(send)) ?? [];
    const answers = output === null ? [] : this.#answer(output);
    const before = this.#appliedIndex;
    const { at, state } = this.#storage.snapshot;
    const snapshot = before < at.index ? new Uint8Array(state) : null;
    const commands = this.#takeCommands(Math.max(before, at.index), answers);
    if (output === null && write === null && this.#appliedIndex === before) return null;
    return { write, messages, snapshot, commands, answers };
  }

  #store(write: LogWrite | null): RaftFileWrite | null {
    const storage = this.#storage;
    if (write !== null) storage.write(write);
    this.#writeId = write?.writeId ?? this.#writeId;
    const replacesFile = this.#isFileStale || write?.install !== undefined;
    this.#isFileStale = false;
    const owner = { id: this.id, clusterId: this.#clusterId };
    if (replacesFile) {
      const { hardState, snapshot } = storage;
      const log = { truncateFrom: null, entries: storage.entriesBetween(0, Infinity) };
      const whole = {
        ...owner,
        hardState,
        ...log,
        ...(snapshot.at.index > 0 && { install: snapshot }),
      };
      return { id: this.#writeId, bytes: encodeWrite(whole), replacesFile };
    }
    if (write === null) return null;
    const { writeId: id, hardState, truncateFrom, entries } = write;
    return { id, bytes: encodeWrite({ ...owner, hardState, truncateFrom, entries }), replacesFile };
  }

  #encode(send: Send): RaftReady<Caller>["messages"] {
    const [{ to }, message] = [send, this.#storage.messageFor(send)];
    if (message === null) return [];
    const bytes = encodeMessage({ clusterId: this.#clusterId, from: this.id, to, message });
    if (message.kind === "snapshot") {
      const waitMs = this.#patienceMs + bytes.length / SNAPSHOT_BYTES_PER_MS;
      this.#snapshotsLostAtMs.set(to, this.#nowMs + waitMs);
    }
    return [{ to, bytes }];
  }

  /** Callers whose entry is committed wait until it is applied. */
  #answer({ verdicts, reads }: RaftOutput): RaftAnswer<Caller>[] {
    const answers: RaftAnswer<Caller>[] = [];
    for (const verdict of verdicts) {
      const caller = this.#takeCaller(verdict.proposalId);
      if (verdict.kind === "committed") this.#proposers.set(verdict.index, caller);
      else if (verdict.kind === "unknown") answers.push({ caller, kind: "unknown" });
      else answers.push({ caller, kind: "refused", why: verdict.why, leader: verdict.leader });
    }
    for (const read of reads) {
      const caller = this.#takeCaller(read.readId);
      if (read.kind === "ready") this.#readers.push({ caller, index: read.readIndex });
      else {
        const why = read.leader === this.id ? "overloaded" : "timed-out";
        answers.push({ caller, kind: "refused", why, leader: read.leader });
      }
    }
    return answers;
  }

  #takeCommands(after: number, answers: RaftAnswer<Caller>[]): CommittedCommand<Caller>[] {
    const last = Math.max(after, Math.min(this.#raft.commitIndex, after + READY_ENTRIES_MAX));
    const commands: CommittedCommand<Caller>[] = [];
    for (const entry of this.#storage.entriesBetween(after, last)) {
      const { index } = entry;
      const caller = this.#proposers.get(index);
      const hasCaller = this.#proposers.delete(index);
      if (entry.kind === "command")
        commands.push({ index, body: new Uint8Array(bodyOf(entry)), caller });
      else if (hasCaller) answers.push({ caller: caller as Caller, kind: "done" });
    }
    this.#appliedIndex = last;
    for (const [index, caller] of this.#proposers) {
      if (index > last) break;
      // A snapshot has skipped the entry.
      this.#proposers.delete(index);
      answers.push({ caller, kind: "unknown" });
    }
    for (const { caller, index } of this.#readers)
      if (index <= last) answers.push({ caller, kind: "done" });
    this.#readers = this.#readers.filter(({ index }) => index > last);
    return commands;
  }

  #remember(caller: Caller): number {
    this.#callers.set(++this.#lastCallId, caller);
    return this.#lastCallId;
  }

  #takeCaller(callId: number): Caller {
    const caller = this.#callers.get(callId) as Caller;
    this.#callers.delete(callId);
    return caller;
  }

  #step(nowMs: number, event: RaftEvent): void {
    this.#raft.step(this.#now(nowMs), event);
  }

  /** The core's time, in microseconds. It stands still while the host's clock goes back. */
  #now(nowMs: number): Instant {
    if (!Number.isFinite(nowMs)) throw new RangeError(`nowMs must be a number, not ${nowMs}`);
    this.#nowMs = Math.max(this.#nowMs, nowMs);
    return Math.round(this.#nowMs * 1000) as Instant;
  }
}

function toMember(id: string): Member {
  return { id: id as MemberId, address: "" };
}
