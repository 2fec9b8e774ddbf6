// Reads the messages of one Kafka client process. It names the points that they pass, remembers the
// client's groups and transactions, and replaces the brokers' ports with those of the proxy.

import { decodeResponse } from "../../api/kafka/protocol/client-messages.ts";
import { ApiVersions, DescribeCluster, Metadata } from "../../api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../api/kafka/protocol/error-codes.ts";
import {
  ConsumerGroupHeartbeat,
  FindCoordinator,
  JoinGroup,
  OffsetCommit,
  OffsetFetch,
} from "../../api/kafka/protocol/group-apis.ts";
import {
  encodeResponse,
  readRequest,
  readRequestHeader,
} from "../../api/kafka/protocol/messages.ts";
import { Fetch, InitProducerId, Produce } from "../../api/kafka/protocol/record-apis.ts";
import type { Api, DecodedOf, RequestOf, ResponseOf } from "../../api/kafka/protocol/schema.ts";
import { EndTxn, TxnOffsetCommit } from "../../api/kafka/protocol/transaction-apis.ts";
import { Reader } from "../../api/kafka/protocol/wire.ts";
import { type Passage, type ProxyPoint, TRANSACTION } from "./points.ts";
import { describeUnserved } from "./served-requests.ts";

/** Something that the client has done, in words. */
export interface ClientEvent {
  /** Such as "appends to orders/0". */
  readonly action: string;
  /** What differs between repetitions, such as "at offset 4". */
  readonly detail?: string;
  readonly topic?: string;
}

export interface ViewOptions {
  readonly onEvent?: (event: ClientEvent) => void;
  /** Gets the description of a request that the broker will hang up on. */
  readonly onUnserved?: (request: string) => void;
  /** Reports offset 0 for a group without offsets, as if it were older than the records. */
  readonly beginsAtZero?: boolean;
}

export interface ProxiedExchange {
  readonly correlationId: number;
  readonly before: readonly Passage[];
  /** Reads the response. Null if there will be none, or if it is of no interest. */
  readonly read: ((frame: Uint8Array) => ProxiedAnswer) | null;
}

export interface ProxiedAnswer {
  readonly after: readonly Passage[];
  /** The message to send instead, with its size. */
  readonly replacement: readonly Uint8Array[] | null;
}

type Decoded<Of extends Api> = DecodedOf<Of["response"]>;
type FetchedOffsets = Decoded<typeof OffsetFetch>["topics"];

/** What to do about one request and its response. */
interface Reading<Of extends Api> {
  readonly before?: readonly Passage[];
  readonly after?: (response: Decoded<Of>) => readonly Passage[];
  readonly rewrite?: (response: Decoded<Of>) => ResponseOf<Of>;
}

interface Watch {
  readonly api: Api;
  readonly read: (request: unknown) => Reading<Api>;
}

/** Positions in a record batch. */
const BATCH = { length: 8, counted: 12, attributes: 21, lastOffsetDelta: 23, headerEnd: 61 };
const CONTROL_BATCH = 0x20;
const ACKS_ALL = -1;
/** With KIP-848 the broker sets the session's timeout. This is Kafka's default. */
const BROKER_SESSION_MS = 45_000;

export class ClientView {
  hasConnected = false;
  hasFetched = false;
  /** Whether its last request for offsets was put off, because an open transaction holds some. */
  awaitsTransaction = false;
  /** The name that the client library gives itself, if any. */
  software = "";
  /** The groups that the client has asked to join. */
  readonly joined = new Set<string>();
  /** The topics whose committed offsets it has asked for, by group. */
  readonly consumed = new Map<string, Set<string>>();
  /** The topics whose offsets it has committed, by group. */
  readonly committed = new Map<string, Set<string>>();
  /** The topics that it has tried to fetch from. */
  readonly fetchedTopics = new Set<string>();
  /** The `acks` of its appends by topic, if that is not "all". */
  readonly weakAcks = new Map<string, number>();
  readonly groupsByMember = new Map<string, string>();
  readonly transactionalIds = new Set<string>();
  /** The offsets that it knows to be committed. An idle Java consumer commits them again and again. */
  readonly knownOffsets = new Map<string, number>();
  readonly #timeoutsMs = { session: BROKER_SESSION_MS, transaction: 0 };
  readonly #topicNames = new Map<string, string>();
  readonly #watches = new Map<number, Watch>();
  readonly #options: ViewOptions;

  /** `ports` maps a broker's port to the proxy's. */
  constructor(ports: ReadonlyMap<number, number>, options: ViewOptions) {
    this.#options = options;
    this.#watchAddresses(ports);
    this.#watchSessions();
    this.#watch(Produce, (request) => this.#produce(request));
    this.#watch(Fetch, (request) => this.#fetch(request));
    this.#watch(OffsetFetch, (request) => this.#fetchOffsets(request));
    this.#watch(OffsetCommit, (request) => this.#commit(request));
    this.#watch(TxnOffsetCommit, ({ groupId, topics }) => {
      for (const { name } of topics) addTo(this.committed, groupId, name);
      return {};
    });
    this.#watch(EndTxn, (request) => this.#endTransaction(request));
  }

  /** Whether the client has asked for timeouts by which its session expires before its transaction. */
  get hasLongTransactions(): boolean {
    return this.#timeoutsMs.transaction > this.#timeoutsMs.session;
  }

  /** Throws if the request is malformed. */
  read(frame: Uint8Array): ProxiedExchange {
    const reader = new Reader(frame);
    const { key, version, correlationId } = readRequestHeader(reader);
    this.hasConnected = true;
    const unserved = describeUnserved(key, version);
    if (unserved !== null) this.#options.onUnserved?.(unserved);
    const watch = this.#watches.get(key);
    if (watch === undefined || version < watch.api.versions[0] || version > watch.api.versions[1])
      return { correlationId, before: [], read: null };
    const { api } = watch;
    const { before = [], after, rewrite } = watch.read(readRequest(reader, api, version));
    const read = (bytes: Uint8Array): ProxiedAnswer => {
      const { response } = decodeResponse(api, version, bytes);
      const header = { version, correlationId };
      return {
        after: after?.(response) ?? [],
        replacement: rewrite ? encodeResponse(api, header, rewrite(response)) : null,
      };
    };
    return { correlationId, before, read: after || rewrite ? read : null };
  }

  #watch<Of extends Api>(api: Of, read: (request: RequestOf<Of>) => Reading<Of>): void {
    this.#watches.set(api.key, { api, read } as unknown as Watch);
  }

  #watchAddresses(ports: ReadonlyMap<number, number>): void {
    const proxied = <Of extends { port: number }>(broker: Of): Of => ({
      ...broker,
      port: ports.get(broker.port) ?? broker.port,
    });
    this.#watch(Metadata, () => ({
      rewrite: (response) => {
        for (const { topicId, name } of response.topics)
          if (name) this.#topicNames.set(topicId, name);
        return { ...response, brokers: response.brokers.map(proxied) };
      },
    }));
    this.#watch(DescribeCluster, () => ({
      rewrite: (response) => ({ ...response, brokers: response.brokers.map(proxied) }),
    }));
    this.#watch(FindCoordinator, () => ({
      rewrite: (response) => ({
        ...proxied(response),
        coordinators: response.coordinators.map(proxied),
      }),
    }));
  }

  #watchSessions(): void {
    const join = (group: string) => {
      if (!this.joined.has(group)) this.#options.onEvent?.({ action: `joins the group ${group}` });
      this.joined.add(group);
      const after = ({ memberId }: { memberId: string | null }): Passage[] => {
        if (memberId) this.groupsByMember.set(memberId, group);
        return [];
      };
      return { after };
    };
    this.#watch(JoinGroup, ({ groupId, sessionTimeoutMs }) => {
      this.#timeoutsMs.session = sessionTimeoutMs;
      return join(groupId);
    });
    this.#watch(ConsumerGroupHeartbeat, ({ groupId, memberId, memberEpoch }) => {
      if (memberId) this.groupsByMember.set(memberId, groupId);
      return memberEpoch === 0 ? join(groupId) : {};
    });
    this.#watch(InitProducerId, ({ transactionalId, transactionTimeoutMs }) => {
      if (!transactionalId) return {};
      this.transactionalIds.add(transactionalId);
      this.#timeoutsMs.transaction = transactionTimeoutMs;
      return {};
    });
    this.#watch(ApiVersions, ({ clientSoftwareName }) => {
      this.software ||= clientSoftwareName;
      return {};
    });
  }

  #produce({ acks, topicData }: RequestOf<typeof Produce>): Reading<typeof Produce> {
    const before = passages(
      "before-append",
      topicData.map(({ name }) => name),
    );
    if (acks !== ACKS_ALL) for (const { name } of topicData) this.weakAcks.set(name, acks);
    if (acks === 0) return { before };
    const after = ({ responses }: Decoded<typeof Produce>): Passage[] => {
      const stored: string[] = [];
      for (const { name: topic, partitionResponses } of responses) {
        for (const { index, errorCode, baseOffset } of partitionResponses) {
          if (this.#isRefused(errorCode, `append to ${topic}`)) continue;
          const action = `appends to ${topic}/${index}`;
          this.#options.onEvent?.({ action, detail: `at offset ${baseOffset}`, topic });
          stored.push(topic);
        }
      }
      return passages("after-append", stored);
    };
    return { before, after };
  }

  #fetch({ topics }: RequestOf<typeof Fetch>): Reading<typeof Fetch> {
    const nameOf = ({ topic, topicId }: { topic: string; topicId: string }): string =>
      topic || (this.#topicNames.get(topicId) ?? topicId);
    this.hasFetched = true;
    for (const topic of topics) this.fetchedTopics.add(nameOf(topic));
    const after = ({ responses }: Decoded<typeof Fetch>): Passage[] => {
      const delivered: string[] = [];
      for (const response of responses) {
        const topic = nameOf(response);
        for (const { partitionIndex, records } of response.partitions) {
          const last = records && lastOffsetIn(records);
          if (last === null) continue;
          const action = `fetches ${topic}/${partitionIndex}`;
          this.#options.onEvent?.({ action, detail: `up to offset ${last}`, topic });
          delivered.push(topic);
        }
      }
      return passages("after-fetch", delivered);
    };
    return { after };
  }

  #fetchOffsets({ groupId }: RequestOf<typeof OffsetFetch>): Reading<typeof OffsetFetch> {
    const learn = (group: string, topics: FetchedOffsets): FetchedOffsets =>
      topics.map((topic) => {
        addTo(this.consumed, group, topic.name);
        const partitions = topic.partitions.map((partition) => {
          this.awaitsTransaction ||= partition.errorCode === ERROR.unstableOffsetCommit;
          const isNew = partition.committedOffset < 0 && partition.errorCode === ERROR.none;
          const offset = isNew && this.#options.beginsAtZero ? 0 : partition.committedOffset;
          this.knownOffsets.set(`${group} ${topic.name}/${partition.partitionIndex}`, offset);
          return { ...partition, committedOffset: offset };
        });
        return { ...topic, partitions };
      });
    return {
      rewrite: (response) => {
        this.awaitsTransaction = false;
        return {
          ...response,
          topics: learn(groupId, response.topics),
          groups: response.groups.map((each) => ({
            ...each,
            topics: learn(each.groupId, each.topics),
          })),
        };
      },
    };
  }

  #commit({ groupId, topics }: RequestOf<typeof OffsetCommit>): Reading<typeof OffsetCommit> {
    const changes = topics
      .flatMap(({ name: topic, partitions }) =>
        partitions.map(({ partitionIndex, committedOffset: offset }) => {
          return { topic, place: `${topic}/${partitionIndex}`, offset };
        }),
      )
      .filter(({ place, offset }) => this.knownOffsets.get(`${groupId} ${place}`) !== offset);
    if (changes.length === 0) return {};
    const names = changes.map(({ topic }) => topic);
    const after = (response: Decoded<typeof OffsetCommit>): Passage[] => {
      const results = response.topics.flatMap(({ partitions }) => partitions);
      if (results.some(({ errorCode }) => this.#isRefused(errorCode, "commit"))) return [];
      for (const { topic, place, offset } of changes) {
        this.knownOffsets.set(`${groupId} ${place}`, offset);
        addTo(this.committed, groupId, topic);
        const detail = `with the next offset ${offset}`;
        this.#options.onEvent?.({ action: `commits ${place}`, detail, topic });
      }
      return passages("after-commit", names);
    };
    return { before: passages("before-commit", names), after };
  }

  #endTransaction({ committed }: RequestOf<typeof EndTxn>): Reading<typeof EndTxn> {
    const verb = committed ? "commit" : "abort";
    const topics = committed ? [TRANSACTION] : [];
    const after = ({ errorCode }: Decoded<typeof EndTxn>): Passage[] => {
      if (this.#isRefused(errorCode, `${verb} a transaction`)) return [];
      this.#options.onEvent?.({ action: `${verb}s a transaction` });
      return passages("after-commit", topics);
    };
    return { before: passages("before-commit", topics), after };
  }

  /** Reports a refusal, with Kafka's name for its error. */
  #isRefused(errorCode: number, attempt: string): boolean {
    if (errorCode === ERROR.none) return false;
    const name = Object.entries(ERROR).find(([, code]) => code === errorCode)?.[0];
    const detail = `with ${name?.replace(/[A-Z]/g, "_$&").toUpperCase() ?? errorCode}`;
    this.#options.onEvent?.({ action: `fails to ${attempt}`, detail });
    return true;
  }
}

function addTo(topicsByGroup: Map<string, Set<string>>, group: string, topic: string): void {
  topicsByGroup.set(group, (topicsByGroup.get(group) ?? new Set<string>()).add(topic));
}

function passages(at: ProxyPoint, topics: readonly string[]): Passage[] {
  return [...new Set(topics)].map((topic) => ({ at, topic }));
}

/** Returns null if the batches hold only markers of transactions. */
function lastOffsetIn(batches: Uint8Array): number | null {
  const view = new DataView(batches.buffer, batches.byteOffset, batches.length);
  let last: number | null = null;
  for (let at = 0; at + BATCH.headerEnd <= batches.length;) {
    if ((view.getInt16(at + BATCH.attributes) & CONTROL_BATCH) === 0)
      last = Number(view.getBigInt64(at)) + view.getInt32(at + BATCH.lastOffsetDelta);
    at += BATCH.counted + view.getUint32(at + BATCH.length);
  }
  return last;
}
