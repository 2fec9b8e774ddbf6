// Appends the records of one request to the partitions of their keys, for callers that do not know a
// topic's partitions. The records for one partition are a part, and become one entry.

import type { Fault } from "../../../core/base/faults.ts";
import { partitionOfKey } from "../../../core/base/partitioner.ts";
import type { NewRecord } from "../../../core/entries/record-batch.ts";
import { DEFAULT_TOPIC } from "../../../core/entries/topics.ts";
import type { TopicTarget } from "../../proto/rpc-messages.ts";
import { type Access, topicNeed } from "../access.ts";
import type { Caller } from "../caller.ts";
import type { Respond } from "../in-flight.ts";
import type { NodeRequests } from "../node-requests.ts";
import type { TopicRequests } from "../requests/topics.ts";
import {
  factsOf,
  NO_CONDITIONS,
  type ServiceAppend,
  validateRecords,
  withEmptyValuesKept,
} from "./batch-admission.ts";

export interface SpreadRequest {
  readonly topic: TopicTarget;
  readonly records: readonly NewRecord[];
  /** A follower passes the records to the leader, and waits for one during an election. */
  readonly mayForward?: true;
}

interface Part {
  readonly partition: number;
  /** Where its records are in the request, ascending. */
  readonly positions: readonly number[];
}

export interface StoredPart extends Part {
  /** Of its first record. */
  readonly offset: number;
}

export interface SpreadResult {
  /** The parts that are in the log. There may be some in spite of a fault. */
  readonly parts: readonly StoredPart[];
  /** Why the other parts are not, or may not be. */
  readonly fault: Fault | null;
}

export interface SpreadPorts {
  readonly node: NodeRequests;
  readonly access: Access;
  readonly topics: Pick<TopicRequests, "list">;
  /** Appends one batch, without a check of rights. */
  append(request: ServiceAppend, respond: Respond): void;
}

/** The topic of a request. Its id is 0 for `default`. */
interface Layout {
  readonly id: number;
  readonly partitions: number;
}

/** How often a part is sent while the leader keeps changing. */
const ATTEMPTS_MAX = 3;

export class SpreadAppends {
  readonly #ports: SpreadPorts;
  /** Records without keys go to the next partition with each request. */
  #turn = 0;

  constructor(ports: SpreadPorts) {
    this.#ports = ports;
  }

  async append(caller: Caller, given: SpreadRequest): Promise<SpreadResult> {
    const { topic } = given;
    const refused =
      this.#ports.access.refusal(caller, topicNeed(topic.name, "write")) ??
      validateRecords(given.records);
    if (refused !== null) return { parts: [], fault: refused };
    const layout = await this.#findLayout(caller, topic);
    if ("code" in layout) return { parts: [], fault: layout };
    const request: ServiceAppend = withEmptyValuesKept(caller, {
      ...NO_CONDITIONS,
      ...given,
      topic: layout.id === 0 ? topic : { id: layout.id, ...topic },
    });
    return this.#appendParts(caller, request, split(request, layout.partitions, this.#turn++));
  }

  async #findLayout(caller: Caller, { name }: TopicTarget): Promise<Layout | Fault> {
    if (name === DEFAULT_TOPIC) return { id: 0, partitions: 1 };
    // A follower may not know yet that the topic was replaced, or has got more partitions.
    const consistency = this.#ports.node.raft()?.role === "leader" ? "local" : "linearizable";
    const answer = await this.#ports.topics.list(caller, { name, consistency });
    if (answer.kind === "fault")
      return answer.fault.code === "deadline-exceeded" ? NO_LEADER : answer.fault;
    const [topic] = answer.topics;
    if (topic === undefined) return { code: "unknown-topic", topic: name };
    return { id: topic.id, partitions: topic.partitions.length };
  }

  async #appendParts(
    caller: Caller,
    request: ServiceAppend,
    all: readonly Part[],
  ): Promise<SpreadResult> {
    const { node, append } = this.#ports;
    const whole = factsOf(request.records);
    const stored: StoredPart[] = [];
    for (let open = all, attempt = 1; ; attempt++) {
      const answers = await node.gather(open, ({ partition, positions }, respond) => {
        if (caller.isGone) return { code: "cancelled" };
        const records = positions.map((at) => request.records[at] as NewRecord);
        const topic = { name: DEFAULT_TOPIC, ...request.topic, partition };
        append({ ...request, topic, records, whole }, respond);
        return null;
      });
      const faults: Fault[] = [];
      open = open.filter((part, nth) => {
        const answer = answers[nth] as (typeof answers)[number];
        if (answer.kind === "fault") faults.push(answer.fault);
        else stored.push({ ...part, offset: answer.offset });
        return answer.kind === "fault";
      });
      const fault = faults.find(({ code }) => code === "outcome-unknown") ?? faults[0] ?? null;
      const mayRetry = request.mayForward && faults.every(({ code }) => code === "not-leader");
      if (fault === null || !mayRetry || attempt === ATTEMPTS_MAX) return { parts: stored, fault };
      // This returns once a leader answers.
      if ((await node.freshen(caller, "linearizable")) !== null) return { parts: stored, fault };
    }
  }
}

const NO_LEADER: Fault = { code: "not-leader", leader: null, address: null };

/** The parts of a request, that of its first record first. `turn` places the records without keys. */
function split({ topic, records }: ServiceAppend, partitions: number, turn: number): Part[] {
  const parts = Map.groupBy(records.keys(), (at) => {
    const { key } = records[at] as NewRecord;
    return (
      topic?.partition ?? (key === undefined ? turn % partitions : partitionOfKey(key, partitions))
    );
  });
  return [...parts].map(([partition, positions]) => ({ partition, positions }));
}
