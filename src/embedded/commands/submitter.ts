// Brings the commands of one member into the log, and their outcomes back to the callers:
//
//   1. A command waits in the queue until the previous batch has been applied.
//   2. All waiting commands form a batch, which the member's own node appends or forwards.
//   3. After any failure the same batch is sent again. The machine ignores the copies (sessions.ts).
//   4. This member's machine applies the batch, and so has the results.
//
// With one batch in flight, commands keep the order of the calls, and a slower log gets larger batches.

import type { BatchBounds } from "../../api/service/appends/message-limits.ts";
import { statusOf } from "../../api/service/fault-status.ts";
import { wrong } from "../../client/arguments.ts";
import { CairnError, mayBeDone, remedyOf } from "../../client/errors.ts";
import type { Fault } from "../../core/base/faults.ts";
import { TOPIC_SETTINGS } from "../../core/entries/topics.ts";
import { RequestAttempts } from "../attempts.ts";
import type { OwnNode } from "../own-node.ts";
import type { WaitingCalls, WaitOptions } from "../waiting-calls.ts";
import { Alarm } from "./alarm.ts";
import { COMMAND_TOPIC, type CommandBatch, encodeCommands } from "./batch.ts";
import { resultLost } from "./command-codecs.ts";
import type { CommandMachine, SessionEvent } from "./command-machine.ts";
import { CommandQueue, WaitingCommand } from "./command-queue.ts";
import { type ClockReading, LogTimeEstimate, readClocks } from "./log-time.ts";
import { Rejection } from "./rejection.ts";
import type { Sessions } from "./sessions.ts";

export interface SubmitOptions extends WaitOptions {
  /**
   * Names the command for a day, or for two minutes if the cluster has 250,000 newer ids. A repeat on
   * any member has no effect, and gets the first result.
   */
  readonly id?: string | undefined;
}

const ID_LENGTH_MAX = 256;
/** The snapshots have the state, so the log needs old commands only for members that lag a little. */
const TOPIC = { ...TOPIC_SETTINGS, retentionBytes: 64 * 1024 * 1024 };

interface Flight extends CommandBatch {
  readonly commands: readonly WaitingCommand[];
  readonly madeAt: ClockReading;
  readonly term: number;
  phase: "sending" | "failed" | "committed";
  /** An attempt has failed, and may still have appended it. */
  mayBeInLog: boolean;
}

export class Submitter {
  readonly attempts: RequestAttempts;
  /** The number of the last batch that was made. */
  lastBatch = 0;
  readonly #node: OwnNode;
  readonly #machine: CommandMachine;
  readonly #calls: WaitingCalls;
  readonly #session = crypto.randomUUID();
  readonly #events: SessionEvent[];
  readonly #queue = new CommandQueue();
  readonly #clock = new LogTimeEstimate();
  readonly #alarm = new Alarm(this.#clock, () => this.#tickIfIdle());
  /** PERF: they are read once for each batch, and before a refusal. */
  #bounds: BatchBounds | null = null;
  #flight: Flight | null = null;
  #lastApplied = 0;
  #seen = 0;
  #wantsTick = false;
  #isStopped = false;

  constructor(node: OwnNode, machine: CommandMachine, calls: WaitingCalls) {
    this.#node = node;
    this.#machine = machine;
    this.#calls = calls;
    this.#events = machine.follow(this.#session);
    this.attempts = new RequestAttempts(node, () => void this.#send());
  }

  /** Throws if the command is invalid. */
  submit(command: unknown, options: SubmitOptions): Promise<unknown> {
    const value = this.#machine.codecs.encode(command);
    const waiting = new WaitingCommand(value, encodeId(options.id), this.attempts);
    if (this.#bounds === null || waiting.bytes > this.#bounds.recordBytesMax)
      this.#bounds = this.#node.requests.boundsFor(COMMAND_TOPIC);
    this.#queue.checkSize(waiting, this.#bounds);
    if (!this.#calls.add(waiting, options)) return waiting.promise;
    this.#queue.add(waiting);
    this.attempts.schedule();
    return waiting.promise;
  }

  // ---- sending ----

  async #send(): Promise<void> {
    const flight = this.#takeFlight();
    if (flight === null) return;
    flight.phase = "sending";
    for (const command of flight.commands) command.isSent = true;
    const { requests } = this.#node;
    const records = encodeCommands(flight);
    let fault = await requests.append(COMMAND_TOPIC, records);
    if (fault?.code === "unknown-topic") {
      const refusal = await requests.createTopic(COMMAND_TOPIC, TOPIC);
      const exists = refusal === null || refusal.code === "topic-exists";
      fault = exists ? await requests.append(COMMAND_TOPIC, records) : refusal;
    }
    if (fault === null) {
      flight.phase = "committed";
      this.attempts.succeeded();
    } else if (this.#flight === flight) this.#failed(flight, fault);
  }

  /** The batch to send again, or else a new one. Null if there is nothing to send now. */
  #takeFlight(): Flight | null {
    if (this.#isStopped) return null;
    const flight = this.#flight;
    if (flight !== null && flight.phase !== "failed") return null;
    // A batch that nobody waits for is not repeated. If it arrives after the next one, it is ignored.
    if (flight?.commands.some(({ isSettled }) => !isSettled)) return flight;
    this.#flight = null;
    this.#bounds = this.#node.requests.boundsFor(COMMAND_TOPIC);
    const commands = this.#queue.take(this.#bounds);
    if (commands.length === 0 && !this.#wantsTick) return null;
    this.#wantsTick = false;
    this.#flight = {
      session: this.#session,
      number: ++this.lastBatch,
      seen: this.#machine.seen,
      commands,
      madeAt: readClocks(),
      term: this.#node.progress().term,
      phase: "sending",
      mayBeInLog: false,
    };
    return this.#flight;
  }

  #failed(flight: Flight, fault: Fault): void {
    const error = new CairnError(fault.code, statusOf(fault).message);
    flight.phase = "failed";
    flight.mayBeInLog ||= mayBeDone(error);
    if (!flight.mayBeInLog) this.#takeBack(flight.commands);
    if (remedyOf(error) === "give-up") for (const command of flight.commands) command.giveUp(error);
    else this.#wantsTick ||= flight.commands.length === 0 && this.#mayBeDue();
    if (!this.#isStopped) this.attempts.failed(error.message);
  }

  /** Ends the flight. Its commands go into the next batch, unless their callers give up before. */
  #takeBack(commands: readonly WaitingCommand[]): void {
    for (const command of commands) command.isSent = false;
    this.#queue.putBack(commands);
    this.#flight = null;
  }

  // ---- what the machine has done ----

  /** Call it after the node's turns. */
  advance(): void {
    const hadFlight = this.#flight !== null;
    if (this.#events.length > 0) for (const event of this.#events.splice(0)) this.#onEvent(event);
    if (hadFlight && this.#flight === null) this.attempts.endBackoff();
    const { isLeading, isIncomplete, term } = this.#node.progress();
    if (isIncomplete || this.#isStopped) return;
    const { seen, timeMs, wakeAtMs } = this.#machine;
    if (seen !== this.#seen && wakeAtMs < Infinity) this.#clock.batchApplied(timeMs);
    this.#seen = seen;
    this.#alarm.set(isLeading ? wakeAtMs : Infinity, term);
  }

  #onEvent(event: SessionEvent): void {
    const flight = this.#flight;
    if (flight === null) return;
    if (event.kind === "restored") this.#onRestored(flight, event.sessions);
    else if (event.number !== flight.number) return;
    else if (event.kind === "doubtful") {
      this.#wantsTick ||= flight.commands.length === 0;
      this.#takeBack(flight.commands);
    } else {
      this.#clock.ownBatchApplied(event.timeMs, flight.madeAt, flight.term);
      this.#lastApplied = flight.number;
      this.#flight = null;
      for (const [place, command] of flight.commands.entries()) {
        const outcome = event.outcomes[place];
        if (outcome !== undefined && "result" in outcome) command.resolve(outcome.result);
        else command.reject(outcome?.error);
      }
    }
  }

  /** A snapshot has the effect of a batch without its results. Commands with ids can ask for theirs again. */
  #onRestored(flight: Flight, sessions: Sessions): void {
    const verdict = sessions.judge(flight);
    if (verdict === "new") return;
    const refused = new Set(sessions.get(this.#session)?.refused);
    const skipped = "a snapshot has replaced this member's state meanwhile";
    for (const [place, command] of flight.commands.entries()) {
      if (command.key !== null) command.wasSent = true;
      else if (verdict === "doubtful") command.giveUp(new CairnError("outcome-unknown", skipped));
      else if (!refused.has(place)) command.reject(resultLost(skipped));
      else
        command.reject(
          new Rejection(`the command was rejected, and the reason is lost: ${skipped}`),
        );
    }
    if (verdict === "repeated") this.#lastApplied = flight.number;
    this.#takeBack(flight.commands);
  }

  // ---- time ----

  /**
   * The machine has woken for all that was due when a read began, if `lastBatch` was below this number
   * then: a later batch has been applied, or nothing can be due yet.
   */
  timeKnownBefore(): number {
    if (!this.#mayBeDue()) return Infinity;
    return this.#machine.wakeAtMs <= this.#machine.timeMs ? 0 : this.#lastApplied;
  }

  get isStuck(): boolean {
    return this.#machine.isStuck;
  }

  #mayBeDue(): boolean {
    const { term, isIncomplete } = this.#node.progress();
    if (isIncomplete) return true;
    const { wakeAtMs } = this.#machine;
    return wakeAtMs < Infinity && wakeAtMs <= this.#clock.latestMs(term);
  }

  /** Sees to it that a batch after this one is applied. */
  tickAfter(batch: number): void {
    if ((this.#flight?.number ?? 0) > batch) return;
    this.#wantsTick = true;
    this.attempts.schedule();
  }

  #tickIfIdle(): void {
    this.tickAfter(0);
  }

  stop(): void {
    this.#isStopped = true;
    this.#alarm.set(Infinity, 0);
    this.attempts.stop();
    this.#machine.unfollow(this.#session);
  }
}

function encodeId(id: string | undefined): Uint8Array | null {
  if (id === undefined) return null;
  const isValid = typeof id === "string" && id.isWellFormed() && id.length > 0;
  if (isValid && id.length <= ID_LENGTH_MAX) return Buffer.from(id);
  throw wrong("submit: id", `a text of 1 to ${ID_LENGTH_MAX} characters`, id);
}
