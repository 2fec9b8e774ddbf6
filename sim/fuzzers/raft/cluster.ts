// A small cluster of Raft state machines without clocks, sockets or files. The test, or a list of
// random choices, decides every delivery, loss, write, crash, trim and membership change. oracle.ts
// checks the safety properties after each of them.

import type { Instant, MemberId, Term } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import {
  type Membership,
  membershipOf,
  NO_MEMBERS,
} from "../../../src/core/entries/cluster-members.ts";
import type { Entry, HardState, LogWrite, Snapshot } from "../../../src/core/entries/entry.ts";
import { describeMessage } from "../../../src/core/raft/describe.ts";
import type {
  RaftEvent,
  RaftMessage,
  RaftOptions,
  RaftOutput,
  Send,
} from "../../../src/core/raft/protocol.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import { describeMembership } from "../../checks/raft/memberships.ts";
import { describeEvent, describeOutput, describeServer } from "./describe.ts";
import { HostLog } from "./host-log.ts";
import { MessageOracle } from "./message-oracle.ts";
import { type AskedTransfer, Oracle } from "./oracle.ts";
import { bootstrapEntry, draftOf, id, logOf, memberOf, ms, optionsOf } from "./samples.ts";

/** A message, or a checkpoint in one piece. */
interface Mail {
  readonly from: MemberId;
  readonly to: MemberId;
  readonly load: RaftMessage | Extract<RaftEvent, { kind: "snapshot-received" }>;
}

/** The log and hard state on disk: the result of all completed writes. */
interface Disk {
  hardState: HardState;
  log: HostLog;
  /** After a restart entries up to here are known to be committed. */
  checkpoint: number;
  /** Writes that are not durable yet. A crash loses them. */
  pending: LogWrite[];
  /** The host's mark of a copied disk. It stays until Raft has caught up. */
  isCopy?: boolean;
}

export class ClusterNode {
  readonly name: MemberId;
  readonly disk: Disk;
  raft: Raft;
  /** The log including pending writes, as the host has it in memory. */
  cached: HostLog;
  isUp = true;
  /** The disk completes no writes. */
  isHung = false;
  commitIndex = 0;
  starts = 1;
  /** The logs before each loss of durable entries that the node has not recovered from. */
  readonly lost: HostLog[] = [];
  /** An earlier state of the disk, which can be put back. */
  image: Disk | null = null;
  wasCopy = false;

  constructor(name: MemberId, raft: Raft, disk: Disk) {
    this.name = name;
    this.raft = raft;
    this.disk = disk;
    this.cached = disk.log.copy();
  }
}

export class RaftCluster {
  readonly nodes: ClusterNode[] = [];
  mail: Mail[] = [];
  /** All messages ever sent, without checkpoints. They may be delivered again terms later. */
  readonly #copies: Mail[] = [];
  now = 0 as Instant;
  /** If it is a list, every event and decision is added as a line. */
  story: string[] | null = null;
  readonly oracle = new Oracle(() => this.describe());
  readonly #messageOracle = new MessageOracle((holds, what) => this.oracle.demand(holds, what));
  /** What happened in a run, so that a test can make sure that it was not idle. */
  readonly seen = {
    truncations: 0,
    crashes: 0,
    unknown: 0,
    reads: 0,
    memberships: 0,
    joint: 0,
    installs: 0,
    transfers: 0,
    dropped: 0,
    /** Leaders that handed over, or tried to, because their disk hung. */
    gaveWay: 0,
    /** Logs that lost durable entries, and those that recovered them. */
    losses: 0,
    recoveries: 0,
  };
  readonly #machine: typeof Raft;
  readonly #options: Partial<RaftOptions>;
  /** Unanswered requests, and the node of each. */
  readonly #open = new Map<number, MemberId>();
  readonly #transfers = new Map<number, MemberId>();
  readonly #askedTransfers = new Map<number, AskedTransfer>();
  /** The last request before a voter told each node that it cannot lead. */
  readonly #declinedAfter = new Map<MemberId, number>();
  readonly #reads = new Map<number, { readonly node: MemberId; readonly atLeast: number }>();
  #ids = 0;
  #cutOff: readonly MemberId[] = [];

  /**
   * All nodes know the membership from the start. With `joiners`, which are empty nodes that can be
   * added, only the first node does: its log begins with the membership's entry.
   */
  constructor(
    voters: number,
    learners = 0,
    options: Partial<RaftOptions> = {},
    joiners = 0,
    machine: typeof Raft = Raft,
  ) {
    this.#machine = machine;
    const count = voters + learners + joiners;
    const names = Array.from({ length: count }, (_, at) => id(`n${at + 1}`));
    const membership = membershipOf(
      names.slice(0, voters).map(memberOf),
      names.slice(voters, voters + learners).map(memberOf),
    );
    this.#options = options;
    for (const [place, name] of names.entries()) {
      if (joiners === 0) this.#add(name, new HostLog(membership));
      else this.#add(name, new HostLog(NO_MEMBERS), place === 0 ? membership : null);
    }
  }

  get committed(): readonly Entry[] {
    return this.oracle.committed;
  }

  node(name: string): ClusterNode {
    const found = this.nodes.find((node) => node.name === name);
    if (found === undefined) throw new Error(`no node ${name}`);
    return found;
  }

  /** The voters of the membership that all nodes know from the start. */
  voters(): ClusterNode[] {
    const { voters } = (this.nodes[0] as ClusterNode).disk.log.membership;
    return this.nodes.filter(({ name }) => voters.includes(name));
  }

  /** All nodes in the role of a leader. There may be several, in different terms. */
  leaders(): ClusterNode[] {
    return this.nodes.filter((node) => node.isUp && node.raft.role === "leader");
  }

  leader(): ClusterNode | null {
    return this.leaders().sort((a, b) => b.raft.term - a.raft.term)[0] ?? null;
  }

  step(node: ClusterNode, event: RaftEvent): void {
    if (!node.isUp) return;
    this.story?.push(`${node.name} < ${describeEvent(event)}`);
    const isVote = event.kind === "received" && event.message.kind === "vote-reply";
    if (isVote) this.#declinedAfter.set(node.name, this.#ids);
    const { role, term, lastIndex } = node.raft;
    const inForce = node.cached.membershipAt(node.cached.lastIndex);
    this.#messageOracle.beforeStep(node.name, event);
    node.raft.step(this.now, event);
    if (node.disk.isCopy === true && !node.raft.isDiskCopied) {
      this.seen.recoveries += 1;
      node.wasCopy = true;
    }
    node.disk.isCopy = node.raft.isDiskCopied;
    this.oracle.checkRole(node);
    this.#messageOracle.afterStep(node.name, node.raft, term, event);
    if (role !== "leader") return;
    this.oracle.checkLeaderCommit(node, term, inForce, this.nodes);
    // Check a membership when it is written, not when later entries follow it.
    if (event.kind !== "proposed" && node.raft.lastIndex > lastIndex) this.take(node);
  }

  /** Performs the output, as a host does. Several steps may come before it. */
  take(node: ClusterNode): void {
    if (!node.isUp) return;
    const output = node.raft.takeOutput();
    if (output === null) return;
    for (const line of this.story === null ? [] : describeOutput(output)) {
      this.story?.push(`${node.name}   > ${line}`);
    }
    if (output.write !== null) this.#write(node, output.write);
    this.oracle.checkCommit(node, output.commitIndex);
    node.commitIndex = output.commitIndex;
    if (output.write !== null) this.oracle.checkMembership(node, output.write);
    for (const send of output.sends) this.#send(node, send);
    node.wasCopy = false;
    this.#answer(node, output);
  }

  /** One step and its output. */
  turn(node: ClusterNode, event: RaftEvent): void {
    this.step(node, event);
    this.take(node);
  }

  propose(node: ClusterNode, bodyLength = 8): number {
    const proposalId = this.#ask(node, this.#open);
    this.step(node, { kind: "proposed", proposalId, draft: draftOf(proposalId, bodyLength) });
    return proposalId;
  }

  proposeMembership(
    node: ClusterNode,
    voters: readonly string[],
    learners: readonly string[] = [],
  ): number {
    const proposalId = this.#ask(node, this.#open);
    const target = { voters: voters.map(memberOf), learners: learners.map(memberOf) };
    this.step(node, { kind: "membership-proposed", proposalId, target });
    return proposalId;
  }

  transfer(node: ClusterNode, to: string | null): void {
    const transferId = this.#ask(node, this.#transfers);
    const { name: from, raft } = node;
    const { term } = raft;
    const wanted = to === null ? null : id(to);
    this.step(node, { kind: "transfer-requested", transferId, to: wanted });
    const successor = wanted ?? raft.status().transferTo;
    this.#askedTransfers.set(transferId, { from, to: successor, term });
  }

  /** With a deadline if `hasDeadline`. */
  read(node: ClusterNode, hasDeadline = false): void {
    if (!node.isUp) return;
    const readId = ++this.#ids;
    this.#reads.set(readId, { node: node.name, atLeast: this.committed.length });
    const deadline = (this.now + ms(1000)) as Instant;
    const event = { kind: "read-requested", readId } as const;
    this.step(node, hasDeadline ? { ...event, deadline } : event);
  }

  /** Until healed, no message passes between `names` and the others. */
  cut(names: readonly MemberId[]): void {
    this.#cutOff = names;
  }

  deliver(at: number, keepCopy = false): void {
    const mail = this.mail[at];
    if (mail === undefined) return;
    const { from, to, load } = mail;
    const isSnapshot = load.kind === "snapshot-received";
    if (!keepCopy) this.mail.splice(at, 1);
    const arrives = this.#cutOff.includes(from) === this.#cutOff.includes(to);
    const ended = { kind: "snapshot-ended", peer: to, ok: arrives } as const;
    if (isSnapshot) this.step(this.node(from), ended);
    if (!arrives) return;
    const event: RaftEvent = isSnapshot ? load : { kind: "received", from, message: load };
    this.step(this.node(to), event);
  }

  /** Delivers an earlier message again. */
  repeat(at: number): void {
    const copy = this.#copies[at % this.#copies.length];
    if (copy === undefined) return;
    this.mail.push(copy);
    this.deliver(this.mail.length - 1);
  }

  lose(at: number): void {
    const [mail] = this.mail.splice(at, 1);
    if (mail?.load.kind !== "snapshot-received") return;
    this.step(this.node(mail.from), { kind: "snapshot-ended", peer: mail.to, ok: false });
  }

  /** The oldest write of `node` becomes durable. The node learns of it if `tell` is set. */
  writeDurably(node: ClusterNode, tell = true): void {
    const { disk } = node;
    const write = tell && node.isHung ? undefined : disk.pending.shift();
    if (write === undefined) return;
    if (write.hardState !== null) {
      const isRecovered = disk.hardState.loss !== undefined && write.hardState.loss === undefined;
      if (isRecovered) this.seen.recoveries += 1;
      if (isRecovered) node.lost.length = 0;
      disk.hardState = write.hardState;
      this.oracle.hardStateIsDurable(node.name, write.hardState);
    }
    disk.log.perform(write);
    disk.checkpoint = Math.max(disk.checkpoint, disk.log.start.index);
    if (tell) this.step(node, { kind: "persisted", writeId: write.writeId });
  }

  /** The disk of `node` hangs. With `isTold` its host reports that. */
  hang(node: ClusterNode, isReported: boolean): void {
    if (!node.isUp || node.isHung) return;
    node.isHung = true;
    if (isReported) this.step(node, { kind: "disk-hung", isHung: true });
  }

  /** The disk works again. */
  thaw(node: ClusterNode): void {
    if (!node.isHung) return;
    node.isHung = false;
    if (node.isUp) this.step(node, { kind: "disk-hung", isHung: false });
  }

  /** Writes wait for room on the disk, or there is room again. */
  fill(node: ClusterNode, isFull: boolean): void {
    node.isHung = isFull;
    this.step(node, { kind: "disk-full", isFull });
  }

  /** The host writes a checkpoint of what is committed and durable. */
  checkpoint(node: ClusterNode): void {
    if (!node.isUp) return;
    const { disk } = node;
    // Entries that a pending write truncates or replaces do not belong to the log any more.
    const isQuiet = disk.pending.every((write) => write.install === undefined);
    if (isQuiet) disk.checkpoint = Math.max(disk.checkpoint, this.#durableCommit(node));
  }

  /** The host trims its log, except for the last `back` committed and durable entries. */
  trim(node: ClusterNode, back: number): void {
    const { disk, cached } = node;
    const before = this.#durableCommit(node) - back;
    if (!node.isUp || before <= disk.log.start.index) return;
    if (disk.pending.some((write) => write.install !== undefined)) return;
    const base = disk.log.trim(before);
    disk.checkpoint = Math.max(disk.checkpoint, before);
    cached.trim(before);
    this.step(node, { kind: "trimmed", base });
  }

  /** Pending writes are lost, except for the first `surviving`, which had reached the disk. */
  crash(node: ClusterNode, surviving: number): void {
    if (!node.isUp) return;
    for (let left = surviving; left > 0; left--) this.writeDurably(node, false);
    node.disk.pending = [];
    node.isUp = false;
    node.commitIndex = 0;
    this.seen.crashes += 1;
    for (const open of [this.#open, this.#transfers]) {
      for (const [key, name] of open) if (name === node.name) open.delete(key);
    }
    for (const [key, read] of this.#reads) if (read.node === node.name) this.#reads.delete(key);
  }

  /**
   * A crash in which the disk loses the end of its log. `kept` more entries stay than have to.
   * Returns false if there is nothing to lose.
   */
  loseEnd(node: ClusterNode, kept: number): boolean {
    this.crash(node, 0);
    const { disk } = node;
    const end = disk.log.start.index + kept;
    if (end >= disk.log.lastIndex) return false;
    node.lost.push(disk.log.copy());
    disk.log.entries.length = kept;
    disk.checkpoint = Math.min(disk.checkpoint, end);
    this.seen.losses += 1;
    disk.hardState = { ...disk.hardState, loss: this.seen.losses };
    return true;
  }

  copyDisk(node: ClusterNode): void {
    node.image = { ...node.disk, log: node.disk.log.copy() };
  }

  /** A crash after which the disk is its last image; without one, a copy of itself. */
  putBack(node: ClusterNode): void {
    this.crash(node, 0);
    const { disk } = node;
    const image = node.image ?? disk;
    node.lost.push(disk.log.copy());
    Object.assign(disk, image, { log: image.log.copy(), pending: [], isCopy: true });
  }

  restart(node: ClusterNode): void {
    if (node.isUp) return;
    node.isUp = true;
    node.isHung = false;
    node.starts += 1;
    node.cached = node.disk.log.copy();
    node.raft = this.#start(node.name, node.disk, node.starts);
    node.commitIndex = node.disk.checkpoint;
  }

  /** `node` restarts in `term` with a log of entries of these terms. */
  beginWith(node: ClusterNode, terms: readonly number[], term: number): void {
    this.crash(node, 0);
    node.disk.log.entries = logOf(terms);
    node.disk.hardState = { term: term as Term, votedFor: null };
    this.restart(node);
  }

  /** Time jumps to the first deadline of a running node, which gets a deadline event. */
  passTime(node: ClusterNode): void {
    if (!node.isUp || node.raft.deadline > Number.MAX_SAFE_INTEGER / 2) return;
    if (node.raft.deadline > this.now) this.now = node.raft.deadline;
    this.step(node, { kind: "deadline" });
  }

  /** Ends all faults and continues until `isDone`, for at most `turnsMax` steps. */
  settle(isDone: () => boolean, turnsMax = 3000): boolean {
    for (const node of this.nodes) {
      this.restart(node);
      this.thaw(node);
    }
    this.cut([]);
    return this.runUntil(isDone, turnsMax);
  }

  /** Delivers messages and completes writes first, then lets time pass, until `isDone`. */
  runUntil(isDone: () => boolean, turnsMax = 3000): boolean {
    for (let turn = 0; turn < turnsMax; turn++) {
      for (const node of this.nodes) {
        this.take(node);
        while (node.disk.pending.length > 0) this.writeDurably(node);
        this.take(node);
      }
      if (this.mail.length > 0) this.deliverAll();
      else if (this.nodes.some(({ disk }) => disk.pending.length > 0)) continue;
      else if (isDone()) return true;
      else this.passTime(this.nextInTime());
    }
    return false;
  }

  deliverAll(): void {
    for (let left = this.mail.length; left > 0; left--) this.deliver(0);
  }

  /** The node with the earliest deadline. */
  nextInTime(nodes: readonly ClusterNode[] = this.nodes): ClusterNode {
    const up = nodes.filter(({ isUp }) => isUp);
    const among = up.length > 0 ? up : nodes;
    return among.reduce((a, b) => (a.raft.deadline <= b.raft.deadline ? a : b));
  }

  /** One leader, a membership that is not joint, equal logs, and no unanswered request. */
  hasConverged(): boolean {
    const leader = this.leader();
    if (leader === null) return false;
    const last = leader.raft.lastIndex;
    const { membership, isVoter } = leader.raft.status();
    const members = membership.members.map((member) => this.node(member.id));
    return (
      isVoter &&
      membership.outgoing.length === 0 &&
      this.#open.size + this.#transfers.size + this.#reads.size === 0 &&
      members.every(({ raft }) => raft.lastIndex === last && raft.commitIndex === last) &&
      members.every(({ disk }) => disk.hardState.loss === undefined && disk.isCopy !== true)
    );
  }

  describe(): string {
    const open = [...this.#open.keys(), ...this.#transfers.keys(), ...this.#reads.keys()];
    const nodes = this.nodes.map(({ raft, isUp }) => {
      const { membership } = raft.status();
      const down = isUp ? "" : "; it is down";
      return `${describeServer(raft.status())}; it uses ${describeMembership(membership)}${down}`;
    });
    const unanswered =
      open.length === 0 ? [] : [`these requests have no answer: #${open.join(", #")}`];
    return [...nodes, ...unanswered].join("\n");
  }

  #add(name: MemberId, log: HostLog, founding: Membership | null = null): void {
    const hardState = { term: (founding === null ? 0 : 1) as Term, votedFor: null };
    if (founding !== null) log.entries.push(bootstrapEntry(founding));
    const disk = { hardState, log, checkpoint: 0, pending: [] };
    this.nodes.push(new ClusterNode(name, this.#start(name, disk, 1), disk));
  }

  #start(
    name: MemberId,
    { hardState, log, checkpoint, isCopy = false }: Disk,
    starts: number,
  ): Raft {
    const prng = new Prng(`${name}/${starts}`);
    const restored = { hardState, isCopy, ...log.restored(checkpoint) };
    return new this.#machine(optionsOf(name, { ...this.#options, prng }), restored, this.now);
  }

  #ask(node: ClusterNode, open: Map<number, MemberId>): number {
    const asked = ++this.#ids;
    if (node.isUp) open.set(asked, node.name);
    return asked;
  }

  #answer(node: ClusterNode, { verdicts, reads, transfers }: RaftOutput): void {
    for (const verdict of verdicts) {
      const { proposalId } = verdict;
      this.oracle.demand(
        this.#open.get(proposalId) === node.name,
        `proposal #${proposalId} gets one verdict`,
      );
      this.#open.delete(proposalId);
      if (verdict.kind === "refused") this.oracle.refused(proposalId);
      if (verdict.kind === "unknown") this.seen.unknown += 1;
      if (verdict.kind !== "committed") continue;
      const entry = this.committed[verdict.index - 1];
      const isRight = entry?.term === verdict.term && entry.offset === verdict.offset;
      const isIt = entry?.kind === "membership" || entry?.bodyCrc === proposalId;
      this.oracle.demand(isRight && isIt, `#${proposalId} is committed where its verdict says`);
      if (entry?.control?.kind !== "membership") continue;
      const isFinal = entry.control.membership.outgoing.length === 0;
      this.oracle.demand(isFinal, `#${proposalId} is answered with the final membership`);
    }
    for (const { readId, ...read } of reads) {
      const asked = this.#reads.get(readId);
      this.oracle.demand(asked?.node === node.name, `read #${readId} gets one answer`);
      this.#reads.delete(readId);
      if (read.kind === "refused") continue;
      this.seen.reads += 1;
      const isFresh = read.readIndex >= (asked?.atLeast ?? 0);
      this.oracle.demand(isFresh, `read ${readId} sees all that was committed before it`);
    }
    for (const { transferId, ...transfer } of transfers) {
      const isAsked = this.#transfers.get(transferId) === node.name;
      this.oracle.demand(isAsked, `transfer #${transferId} gets one verdict`);
      this.#transfers.delete(transferId);
      const asked = this.#askedTransfers.get(transferId);
      if (asked !== undefined) this.oracle.checkTransfer({ transferId, ...transfer }, asked);
      if (transfer.kind === "completed") this.seen.transfers += 1;
      else if (transfer.why === "cannot-lead") {
        const isDeclined = (this.#declinedAfter.get(node.name) ?? 0) >= transferId;
        this.oracle.demand(isDeclined, `the successor declined transfer ${transferId}`);
      }
    }
  }

  #durableCommit(node: ClusterNode): number {
    return Math.min(node.commitIndex, node.raft.status().durableIndex);
  }

  #write(node: ClusterNode, write: LogWrite): void {
    if (write.install !== undefined) {
      this.oracle.checkInstall(node, write.install);
      this.seen.installs += 1;
    }
    if (write.truncateFrom !== null) this.seen.truncations += 1;
    this.oracle.demand(node.cached.perform(write), "writes leave no gap");
    for (const entry of write.entries) {
      this.oracle.checkMatching(entry);
      if (entry.control?.kind !== "membership") continue;
      this.seen.memberships += 1;
      if (entry.control.membership.outgoing.length > 0) this.seen.joint += 1;
    }
    this.oracle.checkMembershipInForce(node);
    node.disk.pending.push(write);
  }

  #send(node: ClusterNode, send: Send): void {
    const { name: from, cached } = node;
    const { to } = send;
    if (send.kind === "snapshot") {
      const snapshot: Snapshot = cached.snapshotAt(cached.start.index);
      const { term, round } = send;
      this.oracle.demand(snapshot.at.index >= send.at, "the base checkpoint is there");
      this.mail.push({
        from,
        to,
        load: { kind: "snapshot-received", from, term, round, snapshot },
      });
      return;
    }
    const message = send.kind === "message" ? send.message : this.#withEntries(node, send);
    this.oracle.checkPromise(node, to, message);
    if (message.kind === "append-reply") this.#messageOracle.replySent(from, to, message);
    if (!this.nodes.some(({ name }) => name === to)) return;
    const mail = { from, to, load: message };
    this.mail.push(mail);
    this.#copies.push(mail);
  }

  #withEntries(node: ClusterNode, send: Extract<Send, { kind: "entries" }>): RaftMessage {
    const { kind: _, to: __, isPipelined: ___, lastIndex, bytesMax, ...rest } = send;
    this.oracle.demand(rest.term === node.raft.term, "entries leave in the term that is led");
    const entries: Entry[] = [];
    let bytes = 0;
    for (const entry of node.cached.between(send.prevIndex, lastIndex)) {
      bytes += entry.frame.length;
      if (entries.length > 0 && bytes > bytesMax) break;
      entries.push(entry);
    }
    const isThere = entries[0]?.index === send.prevIndex + 1;
    this.oracle.demand(
      isThere,
      `the log has what is sent: ${describeMessage({ ...rest, kind: "append-request", entries })}`,
    );
    return { kind: "append-request", ...rest, entries };
  }
}
