// What the uses of one suite share: a build of Cairn, records of one size, and nodes with topics. Each
// is made when the first use asks for it.

import { appendFileSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { Kafka, type KafkaConfig, logLevel, type Producer, type ProducerConfig } from "kafkajs";
import type * as SimLibrary from "../../sim/sim.ts";
import type * as ClientLibrary from "../../src/exports/client.ts";
import type * as NodeLibrary from "../../src/exports/node.ts";
import type * as RaftLibrary from "../../src/exports/raft.ts";
import type * as TestingLibrary from "../../src/exports/testing.ts";
import { commandOf, freeAddresses } from "../kafka/brokers.ts";
import type { Cost } from "./costs.ts";
import { drawOrders } from "./orders.ts";
import { run, type Server, serve, type Words } from "./programs.ts";

export interface Use {
  readonly per: "record" | "call";
  /** The name of the use that this one is compared with. Null: it is itself only a floor. */
  readonly floor: string | null;
  measure(bed: Bed): Promise<Cost>;
}

export type Uses = Readonly<Record<string, Use>>;
export type Client = ClientLibrary.CairnClient;
export type ClientOptions = Partial<Parameters<typeof ClientLibrary.connect>[0]>;
type TopicOptions = NonNullable<Parameters<Client["createTopic"]>[1]>;

interface Libraries {
  readonly client: typeof ClientLibrary;
  readonly node: typeof NodeLibrary;
  readonly raft: typeof RaftLibrary;
  readonly sim: typeof SimLibrary;
  readonly testing: typeof TestingLibrary;
}

export interface Endpoints extends Server {
  readonly address: string;
  readonly rest: string;
}

export interface Agent extends Endpoints {
  readonly broker: string;
  readonly certs: string;
  readonly pems: { readonly ca: Buffer; readonly cert: Buffer; readonly key: Buffer };
  /** What a command needs to reach it. */
  readonly flags: Words;
  readonly client: Client;
  connect(options?: ClientOptions): Client;
}

/** Only "plain" has no TLS, and only "guarded" has rules. Kafka's listener never has TLS. */
export type AgentKind = "plain" | "open" | "target" | "guarded";

export interface Filling extends TopicOptions {
  readonly count?: number;
  readonly kind?: AgentKind;
  readonly client?: ClientOptions;
}

export interface BedOptions {
  readonly build: string;
  readonly seed: string;
  readonly recordBytes: number;
  /** Multiplies the loads. */
  readonly scale: number;
  /** The records of a log that is backed up, if they came in batches, and if they came one at a time. */
  readonly backupBytes: number;
  readonly singlesBytes: number;
}

const ORDERS = 1000;
const BULK_BYTES = 60e6;
const HEADERS = {
  source: "checkout",
  "content-type": "application/json",
  trace: "4bf92f3577b34da6",
};
export const HEADER_FLAGS: Words = Object.entries(HEADERS).flatMap((pair) => [
  "-H",
  pair.join("="),
]);

const LINES = {
  lines: (value: string) => value,
  keyed: (value: string, nth: number) => `user-${nth}\t${value}`,
  json: (value: string, nth: number) => JSON.stringify({ key: `user-${nth}`, value }),
  nested: (value: string, nth: number) => `{"key":"user-${nth}","value":${value}}`,
};
export type FileKind = keyof typeof LINES;

export class Bed {
  readonly options: BedOptions;
  readonly folder: string = mkdtempSync(path.join(tmpdir(), "cairn-bench-"));
  /** The records of a bulk load. */
  readonly count: number;
  /** The records of a batch. */
  readonly batch: number;
  readonly #texts: readonly string[];
  readonly #made = new Map<string, unknown>();
  readonly #ends: (() => unknown)[] = [];
  #names = 0;

  constructor(options: BedOptions) {
    this.options = options;
    this.count = this.countRecords(this.scaled(BULK_BYTES));
    this.batch = options.recordBytes > 1000 ? 100 : 1000;
    this.#texts = drawOrders(options.seed, ORDERS, options.recordBytes);
  }

  scaled(count: number): number {
    return Math.ceil(count * this.options.scale);
  }

  /** How many records have this many bytes, in whole thousands. */
  countRecords(bytes: number): number {
    return Math.ceil(bytes / this.options.recordBytes / ORDERS) * ORDERS;
  }

  once<Made>(name: string, make: () => Made): Made {
    return this.#made.getOrInsertComputed(name, make) as Made;
  }

  atEnd(end: () => unknown): void {
    this.#ends.unshift(end);
  }

  async close(): Promise<void> {
    for (const end of this.#ends) await end();
    rmSync(this.folder, { recursive: true, force: true });
  }

  newName(): string {
    return `t${this.#names++}`;
  }

  newPath(): string {
    return path.join(this.folder, this.newName());
  }

  text(nth: number): string {
    return this.#texts[nth % ORDERS] as string;
  }

  /** An offset of a bulk load, far from that of the call before. */
  scatter(nth: number): number {
    return (nth * 7919) % this.count;
  }

  /** `isFull` adds keys and headers. */
  messages(count: number, first: number, isFull = false): { key?: string; value: string }[] {
    return Array.from({ length: count }, (_, at) => {
      const value = this.text(first + at);
      return isFull ? { key: `user-${first + at}`, value, headers: HEADERS } : { value };
    });
  }

  /** A file with records. By default it has a bulk load. */
  file(kind: FileKind = "lines", count: number = this.count): string {
    return this.once(`${kind} ${count}`, () => {
      const block = this.#texts.map((text, nth) => `${LINES[kind](text, nth)}\n`).join("");
      const file = this.newPath();
      for (let at = 0; at < count; at += ORDERS) appendFileSync(file, block);
      return file;
    });
  }

  cairn(...words: Words): Words {
    return [process.execPath, commandOf(this.options.build), ...words];
  }

  load<Name extends keyof Libraries>(name: Name): Promise<Libraries[Name]> {
    return import(path.join(this.options.build, `dist/bundle/library/${name}.js`));
  }

  async serve(words: Words, ready: string): Promise<Server> {
    const server = await serve(words, ready);
    this.atEnd(server.stop);
    return server;
  }

  echo(): Promise<Endpoints> {
    return this.once("echo", async () => {
      const [rest = "", address = ""] = await freeAddresses(2);
      const program = fileURLToPath(import.meta.resolve("./echo.ts"));
      const words = [process.execPath, program, rest, address, this.text(0)];
      return { ...(await this.serve(words, "serving")), rest, address };
    });
  }

  agent(kind: AgentKind = "plain"): Promise<Agent> {
    return this.once(`agent ${kind}`, () => this.#startAgent(kind));
  }

  async #startAgent(kind: AgentKind): Promise<Agent> {
    const [address = "", rest = "", broker = ""] = await freeAddresses(3);
    const certs = path.join(this.folder, "certs");
    await this.once("certs", () =>
      run(this.cairn("certs", "cluster", "n1=127.0.0.1", "--dir", certs)),
    );
    const readPem = (name: string): Buffer => readFileSync(path.join(certs, `${name}.pem`));
    const pems = {
      ca: readPem("ca"),
      cert: readPem("root-client"),
      key: readPem("root-client-key"),
    };
    const tls = kind === "plain" ? [] : ["--certs-dir", certs];
    const words = this.cairn(
      ...["agent", "--node-name", "n1", "--data-dir", this.newPath(), "--peers", `n1=${address}`],
      ...["--bootstrap-wait-ms", "0", "--rest-addr", rest, ...tls],
      ...["--kafka-listeners", `${kind === "guarded" ? "SASL_" : ""}PLAINTEXT://${broker}`],
      ...(kind === "guarded" ? ["--password-login", "true"] : ["--allow-everyone"]),
    );
    const server = await this.serve(words, "feature-level-raised");
    const library = await this.load("client");
    const connect = (options: ClientOptions = {}): Client => {
      const secured = kind === "plain" ? {} : { credentials: pems };
      const client = library.connect({ addresses: [address], ...secured, ...options });
      this.atEnd(() => client.close());
      return client;
    };
    const flags = ["--addr", address, ...(kind === "plain" ? ["--plaintext"] : tls)];
    return { ...server, address, rest, broker, certs, pems, flags, connect, client: connect() };
  }

  async createTopic(options: TopicOptions = {}, kind?: AgentKind): Promise<string> {
    const name = this.newName();
    await (await this.agent(kind)).client.createTopic(name, options);
    return name;
  }

  /** A topic with keyed records that were appended in batches. By default it has a bulk load. */
  filled({ count = this.count, kind, client, ...options }: Filling = {}): Promise<string> {
    return this.once(JSON.stringify([count, kind, client, options]), async () => {
      const name = await this.createTopic(options, kind);
      const topic = (await this.agent(kind)).connect(client).topic(name);
      for (let first = 0; first < count; first += this.batch) {
        const records = this.messages(Math.min(this.batch, count - first), first);
        await topic.append(records.map(({ value }, at) => ({ key: `user-${first + at}`, value })));
      }
      return name;
    });
  }

  async kafka(kind?: AgentKind, options: Partial<KafkaConfig> = {}): Promise<Kafka> {
    const { broker } = await this.agent(kind);
    return new Kafka({ brokers: [broker], logLevel: logLevel.NOTHING, ...options });
  }

  async producer(kafka: Kafka, options: ProducerConfig = {}): Promise<Producer> {
    const producer = kafka.producer(options);
    await producer.connect();
    this.atEnd(() => producer.disconnect());
    return producer;
  }
}

export function perRecord(floor: string | null, measure: Use["measure"]): Use {
  return { per: "record", floor, measure };
}

export function perCall(floor: string | null, measure: Use["measure"]): Use {
  return { per: "call", floor, measure };
}
