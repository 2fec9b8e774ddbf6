// A consumer of librdkafka that finds each record in the ledger.

import { contentOf, describe, type Written } from "../check/ledger.ts";
import { nameOf, type Place } from "../check/topics.ts";
import type { Row } from "../check/view.ts";
import type { World } from "../world.ts";
import { asKafkaError, Client, type ClientOptions, type ErrorFacts } from "./librdkafka.ts";

export interface Position extends Place {
  readonly offset: number;
}

interface Message extends Position {
  readonly id?: string | null;
  readonly key?: string | null;
  readonly value?: string | null;
  readonly error?: ErrorFacts;
}

export interface Polled {
  readonly rows: readonly Row[];
  /** The ends that were reached, with `enable.partition.eof`. */
  readonly ends: readonly Position[];
}

type ConsumerOptions = Partial<Pick<ClientOptions, "nodes" | "settings" | "onStatistics">>;

export class Consumer {
  readonly #world: World;
  readonly #client: Client;

  /** Its group has the same name. */
  constructor(world: World, name: string, options: ConsumerOptions = {}) {
    const settings = {
      "group.id": name,
      "enable.auto.commit": false,
      "auto.offset.reset": "earliest",
      "check.crcs": true,
      "isolation.level": "read_committed",
      "fetch.min.bytes": 20_000,
      "fetch.wait.max.ms": 500,
      ...options.settings,
    };
    const nodes = world.cluster.members;
    this.#world = world;
    this.#client = new Client(world.setup, { role: "consumer", name, nodes, ...options, settings });
  }

  subscribe(topic: string): Promise<void> {
    return this.#client.call("subscribe", [topic]);
  }

  /** A place without an offset is read from its start. */
  assign(places: readonly (Place | Position)[]): Promise<void> {
    return this.#client.call("assign", places);
  }

  unassign(): Promise<void> {
    return this.#client.call("unassign");
  }

  pause(place: Place): Promise<void> {
    return this.#client.call("pause", [place]);
  }

  async poll(most: number, seconds: number): Promise<Polled> {
    const rows: Row[] = [];
    const ends: Position[] = [];
    for (const message of await this.#client.call<Message[]>("consume", most, seconds)) {
      if (message.error === undefined) {
        const record = this.#recordOf(message);
        if (record !== null) rows.push({ offset: message.offset, record });
      } else if (message.error.name === "_PARTITION_EOF") {
        ends.push(message);
      } else {
        this.#world.findings.count(`consumer error ${message.error.name}`);
      }
    }
    return { rows, ends };
  }

  /** A failure only makes the group read some records again. */
  async tryCommit(): Promise<void> {
    await this.#client.call("commit").catch(asKafkaError);
  }

  committed(places: readonly Place[]): Promise<number[]> {
    return this.#client.call("committed", places, 60);
  }

  /** What a producer needs to commit offsets for this member. */
  group(): Promise<string> {
    return this.#client.call("group");
  }

  async close(): Promise<void> {
    await this.#client.call("close");
    this.#client.kill();
  }

  #recordOf(message: Message): Written | null {
    const record = this.#world.ledger.records[Number(message.id ?? -1)];
    const isSame =
      record?.topic === message.topic &&
      record.partition === message.partition &&
      record.key === message.key &&
      contentOf(record) === message.value;
    if (isSame) return record;
    const expected = record === undefined ? `the unknown id ${message.id}` : describe(record);
    const position = `${nameOf(message)}@${message.offset}`;
    this.#world.findings.wrong("foreign-record", `${position} does not match ${expected}`);
    return null;
  }
}
