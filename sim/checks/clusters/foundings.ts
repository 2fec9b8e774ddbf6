// Knows which log each disk belongs to. Operators can bootstrap a second cluster with the nodes of
// the first, or run two side by side; nothing may pass from one to the other.
// A founding is the start of a log. A new entry belongs to the founding of the node that writes it
// first, and a node without a log joins the founding whose entries it accepts.
// each-log.ts checks each log by itself.

import type { DiskOperation, DiskResult } from "../../../src/core/base/disk.ts";
import type { FrozenBytes } from "../../../src/core/base/encoding/bytes.ts";
import type { Instant, LogIndex, MemberId, NodeId, RequestId } from "../../../src/core/base/ids.ts";
import { type Membership, nameOf } from "../../../src/core/entries/cluster-members.ts";
import type { EntryHead, LogPoint } from "../../../src/core/entries/entry.ts";
import type { Stopped } from "../../../src/core/node/protocol.ts";
import type { Lane } from "../../../src/core/ports/network.ts";
import type { RaftMessage } from "../../../src/core/raft/protocol.ts";
import type { HistoryCall } from "../../clients/history.ts";
import type { ShortAnswer } from "../../cluster/requests.ts";
import type { Computer, FoundingLookup, LogFounding, Stage } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";
import { DiskWatch } from "../disk/disk-watch.ts";
import { ackedOffset, describeCall } from "../history/client-log.ts";
import { printOf } from "../raft/lineage.ts";
import type { Property } from "../violation.ts";

/** What is known about one computer. */
interface NodeState {
  readonly disk: DiskWatch;
  /** Null while its disk has no log. */
  founding: LogFounding | null;
  /** When it joined that founding. */
  since: number;
  /** The founding whose entries it received last. */
  lastReceived: LogFounding | null;
  /** Requests that it answered before its first entry was on its disk. */
  readonly early: RequestId[];
}

/** The longest time from the discovery of an empty node to the entry that adds it. */
const ADMISSION_MICROS = 1_000_000;

export class FoundingTracker extends Checker implements FoundingLookup {
  readonly #states = new Map<Computer, NodeState>();
  readonly #all: LogFounding[] = [];
  /** By the content of an entry that is unique. */
  readonly #entries = new Map<string, LogFounding>();
  /** By index and term, which is all that a snapshot names. */
  readonly #points = new Map<string, Set<LogFounding>>();
  readonly #members = new Map<LogFounding, readonly MemberId[]>();
  readonly #copies = new Set<Computer>();
  /** Nodes that have no log because an operator deleted its files. */
  readonly #withoutFiles = new Set<Computer>();
  /** Nodes that have stopped to give up their log for that of another founding. */
  readonly #givingUp = new Set<Computer>();
  /** Nodes that were restored from a backup of this founding, and have not been checked since. */
  readonly #restored = new Map<Computer, LogFounding>();
  readonly #answered = new Map<RequestId, LogFounding>();
  /** The founding that served each client first. */
  readonly #sessions = new Map<
    string,
    { readonly founding: LogFounding; readonly call: HistoryCall }
  >();

  /**
   * The first founding by one of these computers whose log is still on a disk; null if there is
   * none.
   */
  firstBy(computers: readonly Computer[]): LogFounding | null {
    const own = this.#all.find((founding) => {
      return computers.some(({ name }) => name === founding.founder) && this.isThere(founding);
    });
    return own ?? null;
  }

  /** The founding of the computer's log; null without a log. */
  of(computer: Computer): LogFounding | null {
    return this.#states.get(computer)?.founding ?? null;
  }

  /** The founding of the node that answered the call last; null if no node did. */
  servedBy({ answeredAs }: HistoryCall): LogFounding | null {
    return answeredAs === null ? null : (this.#answered.get(answeredAs) ?? null);
  }

  override attach(stage: Stage): void {
    super.attach(stage);
    for (const node of stage.nodes) {
      const disk = new DiskWatch(node.disk, {
        wrote: (head) => this.wrote(node, head),
        checkpointed: ({ at }, isInstall) => {
          if (isInstall) this.installed(node, at);
        },
      });
      this.#states.set(node, { disk, founding: null, since: 0, lastReceived: null, early: [] });
    }
  }

  /** A member whose segments were all deleted is still that member, and owes their entries. */
  diskTampered(node: Computer): void {
    if (this.#copies.has(node)) return;
    const { disk } = this.#state(node);
    disk.reload();
    if (!disk.hasLog) this.#withoutFiles.add(node);
  }

  diskReplaced(node: Computer): void {
    this.#withoutFiles.delete(node);
    const state = this.#state(node);
    const { founding } = state;
    state.founding = null;
    state.lastReceived = null;
    state.early.length = 0;
    const isOwnWill = this.#givingUp.delete(node);
    if (isOwnWill && founding !== null && !this.isThere(founding))
      this.#checkGivenUp(node, founding);
  }

  /** The node itself will empty its disk, not an operator. */
  nodeStopped(node: Computer, how: Stopped): void {
    if (how.kind === "superseded") this.#givingUp.add(node);
  }

  /** Only an operator may give up a log that contains a client's record. */
  #checkGivenUp({ name }: Computer, founding: LogFounding): void {
    const isIn = (call: HistoryCall) =>
      ackedOffset(call) !== null && this.servedBy(call) === founding;
    const call = this.stage.history.calls.find(isIn);
    if (call === undefined) return;
    const first = `${describeFounding(founding)} has served ${describeCall(call)}`;
    this.#report(
      "lost-write",
      name,
      first,
      `${name}, which has the only disk with this log, removes it`,
    );
  }

  /** A copied disk is not checked here, because other nodes refuse it. */
  diskCopied(node: Computer): void {
    this.#copies.add(node);
    this.#state(node).founding = null;
  }

  /** The old cluster is given up. A new founding begins with the entries of the old one. */
  clusterRestored(node: Computer, nodes: readonly Computer[]): void {
    const before = this.firstBy(nodes);
    if (before !== null) this.#restored.set(node, before);
  }

  /** Whether any disk has this log. */
  isThere(founding: LogFounding): boolean {
    return [...this.#states.values()].some((state) => state.founding === founding);
  }

  frameTaken(node: Computer, from: NodeId, message: RaftMessage | null): void {
    const state = this.#state(node);
    if (state.founding !== null || message?.kind !== "append-request") return;
    const nodes = this.stage.nodes;
    const other = nodes.find(({ name }) => name === from);
    // A node that follows a leader ignores other foundings.
    const leader = node.raft?.leader ?? null;
    const followed = leader === null ? null : nodes.find(({ raft }) => raft?.self === leader);
    const own = followed ? this.of(followed) : null;
    if (other !== undefined && (own === null || own === this.of(other)))
      state.lastReceived = this.of(other);
  }

  nodeCrashed(node: Computer): void {
    if (this.#copies.has(node)) return;
    const before = this.#restored.get(node);
    if (before !== undefined && this.#restored.delete(node)) {
      const heads = headsIn(node.disk);
      const lastIndex = heads.reduce((last, { index }) => Math.max(last, index), 0) as LogIndex;
      // The nodes may have had the logs of several foundings, so the entries say whose this is.
      const known = heads.map((head) => this.#entries.get(keyOf(head)));
      const founding = known.findLast((each) => each !== undefined) ?? before;
      this.#state(node).founding = this.#begin(node, { founding, lastIndex });
    }
    // The crash may have completed the write of the first entries that the node received.
    this.#state(node).disk.reload();
    this.#state(node).lastReceived = null;
    this.#poll(node);
  }

  operationCompleted(node: Computer, operation: DiskOperation, result: DiskResult): void {
    if (this.#copies.has(node)) return;
    const { disk } = this.#state(node);
    if (result.kind === "failed") disk.failed();
    else disk.completed(operation);
    if (operation.kind === "unlink" || operation.kind === "rename") this.#poll(node);
  }

  /** Without a log the node belongs to no founding: it lost its first entry, or gave up its log. */
  #poll(node: Computer): void {
    const state = this.#state(node);
    if (state.disk.hasLog) this.#withoutFiles.delete(node);
    else if (!this.#withoutFiles.has(node)) state.founding = null;
  }

  // ---- what is written ----

  /** An entry was written to the node's disk. */
  wrote(node: Computer, head: EntryHead): void {
    const state = this.#state(node);
    const isOwn = head.kind === "records" || head.control?.kind === "membership";
    const known = isOwn ? this.#entries.get(keyOf(head)) : undefined;
    if (known === undefined) {
      // A new first entry means that the node bootstrapped a cluster.
      const found = () => this.#begin(node, null);
      const others = () => state.lastReceived ?? this.#pointOf(head) ?? found();
      const founding = this.#join(state, head.index === 1 ? found : others);
      if (isOwn) this.#entries.set(keyOf(head), founding);
      const point = `${head.index}@${head.term}/${head.timestamp}`;
      this.#points.set(point, (this.#points.get(point) ?? new Set<LogFounding>()).add(founding));
      if (head.control?.kind === "membership") this.#admit(node, head.control.membership);
      return;
    }
    const own = this.#join(state, () => state.lastReceived ?? known);
    if (own === known || isMadeOf(own, known, head.index)) return;
    this.#crosses(node, own, `it writes ${printOf(head)} of ${describeFounding(known)}`);
  }

  /** Only the first entry of a log begins a founding. */
  #pointOf({ index, term, timestamp }: EntryHead): LogFounding | null {
    const [first = null] = this.#points.get(`${index}@${term}/${timestamp}`) ?? [];
    return index === 1 ? null : first;
  }

  #begin({ name: founder }: Computer, madeOf: LogFounding["madeOf"]): LogFounding {
    const at = this.stage.now as Instant;
    const founding = { number: this.#all.length + 1, founder, at, madeOf };
    this.#all.push(founding);
    return founding;
  }

  /** A snapshot has replaced the node's log. */
  installed(node: Computer, { index, term, timestamp }: LogPoint): void {
    const state = this.#state(node);
    // The first entries of two logs have the same indexes and terms, and no time.
    const all = this.#points.get(`${index}@${term}/${timestamp}`) ?? new Set<LogFounding>();
    const [known = null] = all;
    if (known === null) return;
    const own = this.#join(state, () => state.lastReceived ?? known);
    if (all.has(own) || isMadeOf(own, known, index)) return;
    const says = `it installs a snapshot up to ${index}@${term} of ${describeFounding(known)}`;
    this.#crosses(node, own, says);
  }

  /** A cluster must not add a node that has the log of another one. */
  #admit(node: Computer, { members }: Membership): void {
    const founding = this.of(node);
    if (founding === null) return;
    const before = this.#members.get(founding) ?? [];
    const now = members.map(({ id }) => id);
    this.#members.set(founding, now);
    const at = this.stage.now;
    for (const [other, { founding: own, since }] of this.#states) {
      const id = other.raft?.self;
      if (own === null || own === founding || id === undefined) continue;
      // Two leaders may add an empty node at the same moment. It joins one of them.
      if (at - since < ADMISSION_MICROS) continue;
      if (!now.includes(id) || before.includes(id)) continue;
      const called = other.name === nameOf(id) ? other.name : `${other.name} as ${nameOf(id)}`;
      const says = `it adds ${called}, which has the log of ${describeFounding(own)}`;
      this.#crosses(node, founding, says);
    }
  }

  // ---- what is said ----

  frameSent(
    from: Computer,
    to: NodeId,
    _lane: Lane,
    _frame: FrozenBytes,
    message: RaftMessage | null,
  ): void {
    if (message === null || !isPromise(message) || this.#copies.has(from)) return;
    const other = this.stage.nodes.find(({ name }) => name === to);
    const theirs = other === undefined ? null : this.of(other);
    if (theirs === null) return;
    const state = this.#state(from);
    const own = this.#join(state, () => theirs);
    if (own === theirs) return;
    const says = `it sends ${to}, which is of ${describeFounding(theirs)}, a ${message.kind}`;
    this.#crosses(from, own, says);
  }

  answered(node: Computer, answer: ShortAnswer): void {
    const { founding, early } = this.#state(node);
    if (founding !== null) this.#answered.set(answer.requestId, founding);
    else early.push(answer.requestId);
  }

  /**
   * A client relies on the offsets and sequences of the founding that served it first. No other one
   * may answer it.
   */
  returned(call: HistoryCall): void {
    if (call.outcome !== "ok") return;
    const founding = this.servedBy(call);
    if (founding === null) return;
    const session = `${call.client}/${call.session}`;
    const first = this.#sessions.get(session);
    if (first === undefined) this.#sessions.set(session, { founding, call });
    else if (first.founding !== founding) {
      const served = `client ${call.client} was served by ${describeFounding(first.founding)}`;
      const now = `its call ${call.id} (${call.question.kind}) was by ${describeFounding(founding)}`;
      this.#report("session-one-founding", null, served, now);
    }
  }

  /**
   * The founding of the node. A node without one joins, together with all that it has answered so
   * far.
   */
  #join(state: NodeState, found: () => LogFounding): LogFounding {
    if (state.founding !== null) return state.founding;
    const founding = found();
    state.founding = founding;
    state.since = this.stage.now;
    for (const request of state.early.splice(0)) this.#answered.set(request, founding);
    return founding;
  }

  #crosses(node: Computer, founding: LogFounding, says: string): void {
    const first = `${node.name} has the log of ${describeFounding(founding)}`;
    this.#report("foundings-apart", node.name, first, says);
  }

  #report(property: Property, node: NodeId | null, ...facts: [string, string]): void {
    this.stage.report({ property, facts, at: this.stage.now, node });
  }

  #state(node: Computer): NodeState {
    const state = this.#states.get(node);
    if (state === undefined) throw new Error(`${node.name} is not in the plan`);
    return state;
  }
}

/** Whether the entries of `other` up to this index are also its own. */
function isMadeOf({ madeOf }: LogFounding, other: LogFounding, index: LogIndex): boolean {
  if (madeOf === null || index > madeOf.lastIndex) return false;
  return madeOf.founding === other || isMadeOf(madeOf.founding, other, index);
}

/** The entries on a disk. */
function headsIn(disk: Computer["disk"]): readonly EntryHead[] {
  const heads: EntryHead[] = [];
  new DiskWatch(disk, { wrote: (head) => void heads.push(head) }).reload();
  return heads.sort((a, b) => a.index - b.index);
}

/**
 * Whether the message is a vote or confirms entries, so that the receiver relies on the sender's
 * log.
 */
function isPromise(message: RaftMessage): boolean {
  if (message.kind === "vote-reply") return message.granted && !message.preVote;
  // A reply that confirms no entries only says that the log is empty.
  return message.kind === "append-reply" && message.conflict === null && message.matchIndex > 0;
}

/** For example `founding 2 (by n0 at 3.507 s)`. */
export function describeFounding({ number, founder, at }: LogFounding): string {
  return `founding ${number} (by ${founder} at ${(at / 1_000_000).toFixed(3)} s)`;
}

/** Tells the entries of different logs apart. */
function keyOf(head: EntryHead): string {
  const { kind, index, term, prevTerm, offset, count, bodyLength, bodyCrc, timestamp } = head;
  const producer = head.producerId === 0 ? "" : `${head.producerId} ${head.epoch} ${head.sequence}`;
  return `${kind} ${index} ${term} ${prevTerm} ${offset} ${count} ${bodyLength} ${bodyCrc} ${timestamp} ${producer}`;
}
