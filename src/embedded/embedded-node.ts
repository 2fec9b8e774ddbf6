// The object through which a program uses the member that it embeds. `createNode` puts a real node
// behind it, and the simulator a simulated one.

import { isThenable, wrong } from "../client/arguments.ts";
import {
  type AppendOptions,
  type AppendResult,
  type CairnClient,
  CairnError,
  type CallOptions,
  type RecordToAppend,
} from "../client/client.ts";
import { refuseUnknown } from "../client/options.ts";
import type { MemberId } from "../core/base/ids.ts";
import type { NodeHost } from "../core/node/ports.ts";
import type { Stopped } from "../core/node/protocol.ts";
import type { NodeStatus } from "../core/ports/client-requests.ts";
import type { StateMachine } from "../core/state/state-machine.ts";
import type { AppliedMachine } from "./applied-machine.ts";
import {
  type CommandFor,
  CommandMachine,
  type CommandState,
  type ResultFor,
} from "./commands/command-machine.ts";
import { type SubmitOptions, Submitter } from "./commands/submitter.ts";
import { type LeaderWork, LeaderWorks } from "./leader-work.ts";
import type { OwnNode } from "./own-node.ts";
import { MachineReads } from "./reads.ts";
import { WaitingCalls, type WaitOptions } from "./waiting-calls.ts";

/** One run of a node, with what surrounds it. */
export interface EmbeddedParts<M> {
  readonly host: Pick<NodeHost, "status" | "stop">;
  readonly own: OwnNode;
  readonly client: CairnClient;
  readonly machine: M;
  readonly applied: AppliedMachine | null;
  /** Resolves when the node has taken its last turn. */
  readonly stopped: Promise<Stopped>;
  /** Learns whether the program has asked for this member's removal. */
  setLeaving?(isLeaving: boolean): void;
  /** Ends the calls of other clients. */
  closeServers(graceMs: number): Promise<void>;
  /** Frees what the stopped node has held. */
  release(how: Stopped): Promise<void>;
}

const GRACE_MS = 2_000;
const NO_OPTIONS = {};

/** A member of the cluster in this process. */
export class EmbeddedNode<M extends StateMachine | undefined = StateMachine | undefined> {
  /** The state machine of this member. It may be behind, except in the query of `read`. */
  readonly machine: M;
  /** A client of the whole cluster, closed with the node. */
  readonly client: CairnClient;
  /**
   * Resolves when the node has stopped and everything is closed. Never rejects. "superseded" means:
   * the node had founded a cluster by mistake and belongs to another one. Its log was moved into a
   * folder of the data directory. Create the node again, and it joins the other members.
   */
  readonly stopped: Promise<Stopped>;
  readonly #parts: EmbeddedParts<M>;
  readonly #calls = new WaitingCalls();
  readonly #submitter: Submitter | null;
  readonly #reads: MachineReads;
  readonly #leaderWorks: LeaderWorks;
  #leader: MemberId | null = null;
  #isRemoved = false;
  #isEnding = false;

  constructor(parts: EmbeddedParts<M>) {
    const { own, machine } = parts;
    this.#parts = parts;
    this.client = parts.client;
    this.machine = machine;
    this.#submitter =
      machine instanceof CommandMachine ? new Submitter(own, machine, this.#calls) : null;
    this.#reads = new MachineReads(own, this.#calls, this.#submitter);
    this.#leaderWorks = new LeaderWorks(own, this.#reads);
    own.watch(() => this.#advance());
    this.#advance();
    this.stopped = parts.stopped.then(async (how) => {
      // The node stopped by itself, so calls in progress cannot finish.
      if (!this.#isEnding) await this.#closeServers(0, how.kind === "clean" ? "" : `: ${how.why}`);
      await parts.release(how);
      return how;
    });
  }

  /**
   * Has every member apply the command once, and resolves with the result of this member's machine. The
   * commands of one member keep the order of the calls. It needs a `machine` that `commands` has made.
   *
   * Rejects with the machine's Rejection, or with a CairnError. After the code "result-lost" the command
   * has taken effect, with `isOutcomeUnknown` it may have or still may, and otherwise it has not.
   */
  submit<State extends CommandState>(
    this: EmbeddedNode<CommandMachine<State>>,
    command: CommandFor<State>,
    options: SubmitOptions = NO_OPTIONS,
  ): Promise<ResultFor<State>> {
    // PERF: an async method would make a second promise.
    try {
      refuseUnknown("submit", options, ["id", "timeoutMs"]);
      if (this.#submitter === null)
        throw new CairnError("malformed", "submit needs the option machine: commands(yourMachine)");
      return this.#submitter.submit(command, options) as Promise<ResultFor<State>>;
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /**
   * Calls `query` with this member's machine, once that has applied all that any member had acknowledged
   * before. So the result is linearizable. The query must change nothing, and cannot be async.
   * Rejects with what it throws, or with a CairnError: "deadline-exceeded", "cancelled", "removed" or "closed".
   */
  read<State extends CommandState, Result>(
    this: EmbeddedNode<CommandMachine<State>>,
    query: (state: State) => Result,
    options?: WaitOptions,
  ): Promise<Result>;
  read<Result>(query: (machine: M) => Result, options?: WaitOptions): Promise<Result>;
  read(query: (machine: never) => unknown, options: WaitOptions = NO_OPTIONS): Promise<unknown> {
    try {
      refuseUnknown("read", options, ["timeoutMs"]);
      if (typeof query !== "function") throw wrong("read: query", "a function", query);
      return this.#reads.read(() => this.#query(query), options);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  #query(query: (machine: never) => unknown): unknown {
    const { machine } = this;
    const result = query((this.#submitter ? (machine as CommandMachine).state : machine) as never);
    if (!isThenable(result)) return result;
    result.then(undefined, () => undefined);
    const why = "the machine changes during an await, so return what you need and await afterwards";
    throw new CairnError("malformed", `read: the query returned a promise, but ${why}`);
  }

  /**
   * Like `read` without a query: what you read from `machine` before your next `await` is linearizable.
   * Without a machine, it waits for this node's committed records.
   */
  async linearizable(options: WaitOptions = NO_OPTIONS): Promise<void> {
    await this.#reads.read(() => undefined, options);
  }

  /**
   * Calls `work` whenever this member becomes the leader, once its machine is current. The signal is aborted
   * when it learns that it no longer leads, which may be after another has begun: pass the term to
   * whatever must refuse a former leader. Resolves when the node stops or `options.signal` is aborted,
   * and the work has ended. Rejects if the work throws for another reason than the abort.
   */
  async whileLeading(work: LeaderWork, options: Pick<WaitOptions, "signal"> = {}): Promise<void> {
    refuseUnknown("whileLeading", options, []);
    if (typeof work !== "function") throw wrong("whileLeading: work", "a function", work);
    await this.#leaderWorks.run(work, options.signal);
  }

  /**
   * Appends records at consecutive offsets, all or none, on whichever member leads. Resolves with
   * the first offset when a majority has the records on disk. Retries never append twice.
   */
  append(records: readonly RecordToAppend[], options: AppendOptions = {}): Promise<AppendResult> {
    return this.client.append(records, options);
  }

  /**
   * The offset after the last record that the machine has applied. Without a machine: after the
   * last committed record on this node.
   */
  get appliedEndOffset(): number {
    return this.#parts.applied?.endOffset ?? this.#parts.host.status().endOffset;
  }

  status(): NodeStatus {
    return this.#parts.host.status();
  }

  /** Removes this member from the cluster for good, and then stops it. If it rejects, the node still runs. */
  async leave(options: CallOptions = {}): Promise<Stopped> {
    const change = { kind: "remove", name: this.status().name } as const;
    this.#parts.setLeaving?.(true);
    try {
      if (!this.#isRemoved) await this.client.changeMembership(change, options);
    } catch (error) {
      this.#parts.setLeaving?.(false);
      throw error;
    }
    return this.stop();
  }

  /**
   * Ends calls in progress, then the node. Resolves with how it ended. May be called repeatedly.
   */
  async stop(): Promise<Stopped> {
    if (!this.#isEnding) {
      await this.#closeServers(GRACE_MS);
      this.#parts.host.stop();
    }
    return this.stopped;
  }

  /** Passes on what the node's last turn has changed. */
  #advance(): void {
    if (this.#isEnding) return;
    const { leader, isRemoved } = this.#parts.own.progress();
    this.#submitter?.advance();
    this.#reads.advance();
    this.#leaderWorks.advance();
    if (leader !== this.#leader) {
      this.#leader = leader;
      this.#submitter?.attempts.endBackoff();
      this.#reads.attempts.endBackoff();
    }
    if (isRemoved === this.#isRemoved) return;
    this.#isRemoved = isRemoved;
    const removed = () => new CairnError("removed", "this member was removed from the cluster");
    this.#calls.refuse(isRemoved ? removed : null);
  }

  async #closeServers(graceMs: number, why = ""): Promise<void> {
    const closed = () => new CairnError("closed", `the node was stopped${why}`);
    this.#isEnding = true;
    this.#leaderWorks.stop(closed());
    this.#calls.refuse(closed);
    this.#submitter?.stop();
    this.#reads.attempts.stop();
    this.client.destroy();
    await this.#parts.closeServers(graceMs);
  }
}
