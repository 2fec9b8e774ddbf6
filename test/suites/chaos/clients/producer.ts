// A producer of librdkafka that keeps the ledger.

import { contentOf, type Draft, describe, type Transaction } from "../check/ledger.ts";
import type { Place } from "../check/topics.ts";
import { say } from "../findings.ts";
import type { World } from "../world.ts";
import { asKafkaError, Client, type Delivery, type Settings } from "./librdkafka.ts";

const CALL_SECONDS = 30;

export class Producer {
  readonly #world: World;
  readonly #name: string;
  readonly #client: Client;
  #transaction: Transaction | null = null;

  constructor(world: World, name: string, settings: Settings) {
    this.#world = world;
    this.#name = name;
    this.#client = new Client(world.setup, {
      role: "producer",
      name,
      nodes: world.cluster.members,
      settings,
      onDelivery: (delivery) => this.#note(delivery),
    });
  }

  static transactional(world: World, name: string, id: string): Producer {
    const settings = { "transactional.id": id, "transaction.timeout.ms": 30_000, "linger.ms": 10 };
    return new Producer(world, name, settings);
  }

  send(drafts: readonly Draft[]): Promise<void> {
    const records = drafts.map((draft) => {
      const record = this.#world.ledger.add(this.#name, draft, this.#transaction, Date.now());
      const { id, topic, partition, key } = record;
      return { id, topic, partition, key, value: contentOf(record) };
    });
    return this.#client.call("send", records);
  }

  /** Returns how many records still have no answer. */
  flush(seconds = CALL_SECONDS): Promise<number> {
    return this.#client.call("flush", seconds);
  }

  /** Waits for the answers, and ends the process. */
  async finish(): Promise<void> {
    if ((await this.flush(90)) > 0) this.#world.findings.wrong("client-hangs", this.#name);
    this.kill();
  }

  initTransactions(): Promise<void> {
    return this.#retried("init_transactions");
  }

  begin(): Promise<void> {
    this.#transaction = this.#world.ledger.begin();
    return this.#client.call("begin_transaction");
  }

  sendOffsets(offsets: readonly (Place & { offset: number })[], group: string): Promise<void> {
    return this.#retried("send_offsets", offsets, group);
  }

  async commit(): Promise<void> {
    const transaction = this.#transaction as Transaction;
    transaction.outcome = "unknown";
    await this.#retried("commit_transaction");
    transaction.outcome = "committed";
  }

  async abort(): Promise<void> {
    await this.flush();
    await this.#retried("abort_transaction");
  }

  /** A failed transaction is no violation: its program starts again. */
  noteFailure(error: unknown): void {
    const { facts, message } = asKafkaError(error);
    this.#world.findings.count(`transaction error ${facts.name}`);
    say(`   ${this.#name} starts again: ${message.slice(0, 160)}`);
  }

  kill(): void {
    this.#client.kill();
  }

  async #retried(method: string, ...values: unknown[]): Promise<void> {
    for (;;) {
      try {
        return await this.#client.call(method, ...values, CALL_SECONDS);
      } catch (error) {
        if (!asKafkaError(error).facts.isRetriable) throw error;
      }
    }
  }

  #note({ id, offset, error }: Delivery): void {
    const { ledger, findings, pauses } = this.#world;
    const record = ledger.records[id];
    if (record === undefined) throw new Error(`a report for the unknown record ${id}`);
    const isPlain = record.transaction === null;
    if (error !== null) {
      if (isPlain) findings.wrong("produce-failed", `${describe(record)}: ${error.text}`);
    } else if (offset === null || offset < 0) {
      findings.wrong("acknowledged-without-offset", describe(record));
    } else {
      record.acknowledgement = { offset, atMs: Date.now() };
      if (isPlain && record.topic !== "temp") pauses.beat("produce", this.#name, record.sentMs);
    }
  }
}
