// Keeps a set of checkers for each log of a run that may have several, because Raft's properties
// hold only within one log. The events of a node go to the checkers of the log that its disk has;
// sim/checks/foundings.ts must see them first.

import type { FrozenBytes } from "../../../src/base/bytes.ts";
import type { Answer, ClientRequest } from "../../../src/base/client-requests.ts";
import type { DiskOperation, DiskResult } from "../../../src/base/disk.ts";
import { type LogIndex, NO_INDEX, type NodeId } from "../../../src/base/ids.ts";
import type { Notice } from "../../../src/base/notice.ts";
import type { Lane } from "../../../src/ports/network.ts";
import type { RaftMessage } from "../../../src/raft/protocol.ts";
import { type Call, History } from "../../clients/history.ts";
import { PLAIN_VALUES, type RecordValues } from "../../clients/sim-record.ts";
import type {
  Computer,
  Founding,
  FoundingLookup,
  Observer,
  Stage,
  Violation,
} from "../../observe/observer.ts";
import { mayFoundAgain, type Plan } from "../../plan/plan.ts";
import { Checkers } from "../checkers.ts";

/** A computer with the name that its cluster uses for it. */
class Known implements Computer {
  readonly #computer: Computer;

  constructor(computer: Computer) {
    this.#computer = computer;
  }

  get name() {
    return this.#computer.member;
  }
  get member() {
    return this.#computer.member;
  }
  get place() {
    return this.#computer.place;
  }
  get life() {
    return this.#computer.life;
  }
  get host() {
    return this.#computer.host;
  }
  get raft() {
    return this.#computer.raft;
  }
  get disk() {
    return this.#computer.disk;
  }
  get gossip() {
    return this.#computer.gossip;
  }
  get isLost() {
    return this.#computer.isLost;
  }
  get isPaused() {
    return this.#computer.isPaused;
  }
  get isOutside() {
    return this.#computer.isOutside;
  }
  get wallAheadMs() {
    return this.#computer.wallAheadMs;
  }
}

/** Higher than the number of streams. */
const SESSION_LEAP = 1 << 24;

/** A client that starts a new session reads another stream. */
function inSession(call: Call): Call {
  const { question, session } = call;
  if (session === 0 || question.kind !== "read" || question.stream === null) return call;
  return { ...call, question: { ...question, stream: question.stream + session * SESSION_LEAP } };
}

/** What the checkers of one log can see. */
class FoundingStage implements Stage {
  readonly #stage: Stage;
  readonly #foundings: FoundingLookup;
  readonly #founding: Founding;
  readonly #known: (computer: Computer) => Computer;
  /** False until the checkers have seen the computers one by one. */
  isOpen = false;

  constructor(
    stage: Stage,
    foundings: FoundingLookup,
    founding: Founding,
    known: (computer: Computer) => Computer,
  ) {
    this.#known = known;
    this.#stage = stage;
    this.#foundings = foundings;
    this.#founding = founding;
  }

  get plan(): Plan {
    return this.#stage.plan;
  }

  get now() {
    return this.#stage.now;
  }

  get nodes(): readonly Computer[] {
    const { nodes } = this.#stage;
    const here = (node: Computer) => !this.isOpen || this.#foundings.of(node) === this.#founding;
    return nodes.filter(here).map(this.#known);
  }

  /**
   * Calls that another cluster answered may still have changed this one, if an earlier attempt came
   * here. Their outcome is unknown.
   */
  get history(): History {
    const history = new History();
    for (const call of this.#stage.history.calls) {
      const by = this.#foundings.servedBy(call);
      const isElsewhere = call.outcome === "ok" && by !== this.#founding;
      history.calls.push(
        isElsewhere ? { ...call, outcome: "unknown", facts: null } : inSession(call),
      );
    }
    return history;
  }

  report(violation: Violation): void {
    this.#stage.report(violation);
  }
}

/** The checkers for a plan. */
export function checkersFor(plan: Plan, values = PLAIN_VALUES): Checkers | FoundingCheckers {
  return mayFoundAgain(plan) ? new FoundingCheckers(values) : new Checkers(values);
}

/**
 * A method of `Checkers` that is not forwarded is a type error, unless it is listed here. Only
 * `FoundingCheckers` calls `meet`.
 */
type Forwarded = Omit<Checkers, "meet">;

export class FoundingCheckers implements Observer, Forwarded {
  readonly #values: RecordValues;
  #foundings: FoundingLookup | null = null;
  readonly #watches = new Map<Founding, Checkers>();
  readonly #checkers = new Map<Computer, Checkers>();
  readonly #known = new Map<Computer, Computer>();
  #stage: Stage | null = null;

  constructor(values = PLAIN_VALUES) {
    this.#values = values;
  }

  attach(stage: Stage): void {
    this.#stage = stage;
    this.#foundings = stage.foundings ?? null;
  }

  /** As `Checkers.certainIndexOf`. */
  certainIndexOf(node: NodeId): LogIndex {
    for (const [{ name, member }, watch] of this.#checkers)
      if (name === node) return watch.certainIndexOf(member);
    return NO_INDEX;
  }

  nodeStarted(node: Computer): void {
    this.#checkers.get(node)?.nodeStarted(this.#as(node));
  }

  diskTampered(node: Computer): void {
    this.#checkers.get(node)?.diskTampered(this.#as(node));
  }

  diskReplaced(node: Computer): void {
    const watch = this.#checkers.get(node);
    // No disk has this log any more.
    if (watch !== undefined && !this.#left().includes(watch)) this.#checkers.delete(node);
    else watch?.diskReplaced(this.#as(node));
  }

  nodeCrashed(node: Computer): void {
    this.#checkers.get(node)?.nodeCrashed(this.#as(node));
    this.#watchOf(node);
  }

  afterTurn(node: Computer): void {
    this.#watchOf(node)?.afterTurn(this.#as(node));
  }

  operationSubmitted(node: Computer): void {
    this.#watchOf(node)?.operationSubmitted(this.#as(node));
  }

  operationCompleted(node: Computer, operation: DiskOperation, result: DiskResult): void {
    this.#watchOf(node)?.operationCompleted(this.#as(node), operation, result);
  }

  frameSent(
    from: Computer,
    to: NodeId,
    lane: Lane,
    frame: FrozenBytes,
    message: RaftMessage | null,
  ): void {
    this.#watchOf(from)?.frameSent(this.#as(from), this.#memberAt(to), lane, frame, message);
  }

  frameTaken(node: Computer, from: NodeId, message: RaftMessage | null): void {
    this.#watchOf(node)?.frameTaken(this.#as(node), this.#memberAt(from), message);
  }

  noticed(node: Computer, notice: Notice): void {
    this.#watchOf(node)?.noticed(this.#as(node), notice);
  }

  offered(node: Computer, request: ClientRequest): void {
    this.#watchOf(node)?.offered(this.#as(node), request);
  }

  answered(node: Computer, answer: Answer): void {
    this.#watchOf(node)?.answered(this.#as(node), answer);
  }

  /** The operator has decided to lose what the backup does not contain. */
  clusterRestored(_node: Computer, nodes: readonly Computer[]): void {
    for (const each of nodes) this.#checkers.delete(each);
  }

  excused(): void {
    for (const watch of this.#left()) watch.excused();
  }

  atEnd(): void {
    for (const watch of this.#left()) watch.atEnd();
  }

  /** The logs that at least one disk still has. */
  #left(): Checkers[] {
    const left = [...this.#watches].filter(([founding]) => this.#foundings?.isThere(founding));
    return left.map(([, watch]) => watch);
  }

  /** The checkers of the node's log. To them, a node that joins this log has just started. */
  #watchOf(node: Computer): Checkers | null {
    const founding = this.#foundings?.of(node) ?? null;
    const before = this.#checkers.get(node) ?? null;
    const now = founding === null ? null : this.#open(founding);
    if (now === before) return now;
    const known = this.#as(node);
    if (before !== null) {
      this.#checkers.delete(node);
      before.diskReplaced(known);
      before.nodeCrashed(known);
    }
    if (now === null) return null;
    this.#checkers.set(node, now);
    now.meet(known);
    now.diskReplaced(known);
    now.nodeCrashed(known);
    if (node.host !== null) now.nodeStarted(known);
    return now;
  }

  /** The computer as its cluster knows it. The same object each time. */
  #as(node: Computer): Computer {
    if (node.name === node.member) return node;
    let known = this.#known.get(node);
    if (known === undefined) {
      known = new Known(node);
      this.#known.set(node, known);
    }
    return known;
  }

  #memberAt(name: NodeId): NodeId {
    return this.#stage?.nodes.find((node) => node.name === name)?.member ?? name;
  }

  #open(founding: Founding): Checkers {
    const known = this.#watches.get(founding);
    if (known !== undefined) return known;
    if (this.#stage === null || this.#foundings === null) throw new Error("attach comes first");
    const watch = new Checkers(this.#values);
    const stage = new FoundingStage(this.#stage, this.#foundings, founding, (node) => {
      return this.#as(node);
    });
    watch.attach(stage);
    stage.isOpen = true;
    this.#watches.set(founding, watch);
    return watch;
  }
}
