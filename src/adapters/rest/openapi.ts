// The OpenAPI document of the REST endpoints, which the server has at /openapi.json.
// test/adapters/rest/openapi.test.ts compares it with real requests and answers.

import { IDEMPOTENCY_KEY_BYTES_MAX } from "../../core/entries/idempotency.ts";
import {
  BATCH_RECORDS_MAX,
  FORMATS,
  LIMIT_DEFAULT,
  LIMIT_MAX,
  PARAMETERS,
  type Query,
  REST_ROUTES,
  type Route,
} from "./rest-requests.ts";

type Json = Readonly<Record<string, unknown>>;

const ref = (name: string): Json => ({ $ref: `#/components/schemas/${name}` });
const list = (items: Json, limits: Json = {}): Json => ({ type: "array", items, ...limits });
const orNull = (schema: Json): Json => ({ anyOf: [schema, { type: "null" }] });
const asJson = (schema: Json): Json => ({ "application/json": { schema } });

function object(required: Json, optional: Json = {}): Json {
  const properties = { ...required, ...optional };
  return {
    type: "object",
    properties,
    required: Object.keys(required),
    additionalProperties: false,
  };
}

const COUNT = { type: "integer", minimum: 0 };
const TEXT = { type: "string" };
const FLAG = { type: "boolean" };
const FORMAT = { type: "string", enum: FORMATS };
const VALUE = { description: "Base64, text or any JSON, as the format says." };

const SCHEMAS = {
  NewRecord: object(
    {},
    {
      value: { description: `${VALUE.description} Null deletes the key in a compacted topic.` },
      key: orNull(TEXT),
      headers: orNull(list(ref("Header"))),
      isNull: orNull(FLAG),
      createdMs: orNull(COUNT),
      format: orNull({ ...FORMAT, description: "Overrides the request's format." }),
      offset: { description: "Ignored." },
      timestampMs: { description: "Ignored." },
    },
  ),
  Record: object(
    { value: VALUE, offset: COUNT, timestampMs: COUNT },
    {
      key: TEXT,
      headers: list(ref("Header")),
      isNull: FLAG,
      createdMs: COUNT,
      format: {
        ...FORMAT,
        description: "Present if the record does not fit the request's format.",
      },
    },
  ),
  Header: object({ name: TEXT }, { value: orNull(TEXT), isNull: orNull(FLAG) }),
  Place: object(
    { offset: COUNT },
    { partition: { ...COUNT, description: "Absent on the path /." } },
  ),
  Topic: object(
    {
      name: TEXT,
      id: COUNT,
      createdMs: COUNT,
      partitions: list(
        object({ id: COUNT, startOffset: COUNT, endOffset: COUNT }, { localStartOffset: COUNT }),
      ),
      settings: { type: "object" },
    },
    {
      stored: {
        type: "object",
        description: "The settings, with 0 where they follow the cluster.",
      },
    },
  ),
  Failure: object(
    {
      error: object(
        {
          code: { ...COUNT, description: "The gRPC status." },
          reason: { ...TEXT, description: "Identifies the error, such as UNKNOWN_TOPIC." },
          message: TEXT,
          facts: { type: "object", additionalProperties: TEXT },
        },
        { retryAfterMs: COUNT, leader: TEXT },
      ),
    },
    {
      records: {
        ...list(orNull(ref("Place"))),
        description: "Present if some partitions have taken their records of a batch.",
      },
    },
  ),
};

const QUERY: Readonly<Record<keyof Query, readonly [description: string, schema: Json]>> = {
  partition: [
    "From 0. A read needs it if the topic has several. An append goes by each record's key without it.",
    COUNT,
  ],
  from: ["The first offset. Default: the start of the partition.", COUNT],
  limit: ["The most records.", { ...COUNT, maximum: LIMIT_MAX, default: LIMIT_DEFAULT }],
  waitMs: [
    "How long to wait for the first record. The node's limit wait-ms shortens it.",
    { ...COUNT, default: 0 },
  ],
  format: [
    "How values are written. With json, keys and the values of headers are text.",
    { ...FORMAT, default: "base64" },
  ],
  key: ["The key of the records, as text.", { ...TEXT, minLength: 1 }],
  split: ["Makes a record of each line that is not empty.", { ...TEXT, enum: ["lines"] }],
};

const KEY = {
  name: "Idempotency-Key",
  in: "header",
  description:
    "Within the topic's window, a repeat gets the first answer, and another request with this key gets 422. Send a single record as a list of one.",
  schema: { ...TEXT, minLength: 1, maxLength: IDEMPOTENCY_KEY_BYTES_MAX },
};
const REPLAYED = {
  "Idempotent-Replayed": { description: "Present if the key was known already.", schema: FLAG },
};

interface Operation {
  readonly operationId: string;
  readonly summary: string;
  /** The content of the request, and of the answer. */
  readonly takes?: Json;
  readonly gives: Json;
}

const BATCH = list(ref("NewRecord"), { minItems: 1, maxItems: BATCH_RECORDS_MAX });
const RECORDS = asJson({
  anyOf: [object({ record: ref("NewRecord") }), object({ records: BATCH })],
});
const PLACES = asJson({ anyOf: [ref("Place"), object({ records: list(ref("Place")) })] });
const ONE = asJson(object({ record: ref("Record") }));
/** The content of an NDJSON response. The schema describes one line. */
const LINES = { "application/x-ndjson": { schema: { anyOf: [ref("Record"), ref("Failure")] } } };

const OPERATIONS: Readonly<Record<Route, Operation>> = {
  "GET /topics": {
    operationId: "listTopics",
    summary: "Lists the topics that the caller may use.",
    gives: asJson(object({ topics: list(ref("Topic")) })),
  },
  "POST /topics/{topic}/records": {
    operationId: "appendRecords",
    summary: "Appends a record or a batch. The records for one partition are appended all or none.",
    takes: RECORDS,
    gives: PLACES,
  },
  "POST /topics/{topic}/values": {
    operationId: "appendValues",
    summary: "Appends the body itself as a record's value, or each of its lines.",
    takes: { "*/*": {} },
    gives: PLACES,
  },
  "GET /topics/{topic}/records": {
    operationId: "readRecords",
    summary: "Reads one record per line. If the read fails midway, the error is the last line.",
    gives: LINES,
  },
  "GET /topics/{topic}/records/{offset}": {
    operationId: "readRecord",
    summary: "Reads this record or, in a gap, the next one.",
    gives: ONE,
  },
  "POST /": {
    operationId: "appendToDefault",
    summary: "Appends a record or a batch to the topic default.",
    takes: RECORDS,
    gives: PLACES,
  },
  "GET /": {
    operationId: "readDefaultByBody",
    summary: "Reads one record of the topic default. The offset is in the body.",
    takes: asJson(object({}, { offset: orNull(COUNT) })),
    gives: ONE,
  },
  "GET /records": {
    operationId: "readDefaultRecords",
    summary: "Reads one record of the topic default per line.",
    gives: LINES,
  },
  "GET /records/{offset}": {
    operationId: "readDefaultRecord",
    summary: "Reads one record of the topic default.",
    gives: ONE,
  },
  "GET /openapi.json": {
    operationId: "getOpenApi",
    summary: "Returns this document.",
    gives: asJson({ type: "object" }),
  },
};

function describeRoute(route: Route): Json {
  const { takes, gives, ...names } = OPERATIONS[route];
  const inPath = Object.entries({ topic: TEXT, offset: COUNT })
    .filter(([name]) => route.includes(`{${name}}`))
    .map(([name, schema]) => ({ name, in: "path", required: true, schema }));
  const inQuery = PARAMETERS[route].map((name) => {
    const [description, schema] = QUERY[name];
    return { name, in: "query", description, schema };
  });
  const isAppend = route.startsWith("POST ");
  return {
    ...names,
    parameters: [...inPath, ...inQuery, ...(isAppend ? [KEY] : [])],
    ...(takes && { requestBody: { required: true, content: takes } }),
    responses: {
      200: { description: "Success.", content: gives, ...(isAppend && { headers: REPLAYED }) },
      default: { description: "An error.", content: asJson(ref("Failure")) },
    },
  };
}

/** Builds the document. */
export function describeApi(): Json {
  const paths: Record<string, Json> = {};
  for (const route of REST_ROUTES) {
    const [method, path] = route.split(" ") as [string, string];
    paths[path] = { ...paths[path], [method.toLowerCase()]: describeRoute(route) };
  }
  return {
    openapi: "3.1.1",
    info: {
      title: "Cairn",
      version: "1",
      description: "Appends and reads records. Any member takes any request.",
    },
    paths,
    security: [{ certificate: [] }, { password: [] }, {}],
    components: {
      schemas: SCHEMAS,
      securitySchemes: {
        certificate: { type: "mutualTLS" },
        password: { type: "http", scheme: "basic" },
      },
    },
  };
}
