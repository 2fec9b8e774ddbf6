// Records the answers of a broker in a form in which those of two brokers can be compared.

import { setTimeout as sleep } from "node:timers/promises";
import { REAL_PACKING } from "../../../../src/adapters/packing.ts";
import type { Api, DecodedOf, GivenOf } from "../../../../src/api/kafka/protocol/schema.ts";
import { crc32c } from "../../../../src/core/base/encoding/crc32c.ts";
import {
  KAFKA_PREFIX_BYTES,
  readKafkaHead,
  readKafkaRecords,
} from "../../../../src/core/entries/kafka-batch.ts";
import { RawClient } from "../../../api/kafka/raw-client.ts";

/** The values of an answer by the paths of their fields. */
type Fields = Record<string, unknown>;
type Answers = Record<string, Fields>;

/** Texts for people, and what depends on the size of the cluster. */
const IGNORED = /[eE]rrorMessage$|^(documentation|brokers|replicaNodes|isrNodes)$/;
/** Each cluster chooses these. Only whether they are set is compared. */
const CHOSEN =
  /^((cluster|controller|node|leader|topic|member|producer|generation)Id|leader|leaderEpoch|host|port|logAppendTimeMs|replicationFactor|logDir|partitionSize|(total|usable)Bytes)$/;
/** Lists have no order, so their items are compared by these fields. */
const KEYS = ["name", "topic", "resourceName", "groupId", "partitionIndex", "partitionId", "index"];
const MAGIC_AT = 16;
const CRC_AT = 17;
const MARKER_TYPE_AT = 69;

export class Transcript {
  readonly answers: Answers = {};
  readonly #address: string;

  constructor(address: string) {
    this.#address = address;
  }

  /** Null if the broker closes the connection. An answer without a label is not recorded. */
  async ask<Of extends Api>(
    label: string | null,
    api: Of,
    request: GivenOf<Of["request"]>,
    version?: number,
  ): Promise<DecodedOf<Of["response"]> | null> {
    const client = new RawClient(this.#address);
    const answer = await client.send(api, request, version).catch((error) => {
      if (client.socket.destroyed) return null;
      throw error;
    });
    client.close();
    if (label !== null)
      this.answers[`${api.name}: ${label}`] = flatten(answer ?? { isClosed: true });
    return answer;
  }

  async askAllVersions<Of extends Api>(label: string, api: Of, request: GivenOf<Of["request"]>) {
    for (let version = api.versions[0]; version <= api.versions[1]; version++)
      await this.ask(`${label}, v${version}`, api, request, version);
  }

  /** Kafka's brokers learn of a change to a topic some time after it is acknowledged. */
  settle(): Promise<void> {
    return sleep(1500);
  }
}

function flatten(value: unknown, path: readonly string[] = [], into: Fields = {}): Fields {
  const [name = "", at] = [path.at(-1), path.join(".")];
  if (IGNORED.test(name)) return into;
  if (CHOSEN.test(name)) into[at] = /^(|-1|null|[0,-]{16,})$/.test(`${value}`) ? "unset" : "set";
  else if (value instanceof Uint8Array) {
    const bytes = Buffer.from(value);
    into[at] = name === "records" ? `[${describeBatches(bytes)}]` : bytes.toString("hex");
  } else if (Array.isArray(value)) {
    if (value.length === 0) into[at] = "[]";
    for (const [nth, item] of value.entries()) {
      const key = KEYS.map((each) => item[each]).find((each) => each !== undefined) ?? nth;
      flatten(item, [...path, `${key}`.slice(0, 40)], into);
    }
  } else if (typeof value === "object" && value !== null) {
    for (const [key, item] of Object.entries(value)) flatten(item, [...path, key], into);
  } else into[at] = value;
  return into;
}

/** Describes the whole batches of a Fetch response. Joining batches does not change the result. */
export function describeBatches(bytes: Buffer): string[] {
  const end = bytes.length < 12 ? Infinity : 12 + bytes.readInt32BE(8);
  if (end > bytes.length) return [];
  return [...describeBatch(bytes.subarray(0, end)), ...describeBatches(bytes.subarray(end))];
}

/** Cairn may join uncompressed batches outside transactions, so each of their records is described. */
function describeBatch(batch: Buffer): string[] {
  const offset = Number(batch.readBigInt64BE());
  const body = batch.subarray(KAFKA_PREFIX_BYTES);
  const { isTransactional, isControl, compression, epoch, count } = readKafkaHead(body);
  if (batch.readUInt32BE(CRC_AT) !== crc32c(body)) return [`${offset}:corrupt`];
  // Each cluster chooses the ids of producers, and the times of markers.
  if (isControl) return [`${offset}:marker ${batch[MARKER_TYPE_AT]}`];
  if (isTransactional) return [`${offset}:${count} of epoch ${epoch}`];
  const records = compression === 0 ? readKafkaRecords(body, 0, REAL_PACKING, Infinity) : null;
  if (records === null) return [`${offset}:${crc32c(batch.subarray(MAGIC_AT))}`];
  const format = [batch[MAGIC_AT], body.readUInt16BE()];
  return records.map(
    ({ offsetDelta, ...content }) =>
      `${offset + offsetDelta}:${crc32c(Buffer.from(JSON.stringify([format, content])))}`,
  );
}

/** Where an error code differs, the other fields follow from it and are left out. */
export function differences(theirs: Answers, ours: Answers): Record<string, string[]> {
  const found: Record<string, string[]> = {};
  for (const [label, their] of Object.entries(theirs)) {
    const our = ours[label] ?? {};
    const paths = Object.keys({ ...their, ...our }).filter((at) => their[at] !== our[at]);
    const errors = paths.filter((at) => /errorCode$|isClosed/.test(at));
    const lines = (errors.length > 0 ? errors : paths).map(
      (at) => `${at}: ${their[at]}, ${our[at]}`,
    );
    const request = label.replace(/, v\d+$/, "");
    if (lines.length > 0)
      found[request] = [...new Set([...(found[request] ?? []), ...lines])].sort();
  }
  return found;
}
