// Steers one process of client.py. Each client has a process of its own, so that it can crash, and
// so that a call which hangs stops no other.

import { closeSync, openSync } from "node:fs";
import path from "node:path";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { repositoryRoot } from "../../mutants/mutant.ts";
import type { Setup } from "../options.ts";
import { addressOf, type NodeName } from "../rig/addresses.ts";
import { type Program, start } from "../rig/programs.ts";

const PROGRAM = path.join(repositoryRoot(), "test/suites/chaos/clients/client.py");

export type Settings = Readonly<Record<string, string | number | boolean>>;

export interface ErrorFacts {
  /** Such as `TOPIC_ALREADY_EXISTS`. librdkafka's own errors begin with an underscore. */
  readonly name: string;
  readonly text: string;
  readonly isRetriable: boolean;
}

export class KafkaError extends Error {
  readonly facts: ErrorFacts;

  constructor(facts: ErrorFacts) {
    super(`${facts.name}: ${facts.text}`);
    this.facts = facts;
  }
}

export interface Delivery {
  readonly id: number;
  readonly offset: number | null;
  readonly error: ErrorFacts | null;
}

interface Answer {
  readonly result?: unknown;
  readonly error?: ErrorFacts;
  readonly deliveries: readonly Delivery[];
  readonly statistics: readonly string[];
}

export interface ClientOptions {
  readonly role: "producer" | "consumer" | "admin";
  readonly name: string;
  readonly nodes: readonly NodeName[];
  readonly settings?: Settings;
  readonly onDelivery?: (delivery: Delivery) => void;
  readonly onStatistics?: (json: string) => void;
}

export class Client {
  readonly #options: ClientOptions;
  readonly #program: Program;
  readonly #answers: AsyncIterator<string>;

  constructor(setup: Setup, options: ClientOptions) {
    const { interpreter, packages } = setup.python;
    const settings = JSON.stringify(settingsOf(setup, options));
    const log = openSync(path.join(setup.folder, "clients.log"), "a");
    const command = [interpreter, "-S", PROGRAM, options.role, settings];
    this.#options = options;
    this.#program = start(command, ["pipe", "pipe", log], { PYTHONPATH: packages });
    closeSync(log);
    const input = this.#program.child.stdout as Readable;
    this.#answers = createInterface({ input })[Symbol.asyncIterator]();
  }

  /** Calls a method of client.py. Throws a KafkaError if librdkafka reports an error. */
  async call<Result = void>(method: string, ...values: unknown[]): Promise<Result> {
    const { name, onDelivery, onStatistics } = this.#options;
    this.#program.child.stdin?.write(`${JSON.stringify([method, ...values])}\n`);
    const { done, value } = await this.#answers.next();
    if (done) {
      const end = await this.#program.ended;
      throw new Error(`${name} ended with ${end} during ${method}: see clients.log`);
    }
    const answer: Answer = JSON.parse(value);
    for (const delivery of answer.deliveries) onDelivery?.(delivery);
    for (const json of answer.statistics) onStatistics?.(json);
    if (answer.error !== undefined) throw new KafkaError(answer.error);
    return answer.result as Result;
  }

  kill(): void {
    this.#program.child.kill("SIGKILL");
  }
}

function settingsOf(
  { recovery, debug }: Setup,
  { name, nodes, settings }: ClientOptions,
): Settings {
  const isTraced = debug !== undefined && new RegExp(debug).test(name);
  return {
    "bootstrap.servers": nodes.map((node) => addressOf(node, "kafka")).join(),
    "client.id": name,
    "metadata.recovery.strategy": recovery,
    "reconnect.backoff.max.ms": 1000,
    "socket.timeout.ms": 30_000,
    "enable.metrics.push": false,
    log_level: isTraced ? 7 : 5,
    ...(isTraced ? { debug: "broker,topic,metadata,eos,cgrp,protocol,fetch" } : {}),
    ...settings,
  };
}

/** Returns an error of librdkafka, and throws any other. */
export function asKafkaError(error: unknown): KafkaError {
  if (error instanceof KafkaError) return error;
  throw error;
}
