// One node as a pure machine. It joins the log, Raft, the state, peers and clients: each turn takes
// events and the time, and gives one output. The parts decide; this file only says in which order
// they are called.
//
//   peers  --link-frame-->  Links  --received-->  Raft  --write-->  Log  --operations-->  disk
//   clients --request-->  State.admit --proposed--^   ^--persisted--+   <--disk-done--
//
// Production and simulation build it with createNode (create-node.ts).

import { assert, unreachable } from "../base/assert.ts";
import type { NodeStatus } from "../base/client-requests.ts";
import { nameOf } from "../base/cluster-members.ts";
import { hexOf } from "../base/encoding/bytes.ts";
import type { EntryHead, EntryKind, LogPoint } from "../base/entry.ts";
import type { Fault } from "../base/faults.ts";
import type { Founding } from "../base/founding.ts";
import {
  earlier,
  type Instant,
  type MemberId,
  NEVER,
  NO_TERM,
  type NodeId,
  type OpId,
  type Term,
} from "../base/ids.ts";
import type { Machine } from "../base/machine.ts";
import type { Prng } from "../base/prng.ts";
import type { LogOpened, LogOutput, LogStatus } from "../log/protocol.ts";
import type { CrashPoints } from "../ports/crash-points.ts";
import type { Packing } from "../ports/packing.ts";
import type { RaftEvent, RaftMessage, RaftOutput, RaftStatus, Send } from "../raft/protocol.ts";
import type { Raft } from "../raft/raft.ts";
import { State } from "../state/state.ts";
import type { StateMachine } from "../state/state-machine.ts";
import { CrashPointWatch } from "./crash-point-watch.ts";
import { Cleaning } from "./duties/cleaning.ts";
import { Clocks } from "./duties/clocks.ts";
import { Background } from "./duties/duties.ts";
import { LogClock } from "./duties/log-clock.ts";
import { Retaining } from "./duties/retention.ts";
import { assertNothingWaits, assertPartsAgree } from "./invariants.ts";
import { Administration } from "./membership/administration.ts";
import { AdmissionWatch } from "./membership/admission-watch.ts";
import { Founders } from "./membership/bootstrap.ts";
import { CopiedLog } from "./membership/copied-log.ts";
import { lostVoters } from "./membership/members.ts";
import type { NodeMemory } from "./memory.ts";
import {
  describeDivergence,
  describeLoss,
  describeLostMajority,
  describeMissing,
  describeRefusal,
  failedDisk,
  MACHINE_LOST,
  nodeStatus,
  notLeader,
  notServing,
  type Phase,
  RECOVERING,
  stopReasonOf,
} from "./node-status.ts";
import { OutputDraft } from "./output.ts";
import { AppendSender } from "./peers/append-sender.ts";
import { type ClusterInfo, describeClusterInfo } from "./peers/cluster-info.ts";
import { Links } from "./peers/links.ts";
import { Snapshots } from "./peers/snapshots.ts";
import { PART_BYTES_MAX, type SnapshotMessage } from "./peers/wire/snapshot-wire.ts";
import type { Claim, PeerPayload } from "./peers/wire/wire.ts";
import type { NodeEvent, NodeOptions, NodeOutput, Stopped, StopReason } from "./protocol.ts";
import { LogProtection } from "./repair/log-protection.ts";
import { Applier, type MachineFailed } from "./replica/applier.ts";
import { type EncodedState, type RaftListener, Replica } from "./replica.ts";
import { Appends } from "./requests/appends.ts";
import { Backups, DISK_FULL, ENTRY_REPAIRED, LOG_REPLACED } from "./requests/backups.ts";
import { hasCompactedEntry } from "./requests/compacted-entries.ts";
import { ConsumerGroups } from "./requests/consumer-groups.ts";
import { Fetches } from "./requests/fetches.ts";
import { Reads } from "./requests/reads.ts";
import { Requests, type Standing } from "./requests/requests.ts";
import { type TopicMetrics, topicMetrics } from "./topic-metrics.ts";

/** The refusal of a log from a release that had its members only in its settings. */
const NO_MEMBERSHIP =
  "the log names no members: it was written by a build before memberships were part of it, and " +
  "this one cannot tell whose votes counted; read it with the build that wrote it";

/** Accepted links: two for each member, and as many again while links are replaced. */
const LINKS_ACCEPTED_MAX = 256;
/** Nodes that are not members and are dialed because they said hello. */
const UNKNOWN_DIALERS_MAX = 16;

export class Node implements Machine<NodeEvent, NodeOutput>, RaftListener, Standing {
  readonly #options: NodeOptions;
  /** Distinguishes this process from earlier ones with the same directory. */
  readonly #start: number;
  readonly #replica: Replica;
  readonly #appends: Appends;
  readonly #fetches: Fetches;
  readonly #applier: Applier | null;
  readonly #crashPoints: CrashPointWatch | null;
  readonly #reads: Reads;
  readonly #backups: Backups;
  readonly #admin: Administration;
  readonly #groups: ConsumerGroups;
  readonly #cleaning: Cleaning;
  readonly #protection: LogProtection;
  readonly #clocks: Clocks;
  readonly #logClock: LogClock;
  readonly #retaining: Retaining;
  readonly #requests: Requests;
  readonly #founders: Founders;
  readonly #copiedLog: CopiedLog;
  readonly #admission: AdmissionWatch;
  /** Links and snapshots are added when the node starts to serve. */
  readonly #background: Background;
  #phase: Phase = "new";
  #links: Links | null = null;
  #appendSender: AppendSender | null = null;
  #snapshots: Snapshots | null = null;
  #isOpened = false;
  #now = 0 as Instant;
  readonly #output = new OutputDraft();
  /** The term in which this node led when Raft's output was last taken. */
  #ledTerm: Term | null = null;
  #lastLeader: MemberId | null = null;
  #poison: Fault | null = null;
  #damage: string | null = null;
  /** The log has lost entries, and its peers are sending them again. */
  #isRecovering = false;
  /** The cluster that this node last named to its peers as its own. */
  #founding: Founding | null = null;
  #hadLog = false;
  /** The member that sent the last message while this node belonged to no cluster. */
  #lastSender: { readonly from: MemberId; readonly founding: Founding } | null = null;
  /** Why the other members are believed to have lost records that this node still has. */
  #lost: string | null = null;
  #linksSeen = -1;
  /** How the node ends once its log is closed, when it stops by itself. */
  #ending: Stopped | null = null;

  /**
   * `machine` gets every committed entry with records; null without a user's state machine. Without
   * `packing`, compressed records are not compacted.
   */
  constructor(
    options: NodeOptions,
    prng: Prng,
    machine: StateMachine | null = null,
    crashPoints: CrashPoints | null = null,
    packing: Packing | null = null,
  ) {
    this.#crashPoints = crashPoints === null ? null : new CrashPointWatch(crashPoints);
    const failed: MachineFailed = (method, error) => this.#machineFailed(method, error);
    this.#applier = machine === null ? null : new Applier(machine, failed, options.logSizes);
    this.#options = options;
    const instanceId = hexOf(prng.fork("node.instance").bytes(16));
    this.#start = prng.fork("node.start").below(65_535) + 1;
    const notLeader = () => this.notLeader();
    this.#replica = new Replica(options, prng, instanceId, this, machine !== null);
    this.#clocks = new Clocks(options);
    this.#fetches = new Fetches(this.#replica, this.#output, options.requestsWaitingMax);
    this.#reads = new Reads(this.#replica, this.#output, notLeader);
    this.#founders = new Founders(options, this.#replica, this.#output, this.#clocks, prng);
    this.#backups = new Backups(this.#replica, this.#output, options.backupPatience);
    this.#admin = new Administration(
      options,
      this.#replica,
      this.#founders,
      this.#output,
      notLeader,
    );
    const notice = this.#output.notice.bind(this.#output);
    this.#cleaning = new Cleaning(
      this.#replica,
      notice,
      packing,
      options.cleanAfter,
      options.logSizes,
    );
    this.#groups = new ConsumerGroups(this.#replica, this.#output, this, this.#clocks);
    this.#protection = new LogProtection(options, this.#replica, this.#output);
    const { protection, clocks } = { protection: this.#protection, clocks: this.#clocks };
    this.#appends = new Appends(options, this.#replica, protection, clocks, this.#output);
    this.#retaining = new Retaining(options, this.#replica, this.#clocks, notice);
    this.#logClock = new LogClock(this.#replica, this.#clocks, notice);
    this.#copiedLog = new CopiedLog(options.isCopy === true, this.#replica, this.#output);
    this.#admission = new AdmissionWatch(options, this.#replica, this.#output);
    this.#requests = this.#makeRequests();
    const timed = [this.#retaining, this.#logClock, this.#groups, this.#cleaning];
    const own = [this.#reads, this.#backups, this.#protection, this.#admin, ...timed];
    this.#background = new Background([...own, this.#founders, this.#copiedLog, this.#admission]);
  }

  #makeRequests(): Requests {
    const parts = { replica: this.#replica, appends: this.#appends, fetches: this.#fetches };
    const rest = {
      reads: this.#reads,
      admin: this.#admin,
      output: this.#output,
      groups: this.#groups,
    };
    return new Requests({ ...parts, ...rest, backups: this.#backups, standing: this });
  }

  get deadline(): Instant {
    if (this.#phase !== "serving") return NEVER;
    const deadline = earlier(this.#background.deadline, this.#replica.deadline);
    return this.#applier === null ? deadline : earlier(deadline, this.#applier.deadline);
  }

  step(now: Instant, event: NodeEvent): void {
    assert(now >= this.#now, "time does not go back", now, this.#now);
    this.#now = now;
    if (!isOfRecords(event)) this.#background.wake();
    switch (event.kind) {
      case "start":
        assert(this.#phase === "new", "a node starts once");
        this.#phase = "opening";
        this.#replica.stepLog(now, { kind: "open" });
        return;
      case "disk-done":
        this.#replica.stepLog(now, event);
        return;
      case "link-opened":
        this.#linkOpened(now, event);
        return;
      case "link-frame":
        this.#frameReceived(now, event);
        return;
      case "link-closed":
        this.#linkClosed(now, event);
        return;
      case "request":
        this.#requests.request(now, event.request);
        return;
      case "founders":
        if (this.#links !== null) this.#founders.setFounders(now, event.members, this.#links);
        return;
      case "addresses":
        this.#links?.setHints(now, event.members);
        return;
      case "peer-failed":
        this.#peerFailed(event.name);
        return;
      case "backup":
        this.#founders.setBackup(now, event, this.#links);
        return;
      case "stop":
        this.#stop();
        return;
      case "deadline":
        if (this.#phase !== "serving") return;
        this.#background.alarm(now);
        this.#replica.alarm(now);
        this.#applier?.alarm(now);
        return;
      case "wall":
        this.#clocks.ownReported(now, event.wall, this.#replica.state.membership);
        return;
      case "beat":
        if (this.#phase === "serving") this.#replica.consult(now, event);
        return;
      default:
        unreachable(event);
    }
  }

  /**
   * Whether any of these successful disk operations needs a turn now. If not, the result can be
   * delivered with the next event.
   */
  isAwaited(succeeded: readonly OpId[]): boolean {
    return this.#replica.log.isAwaited(succeeded);
  }

  takeOutput(): NodeOutput | null {
    this.#settle();
    return this.#output.take();
  }

  /**
   * For the simulator, after a turn: fails if a part of the node was not called in a turn that
   * concerned it (duties.ts), or keeps an outdated value.
   */
  checkTurn(): void {
    const memory = this.memory();
    if (memory !== null) {
      assertPartsAgree(memory);
      if (this.#replica.log.waitingSince === NEVER)
        assertNothingWaits(memory, this.#replica.room === "full");
      this.#appends.check();
      this.#replica.raft?.check();
      this.#links?.check(this.#now);
    }
    const { deadline } = this;
    // A part that is due is called in the next turn.
    if (this.#background.isAwake || deadline <= this.#now) return;
    this.#background.wake();
    assert(this.deadline === deadline, "the deadline is known", this.deadline, deadline);
    const { committed } = this.#replica.state;
    this.#reads.committed(committed.index, committed.endOffset);
    const output = this.takeOutput();
    assert(output === null, "a turn calls every part that it concerns", JSON.stringify(output));
  }

  status(now: Instant): NodeStatus {
    const parts = {
      options: this.#options,
      start: this.#start,
      phase: this.#phase,
      replica: this.#replica,
      links: this.#links,
      protection: this.#protection,
      damage:
        this.#damage ?? (this.#isRecovering ? RECOVERING : this.#protection.trouble) ?? this.#lost,
    };
    return nodeStatus(parts, now);
  }

  raftStatus(): RaftStatus | null {
    return this.#replica.raft?.status() ?? null;
  }

  logStatus(): LogStatus {
    return this.#replica.logStatus();
  }

  /** Null unless the node serves. */
  memory(): NodeMemory | null {
    const own = this.#phase === "serving" ? this.#replica.memory() : null;
    if (own === null) return null;
    const appliedIndex = this.#applier?.appliedIndex ?? null;
    const readsAgain = this.#applier?.isWaiting === true;
    return { appliedIndex, readsAgain, isBackingUp: this.#backups.awaitsEntries, ...own };
  }

  topicMetrics(): TopicMetrics {
    return topicMetrics(this.#replica.state);
  }

  /** Null until the log is open. */
  committedState(): EncodedState | null {
    return this.#isOpened ? this.#replica.committedState() : null;
  }

  /** Null until the log is open. */
  latestState(): EncodedState | null {
    return this.#isOpened ? this.#replica.latestState() : null;
  }

  // ---- peers ----

  #linkOpened(now: Instant, event: Extract<NodeEvent, { kind: "link-opened" }>): void {
    const { link } = event;
    if (this.#phase === "serving" && this.#links !== null) {
      this.#links.opened(now, link, event.dialed, event.identity, event.remote);
      return;
    }
    // Without a close the dialer would wait until its hello times out.
    const closes = [{ link, why: "not serving" }];
    this.#output.links({ dials: [], sends: [], closes, notices: [] });
  }

  #frameReceived(now: Instant, event: Extract<NodeEvent, { kind: "link-frame" }>): void {
    if (this.#phase !== "serving" || this.#links === null) return;
    const received = this.#links.frame(now, event.link, event.frame);
    if (received === null || !isReplication(received.payload)) this.#background.wake();
    if (received === null) return;
    const { from, payload } = received;
    if (this.#replica.founding === null) {
      if (this.#isRivalOfLeader(from)) return;
      this.#rememberCluster(from);
    }
    if (hasCompactedEntry(payload)) this.#reads.refuseBackups();
    if (payload.kind === "raft") {
      // A refusal has no room for a clock, and must not count as the answer of an older release.
      if (payload.message.kind === "append-reply" && payload.message.conflict === null) {
        const { membership } = this.#replica.state;
        const { wallMs } = payload.message;
        const hasChanged = this.#clocks.peerReported(now, from, wallMs, membership);
        if (hasChanged) this.#background.wake();
      }
      if (this.#replica.founding !== null) {
        this.#consult(from, { kind: "received", from, message: payload.message });
      } else this.#consultWithoutCluster(from, payload.message);
    } else if (payload.kind === "digest")
      this.#protection.digestReceived(now, from, payload.message);
    else if (payload.kind === "frame") {
      const fault = this.#protection.frameReceived(now, from, payload.message);
      if (fault !== null) this.#links.dropped(now, from, fault);
      else if (payload.message.kind === "frame-reply") this.#cleaning.refilled(now);
      if (hasCompactedEntry(payload)) this.#backups.giveUp(ENTRY_REPAIRED);
    } else if (payload.kind === "refill") {
      this.#protection.entriesReceived(now, from, payload.message);
    } else if (payload.kind === "compacted") this.#cleaning.received(from, payload.message);
    else this.#snapshotReceived(from, payload.message);
  }

  /**
   * This node belongs to no cluster yet, and the leader of one already speaks to it. Messages of
   * another cluster are dropped until that leader has been silent for an election timeout: their
   * entries could arrive before the snapshot of its own cluster.
   */
  #isRivalOfLeader(from: MemberId): boolean {
    const leader = this.#replica.raft?.leader ?? null;
    if (leader === null || leader === from) return false;
    const [ours, theirs] = [leader, from].map((member) => this.#links?.foundingOf(member)?.id);
    return ours !== undefined && theirs !== undefined && ours !== theirs;
  }

  /** The link may be gone before the entries that came over it are written. */
  #rememberCluster(from: MemberId): void {
    const founding = this.#links?.foundingOf(from) ?? null;
    if (founding !== null) this.#lastSender = { from, founding };
  }

  /**
   * Leaders of two clusters may both speak to a node that belongs to none. Its cluster is decided
   * by the first entries that it takes, before the next message is processed: entries of two
   * clusters can have the same index and term.
   */
  #consultWithoutCluster(from: MemberId, message: RaftMessage): void {
    const toLoad = this.#founders.clusterToLoad(this.#links?.foundingOf(from) ?? null, message);
    if (toLoad !== null) {
      const why = "a cluster admits this empty node, and there is a backup of its log";
      this.#ending ??= { kind: "loads-backup", founding: toLoad, why };
      return;
    }
    this.#consult(from, { kind: "received", from, message });
    this.#replica.performRaft();
    this.#belong();
  }

  /** Raft drops messages that no correct peer sends; the link counts them. */
  #consult(from: MemberId, event: RaftEvent): void {
    const raft = this.#replica.raft;
    const before = raft?.dropped;
    this.#replica.consult(this.#now, event);
    if (raft === null || raft.dropped === before) return;
    this.#background.wake();
    this.#links?.dropped(this.#now, from, raft.lastDropped ?? "for no reason");
    if (!raft.hasDiverged || this.#ending !== null) return;
    const why = describeDivergence(nameOf(from));
    this.#output.notice("error", "log-diverged", { leader: nameOf(from), term: raft.term, why });
    this.#ending = { kind: "failed", reason: "log-diverged", why };
  }

  #snapshotReceived(from: MemberId, message: SnapshotMessage): void {
    const event =
      message.kind === "snapshot-reply"
        ? this.#snapshots?.replied(this.#now, from, message)
        : this.#snapshots?.partReceived(this.#now, from, message, {
            commitIndex: this.#replica.state.committed.index,
            membership: this.#replica.state.committedMembership,
            term: this.#replica.raft?.term ?? NO_TERM,
            leader: this.#replica.raft?.leader ?? null,
          });
    if (event != null) this.#consult(from, event);
  }

  #linkClosed(now: Instant, event: Extract<NodeEvent, { kind: "link-closed" }>): void {
    const peer = this.#links?.closed(now, event.link, event.why) ?? null;
    if (peer !== null && this.#phase === "serving") {
      this.#replica.consult(this.#now, { kind: "peer-unreachable", peer });
    }
  }

  // ---- clients ----

  notServing(): Fault | null {
    if (this.#phase !== "serving") return notServing(this.#phase, this.#poison);
    return this.#clusterConflict();
  }

  /**
   * Another cluster lists this node as a member, and would not have the records that are
   * acknowledged here.
   */
  #clusterConflict(): Fault | null {
    // PERF: asked for each append.
    if (this.#links === null || this.#links.claimant === null) return null;
    const conflict = this.#founders.clusterConflict(this.#now, this.#links);
    if (conflict === null || !this.#founders.isDisputed(conflict)) return null;
    return { code: "not-serving", state: "founded-twice" };
  }

  notReading(): Fault | null {
    if (!this.#isOpened) return { code: "not-serving", state: "opening" };
    const stops = this.#phase === "stopping" || this.#phase === "stopped";
    return stops ? { code: "not-serving", state: "stopping" } : this.#clusterConflict();
  }

  notLeader(): Fault {
    return notLeader(this.#replica, this.#links);
  }

  withoutTopics(): readonly NodeId[] {
    const { self, state } = this.#replica;
    const others = state.membership.members.filter(({ id }) => id !== self);
    return others.filter(({ id }) => !this.#links?.knowsTopics(id)).map(({ id }) => nameOf(id));
  }

  // ---- outputs of one part become events of another, until none is left ----

  #settle(): void {
    this.#requests.followReaders(this.#now);
    for (;;) {
      if (this.#ending !== null) this.#stop();
      const { isAwake } = this.#background;
      if (isAwake) this.#advanceBackground();
      if (this.#applier !== null) this.#apply(this.#applier);
      const hasOutput = this.#replica.performRaft();
      // A leader that resigns because it cannot reach a majority has no other output.
      if (this.#replica.raft !== null) this.#noticeLeadership(this.#replica.raft);
      const logOutput = this.#replica.log.takeOutput();
      if (logOutput !== null) this.#performLog(logOutput);
      // Parts that were woken meanwhile are called before the turn ends.
      else if (!hasOutput && isAwake === this.#background.isAwake) break;
    }
    if (this.#background.isAwake) this.#endBackground();
    const links = this.#links?.takeOutput() ?? null;
    if (links !== null) this.#output.links(links);
  }

  /** The order of these calls decides the order of what they put out. */
  #advanceBackground(): void {
    this.#belong();
    for (const id of this.#reads.takeConfirmed()) this.#backups.begin(this.#now, id);
    if (this.#links !== null) this.#founders.maybeFound(this.#now, this.#links);
    this.#settleConflict();
    this.#forgetLostMajority();
    this.#watchMajority();
    this.#protection.advance(this.#now);
    this.#retaining.advance(this.#now);
    this.#logClock.advance(this.#now);
    if (this.#links !== null) this.#admin.advance(this.#now, this.#links);
    this.#groups.advance(this.#now);
    if (this.#links !== null) this.#copiedLog.advance(this.#now, this.#links);
  }

  #endBackground(): void {
    if (this.#links === null) return;
    this.#protection.speak(this.#links);
    this.#admission.advance(this.#now, this.#links);
    // Whether this node gives up its cluster for another one depends on its records.
    const conflict = this.#founders.clusterConflict(this.#now, this.#links);
    if (this.#phase === "serving" && conflict === null) this.#background.rest();
  }

  beforeOutput(raft: Raft, output: RaftOutput): void {
    this.#crashPoints?.performing(raft, output, this.#replica.state.committed.index);
    this.#noticeLeadership(raft);
  }

  afterOutput(raft: Raft, output: RaftOutput, hasCommitted: boolean): void {
    if (hasCommitted && raft.role === "leader") this.#appends.committed(output.commitIndex);
    if (hasCommitted) this.#fetches.advanced(this.#now);
    if (hasCommitted && this.#background.isAwake) this.#cleaning.committed(this.#now);
    this.#replica.settleVerdicts(this.#now, output);
    if (this.#isRecovering && !raft.isMending) {
      this.#isRecovering = false;
      this.#output.notice("info", "log-mended", { lastIndex: raft.lastIndex });
    }
    if (this.#background.isAwake) {
      const { index, endOffset } = this.#replica.state.committed;
      this.#reads.committed(index, endOffset);
    }
    if (output.membership !== null) {
      this.#clocks.votersChanged(this.#now, this.#replica.state.membership);
      this.#dialMembers();
    }
    for (const send of output.sends) this.#performSend(send);
  }

  #dialMembers(): void {
    this.#background.wake();
    if (this.#links !== null) this.#admin.dialMembers(this.#now, this.#links);
  }

  #performSend(send: Send): void {
    if (send.kind === "snapshot") {
      this.#background.wake();
      this.#snapshots?.begin(this.#now, send);
    } else this.#appendSender?.send(this.#now, send, this.#clocks.own(this.#now));
  }

  #noticeLeadership(raft: Raft): void {
    const ledTerm = raft.role === "leader" ? raft.term : null;
    if (this.#ledTerm !== ledTerm) {
      // Another leader may have replaced these entries. Their clients are answered before any
      // commit of the new term is looked at.
      if (this.#ledTerm !== null) this.#appends.leadershipLost();
      this.#ledTerm = ledTerm;
      this.#background.wake();
      this.#snapshots?.keepTerm(ledTerm);
      if (ledTerm !== null) this.#output.notice("info", "became-leader", { term: ledTerm });
    }
    if (this.#lastLeader !== raft.leader) {
      this.#lastLeader = raft.leader;
      this.#background.wake();
      this.#output.notice("info", "leader-changed", { leader: raft.leader, term: raft.term });
    }
  }

  #performLog(output: LogOutput): void {
    this.#output.operations(output.operations);
    if (!output.isRoutine) this.#background.wake();
    if (!this.#background.isAwake) {
      if (output.persisted !== null) this.#replica.persisted(this.#now, output.persisted);
      for (const read of output.reads) this.#replica.settleRead(this.#now, read);
      return;
    }
    if (output.opened !== null) this.#becomeServing(output.opened);
    if (output.refused !== null) {
      this.#damage = describeRefusal(output.refused);
      this.#stopWith("log-refused", stopReasonOf(output.refused), this.#damage);
    }
    if (output.rolled !== null) {
      this.#replica.rolled();
      this.#retaining.rolled(this.#now);
      this.#cleaning.sealed(this.#now, output.rolled.index);
      this.#crashPoints?.reached("segment-roll");
    }
    if (output.trimmed !== null) this.#replica.trimmed(this.#now, output.trimmed.base);
    if (output.hardStateOf !== null)
      this.#replica.hardStatePersisted(this.#now, output.hardStateOf);
    if (output.persisted !== null) this.#replica.persisted(this.#now, output.persisted);
    this.#protection.afterLogOutput(this.#now, output);
    if (output.refilled !== null) this.#cleaning.refilled(this.#now);
    if (output.room === "full") this.#backups.giveUp(DISK_FULL);
    for (const read of output.bases) this.#replica.settleRead(this.#now, read);
    for (const received of output.received) {
      const event = this.#snapshots?.baseReceived(this.#now, received) ?? null;
      if (event?.kind === "snapshot-received") this.#consult(event.from, event);
    }
    for (const read of output.reads) this.#replica.settleRead(this.#now, read);
    for (const excess of output.excess) this.#retaining.excessFound(this.#now, excess);
    if (output.poisoned !== null) this.#becomePoisoned(output.poisoned);
    if (output.closed) this.#becomeStopped(this.#ending ?? { kind: "clean" });
  }

  /** Tells peers at once when this node's log belongs to another cluster than before. */
  #belong(): void {
    const { founding, hasLog } = this.#replica;
    if (founding === this.#founding && hasLog === this.#hadLog) return;
    // A snapshot is on its way through Raft: its cluster is known once it is installed.
    if (founding === null && this.#replica.hasPendingEvents) return;
    this.#founding = founding;
    this.#hadLog = hasLog;
    this.#links?.belongs(this.#now);
  }

  foundingOf(leader: MemberId): Founding | null {
    const received = this.#lastSender;
    return received?.from === leader
      ? received.founding
      : (this.#links?.foundingOf(leader) ?? null);
  }

  entryCommitted(head: EntryHead, before: LogPoint): void {
    if (head.kind === "topic-records") return;
    this.#background.wake();
    this.#protection.committed(head);
    this.#admin.committed(head);
    if (head.kind === "clock") this.#logClock.committed(head, before);
  }

  /** Reads what the user's state machine has not applied yet, one read at a time. */
  #apply(applier: Applier): void {
    if (this.#phase !== "serving") return;
    this.#replica.maybeWriteCheckpoint();
    // A checkpoint holds the state and the user's state machine as of the same entry.
    const awaits = this.#replica.checkpointAwaits;
    if (awaits === applier.appliedIndex) {
      const saved = applier.save();
      if (saved === null) return;
      this.#replica.finishCheckpoint(saved);
    }
    const place = applier.nextRead(this.#replica.applyUpTo());
    if (place === null) return;
    this.#replica.read(this.#now, place, (read, now) => {
      const { isWaiting } = applier;
      applier.apply(read, now);
      if (applier.isWaiting === isWaiting) return;
      const index = applier.appliedIndex + 1;
      if (isWaiting) this.#output.notice("info", "machine-goes-on", {});
      else if (read.kind === "failed")
        this.#output.notice("warn", "machine-waits", { index, why: read.fault.code });
    });
  }

  checkpointTaken(): void {
    this.#background.wake();
    this.#cleaning.checkpointTaken(this.#now);
    this.#crashPoints?.reached("checkpoint");
  }

  stateReplaced(state: State): void {
    this.#background.wake();
    this.#protection.replaced();
    this.#backups.giveUp(LOG_REPLACED);
    const { index } = state.committed;
    if (this.#applier?.maybeRestore(index, state.takeMachine()) === false) {
      this.#output.notice("error", "machine-left-behind", { index, why: MACHINE_LOST });
      this.#applier.stop();
    }
  }

  // ---- phases ----

  #becomeServing(opened: LogOpened): void {
    this.#isOpened = true;
    if (!this.#replica.maybeRestore(this.#now, opened)) {
      this.#stopWith("log-refused", "unknown-format", NO_MEMBERSHIP);
      return;
    }
    if (this.#applier?.maybeBegin(opened, this.#replica.state.takeMachine()) === false) {
      this.#stopWith("machine-lost", "machine-lost", MACHINE_LOST);
      return;
    }
    // The machine has thrown.
    if (this.#ending !== null) return;
    const wasStopped = this.#phase === "stopping";
    this.#phase = "serving";
    this.#links = this.#makeLinks(opened.identity.instanceId);
    this.#founders.serves(this.#now);
    this.#appendSender = new AppendSender(this.#replica, this.#links, this.#output, (index) => {
      this.#protection.entryLacks(index);
    });
    this.#snapshots = this.#makeSnapshots(this.#links);
    this.#background.addFirst(this.#links, this.#snapshots);
    this.#dialMembers();
    this.#protection.begin(this.#now, this.#links);
    this.#retaining.begin(this.#now);
    this.#cleaning.begin(this.#now, this.#links);
    this.#replica.stepLog(this.#now, { kind: "check-sizes" });
    this.#links.alarm(this.#now);
    const { hardState, lost, missing } = opened;
    if (missing !== null) {
      const facts = { from: missing.index, why: describeMissing(missing) };
      this.#output.notice("error", "log-lacks-start", facts);
    }
    if (lost !== null) {
      const { index: from } = lost;
      this.#output.notice("error", "log-lost-entries", { from, why: describeLoss(lost) });
    } else if (hardState.loss !== undefined) {
      // The start that cut the log may have ended before it could report this.
      const facts = { from: opened.end.index + 1, why: RECOVERING };
      this.#output.notice("error", "log-lost-entries", facts);
    }
    this.#output.notice("info", "log-opened", {
      instance: opened.identity.instanceId,
      lastIndex: opened.end.index,
      endOffset: opened.end.endOffset,
      term: hardState.term,
      cleanStop: opened.cleanStop,
      tornBytes: opened.tornBytes,
    });
    this.#isRecovering = hardState.loss !== undefined;
    // It was asked to stop while it opened. It has reported what it found, and its log is closing.
    if (wasStopped) this.#stop();
  }

  #makeSnapshots(links: Links): Snapshots {
    const { producersMax, snapshotBytesMax, electionTimeoutMax: askAgainAfter } = this.#options;
    const partBytes = this.#options.snapshotPartBytes ?? PART_BYTES_MAX;
    const bounds = { snapshotBytesMax, partBytes, askAgainAfter };
    return new Snapshots(bounds, this.#replica, links, this.#output, ({ at, state }) => {
      return State.restore(producersMax, at, state)?.committedMembership ?? null;
    });
  }

  #peerFailed(name: NodeId): void {
    if (this.#phase !== "serving") return;
    for (const { id: peer } of this.#replica.state.membership.members) {
      const isMeant = nameOf(peer) === name && peer !== this.#replica.self;
      if (isMeant) this.#replica.consult(this.#now, { kind: "peer-unreachable", peer });
    }
  }

  /**
   * This node founded a cluster alone, and is a member of another one. If no client has written to
   * its log, the directory is renamed at once and the node joins the other cluster. Otherwise an
   * operator has to decide.
   */
  #settleConflict(): void {
    const conflict = this.#links && this.#founders.clusterConflict(this.#now, this.#links);
    if (conflict === null || this.#phase !== "serving") return;
    if (!this.#founders.mayGiveUp(conflict)) {
      if (this.#founders.isDisputed(conflict)) this.#founders.reportConflict(conflict);
      return;
    }
    const { ours, theirs } = conflict;
    const why = `this node is a member of another cluster: ${describeClusterInfo(theirs)}`;
    this.#ending = { kind: "superseded", founding: ours.id, why };
    this.#stop();
  }

  #makeLinks(instanceId: string): Links {
    const { name: self, address, redialMin, redialMax } = this.#options;
    const { batchBytesMax: bodyBytesMax } = this.#options;
    const contacts = this.#founders.list;
    const bounds = {
      bodyBytesMax,
      acceptedMax: LINKS_ACCEPTED_MAX,
      unknownDialersMax: UNKNOWN_DIALERS_MAX,
    };
    const awaits = (node: NodeId) => this.#founders.awaits(node);
    const claim = (name: NodeId) => this.#claimTo(name);
    const clusterInfo = () => this.#clusterInfo();
    const who = {
      start: this.#start,
      self,
      clusterInfo,
      claim,
      instanceId,
      address,
      contacts,
      awaits,
    };
    return new Links({ ...who, ...bounds, redialMin, redialMax }, this.#now);
  }

  /** A leader has a majority, so this node knew only earlier members when it reported a loss. */
  #forgetLostMajority(): void {
    const { raft, self } = this.#replica;
    if (this.#lost === null || raft?.leader == null || raft.leader === self) return;
    this.#lost = null;
    this.#linksSeen = -1;
  }

  /** Called when a node starts or stops to answer. */
  #watchMajority(): void {
    if (this.#links === null || this.#links.changes === this.#linksSeen) return;
    const leader = this.#replica.raft?.leader ?? null;
    // A leader has a majority. A node that is still catching up may know only earlier members.
    if (leader !== null && leader !== this.#replica.self) return;
    this.#linksSeen = this.#links.changes;
    const { membership } = this.#replica.state;
    const lost = lostVoters(membership, this.#links.greetings);
    const trouble = lost.length === 0 ? null : describeLostMajority(lost);
    if (trouble !== null && this.#lost === null) {
      this.#output.notice("error", "majority-lost", { voters: lost.join(", "), why: trouble });
    }
    this.#lost = trouble;
  }

  #claimTo(name: NodeId): Claim {
    const { members } = this.#replica.state.membership;
    const member = members.find(({ id }) => nameOf(id) === name);
    // While that member is linked, another node with its name is at a wrong address.
    if (member !== undefined && this.#links?.isUp(member.id) !== true) return "member";
    return this.#admin.wants(name) ? "wanted" : "none";
  }

  #clusterInfo(): ClusterInfo {
    const { clusterId, founding, hasLog, state } = this.#replica;
    const { committed, end } = state;
    return {
      clusterId,
      isClusterIdGiven: this.#options.isClusterIdDerived !== true,
      hasLog,
      founding,
      members: state.membership.members.map(({ id }) => nameOf(id)),
      reach: { commitIndex: committed.index, lastIndex: end.index, lastTerm: end.term },
    };
  }

  #stopWith(what: string, reason: StopReason, why: string): void {
    this.#phase = "refused";
    this.#protection.stop();
    this.#output.notice("error", what, { why });
    this.#output.stopped({ kind: "failed", reason, why });
  }

  /**
   * After a failed write or sync the disk cannot be trusted: the node acknowledges nothing, talks
   * to no peer, and serves only what is committed.
   */
  #becomePoisoned(fault: Fault): void {
    this.#poison = fault;
    this.#phase = this.#phase === "stopping" ? "stopping" : "poisoned";
    this.#output.notice("error", "disk-poisoned", { fault: JSON.stringify(fault) });
    this.#quit(fault);
    if (this.#phase === "stopping") this.#becomeStopped(failedDisk(fault));
  }

  /** The machine misses an entry from here on: the node stops at the end of this step. */
  #machineFailed(method: string, error: unknown): void {
    const what = error instanceof Error ? error.message : String(error);
    const why = `the state machine failed in ${method}: ${what}`;
    this.#output.notice("error", "machine-failed", { why });
    this.#ending ??= { kind: "failed", reason: "machine-failed", why, thrown: error };
  }

  #stop(): void {
    if (["stopping", "stopped", "refused"].includes(this.#phase)) return;
    this.#phase = "stopping";
    const fault: Fault = { code: "not-serving", state: "stopping" };
    this.#quit(fault);
    this.#fetches.refuseAll(fault);
    const commitIndex = this.#replica.state.committed.index;
    if (this.#poison === null) this.#replica.stepLog(this.#now, { kind: "close", commitIndex });
    else this.#becomeStopped(failedDisk(this.#poison));
  }

  /** From here on the node votes and acknowledges nothing. */
  #quit(fault: Fault): void {
    this.#replica.stop();
    this.#background.wake();
    this.#background.stop(fault);
    this.#ledTerm = null;
    this.#appendSender = null;
    this.#snapshots = null;
    this.#appends.abandon();
  }

  #becomeStopped(how: Stopped): void {
    this.#phase = "stopped";
    this.#fetches.refuseAll({ code: "not-serving", state: "stopped" });
    this.#output.stopped(how);
  }
}

/**
 * Whether an event has to do with records only, as far as it shows. Frames and results of the disk
 * show more when they are processed.
 */
function isOfRecords(event: NodeEvent): boolean {
  if (event.kind !== "request") return event.kind === "disk-done" || event.kind === "link-frame";
  const { request } = event;
  return request.kind === "fetch" || (request.kind === "append" && isRecords(request.draft.kind));
}

function isReplication(payload: PeerPayload): boolean {
  if (payload.kind !== "raft") return false;
  return payload.message.kind === "append-request" || payload.message.kind === "append-reply";
}

function isRecords(kind: EntryKind): boolean {
  return kind === "records" || kind === "topic-records";
}
