// A simulated operator. It follows a script of tasks that only a leader can do, and repeats each
// one until its outcome is known. It never asks for members that would leave the cluster without a
// quorum of working nodes.

import type { FaultCode } from "../../src/core/base/faults.ts";
import type { NodeId, Offset } from "../../src/core/base/ids.ts";
import type { Prng } from "../../src/core/base/prng.ts";
import { isJoint } from "../../src/core/entries/cluster-members.ts";
import { controlDraft } from "../../src/core/entries/control.ts";
import type { MembershipChange } from "../../src/core/ports/client-requests.ts";
import type { SimComputer } from "../cluster/computer.ts";
import { takesPart, voterNames } from "../cluster/quorums.ts";
import type { ShortAnswer } from "../cluster/requests.ts";
import type { FaultTarget, PlannedOperation } from "../plan/plan.ts";
import type { RequestMaker } from "./client-path.ts";
import type { ClientContext } from "./sim-caller.ts";
import { needsRoom } from "./topic-room.ts";

const CHANGES = [
  "add-member",
  "remove-member",
  "promote-member",
  "demote-member",
  "replace-member",
  "set-members",
] as const;
type PlannedChange = Extract<PlannedOperation, { kind: (typeof CHANGES)[number] }>;
type PlannedTrim = Extract<PlannedOperation, { kind: "trim" }>;
type PlannedTransfer = Extract<PlannedOperation, { kind: "transfer" }>;
export type PlannedTask = PlannedChange | PlannedTrim | PlannedTransfer;

const ERRANDS: ReadonlySet<PlannedOperation["kind"]> = new Set(["trim", "transfer", ...CHANGES]);

/** Whether an operator does this. All other operations are those of clients. */
export function isOperatorTask(planned: PlannedOperation): planned is PlannedTask {
  return ERRANDS.has(planned.kind);
}

const ATTEMPT_MICROS = 400_000;
/** A leader answers when a change is complete or has failed. */
const CHANGE_ATTEMPT_MICROS = 3_000_000;
const POLL_INTERVAL_MICROS = 1_000;
/** Each attempt to trim is an entry of its own, which needs space on the disks. */
const TRIM_MICROS = 5_000_000;
/** The time between a trim and the next look at the disks. */
const ROOM_POLL_MICROS = 1_000_000;
const BACKOFF_MIN_MICROS = 20_000;
const BACKOFF_MAX_MICROS = 200_000;

/**
 * After these faults nothing happened, or the outcome is unknown. A later attempt or another node
 * may succeed.
 */
const RETRY_FAULTS: ReadonlySet<FaultCode> = new Set([
  "not-leader",
  "overloaded",
  "not-serving",
  "disk-failed",
  "disk-full",
  "outcome-unknown",
]);

const TOO_LATE = {
  kind: "refused",
  fault: { code: "change-refused", what: "the run ends, and no change may begin" },
} as const;

/** A request that is being repeated. */
interface OperatorTask {
  readonly make: (computer: SimComputer) => RequestMaker;
  readonly attemptMicros: number;
  /** Gets the answer that ended it; null if it was given up. */
  readonly ended: (answer: ShortAnswer | null) => void;
  /** Whether the request is given up once no new calls may begin. */
  readonly mayGiveUp?: boolean;
  /** Whether the request is repeated after an attempt with an unknown outcome. Absent: it is. */
  readonly repeats?: () => boolean;
}

export class Operator {
  readonly #script: readonly PlannedTask[];
  readonly #context: ClientContext;
  readonly #prng: Prng;
  #line = 0;
  #repetition = 0;
  #place = 0;
  #isDone = false;

  constructor(script: readonly PlannedTask[], context: ClientContext, prng: Prng) {
    this.#script = script;
    this.#context = context;
    this.#prng = prng;
  }

  /** The script has ended or must stop, and no request is open. */
  get isDone(): boolean {
    return this.#isDone;
  }

  begin(): void {
    this.#next(0);
  }

  /**
   * Trims all records, and again whenever a disk is full, until all disks have room. Used after
   * healing. A new leader may know fewer commits than others; then the trim goes no further than
   * `offsetMax`, the end that its refusal names.
   */
  makeRoom(offsetMax = Number.POSITIVE_INFINITY): void {
    const { computers, timeline } = this.#context;
    const make = () => {
      const ends = computers.map(({ host }) => host?.status().endOffset ?? 0);
      return trimTo(Math.min(offsetMax, Math.max(...ends)) as Offset);
    };
    const pollAgain = (answer: ShortAnswer | null) => {
      const { led } = this.#context.quorums;
      const isFull = (computer: SimComputer) => {
        const isMember = led === null || takesPart(computer, led);
        const isThere = isMember && !computer.isOutside && !computer.isLost;
        return isThere && needsRoom(computer);
      };
      const fault = answer?.kind === "fault" ? answer.fault : null;
      const end = fault?.code === "offset-out-of-range" ? fault.endOffset : undefined;
      const isAnyFull = computers.some(isFull);
      this.#isDone = !isAnyFull;
      if (isAnyFull) this.makeRoom(end);
      // Clients may still append and fill the disks again.
      else timeline.after(ROOM_POLL_MICROS, () => pollAgain(null));
    };
    const ended = (answer: ShortAnswer | null) => {
      timeline.after(ROOM_POLL_MICROS, () => pollAgain(answer));
    };
    this.#try({ make, attemptMicros: TRIM_MICROS, ended, repeats: () => this.#repeatsTrim() });
  }

  #skip(): void {
    this.#line++;
    this.#repetition = 0;
    this.#next(0);
  }

  #next(notBefore: number): void {
    const planned = this.#script[this.#line];
    if (planned === undefined) {
      this.#isDone = true;
      return;
    }
    const { timeline } = this.#context;
    const due = Math.max(planned.atMs * 1000, notBefore, timeline.now);
    timeline.at(due, () => {
      if (this.#context.isClosing) this.#isDone = true;
      else if (planned.atMs < (this.#context.beginsAtMs ?? 0)) this.#skip();
      else if (planned.kind === "transfer" && this.#context.isResting()) this.#skip();
      else if (this.#isTooEarly(planned)) this.#next(timeline.now + POLL_INTERVAL_MICROS);
      else this.#run(planned);
    });
  }

  /** A joint membership ends soon, so leaders are watched until one has it. */
  #isTooEarly(planned: PlannedTask): boolean {
    if (planned.kind !== "transfer" || planned.inJointMs === 0) return false;
    const { computers, timeline } = this.#context;
    const place = computers.findIndex(({ raft }) => {
      return raft?.role === "leader" && isJoint(raft.membership);
    });
    if (place >= 0) this.#place = place;
    return place < 0 && timeline.now < (planned.atMs + planned.inJointMs) * 1000;
  }

  #run(planned: PlannedTask): void {
    const began = this.#context.timeline.now;
    const [times, everyMs] = "times" in planned ? [planned.times, planned.everyMs] : [1, 0];
    this.#repetition++;
    if (this.#repetition >= times) {
      this.#line++;
      this.#repetition = 0;
    }
    const then = () => this.#next(began + everyMs * 1000);
    const { isGuided, computers, target } = this.#context;
    if (isGuided === true) this.#place = computers.indexOf(target("leader"));
    const attemptMicros = ATTEMPT_MICROS;
    if (planned.kind === "trim") {
      const make = this.#trim(planned);
      const repeats = () => planned.repeats ?? this.#repeatsTrim();
      this.#try({ make: () => make, attemptMicros, ended: then, repeats });
    } else if (planned.kind === "transfer") {
      const to = planned.to === null ? null : this.#nameOf(planned.to);
      // A transfer that arrives after its operator has given up must not replace the leader.
      const make: RequestMaker = (requestId) =>
        this.#context.isClosing ? TOO_LATE : { kind: "transfer-leadership", requestId, to };
      // A transfer to a node that is down for good would only delay all other clients.
      const mayGiveUp = true;
      this.#try({ make: () => make, attemptMicros, ended: then, mayGiveUp });
    } else this.#change(this.#changeOf(planned), then);
  }

  #trim({ keep }: PlannedTrim): RequestMaker {
    return trimTo(Math.max(0, this.#context.knownEnd - keep) as Offset);
  }

  /** A full member may have removed the records of a trim that is lost, and is not repeated. */
  #repeatsTrim(): boolean {
    return !this.#context.computers.some(({ disk }) => disk.isBounded) || this.#prng.below(2) === 0;
  }

  // ---- changes of members ----

  #change(change: MembershipChange, then: () => void): void {
    const { quorums, isSound } = this.#context;
    const voters = this.#votersAfter(change);
    // The new members must have a quorum without the nodes that do not work. The leader refuses an
    // empty list by itself.
    if (voters.length > 0 && !quorums.couldHaveQuorum(voters, isSound)) {
      then();
      return;
    }
    const forget = quorums.want(voters.length > 0 ? voters : this.#votersNow());
    this.#try({
      make: (computer) => (requestId) => {
        // Waits for a change that is under way, and asks for no new one. This request comes after
        // it.
        const idle: MembershipChange = { kind: "promote", name: computer.member };
        const wanted = this.#context.isClosing ? idle : change;
        return { kind: "change-membership", requestId, change: wanted };
      },
      attemptMicros: CHANGE_ATTEMPT_MICROS,
      ended: () => {
        forget();
        then();
      },
    });
  }

  #changeOf(planned: PlannedChange): MembershipChange {
    switch (planned.kind) {
      case "add-member": {
        const { member: name, address } = this.#context.target(planned.node);
        return { kind: "add", name, address, asVoter: planned.asVoter };
      }
      case "replace-member": {
        const { member: withName, address: withAddress } = this.#context.target(planned.withNode);
        return { kind: "replace", name: this.#nameOf(planned.node), withName, withAddress };
      }
      case "set-members": {
        const [voters, learners] = [planned.voters, planned.learners].map((places) => {
          return places.map((place) => this.#nameOf(place));
        }) as [NodeId[], NodeId[]];
        return { kind: "set", voters, learners };
      }
      case "remove-member":
        return { kind: "remove", name: this.#nameOf(planned.node) };
      case "promote-member":
        return { kind: "promote", name: this.#nameOf(planned.node) };
      case "demote-member":
        return { kind: "demote", name: this.#nameOf(planned.node) };
    }
  }

  #votersNow(): NodeId[] {
    const { latest } = this.#context.quorums;
    return latest === null ? [] : voterNames(latest);
  }

  /** The voters after the change, as far as they can be known before. */
  #votersAfter(change: MembershipChange): NodeId[] {
    const now = this.#votersNow();
    const without = (name: NodeId) => now.filter((voter) => voter !== name);
    switch (change.kind) {
      case "add":
        return change.asVoter ? [...without(change.name), change.name] : now;
      case "promote":
        return [...without(change.name), change.name];
      case "remove":
      case "demote":
        return without(change.name);
      case "replace":
        return [
          ...without(change.name).filter((name) => name !== change.withName),
          change.withName,
        ];
      case "set":
        return [...change.voters];
    }
  }

  #nameOf(target: FaultTarget): NodeId {
    return this.#context.target(target).member;
  }

  // ---- requests ----

  #try(task: OperatorTask): void {
    let isOver = false;
    const once = (answer: ShortAnswer | null) => {
      if (isOver) return;
      isOver = true;
      const isGivenUp = task.mayGiveUp === true && this.#context.isClosing;
      const code = answer?.kind === "fault" ? answer.fault.code : null;
      const isUnknown = answer === null || code === "outcome-unknown";
      const isFinal = isGivenUp || this.#isFinal(answer);
      if (isFinal || (isUnknown && task.repeats?.() === false)) task.ended(answer);
      else this.#context.timeline.after(this.#drawBackoff(), () => this.#try(task));
    };
    this.#context.timeline.after(task.attemptMicros, () => once(null));
    const computer = this.#context.computers[this.#place] as SimComputer;
    this.#context.path.ask(computer, task.make(computer), (reply) => once(reply?.answer ?? null));
  }

  /** Learns who the leader is. False if the request has to be repeated. */
  #isFinal(answer: ShortAnswer | null): boolean {
    if (answer !== null && answer.kind !== "fault") return true;
    const fault = answer?.fault ?? null;
    if (fault !== null && !RETRY_FAULTS.has(fault.code)) return true;
    const hint = fault?.code === "not-leader" ? fault.leader : null;
    this.#place = this.#placeOf(hint) ?? this.#prng.below(this.#context.computers.length);
    return false;
  }

  #placeOf(name: NodeId | null): number | null {
    const place = this.#context.computers.findIndex((computer) => computer.member === name);
    return place < 0 ? null : place;
  }

  #drawBackoff(): number {
    return this.#prng.between(BACKOFF_MIN_MICROS, BACKOFF_MAX_MICROS);
  }
}

function trimTo(startOffset: Offset): RequestMaker {
  return (requestId, wall) => {
    const draft = controlDraft({ kind: "trim", startOffset }, wall);
    return { kind: "append", requestId, draft, expectedEndOffset: null };
  };
}
