// A simulated client. It follows the script in the plan, one call at a time, and records each call
// in the history. Appends are here; reads, cursors, fences and streams have files of their own.

import type { Fault } from "../../src/core/base/faults.ts";
import type { Micros, Offset } from "../../src/core/base/ids.ts";
import type { Prng } from "../../src/core/base/prng.ts";
import { draftOf } from "../../src/core/entries/record-batch.ts";
import type { SimComputer } from "../cluster/computer.ts";
import type { ShortAnswer } from "../cluster/requests.ts";
import type { PlannedOperation } from "../plan/plan.ts";
import { isTopicTask } from "../plan/topic-operations.ts";
import { ClassicMember } from "./classic-member.ts";
import { ClientBackups } from "./client-backups.ts";
import { ClientControls } from "./client-controls.ts";
import type { RequestMaker } from "./client-path.ts";
import { ClientReads } from "./client-reads.ts";
import { ClientStreams } from "./client-streams.ts";
import { ClientTopics } from "./client-topics.ts";
import { administerGroup } from "./group-admin.ts";
import { SimGroupMember } from "./group-member.ts";
import type { CallOutcome, ClientQuestion, Facts, HistoryCall, RecordId } from "./history.ts";
import { ATTEMPT_MICROS, type ClientContext, RETRY_FAULTS, SimCaller } from "./sim-caller.ts";
import { copyOf, newRecordOf } from "./sim-record.ts";

type PlannedAppend = Extract<PlannedOperation, { kind: "append" }>;
type AppendQuestion = Extract<ClientQuestion, { kind: "append" }>;
/** An append as the plan describes it. */
type AppendForm = Pick<
  PlannedAppend,
  "records" | "bytes" | "producer" | "repeated" | "guarded" | "fenced"
>;

export class SimClient {
  readonly #context: ClientContext;
  readonly #caller: SimCaller;
  readonly #reads: ClientReads;
  readonly #controls: ClientControls;
  readonly #streams: ClientStreams;
  readonly #topics: ClientTopics;
  readonly #script: readonly PlannedOperation[];
  #line = 0;
  #repetition = 0;
  #isDone = false;
  #epoch = 0;
  #sequence = 0;
  #tails = 0;
  /** The member of a consumer group that this client runs, or ran last. */
  #member: SimGroupMember | ClassicMember | null = null;
  #members = 0;

  constructor(id: number, script: readonly PlannedOperation[], context: ClientContext, prng: Prng) {
    this.#script = script;
    this.#context = context;
    this.#caller = new SimCaller(id, context, prng);
    this.#reads = new ClientReads(this.#caller);
    this.#controls = new ClientControls(this.#caller);
    this.#streams = new ClientStreams(this.#caller);
    this.#topics = new ClientTopics(this.#caller);
  }

  /** The script has ended or must stop, and no call is open. */
  get isDone(): boolean {
    return this.#isDone;
  }

  begin(): void {
    this.#next(0);
  }

  /** No call may begin any more: a member of a group dies. */
  close(): void {
    this.#member?.die();
  }

  /** Appends one record after all scripts have ended. */
  appendNow(producer = true): void {
    const once = { producer, repeated: false, guarded: false, fenced: false };
    this.#append({ records: 1, bytes: 16, ...once }, 0, () => {
      this.#isDone = true;
    });
  }

  #skip(): void {
    this.#line++;
    this.#repetition = 0;
    this.#next(0);
  }

  /** Begins the next call of the script, but not before `notBefore`. */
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
      else this.#call(planned);
    });
  }

  #call(planned: PlannedOperation): void {
    const began = this.#context.timeline.now;
    const times = "times" in planned ? planned.times : 1;
    const everyMs = "everyMs" in planned ? planned.everyMs : 0;
    this.#repetition++;
    if (this.#repetition >= times) {
      this.#line++;
      this.#repetition = 0;
    }
    const then = () => this.#next(began + everyMs * 1000);
    this.#caller.maybeLearnLeader();
    const isFirst = this.#repetition === 1 || times === 1;
    switch (planned.kind) {
      case "append":
        this.#append(planned, isFirst && planned.gap ? 1 : 0, then);
        return;
      case "append-stream":
        this.#streams.append(planned, then);
        return;
      case "read":
        this.#reads.readOnce(planned, then);
        return;
      case "seek":
        this.#reads.seek(planned, then);
        return;
      case "check-tail":
        this.#checkTail(planned, then);
        return;
      case "backup": {
        const call = new ClientBackups(this.#caller).take(planned, () => {
          const { facts } = call;
          if (planned.scheduled !== true || facts?.kind !== "backup") then();
          else this.#topics.markBackup(facts.cut.index, then);
        });
        return;
      }
      case "commit-cursor":
        this.#controls.commit(planned, then);
        return;
      case "fetch-cursor":
        this.#controls.fetch(planned, then);
        return;
      case "fence":
        this.#controls.fence(planned, then);
        return;
      case "group-admin":
        administerGroup(this.#caller, planned, then);
        return;
      case "group-member": {
        const name = `m${this.#caller.id}-${++this.#members}`;
        const Member = planned.isClassic === true ? ClassicMember : SimGroupMember;
        this.#member = new Member(this.#caller, planned, name, then);
        this.#member.live();
        return;
      }
      default:
        if (isTopicTask(planned)) {
          this.#topics.run(planned, then);
          return;
        }
        // Streams and operators are clients of their own (sim/clients/workload.ts).
        then();
    }
  }

  /** As `ClientReads.read`. */
  read(
    computer: SimComputer,
    from: Offset,
    stream: number | null,
    then: (next: Offset) => void,
  ): void {
    this.#reads.read(computer, from, stream, then);
  }

  /** As `ClientControls.audit`. */
  auditCursors(computer: SimComputer, then: (isAnswered: boolean) => void): void {
    this.#controls.audit(computer, then);
  }

  // ---- appends ----

  /** Skips `left` sequences before the append. */
  #append(planned: AppendForm, left: number, then: () => void): void {
    const { history, timeline } = this.#context;
    const records: RecordId[] = [];
    for (let at = 0; at < planned.records; at++) records.push(this.#context.nextRecord++);
    const question: AppendQuestion = {
      kind: "append",
      records,
      producerId: planned.producer ? this.#caller.id + 1 : 0,
      epoch: planned.producer ? this.#epoch : 0,
      sequence: planned.producer ? this.#sequence + left : 0,
      expectedEndOffset: planned.guarded ? this.#context.knownEnd : null,
      ...(planned.fenced ? { fencingToken: this.#controls.token } : {}),
    };
    const call = history.begin(this.#caller.id, question, timeline.now);
    const copiesLeft = planned.repeated && !planned.producer ? COPIES_MAX : 0;
    const { bytes } = planned;
    this.#tryAppend({ call, question, bytes, copiesLeft, isUncertain: false, then });
  }

  #tryAppend(append: AppendUnderWay): void {
    const { call, question, bytes } = append;
    const { values: of } = this.#context;
    const values = question.records.map((record) => newRecordOf(of, record, bytes));
    const { expectedEndOffset, fencingToken } = question;
    const fence = fencingToken === undefined ? {} : { fencingToken };
    const make: RequestMaker = (requestId, wall) => ({
      kind: "append",
      requestId,
      draft: draftOf(values, wall, question),
      expectedEndOffset,
      ...fence,
    });
    call.attempts++;
    this.#caller.ask(this.#caller.believedLeader(), make, ATTEMPT_MICROS, (reply) => {
      const answer = reply?.answer ?? null;
      if (answer?.kind === "appended") this.#appended(append, answer);
      else this.#notAppended(append, answer?.kind === "fault" ? answer.fault : null);
    });
  }

  #appended(append: AppendUnderWay, answer: Extract<ShortAnswer, { kind: "appended" }>): void {
    const { offset, index, term, duplicate } = answer;
    this.#caller.learnEnd(offset + append.question.records.length);
    this.#endAppend(append, "ok", { kind: "appended", offset, index, term, duplicate });
  }

  /** `fault` is null if no answer came: the request may have appended, or may still do so. */
  #notAppended(append: AppendUnderWay, fault: Fault | null): void {
    const code = fault?.code ?? null;
    if (fault !== null) this.#caller.learnFrom(fault);
    else this.#caller.tryAnotherNode();
    if (code === null || code === "outcome-unknown") append.isUncertain = true;
    const mayRetry = code === null || code === "outcome-unknown" || RETRY_FAULTS.has(code);
    if (append.question.producerId !== 0 && mayRetry) {
      this.#caller.after(this.#caller.drawBackoff(), () => this.#tryAppend(append));
      return;
    }
    const facts: Facts | null = code === null ? null : { kind: "fault", code };
    const isCopied = append.copiesLeft > 0 && mayRetry;
    const then = isCopied ? () => this.#appendCopy(append) : append.then;
    this.#endAppend({ ...append, then }, append.isUncertain ? "unknown" : "fail", facts);
  }

  /** Sends the same values as new records, as a program without a producer does. */
  #appendCopy(append: AppendUnderWay): void {
    const { history, timeline } = this.#context;
    this.#caller.after(this.#caller.drawBackoff(), () => {
      const question = { ...append.question, records: append.question.records.map(copyOf) };
      const call = history.begin(this.#caller.id, question, timeline.now);
      const copiesLeft = append.copiesLeft - 1;
      this.#tryAppend({ ...append, call, question, copiesLeft, isUncertain: false });
    });
  }

  #endAppend(append: AppendUnderWay, outcome: CallOutcome, facts: Facts | null): void {
    const { question } = append;
    if (question.producerId !== 0) {
      // After a refusal the next sequence is uncertain. A new epoch starts again from 0.
      if (outcome === "ok") this.#sequence = question.sequence + question.records.length;
      else {
        this.#epoch++;
        this.#sequence = 0;
      }
    }
    this.#caller.finish(append.call, outcome, facts);
    append.then();
  }

  // ---- the end of the log ----

  /** Asks one node once where the log ends. `then` learns whether it answered that. */
  askTail(computer: SimComputer, within: Micros, then: (isAnswered: boolean) => void): void {
    const { history, timeline } = this.#context;
    const call = history.begin(this.#caller.id, { kind: "check-tail" }, timeline.now);
    call.attempts = 1;
    const make: RequestMaker = (requestId) => ({ kind: "check-tail", requestId, within });
    this.#caller.ask(computer, make, within, (reply) => {
      const answer = reply?.answer ?? null;
      if (answer?.kind === "tail")
        this.#caller.finish(call, "ok", { kind: "tail", endOffset: answer.endOffset });
      else if (answer?.kind === "fault")
        this.#caller.finish(call, "fail", { kind: "fault", code: answer.fault.code });
      else this.#caller.finish(call, "unknown", null);
      then(answer?.kind === "tail");
    });
  }

  #checkTail({ once }: Extract<PlannedOperation, { kind: "check-tail" }>, then: () => void): void {
    const { history, timeline, target } = this.#context;
    if (once !== undefined) {
      this.askTail(target(once.node), (once.withinMs * 1000) as Micros, then);
      return;
    }
    const call = history.begin(this.#caller.id, { kind: "check-tail" }, timeline.now);
    this.#tryCheckTail(call, then);
  }

  #tryCheckTail(call: HistoryCall, then: () => void): void {
    call.attempts++;
    // Every second request goes to a follower, which asks the leader. After many failures the
    // client asks only the leader, because nodes that are no members any more may be passing the
    // request around.
    const isElsewhere = this.#tails++ % 2 === 1 && call.attempts <= ELSEWHERE_MAX;
    const computer = isElsewhere ? this.#caller.bystander() : this.#caller.believedLeader();
    const within = ATTEMPT_MICROS as Micros;
    const make: RequestMaker = (requestId) => {
      return { kind: "check-tail", requestId, ...(isElsewhere ? { within } : {}) };
    };
    this.#caller.ask(computer, make, ATTEMPT_MICROS, (reply) => {
      const answer = reply?.answer ?? null;
      if (answer?.kind === "tail") {
        this.#caller.learnEnd(answer.endOffset);
        this.#caller.finish(call, "ok", { kind: "tail", endOffset: answer.endOffset });
        then();
        return;
      }
      if (answer?.kind === "fault") this.#caller.learnFrom(answer.fault);
      else this.#caller.tryAnotherNode();
      this.#caller.after(this.#caller.drawBackoff(), () => this.#tryCheckTail(call, then));
    });
  }
}

/** How often a client without a producer repeats an append. */
const COPIES_MAX = 3;
/** Attempts of one call. */
const ELSEWHERE_MAX = 50;

interface AppendUnderWay {
  readonly call: HistoryCall;
  readonly question: AppendQuestion;
  /** The size of one value. */
  readonly bytes: number;
  /** An earlier request may have appended. */
  isUncertain: boolean;
  /** How often the client may still append the same values again. */
  readonly copiesLeft: number;
  readonly then: () => void;
}
