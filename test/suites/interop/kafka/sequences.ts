// Plays one seeded sequence of steps on Kafka and on Cairn, and compares them after each step. The
// steps are in group-steps.ts and transaction-steps.ts, and state no expected answers.

import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { FindCoordinator, OffsetFetch } from "../../../../src/api/kafka/protocol/group-apis.ts";
import { Fetch } from "../../../../src/api/kafka/protocol/record-apis.ts";
import type { Api, GivenOf } from "../../../../src/api/kafka/protocol/schema.ts";
import { CreateTopics } from "../../../../src/api/kafka/protocol/topic-apis.ts";
import { ListTransactions } from "../../../../src/api/kafka/protocol/transaction-apis.ts";
import { Prng } from "../../../../src/core/base/prng.ts";
import { errorsIn, RawClient } from "../../../api/kafka/raw-client.ts";
import { until } from "../../../until.ts";
import { fetched, newTopic } from "./conversations.ts";

/** What a step has found. It must not have names or numbers that a broker chooses. */
type Outcome = unknown;

export interface Step {
  readonly name: string;
  /** It is drawn this many times as often as a step of weight 1. */
  readonly weight: number;
  /** The broker may hold the response back until a later step. */
  readonly mayWait?: boolean;
  run(): Promise<Outcome>;
}

/** The clients of one sequence on one broker. */
export interface Play {
  /** The steps that the clients can take now. */
  steps(): readonly Step[];
  /** What tools and readers see. */
  observe(): Promise<{ readonly state: string }>;
}

export type PlayOf = (broker: Broker, name: string, prng: Prng) => Play;

/** Each request has its own connection, so that none waits behind another. */
export class Broker {
  readonly #address: string;
  readonly #clients = new Set<RawClient>();

  constructor(address: string) {
    this.#address = address;
  }

  async send<Of extends Api>(api: Of, request: GivenOf<Of["request"]>, version?: number) {
    const client = new RawClient(this.#address);
    this.#clients.add(client);
    return client.send(api, request, version).finally(() => {
      client.close();
      this.#clients.delete(client);
    });
  }

  close(): void {
    for (const client of this.#clients) client.close();
  }
}

/** How long one broker may be behind the other. */
const SETTLE_MS = 4000;
const STEPS = 40;
const SEEDS_AT_ONCE = 12;
/** It has two partitions. */
export const GROUP_TOPIC = "shared";

interface Sequence {
  readonly playOf: PlayOf;
  readonly seed: number;
  /** Of its group, transactional id and topic. */
  readonly name: string;
  /** The time in which a request that waits reaches the brokers. */
  readonly arrivalMs: number;
}

export interface Played {
  readonly seed: number;
  /** Each step with the state in which it was taken. */
  readonly trace: readonly string[];
  /** Kafka's and Cairn's, after the last step of the trace; null if they never differed. */
  readonly difference: readonly unknown[] | null;
}

type Addresses = readonly [kafka: string, cairn: string];

/**
 * Plays the seeds from 1 on. On a busy machine a step can overtake a request that waits, so a
 * difference counts only if it comes again at a slower pace.
 */
export async function playSeeds(
  addresses: Addresses,
  subject: string,
  playOf: PlayOf,
  count: number,
): Promise<Played[]> {
  const play = async (seed: number, arrivalMs: number) => {
    const name = `${subject}-${seed}-${arrivalMs}`;
    await Promise.all(addresses.map((address) => prepare(new Broker(address), name)));
    return playOnBoth(addresses, { playOf, seed, name, arrivalMs });
  };
  const played: Played[] = [];
  let next = 1;
  const work = async () => {
    for (let seed = next++; seed <= count; seed = next++) {
      const first = await play(seed, 150);
      played.push(first.difference === null ? first : await play(seed, 1000));
    }
  };
  await Promise.all(Array.from({ length: SEEDS_AT_ONCE }, work));
  return played;
}

/** Kafka creates the topics of its coordinators on first use, and learns late of new topics. */
async function prepare(broker: Broker, name: string): Promise<void> {
  await broker.send(CreateTopics, { topics: [newTopic(name), newTopic(GROUP_TOPIC)] });
  await until(async () => {
    const answers = [
      await broker.send(FindCoordinator, { keyType: 0, coordinatorKeys: [name] }),
      await broker.send(FindCoordinator, { keyType: 1, coordinatorKeys: [name] }),
      await broker.send(OffsetFetch, { groups: [{ groupId: name }] }),
      await broker.send(ListTransactions, {}),
      await broker.send(Fetch, fetched(name)),
      await broker.send(Fetch, fetched(GROUP_TOPIC)),
    ];
    return errorsIn(answers).length === 0;
  });
}

async function playOnBoth(
  addresses: Addresses,
  { playOf, seed, name, arrivalMs }: Sequence,
): Promise<Played> {
  const prng = new Prng(`steps ${seed}`);
  const sides = addresses.map((address) => {
    const broker = new Broker(address);
    const outcomes: Record<string, Outcome> = {};
    return { broker, play: playOf(broker, name, new Prng(`clients ${seed}`)), outcomes };
  });
  const look = () =>
    Promise.all(
      sides.map(async ({ play, outcomes }) => ({ ...(await play.observe()), ...outcomes })),
    );
  const trace: string[] = [];
  try {
    let seen = await look();
    while (trace.length < STEPS) {
      const offered = sides[0]?.play.steps() ?? [];
      const drawn = prng.pick(offered.flatMap((step) => new Array<Step>(step.weight).fill(step)));
      trace.push(`${seen[0]?.state}: ${drawn.name}`);
      const label = `step ${trace.length}`;
      const answered = Promise.all(
        sides.map(async ({ play, outcomes }) => {
          const step = play.steps().find((each) => each.name === drawn.name);
          outcomes[label] = await step?.run().catch((error: Error) => error.message);
        }),
      );
      await (drawn.mayWait ? Promise.race([answered, sleep(arrivalMs)]) : answered);
      const deadline = performance.now() + SETTLE_MS;
      for (seen = await look(); !isDeepStrictEqual(seen[0], seen[1]); seen = await look()) {
        if (performance.now() > deadline) return { seed, trace, difference: unequalParts(seen) };
        await sleep(100);
      }
    }
    return { seed, trace, difference: null };
  } finally {
    for (const { broker } of sides) broker.close();
  }
}

function unequalParts(seen: readonly Record<string, unknown>[]): unknown[] {
  const [theirs = {}, ours = {}] = seen;
  const keys = Object.keys({ ...theirs, ...ours }).filter(
    (key) => !isDeepStrictEqual(theirs[key], ours[key]),
  );
  return seen.map((side) => Object.fromEntries(keys.map((key) => [key, side[key]])));
}
