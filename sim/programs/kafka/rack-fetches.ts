// The fetches of a consumer that names a rack (KIP-392). It follows redirects, and returns to the
// leader after a failure. It also checks that no follower hides records by staying behind.

import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { Fetch } from "../../../src/api/kafka/protocol/record-apis.ts";
import type { DecodedOf, GivenOf } from "../../../src/api/kafka/protocol/schema.ts";
import { isFault } from "../../../src/core/base/faults.ts";
import { millis } from "../../../src/core/base/ids.ts";
import { ANY_RACK } from "../../../src/core/base/kafka-addresses.ts";
import type { TopicPlace } from "../../../src/core/entries/topics.ts";
import type { ProgramEnvironment } from "../program-host.ts";
import { report } from "../schedule.ts";
import type { KafkaSocket, VersionRange } from "./kafka-socket.ts";

export type RackFetch = GivenOf<(typeof Fetch)["request"]>;
export type FetchResponse = DecodedOf<(typeof Fetch)["response"]>;

/** The manual promises that a follower has all records that are older than this. */
const BEHIND_MAX = millis(2000);
/** Earlier versions of Fetch have no rack. */
const RACKS_SINCE = 11;
/** A follower may first try to catch up. */
const TIMEOUT_MS = 3000;
/** One fetch in this many goes to any broker, as after a rebalance or with old metadata. */
const STRAYS_EVERY = 4;

interface Partition {
  readonly place: TopicPlace;
  /** The address of its broker. Without one, it is read from the leader. */
  preferred: string | undefined;
  /** Its committed end at the times of earlier fetches. */
  readonly ends: { readonly at: number; readonly offset: number }[];
}

export class RackFetches {
  /** The addresses of the brokers by id, from metadata. */
  readonly brokers = new Map<number, string>();
  readonly #environment: ProgramEnvironment;
  readonly #rack: string;
  /** Like kafkajs, it stays with its broker after a broken connection. It never strays. */
  readonly #isLoyal: boolean;
  readonly #sockets = new Map<string, KafkaSocket | null>();
  readonly #partitions = new Map<string, Partition>();

  constructor(environment: ProgramEnvironment, racks: readonly string[]) {
    this.#environment = environment;
    this.#rack = environment.prng.pick([...racks.filter(Boolean), ANY_RACK]);
    this.#isLoyal = environment.prng.chance(1, 2);
  }

  /** Asks one broker, for those partitions of the request's only topic that are read there. */
  async send(
    leader: KafkaSocket,
    request: RackFetch,
    [first, last]: VersionRange,
  ): Promise<FetchResponse | null> {
    const { prng, context, stage } = this.#environment;
    const [topic] = request.topics ?? [];
    const known = ({ partition = 0 }) => this.#partition(topic?.topic ?? "", partition);
    const all = topic?.partitions ?? [];
    if (!this.#isLoyal && !context.isClosing && prng.chance(1, STRAYS_EVERY)) {
      const any = prng.pick([undefined, ...this.brokers.values()]);
      for (const each of all) known(each).preferred = any;
    }
    for (const each of all) this.#noteEnd(known(each));
    const address = known(prng.pick(all)).preferred;
    const partitions = all.filter((each) => known(each).preferred === address);
    const server = context.everyone.find((each) => each.address === address);
    const [sentAt, before] = [stage.now, server?.raft];

    const asked = { ...request, rackId: this.#rack, topics: [{ ...topic, partitions }] };
    const versions = [Math.max(RACKS_SINCE, first), Math.max(RACKS_SINCE, last)] as const;
    const socket = address === undefined ? leader : this.#socketTo(address);
    const response = (await socket?.send(Fetch, asked, TIMEOUT_MS, versions)) ?? null;
    // A leader that is deposed or new may be further behind.
    const hasFollowed = before != null && before.role !== "leader";
    const follower = hasFollowed && server?.raft?.term === before.term ? server.name : null;

    if (response === null && (!this.#isLoyal || context.isClosing))
      for (const each of partitions) known(each).preferred = undefined;
    for (const result of response?.responses[0]?.partitions ?? []) {
      const partition = known({ partition: result.partitionIndex });
      if (result.errorCode !== ERROR.none || result.preferredReadReplica >= 0)
        partition.preferred = this.brokers.get(result.preferredReadReplica);
      else if (follower !== null) this.#checkEnd(follower, partition, result.highWatermark, sentAt);
    }
    return response;
  }

  #partition(name: string, partition: number): Partition {
    const key = `${name}/${partition}`;
    const known = this.#partitions.get(key) ?? {
      place: { name, partition },
      preferred: undefined,
      ends: [],
    };
    this.#partitions.set(key, known);
    return known;
  }

  #socketTo(address: string): KafkaSocket | null {
    if (this.#sockets.get(address)?.isOpen !== true)
      this.#sockets.set(address, this.#environment.dialKafka(address));
    return this.#sockets.get(address) ?? null;
  }

  #noteEnd({ place, ends }: Partition): void {
    const { context, stage } = this.#environment;
    const offsets = context.everyone.map(({ host }) => {
      const found = host?.partition(place);
      return found === undefined || isFault(found) ? 0 : found.endOffset;
    });
    ends.push({ at: stage.now, offset: Math.max(...offsets) });
  }

  #checkEnd(follower: string, { place, ends }: Partition, told: number, sentAt: number): void {
    this.#environment.context.history.kafkaApis.add("Fetch at a follower");
    const known = ends.find(({ offset }) => offset > told);
    if (known === undefined || sentAt - known.at <= BEHIND_MAX) return;
    report(
      this.#environment,
      "follower-current",
      `${follower} told a consumer that ${place.name}/${place.partition} ends at offset ${told}`,
      `it ended at ${known.offset} already ${Math.floor((sentAt - known.at) / 1000)} ms before the request`,
    );
  }
}
