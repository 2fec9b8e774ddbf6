// What the clients of the Kafka fuzzer share: the way to the node, the time, and how they report.

import type { Prng } from "../../../src/core/base/prng.ts";
import type { KafkaSocket } from "../../programs/kafka/kafka-socket.ts";
import { type ProgramEnvironment, sleep } from "../../programs/program-host.ts";
import { report } from "../../programs/schedule.ts";
import { BrokenPromise, factsOfFailure } from "../expectations.ts";
import type { KafkaSituation } from "./situations.ts";

export const TIMEOUT_MS = 1000;
/** Short, so that requests also reach a node that is still opening its log. */
const REDIAL_MS = 5;

export class FuzzedClients {
  readonly prng: Prng;
  readonly reached: Set<KafkaSituation>;
  readonly #environment: ProgramEnvironment;

  constructor(environment: ProgramEnvironment, reached: Set<KafkaSituation>) {
    this.#environment = environment;
    this.prng = environment.prng;
    this.reached = reached;
  }

  get nowMs(): number {
    return this.#environment.stage.now / 1000;
  }

  /** Counts the starts of the node. */
  get life(): number {
    return this.#environment.context.target(0).life;
  }

  async connect(): Promise<KafkaSocket> {
    const { context, dialKafka } = this.#environment;
    for (;;) {
      await sleep(REDIAL_MS);
      const socket = dialKafka(context.target(0).address);
      if (socket !== null) return socket;
    }
  }

  /** Repeats `ask` on new connections until it has a result. */
  async insist<Result>(ask: (socket: KafkaSocket) => Promise<Result | null>): Promise<Result> {
    for (;;) {
      const socket = await this.connect();
      const result = await ask(socket);
      socket.close();
      if (result !== null) return result;
    }
  }

  /** Runs a task beside the others. The run fails if it throws. */
  spawn(task: Promise<void>): void {
    task.catch((error: unknown) => this.fail(error));
  }

  fail(error: unknown): void {
    if (!(error instanceof BrokenPromise)) this.#environment.loop.fail(error);
    else
      report(
        this.#environment,
        "solo-run",
        ...factsOfFailure("a node with Kafka's clients", error),
      );
  }
}
