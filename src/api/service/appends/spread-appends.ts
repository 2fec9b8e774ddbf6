// Partitions the records of one request by key and appends them, for callers that do not know a topic's
// partitions. The records for one partition are a *part*, and become one entry.
//
// With an idempotency key, the part with the first record is appended first. It tells the leader
// whether the request is new, a retry or a misuse of the key, and how an earlier attempt was
// partitioned. The other parts follow with derived keys, so a retry adds those that a failed attempt
// left out.

import { assert } from "../../../core/base/assert.ts";
import { type Fault, isFault } from "../../../core/base/faults.ts";
import { partitionOfKey } from "../../../core/base/partitioner.ts";
import { type NewRecord, withEmptyAsData } from "../../../core/entries/record-batch.ts";
import { DEFAULT_TOPIC } from "../../../core/entries/topics.ts";
import type { Answer } from "../../../core/ports/client-requests.ts";
import type { AppendRpcRequest, TopicTarget } from "../../proto/rpc-messages.ts";
import { type Access, topicNeed } from "../access.ts";
import type { Caller } from "../caller.ts";
import { BUSY_RETRY_MS } from "../in-flight.ts";
import type { NodeRequests } from "../node-requests.ts";
import { RequestContext } from "./append-path.ts";
import type { AppendRequests } from "./append-requests.ts";
import { factsOf, NO_CONDITIONS, type ServiceAppend, validateRecords } from "./batch-admission.ts";
import { RequestHashes, type Sha256, validateKey } from "./idempotency-keys.ts";

export interface SpreadRequest
  extends Partial<Pick<AppendRpcRequest, "expectedEndOffset" | "fencingToken">> {
  readonly topic: TopicTarget;
  readonly records: readonly NewRecord[];
  readonly idempotencyKey?: string | undefined;
  /** What a repeat with the key must have, if that is less than `records`. */
  readonly comparedRecords?: readonly NewRecord[];
  /** A follower passes the records to the leader, and waits for one during an election. */
  readonly mayForward?: true;
}

interface Part extends Pick<ServiceAppend, "idempotency" | "keysNeeded"> {
  readonly partition: number;
  /** The indexes of its records in the request, ascending. */
  readonly positions: readonly number[];
}

export type StoredPart = Pick<Part, "partition" | "positions"> &
  Pick<Extract<Answer, { kind: "appended" }>, "offset" | "term" | "duplicate" | "splitAmong">;

export interface SpreadResult {
  /** The parts that were stored. There may be some even with a fault. */
  readonly parts: readonly StoredPart[];
  /** Why the other parts failed, or have an unknown outcome. */
  readonly fault: Fault | null;
}

export interface SpreadPorts {
  readonly node: NodeRequests;
  readonly access: Access;
  readonly sha256: Sha256 | undefined;
  /** The memory budget for requests in flight. A larger request is served alone. */
  readonly bytesMax: number;
  readonly appends: Pick<AppendRequests, "appendAllowed">;
}

/** The id and partition count of a request's topic. The id of `default` is 0. */
interface Layout {
  readonly id: number;
  readonly partitions: number;
}

/** How often a part is sent while the leader keeps changing. */
const ATTEMPTS_MAX = 3;
/** About what a decoded record takes besides its bytes. */
const RECORD_OBJECT_BYTES = 200;
const BUSY: Fault = {
  code: "overloaded",
  what: "bytes of appends in flight",
  retryAfterMs: BUSY_RETRY_MS,
};
const SEVERAL_ENDS: Fault = {
  code: "malformed",
  what: "an expected end offset needs records of one partition",
};

export class SpreadAppends {
  readonly #ports: SpreadPorts;
  /** The round-robin counter for keyless records. It advances once per request. */
  #turn = 0;
  #bytes = 0;

  constructor(ports: SpreadPorts) {
    this.#ports = ports;
  }

  async append(caller: Caller, given: SpreadRequest): Promise<SpreadResult> {
    const { idempotencyKey: key, topic, comparedRecords, ...rest } = given;
    const whole = factsOf(given.records);
    const bytes = whole.totalBytes + RECORD_OBJECT_BYTES * whole.count;
    const fault =
      this.#ports.access.refusal(caller, topicNeed(topic.name, "write")) ??
      validateRecords(given.records) ??
      (key === undefined ? null : validateKey(key)) ??
      (this.#bytes > 0 && this.#bytes + bytes > this.#ports.bytesMax ? BUSY : null);
    if (fault !== null) return { parts: [], fault };
    this.#bytes += bytes;
    try {
      const layout = await this.#findLayout(caller, topic);
      if (isFault(layout)) return { parts: [], fault: layout };
      const request = {
        ...NO_CONDITIONS,
        ...rest,
        records: given.records.map(withEmptyAsData),
        topic: layout.id === 0 ? topic : { id: layout.id, ...topic },
        whole,
      };
      if (key !== undefined) {
        const compared = comparedRecords?.map(withEmptyAsData) ?? request.records;
        return await this.#appendOnce(caller, request, layout, key, compared);
      }
      return await this.#send(caller, request, split(request, layout.partitions, this.#turn++));
    } finally {
      this.#bytes -= bytes;
    }
  }

  async #findLayout(caller: Caller, { name, id }: TopicTarget): Promise<Layout | Fault> {
    if (name === DEFAULT_TOPIC) return { id: 0, partitions: 1 };
    // A follower may not know yet that the topic was replaced, or has got more partitions.
    const { node } = this.#ports;
    const stale =
      node.raft()?.role === "leader" ? null : await node.freshen(caller, "linearizable");
    const found = stale ?? (await node.bounds(caller, { name, partition: 0 }));
    return isFault(found) ? found : { id: id ?? found.topicId, partitions: found.partitionCount };
  }

  async #appendOnce(
    caller: Caller,
    request: ServiceAppend,
    { id, partitions }: Layout,
    key: string,
    compared: readonly NewRecord[],
  ): Promise<SpreadResult> {
    const { sha256 } = this.#ports;
    assert(sha256 !== undefined, "a service that gets idempotency keys can hash them");
    const place = { id, partition: request.topic?.partition ?? null };
    const hashes = new RequestHashes(sha256, key, place, compared);
    const planned = split(request, partitions, hashes.turn);
    if (planned.length > 1 && request.expectedEndOffset !== null)
      return { parts: [], fault: SEVERAL_ENDS };
    const marks = { idempotency: hashes.first(partitions), keysNeeded: planned.length };
    const begun = await this.#send(caller, request, [{ ...(planned[0] as Part), ...marks }]);
    const [stored] = begun.parts;
    if (stored === undefined) return begun;
    // The topic may have had fewer partitions at the first attempt.
    const among = stored.splitAmong ?? partitions;
    const [own, ...others] = among === partitions ? planned : split(request, among, hashes.turn);
    const first = { ...stored, ...own };
    const further = others.map((part) => {
      return { ...part, idempotency: hashes.further(first, part.partition, among), keysNeeded: 0 };
    });
    const { parts, fault } = await this.#send(caller, request, further);
    return { parts: [first, ...parts], fault };
  }

  async #send(caller: Caller, request: ServiceAppend, all: readonly Part[]): Promise<SpreadResult> {
    const { node, appends } = this.#ports;
    const stored: StoredPart[] = [];
    let unknown: Fault | undefined;
    for (let open = all, attempt = 1; ; attempt++) {
      const context = new RequestContext(null, request.mayForward);
      const answers = await node.gather(open, ({ partition, positions, ...marks }, respond) => {
        if (caller.isGone) return { code: "cancelled" };
        const records = positions.map((at) => request.records[at] as NewRecord);
        const topic = { name: DEFAULT_TOPIC, ...request.topic, partition };
        appends.appendAllowed(context, { ...request, ...marks, topic, records }, respond);
        return null;
      });
      const faults: Fault[] = [];
      open = open.filter(({ partition, positions }, nth) => {
        const answer = answers[nth] as (typeof answers)[number];
        if (isFault(answer)) faults.push(answer);
        else stored.push({ ...answer, partition, positions });
        return isFault(answer);
      });
      if (faults[0] === undefined) return { parts: stored, fault: null };
      unknown ??= faults.find(({ code }) => code === "outcome-unknown");
      const hasKey = open[0]?.idempotency !== undefined;
      const isSafe = faults.every(
        ({ code }) => code === "not-leader" || (hasKey && code === "outcome-unknown"),
      );
      const mayRetry = request.mayForward && isSafe && attempt < ATTEMPTS_MAX;
      // A linearizable catch-up waits for a leader before the retry.
      if (!mayRetry || (await node.freshen(caller, "linearizable")) !== null)
        return { parts: stored, fault: unknown ?? faults[0] };
    }
  }
}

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
