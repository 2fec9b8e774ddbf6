// The object through which a program uses the member that it embeds. `createNode` puts a real node
// behind it, and the simulator a simulated one.

import { within } from "../client/abort-signals.ts";
import {
  type AppendOptions,
  type AppendResult,
  type CairnClient,
  CairnError,
  type RecordToAppend,
} from "../client/client.ts";
import type { NodeHost } from "../core/node/ports.ts";
import type { Stopped } from "../core/node/protocol.ts";
import type { NodeStatus } from "../core/ports/client-requests.ts";
import type { StateMachine } from "../core/state/state-machine.ts";
import type { AppliedMachine } from "./applied-machine.ts";

/** One run of a node, with what surrounds it. */
export interface EmbeddedParts<M> {
  readonly host: Pick<NodeHost, "status" | "stop">;
  readonly client: CairnClient;
  readonly machine: M;
  readonly applied: AppliedMachine | null;
  /** Resolves when the node has taken its last turn. */
  readonly stopped: Promise<Stopped>;
  /** True once the node has all that was committed at the call. False if it cannot tell now. */
  catchUp(): Promise<boolean>;
  /** Ends the calls of other clients. */
  closeServers(graceMs: number): Promise<void>;
  /** Frees what the stopped node has held. */
  release(how: Stopped): Promise<void>;
}

export interface LinearizableOptions {
  readonly signal?: AbortSignal;
  /** Default: 30,000. */
  readonly timeoutMs?: number;
}

const TIMEOUT_MS = 30_000;
const GRACE_MS = 2_000;
/** How often `linearizable` checks what the machine has applied. */
const POLL_INTERVAL_MS = 2;

/** A member of the cluster in this process. */
export class EmbeddedNode<M extends StateMachine | undefined = StateMachine | undefined> {
  /** The state machine of this member. It may be behind until you have awaited `linearizable`. */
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
  #isEnding = false;

  constructor(parts: EmbeddedParts<M>) {
    this.#parts = parts;
    this.client = parts.client;
    this.machine = parts.machine;
    this.stopped = parts.stopped.then(async (how) => {
      // The node stopped by itself, so calls in progress cannot finish.
      if (!this.#isEnding) await this.#closeServers(0);
      await parts.release(how);
      return how;
    });
  }

  /**
   * Appends records at consecutive offsets, all or none, on whichever member leads. Resolves with
   * the first offset when a majority has the records on disk. Retries never append twice.
   */
  append(records: readonly RecordToAppend[], options: AppendOptions = {}): Promise<AppendResult> {
    return this.client.append(records, options);
  }

  /**
   * Resolves when this node's machine has applied every record that any member had acknowledged
   * before the call. What you read from it then is linearizable. Without a machine, it waits for
   * this node's committed records. Rejects with a CairnError: "deadline-exceeded", "cancelled" or
   * "closed".
   */
  async linearizable(options: LinearizableOptions = {}): Promise<void> {
    const { signal: given, timeoutMs = TIMEOUT_MS } = options;
    const reason = () =>
      given?.aborted === true
        ? new CairnError("cancelled", "aborted")
        : new CairnError("deadline-exceeded", `not up to date within ${timeoutMs} ms`);
    await within(timeoutMs, given, async (signal) => {
      const pause = async () => {
        if (this.#isEnding) throw new CairnError("closed", "the node was stopped");
        if (signal.aborted) throw reason();
        await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS));
      };
      while (this.#isEnding || !(await orAborted(this.#catchUp(), signal, reason))) await pause();
      const { commitIndex } = this.status();
      while (this.status().appliedIndex < commitIndex) await pause();
    });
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

  async #catchUp(): Promise<boolean> {
    // A state machine gets a transaction's records at its markers, which follow the decision.
    return (await this.#parts.catchUp()) && this.status().owesMarkers !== true;
  }

  async #closeServers(graceMs: number): Promise<void> {
    this.#isEnding = true;
    this.client.destroy();
    await this.#parts.closeServers(graceMs);
  }
}

function orAborted<T>(promise: Promise<T>, signal: AbortSignal, reason: () => Error): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(reason());
    if (signal.aborted) abort();
    signal.addEventListener("abort", abort, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
  });
}
