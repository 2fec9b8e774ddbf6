// A session runs one transaction after another. The cluster remembers each session for days, so a
// client reuses them.

import type { CommitOffsetsRequest, SessionResponse } from "../../api/proto/generated/messages.ts";
import type { TopicTarget, TransactionStamp } from "../../api/proto/rpc-messages.ts";
import { RPC, type Rpc } from "../../api/proto/rpcs.ts";
import { drawProducerId, type Producer } from "../appends/producer.ts";
import { type TopicAppendPorts, TopicAppends } from "../appends/topic-appends.ts";
import { type Call, callOf } from "../calls.ts";

/** A cluster with many sessions forgets one that is idle for five minutes (idle-grace-ms). */
const IDLE_MS_MAX = 120_000;

/** How transactions use the client. */
export interface TransactionPorts extends Omit<TopicAppendPorts, "producerOf"> {
  call<Result>(call: Call<Result>): Promise<Result>;
  producerOf(topic: TopicTarget, session: Session): Producer;
}

export class Session {
  /** A new object for each transaction. */
  stamp: TransactionStamp;
  readonly #ports: TransactionPorts;
  readonly #topics = new Map<string, TopicAppends>();
  #timeoutMs = 0;
  /** When the cluster last confirmed `stamp`; null while it may expect another one. */
  #confirmedAt: number | null = null;

  constructor(name: string, ports: TransactionPorts) {
    const transactionId = `${name}/${crypto.randomUUID()}`;
    this.stamp = { transactionId, producerId: 0, epoch: 0 };
    this.#ports = ports;
  }

  /** Opening a session again also aborts what it has left open. */
  async prepare(timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    if (timeoutMs === this.#timeoutMs && this.#isFresh) return;
    const request = { ...this.stamp, producerId: drawProducerId(), timeoutMs };
    await this.#call(RPC.OpenSession, request, signal);
    this.#timeoutMs = timeoutMs;
  }

  appendsTo(name: string): TopicAppends {
    let appends = this.#topics.get(name);
    if (appends === undefined) {
      const producerOf = (topic: TopicTarget) => this.#ports.producerOf(topic, this);
      appends = new TopicAppends(name, { ...this.#ports, producerOf });
      this.#topics.set(name, appends);
    }
    return appends;
  }

  commit(offsets: CommitOffsetsRequest | null): Promise<void> {
    const request = { ...this.stamp, commit: true, offsets };
    return this.#call(RPC.EndTransaction, request);
  }

  /** Whether the cluster has confirmed that the transaction will never be committed. */
  abort(): Promise<boolean> {
    const request = { ...this.stamp, commit: false, offsets: null };
    return this.#call(RPC.EndTransaction, request).then(
      () => true,
      () => false,
    );
  }

  async #call<Request>(
    rpc: Rpc<Request, SessionResponse>,
    request: NoInfer<Request>,
    signal?: AbortSignal,
  ): Promise<void> {
    this.#confirmedAt = null;
    const rest = { signal, leader: true, isRepeatable: true };
    const call = callOf(rpc, request, rest);
    this.stamp = { ...this.stamp, ...(await this.#ports.call(call)) };
    this.#confirmedAt = this.#now;
  }

  get #isFresh(): boolean {
    return this.#confirmedAt !== null && Math.abs(this.#now - this.#confirmedAt) < IDLE_MS_MAX;
  }

  /** The cluster also forgets a session while this machine sleeps. */
  get #now(): number {
    return this.#ports.time.wallNow?.() ?? this.#ports.time.now();
  }
}
