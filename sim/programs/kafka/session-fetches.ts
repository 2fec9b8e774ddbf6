// The fetches of a consumer that uses a session (KIP-227). After the first request it names only the
// partitions whose position has changed. It also pauses partitions, and resumes them later.

import { GAP_MARKERS_SINCE } from "../../../src/api/kafka/broker/records/fetch.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { Fetch } from "../../../src/api/kafka/protocol/record-apis.ts";
import type { ProgramEnvironment } from "../program-host.ts";
import { report } from "../schedule.ts";
import type { KafkaSocket } from "./kafka-socket.ts";
import type { FetchResponse, RackFetch } from "./rack-fetches.ts";

const SESSIONS_SINCE = 7;
/** One fetch in this many leaves a partition out, until the faults are over. */
const PAUSES_EVERY = 4;

export class SessionFetches {
  readonly #environment: ProgramEnvironment;
  readonly #version: number;
  /** A session ends with its connection. */
  #socket: KafkaSocket | null = null;
  #id = 0;
  #epoch = 0;
  /** The fetches since the faults are over. */
  #count = 0;
  /** What the broker has been told last, by partition. */
  #told = new Map<number, string>();

  constructor(environment: ProgramEnvironment) {
    this.#environment = environment;
    this.#version = environment.prng.between(SESSIONS_SINCE, Fetch.versions[1]);
  }

  /** The request has one topic. The response lacks the partitions without news. */
  async send(socket: KafkaSocket, request: RackFetch): Promise<FetchResponse | null> {
    const { prng, context } = this.#environment;
    if (socket !== this.#socket || this.#id === 0) {
      [this.#socket, this.#id, this.#epoch] = [socket, 0, 0];
      this.#told.clear();
    }
    const [{ partitions: all = [], ...topic } = {}] = request.topics ?? [];
    const wanted = all.filter(() => context.isClosing || !prng.chance(1, PAUSES_EVERY));
    const before = this.#told;
    const told = new Map(wanted.map((each) => [each.partition ?? 0, JSON.stringify(each)]));
    const changed = wanted.filter(
      ({ partition = 0 }) => before.get(partition) !== told.get(partition),
    );
    const forgotten = [...before.keys()].filter((partition) => !told.has(partition));
    const incremental = {
      ...request,
      sessionId: this.#id,
      sessionEpoch: this.#epoch++,
      topics: [{ ...topic, partitions: changed }],
      forgottenTopicsData: [{ ...topic, partitions: forgotten }],
    };
    // An old version stays before a gap at the end, and the reader must reach the end at last.
    const mustPassGaps = context.isClosing && this.#count++ % 2 === 1;
    const version = mustPassGaps ? Math.max(this.#version, GAP_MARKERS_SINCE) : this.#version;
    const response = await socket.send(Fetch, incremental, undefined, version);
    this.#id = response?.sessionId ?? 0;
    this.#told = told;
    if (response !== null) this.#check(response, before);
    return response;
  }

  #check({ errorCode, responses }: FetchResponse, before: ReadonlyMap<number, string>): void {
    const answered = responses.flatMap(({ partitions }) =>
      partitions.map((each) => each.partitionIndex),
    );
    const lacking = [...this.#told.keys()].filter(
      (id) => !before.has(id) && !answered.includes(id),
    );
    const paused = answered.filter((id) => !this.#told.has(id));
    if (errorCode === ERROR.none && lacking.length + paused.length === 0) return;
    report(
      this.#environment,
      "response-true",
      `a valid Fetch in a session gets error ${errorCode} and the partitions [${answered}]`,
      `the session has [${[...this.#told.keys()]}], and had [${[...before.keys()]}] before`,
    );
  }
}
