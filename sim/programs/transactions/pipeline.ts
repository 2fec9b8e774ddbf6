// Transactions as applications use them. Writers fill a topic, and a copier consumes it in a group:
//
//   writers --> input --> copier --> output
//      '------> shared <----'
//
// The shared topic may be compacted or trimmed. Once the faults are over, every transaction must end
// and the copier must finish. Then readers of both protocols read everything again, for
// sim/checks/history/transactions.ts.

import { type CairnClient, CairnError } from "../../../src/client/client.ts";
import { nameOf } from "../../clients/client-topics.ts";
import type { ProgramOf } from "../../plan/programs.ts";
import { KafkaClient } from "../kafka/kafka-client.ts";
import { LATEST, offsetAt } from "../kafka/kafka-reader.ts";
import { outcomeOf, type ProgramEnvironment, sleep } from "../program-host.ts";
import { report } from "../schedule.ts";
import type { ServedRecords } from "../served-records.ts";
import { runCairnProcess } from "./cairn-process.ts";
import { KafkaProcess } from "./kafka-process.ts";
import { abortListed } from "./listed-aborts.ts";
import { fetchCommitted, noteRead, type ReaderPosition, readCommitted } from "./readers.ts";
import { TransactionWorker } from "./worker.ts";

type Planned = ProgramOf<"transactions">;

const POLL_MS = 150;
/** A transaction hangs if a leader still has it open this long after its timeout. */
const HANG_MS = 10_000;
/** Workers have client numbers from here on, beyond those of a plan. */
const FIRST_CLIENT = 100_000;

const PROCESSES = {
  cairn: runCairnProcess,
  kafka: (worker: TransactionWorker, nth: number) => new KafkaProcess(worker, nth, true).run(),
  "kafka-2": (worker: TransactionWorker, nth: number) => new KafkaProcess(worker, nth, false).run(),
};

export class Pipeline {
  readonly #environment: ProgramEnvironment;
  readonly #planned: Planned;
  readonly #served: ServedRecords;
  readonly #kafka: KafkaClient;
  readonly #group: string;
  #workers = 0;

  constructor(environment: ProgramEnvironment, planned: Planned, served: ServedRecords) {
    this.#environment = environment;
    this.#planned = planned;
    this.#served = served;
    this.#kafka = new KafkaClient(environment, nameOf(planned.topic));
    this.#group = `copiers-${planned.topic}`;
  }

  async run(): Promise<void> {
    const { atMs, topic: input, output, shared, writers, copier: protocol } = this.#planned;
    const topics = protocol === null ? [input, shared] : [input, shared, output];
    await sleep(atMs);
    if ((await Promise.all(topics.map((topic) => this.#exists(topic)))).includes(false)) return;
    const copier = protocol === null ? null : this.#start(protocol, this.#group);
    const finish = async (): Promise<void> => {
      const writing = writers.map((each) => this.#start(each, null).ended);
      await Promise.all([
        this.#follow(),
        abortListed(this.#environment, this.#planned),
        ...writing,
      ]);
      await this.#audit(input);
      if (copier !== null) await this.#awaitCopy();
      copier?.worker.done.abort(null);
    };
    await Promise.all([finish(), copier?.ended]);
    for (const topic of topics.slice(1)) await this.#audit(topic);
    this.#kafka.disconnect();
  }

  async #exists(topic: number): Promise<boolean> {
    const client = new KafkaClient(this.#environment, nameOf(topic));
    const socket = await client.leader();
    client.disconnect();
    return socket !== null;
  }

  #start(
    protocol: keyof typeof PROCESSES,
    group: string | null,
  ): { worker: TransactionWorker; ended: Promise<void> } {
    const client = FIRST_CLIENT * (1 + this.#planned.topic) + this.#workers++;
    const name = `${protocol}-${group === null ? "writer" : "copier"}-${client}`;
    const worker = new TransactionWorker(this.#environment, this.#planned, this.#served, {
      name,
      group,
      client,
    });
    return { worker, ended: worker.run(PROCESSES[protocol]) };
  }

  #startOf(topic: number): ReaderPosition[] {
    return Array.from({ length: this.#planned.partitions }, (_, partition) => ({
      topic: nameOf(topic),
      partition,
      next: 0,
    }));
  }

  /** Until healing, short-lived readers follow a topic from its start. */
  async #follow(): Promise<void> {
    const environment = this.#environment;
    const { context, prng } = environment;
    const { topic, shared, everyMs, times } = this.#planned;
    for (let left = times; left > 0 && !context.isClosing; left--) {
      const positions = this.#startOf(prng.pick([topic, shared]));
      const over = new AbortController();
      setTimeout(() => over.abort(null), 300 + everyMs);
      if (prng.chance(1, 2))
        await this.#withClient((client) =>
          readCommitted(environment, client, positions, over.signal),
        );
      else
        while (!over.signal.aborted)
          await fetchCommitted(environment, this.#kafka, prng.pick(positions));
    }
    await environment.healed;
  }

  /** Both kinds of reader must reach the end of a topic that nobody writes to any more. */
  async #audit(topic: number): Promise<void> {
    const environment = this.#environment;
    const ends: number[] = [];
    for (const position of this.#startOf(topic)) {
      const end = await this.#stableEnd(position);
      while (position.next < end) await fetchCommitted(environment, this.#kafka, position);
      ends.push(end);
    }
    const positions = this.#startOf(topic);
    const read = (client: CairnClient) => readCommitted(environment, client, positions);
    while ((await this.#withClient(read)) instanceof CairnError) await sleep(POLL_MS);
    for (const each of positions)
      noteRead(environment, "a Cairn reader", each, [], ends[each.partition]);
  }

  /** Waits until no transaction is open in a partition, and returns its end. */
  async #stableEnd({ topic, partition }: ReaderPosition): Promise<number> {
    for (let waitedMs = 0; ; await sleep(POLL_MS)) {
      const socket = await this.#kafka.leader();
      const end = socket && (await offsetAt(socket, topic, partition, LATEST));
      const stable = socket && (await offsetAt(socket, topic, partition, LATEST, true));
      if (end === null || stable === null) continue;
      if (stable >= end) return end;
      waitedMs += POLL_MS;
      if (waitedMs < this.#planned.timeoutMs + HANG_MS) continue;
      const first = `all producers of ${topic}/${partition} have been gone for ${waitedMs} ms`;
      report(
        this.#environment,
        "transaction-ends",
        first,
        `it is stable up to ${stable} of ${end}`,
      );
    }
  }

  /** Waits until a reader finds no record after the offsets of the group. */
  async #awaitCopy(): Promise<void> {
    const topic = nameOf(this.#planned.topic);
    const isCopied = async (client: CairnClient): Promise<boolean> => {
      const from = (await client.group(this.#group).committed(topic)).map((each) => each ?? 0);
      for await (const _ of client.topic(topic).read({ from, ifTrimmed: "earliest" })) return false;
      return true;
    };
    while ((await this.#withClient(isCopied)) !== true) await sleep(2 * POLL_MS);
    this.#environment.context.history.consumedTopics.add(topic);
  }

  /** A new client each time, so that all nodes get readers. */
  async #withClient<Result>(
    use: (client: CairnClient) => Promise<Result>,
  ): Promise<Result | CairnError> {
    const { context, prng, connect } = this.#environment;
    const addresses = prng.shuffled(context.computers).map(({ address }) => address);
    const client = connect({ addresses, attemptTimeoutMs: 500 });
    return outcomeOf(use(client)).finally(() => client.destroy());
  }
}
