// Calls each operation with the client that OpenAPI Generator makes for TypeScript. Arguments: URL TOPIC.

import { blob } from "node:stream/consumers";
import * as api from "./client/index.js";

const [basePath = "", topic = ""] = process.argv.slice(2);
const client = new api.DefaultApi(new api.Configuration({ basePath }));
const show = (...records: api.StoredRecord[]) =>
  records.map(({ offset, timestampMs, value }) => [offset, timestampMs, value]);
const accept = "application/json";

const order = { value: { id: 17 }, headers: [{ name: "empty" }], createdMs: 1_800_000_000_000 };
const batch = { records: [order, { isNull: true }] };
const appended = await client.appendRecords({ topic, format: "json", appendBody: batch });
const first = appended.records?.[0]?.offset ?? -1;
const body = (await blob(process.stdin)) as Blob;
const value = await client.appendValues({
  topic,
  body,
  keepHeaders: "Idempotency-Key",
  idempotencyKey: "k",
});
const list = await client.readRecords({ topic, accept, from: first, format: "json" });
const { topics } = await client.listTopics();

const [format, single] = ["text" as const, { record: { value: topic } }];
const { offset = -1 } = await client.appendToDefault({ format, appendBody: single });

const seen = {
  appendRecords: first,
  appendValues: value.offset,
  readRecords: [show(...list.records), list.nextOffset],
  readRecord: show((await client.readRecord({ topic, offset: first, format: "json" })).record),
  listTopics: topics.find(({ name }) => name === topic)?.partitions[0]?.endOffset,
  appendToDefault: offset,
  readDefaultRecord: show((await client.readDefaultRecord({ offset, format })).record),
  readDefaultRecords: show(
    ...(await client.readDefaultRecords({ accept, from: offset, format })).records,
  ),
  getOpenApi: (await client.getOpenApi())["openapi"],
  failure: await client
    .readRecord({ topic: "absent", offset: 0 })
    .catch(
      async ({ response }: api.ResponseError) =>
        api.FailureFromJSON(await response.json()).error.reason,
    ),
};
process.stdout.write(JSON.stringify(seen));
