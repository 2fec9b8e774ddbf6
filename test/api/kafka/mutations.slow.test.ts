// Odd and mutated requests and batches, given to the decoders and to a running node.

import { expect, onTestFinished, test } from "vitest";
import { REAL_PACKING } from "../../../src/adapters/packing.ts";
import { decodeResponse, encodeRequest } from "../../../src/api/kafka/protocol/client-messages.ts";
import { Metadata } from "../../../src/api/kafka/protocol/cluster-apis.ts";
import { JoinGroup, SyncGroup } from "../../../src/api/kafka/protocol/group-apis.ts";
import {
  encodeResponse,
  readRequest,
  readRequestHeader,
} from "../../../src/api/kafka/protocol/messages.ts";
import { Fetch, Produce } from "../../../src/api/kafka/protocol/record-apis.ts";
import type { Api } from "../../../src/api/kafka/protocol/schema.ts";
import { ELEMENTS_MAX, MalformedMessage, Reader } from "../../../src/api/kafka/protocol/wire.ts";
import { concat, writeU32 } from "../../../src/core/base/encoding/bytes.ts";
import { isFault } from "../../../src/core/base/faults.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import {
  checkKafkaBatch,
  encodeKafkaBody,
  filterKafkaBody,
  readKafkaRecords,
} from "../../../src/core/entries/kafka-batch.ts";
import { startCluster } from "../../../src/exports/testing.ts";
import { cases } from "../../effort.ts";
import { Mutator } from "../../suites/hostile/mutations.ts";
import { RawClient } from "./raw-client.ts";
import { APIS, batchOf, draw, drawRecords } from "./samples.ts";

/** These may rightly wait, or get no response. All others must end. */
const MAY_WAIT = [Produce, Fetch, JoinGroup, SyncGroup];

const headerOf = (version: number) => ({ version, correlationId: 7, clientId: "c" });
const encode = (api: Api, version: number, request: unknown) =>
  concat(encodeRequest(api, headerOf(version), request)).subarray(4);

function decode<Of extends Api>(api: Of, version: number, frame: Uint8Array) {
  const reader = new Reader(frame);
  readRequestHeader(reader);
  return readRequest(reader, api, version);
}

/** An upper estimate of what V8 needs for a decoded value. */
function memoryOf(value: unknown): number {
  if (typeof value === "string") return 24 + 2 * value.length;
  if (value instanceof Uint8Array) return 200 + value.length;
  if (typeof value !== "object" || value === null) return 8;
  return Object.values(value).reduce<number>((sum, part) => sum + memoryOf(part), 56);
}

test.each(APIS)(
  "$name decodes what it encodes, and mutations within 100 times their size",
  (api) => {
    const prng = new Prng(api.name);
    for (let version = api.versions[0]; version <= api.versions[1]; version++) {
      const [request, response] = [
        draw(api.request, version, prng),
        draw(api.response, version, prng),
      ];
      const frame = encode(api, version, request);
      expect(decode(api, version, frame)).toEqual(request);
      const answer = concat(encodeResponse(api, headerOf(version), response)).subarray(4);
      expect(decodeResponse(api, version, answer)).toEqual({ correlationId: 7, response });
      const mutator = new Mutator(api.name, [frame]);
      for (let left = cases(40); left > 0; left--) {
        const bytes = mutator.next();
        try {
          expect(memoryOf(decode(api, version, bytes))).toBeLessThan(100 * bytes.length);
        } catch (error) {
          if (!(error instanceof MalformedMessage)) throw error;
        }
      }
    }
  },
);

test("a request with too many elements is refused", () => {
  const frame = encode(Metadata, 1, { topics: new Array(ELEMENTS_MAX + 1).fill({}) });
  expect(() => decode(Metadata, 1, frame)).toThrow(MalformedMessage);
});

test("record bytes are not copied in either direction", () => {
  const records = new Uint8Array(1000);
  const frame = encode(Produce, 9, { topicData: [{ partitionData: [{ records }] }] });
  expect(decode(Produce, 9, frame).topicData[0]?.partitionData[0]?.records?.buffer).toBe(
    frame.buffer,
  );
  expect(
    encodeResponse(Fetch, headerOf(12), { responses: [{ partitions: [{ records }] }] }),
  ).toContain(records);
});

test("a mutated batch with a valid checksum is refused, or can be read and compacted", () => {
  const prng = new Prng("batches");
  const read = (body: Uint8Array | null) => body && readKafkaRecords(body, 5, REAL_PACKING, 10_000);
  const samples = Array.from({ length: 20 }, () => drawRecords(prng));
  const bodies = samples.map((records) => encodeKafkaBody(records, 5));
  expect(bodies.map(read)).toEqual(samples);
  const mutator = new Mutator("batches", bodies);
  let accepted = 0;
  for (let left = cases(5000); left > 0; left--) {
    const checked = checkKafkaBatch(batchOf(mutator.next()), REAL_PACKING, 10_000);
    if (isFault(checked)) continue;
    accepted++;
    const records = read(checked.body);
    expect(records).toHaveLength(checked.count);
    expect(read(filterKafkaBody(checked.body, (delta) => delta > 0, REAL_PACKING, 10_000))).toEqual(
      records?.slice(1),
    );
  }
  expect(accepted).toBeGreaterThan(100);
});

test("no request makes a handler throw, or stores what the node cannot read again", async () => {
  const errors: Notice[] = [];
  const cluster = await startCluster({
    kafka: true,
    onNotice: (notice) => notice.level === "error" && errors.push(notice),
  });
  onTestFinished(() => cluster.stop());
  const [address = ""] = cluster.kafkaBrokers;
  const prng = new Prng("requests");
  const answered = new Set<Api>();
  const send = (api: Api, isMutated: boolean) => {
    const version = prng.between(...api.versions);
    const valid = encode(api, version, draw(api.request, version, prng));
    const frame = isMutated ? new Mutator(`${prng.uint32()}`, [valid]).next() : valid;
    const size = new Uint8Array(4);
    writeU32(size, 0, frame.length);
    const client = new RawClient(address);
    const done = client.exchange([size, frame]).then(
      (response) => isMutated || (decodeResponse(api, version, response) && answered.add(api)),
      () => null,
    );
    return { client, done, mayWait: MAY_WAIT.some(({ key }) => key === frame[1]) };
  };
  const admin = new RawClient(address);
  for (let round = 0; round < cases(30); round++) {
    await admin.send(Metadata, { topics: [{ name: "t" }] });
    const apis = [...new Array(10).fill(Produce), ...APIS];
    const sent = apis.map((api) => send(api, round % 3 === 0));
    await Promise.all(sent.filter(({ mayWait }) => !mayWait).map(({ done }) => done));
    await admin.send(Metadata, { topics: [] });
    for (const { client } of sent) client.close();
    await Promise.all(sent.map(({ done }) => done));
  }
  await cluster.restart("n1");
  await cluster.client.append([{ value: "last" }]);
  let last = "";
  for await (const record of cluster.client.read({ from: 0, follow: false, ifTrimmed: "earliest" }))
    last = record.text();
  expect({ last, errors }).toEqual({ last: "last", errors: [] });
  expect(answered.size).toBe(APIS.length);
});
