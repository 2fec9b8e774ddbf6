// The probe asks one member, whether it leads or not, without a library and without retries.
// A refusal must be true, and no answer may be stale.

import { ERROR } from "../../../../src/api/kafka/protocol/error-codes.ts";
import { ListOffsets, Produce } from "../../../../src/api/kafka/protocol/record-apis.ts";
import { BrokerConnection } from "../../../../src/cli/kafka-tools/connection.ts";
import { encodeKafkaBody, kafkaPrefix } from "../../../../src/core/entries/kafka-batch.ts";
import { contentOf, type Draft, type Written } from "../check/ledger.ts";
import { hostOf, type NodeName, portOf } from "../rig/addresses.ts";
import { SECOND } from "../time.ts";
import type { World } from "../world.ts";

const TIMEOUT_MS = 3 * SECOND;
const DRAFT: Draft = { topic: "probe", partition: 0, key: null, size: 20 };
const LATEST = -1;
const READ_COMMITTED = 1;

/** The highest end of the partition that any member has shown. */
export interface Known {
  end: number;
}

export async function probe(world: World, node: NodeName, known: Known): Promise<void> {
  const address = { host: hostOf(node), port: portOf(node, "kafka") };
  while (await world.phases.nextWrite(300)) {
    const connection = await BrokerConnection.open(address, TIMEOUT_MS).catch(() => null);
    if (connection === null) continue;
    let isOpen = true;
    while (isOpen && (await world.phases.nextWrite(400))) {
      isOpen =
        (await append(world, connection, known)) &&
        (await askForEnd(world, connection, known, node));
    }
    connection.close();
  }
}

/** Null if the connection breaks or stays silent. */
async function answerOf<Answer>(connection: BrokerConnection, asking: Promise<Answer>) {
  const timer = setTimeout(() => connection.close(), TIMEOUT_MS);
  const answer = await asking.catch(() => null);
  clearTimeout(timer);
  return answer;
}

/** Returns whether the member has answered. */
async function append(world: World, connection: BrokerConnection, known: Known): Promise<boolean> {
  const { ledger, pauses, findings } = world;
  // After a timeout, a later record may overtake this one. So each has a writer of its own.
  const record = ledger.add(`probe-${ledger.records.length}`, DRAFT, null, Date.now());
  const topicData = [{ name: "probe", partitionData: [{ index: 0, records: batchOf(record) }] }];
  const asking = connection.ask(Produce, { acks: -1, timeoutMs: TIMEOUT_MS, topicData });
  const answer = (await answerOf(connection, asking))?.responses[0]?.partitionResponses[0];
  if (answer === undefined) return false;
  if (answer.errorCode === ERROR.none) {
    record.acknowledgement = { offset: answer.baseOffset, atMs: Date.now() };
    known.end = Math.max(known.end, answer.baseOffset + 1);
    pauses.beat("probe", "any member", record.sentMs);
  } else if (answer.errorCode !== ERROR.requestTimedOut) {
    record.isRefused = true;
    findings.count("refusals");
  }
  return true;
}

async function askForEnd(
  { findings }: World,
  connection: BrokerConnection,
  known: Known,
  node: NodeName,
): Promise<boolean> {
  const before = known.end;
  const asking = connection.ask(ListOffsets, {
    replicaId: -1,
    isolationLevel: READ_COMMITTED,
    topics: [{ name: "probe", partitions: [{ partitionIndex: 0, timestamp: LATEST }] }],
    timeoutMs: TIMEOUT_MS,
  });
  const answer = (await answerOf(connection, asking))?.topics[0]?.partitions[0];
  if (answer?.errorCode === ERROR.none) {
    known.end = Math.max(known.end, answer.offset);
    if (answer.offset < before) {
      findings.wrong("stale-answer", `${node} gave the end ${answer.offset}, after ${before}`);
    }
  }
  return answer !== undefined;
}

/** One record without a producer id. */
function batchOf(record: Written): Uint8Array {
  const value = Buffer.from(contentOf(record) ?? "");
  const headers = [{ name: "id", value: Buffer.from(String(record.id)) }];
  const records = [{ offsetDelta: 0, timestampDelta: 0, key: null, value, headers }];
  const body = encodeKafkaBody(records, record.sentMs);
  return Buffer.concat([kafkaPrefix(body, 0, -1), body]);
}
