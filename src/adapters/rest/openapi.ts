// The OpenAPI document of the REST endpoints, which the server has at /openapi.json.
// test/adapters/rest/openapi.test.ts compares it with real requests and answers.

import { IDEMPOTENCY_KEY_BYTES_MAX } from "../../core/entries/idempotency.ts";
import { DOCUMENT_TYPE, END_HEADER, HELD_HEADER, LINES_TYPE } from "./record-list.ts";
import {
  BATCH_RECORDS_MAX,
  FORMATS,
  PARAMETERS,
  REST_ROUTES,
  type RestQuery,
  type RestRoute,
} from "./rest-requests.ts";

type Json = Readonly<Record<string, unknown>>;

const ref = (name: string): Json => ({ $ref: `#/components/schemas/${name}` });
const list = (items: Json, limits: Json = {}): Json => ({ type: "array", items, ...limits });
const orNull = (schema: Json): Json => ({ ...schema, type: [schema["type"], "null"] });
const asJson = (name: string): Json => ({ [DOCUMENT_TYPE]: { schema: ref(name) } });

/** An object in a response. It allows further fields, or Go's client would fail when a later version adds one. */
function object(required: Json, optional: Json = {}): Json {
  const properties = { ...required, ...optional };
  const names = Object.keys(required);
  return {
    type: "object",
    properties,
    ...(names.length > 0 && { required: names }),
    additionalProperties: true,
  };
}

/** An object in a request. The server refuses other fields. */
function closedObject(required: Json, optional: Json): Json {
  return { ...object(required, optional), additionalProperties: false };
}

/** Generators use 32 bits without this format, which hold no time, and not every offset. */
const COUNT = { type: "integer", format: "int64", minimum: 0 };
const TEXT = { type: "string" };
const FLAG = { type: "boolean" };
const VALUE = { description: "Base64, text or any JSON, as the format says." };
const PARTITION = { ...COUNT, description: "Absent on the path /." };

const SCHEMAS = {
  Format: { ...TEXT, enum: FORMATS },
  RecordToAppend: closedObject(
    {},
    {
      value: { description: `${VALUE.description} Null deletes the key in a compacted topic.` },
      key: orNull(TEXT),
      headers: orNull(list(ref("HeaderToAppend"))),
      isNull: orNull({ ...FLAG, description: "True without a value is the same as null." }),
      createdMs: orNull(COUNT),
      format: { ...ref("Format"), description: "Overrides the request's format." },
      offset: { ...COUNT, description: "Ignored." },
      timestampMs: { ...COUNT, description: "Ignored." },
    },
  ),
  HeaderToAppend: closedObject({ name: TEXT }, { value: orNull(TEXT), isNull: orNull(FLAG) }),
  AppendBody: {
    ...closedObject(
      {},
      {
        record: ref("RecordToAppend"),
        records: list(ref("RecordToAppend"), { minItems: 1, maxItems: BATCH_RECORDS_MAX }),
      },
    ),
    description: "Has either record or records.",
  },
  Appended: {
    ...object({}, { partition: PARTITION, offset: COUNT, records: list(ref("Place")) }),
    description: "Has the place of a single record, or records for a batch.",
  },
  Place: object({ offset: COUNT }, { partition: PARTITION }),
  StoredRecord: object(
    { value: VALUE, offset: COUNT, timestampMs: COUNT },
    {
      key: TEXT,
      headers: list(ref("Header")),
      isNull: FLAG,
      createdMs: COUNT,
      format: {
        ...ref("Format"),
        description: "Present if the record does not fit the request's format.",
      },
    },
  ),
  Header: object({ name: TEXT }, { value: orNull(TEXT), isNull: FLAG }),
  OneRecord: object({ record: ref("StoredRecord") }),
  RecordList: object(
    {
      records: list(ref("StoredRecord")),
      nextOffset: { ...COUNT, description: "Where the next read continues." },
      endOffset: { ...COUNT, description: "The end of the partition when the read began." },
    },
    {
      heldOffset: { ...COUNT, description: "Present if an open transaction begins there." },
      error: { ...ref("Problem"), description: "Present if the read has failed midway." },
    },
  ),
  Partition: object(
    { id: COUNT, startOffset: COUNT, endOffset: COUNT },
    { localStartOffset: COUNT },
  ),
  Topic: object(
    {
      name: TEXT,
      id: COUNT,
      createdMs: COUNT,
      partitions: list(ref("Partition")),
      settings: { type: "object", additionalProperties: true },
    },
    {
      stored: {
        type: "object",
        additionalProperties: true,
        description: "The settings, with 0 where they follow the cluster.",
      },
    },
  ),
  TopicList: object({ topics: list(ref("Topic")) }),
  Problem: object(
    {
      code: { ...COUNT, description: "The gRPC status." },
      reason: { ...TEXT, description: "Identifies the error, such as UNKNOWN_TOPIC." },
      message: TEXT,
      facts: { type: "object", additionalProperties: TEXT },
    },
    { retryAfterMs: COUNT, leader: TEXT },
  ),
  Failure: object(
    { error: ref("Problem") },
    {
      records: {
        ...list({ anyOf: [ref("Place"), { type: "null" }] }),
        description: "Present if some partitions have taken their records of a batch.",
      },
    },
  ),
};

const QUERY: Readonly<Record<keyof RestQuery, readonly [description: string, schema: Json]>> = {
  partition: [
    "From 0. A read needs it if the topic has several. An append goes by each record's key without it.",
    COUNT,
  ],
  from: ["The first offset. Default: the start of the partition.", COUNT],
  limit: ["The most records. Default: all up to the end.", COUNT],
  waitMs: [
    "How long to wait for the first record. The node's limit wait-ms shortens it.",
    { ...COUNT, default: 0 },
  ],
  format: [
    "How values are written. With json, keys and the values of headers are text. Where it is optional, the default is base64.",
    ref("Format"),
  ],
  key: ["The key of the records, as text.", { ...TEXT, minLength: 1 }],
  split: ["Makes a record of each line.", { ...TEXT, enum: ["lines"] }],
  keepHeaders: [
    "The request's headers that the records keep: names with commas between them.",
    TEXT,
  ],
  idempotencyHeader: ["The header that takes the place of Idempotency-Key.", TEXT],
};

const KEY = {
  name: "Idempotency-Key",
  in: "header",
  description:
    "Within the topic's window, a repeat gets the first answer, and another request with this key gets 422.",
  schema: { ...TEXT, minLength: 1, maxLength: IDEMPOTENCY_KEY_BYTES_MAX },
};
const REPLAYED = {
  "Idempotent-Replayed": { description: "Present if the key was known already.", schema: FLAG },
};

/** The usual generators for Python and TypeScript send no `Accept` by themselves, and cannot parse lines. */
const ACCEPT = {
  name: "Accept",
  in: "header",
  required: true,
  description: "Asks for one document. Without it, the answer has one record on each line.",
  schema: { ...TEXT, enum: [DOCUMENT_TYPE], default: DOCUMENT_TYPE },
};

interface Operation {
  readonly operationId: string;
  readonly summary: string;
  /** The content of the request, and of the answer. */
  readonly takes?: Json;
  readonly gives: Json;
}

const RECORDS = asJson("AppendBody");
const PLACES = asJson("Appended");
const ONE = asJson("OneRecord");
/** The schema of NDJSON describes one line. Generators take the first type. */
const MANY = {
  ...asJson("RecordList"),
  [LINES_TYPE]: { schema: { anyOf: [ref("StoredRecord"), ref("Failure")] } },
};
const ENDS = {
  [END_HEADER]: { description: "The end of the partition when the read began.", schema: COUNT },
  [HELD_HEADER]: {
    description: "Present if an open transaction begins there. The read stops before it.",
    schema: COUNT,
  },
};

/** `GET /` is left out. It has a body, which `fetch` and many proxies refuse. */
type Described = Exclude<RestRoute, "GET /">;

const OPERATIONS: Readonly<Record<Described, Operation>> = {
  "GET /topics": {
    operationId: "listTopics",
    summary: "Lists the topics that the caller may use.",
    gives: asJson("TopicList"),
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
    takes: { "application/octet-stream": { schema: { ...TEXT, format: "binary" } } },
    gives: PLACES,
  },
  "GET /topics/{topic}/records": {
    operationId: "readRecords",
    summary: "Reads the records of a partition, up to its end.",
    gives: MANY,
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
  "GET /records": {
    operationId: "readDefaultRecords",
    summary: "Reads the records of the topic default, up to its end.",
    gives: MANY,
  },
  "GET /records/{offset}": {
    operationId: "readDefaultRecord",
    summary: "Reads one record of the topic default.",
    gives: ONE,
  },
  "GET /openapi.json": {
    operationId: "getOpenApi",
    summary: "Returns this document.",
    gives: { [DOCUMENT_TYPE]: { schema: { type: "object", additionalProperties: true } } },
  },
};

function describeRoute(route: Described): Json {
  const { takes, gives, ...names } = OPERATIONS[route];
  const inPath = Object.entries({ topic: TEXT, offset: COUNT })
    .filter(([name]) => route.includes(`{${name}}`))
    .map(([name, schema]) => ({ name, in: "path", required: true, schema }));
  const inQuery = PARAMETERS[route].map((name) => {
    const [description, schema] = QUERY[name];
    const required = name === "format" && route === "POST /topics/{topic}/records";
    return { name, in: "query", required, description, schema };
  });
  const isAppend = route.startsWith("POST ");
  const [inHeaders, headers] = isAppend
    ? [[KEY], REPLAYED]
    : gives === MANY
      ? [[ACCEPT], ENDS]
      : [[]];
  return {
    ...names,
    parameters: [...inPath, ...inQuery, ...inHeaders],
    ...(takes && { requestBody: { required: true, content: takes } }),
    responses: {
      200: { description: "Success.", content: gives, headers },
      default: { description: "An error.", content: asJson("Failure") },
    },
  };
}

/** Builds the document. */
export function describeApi(): Json {
  const paths: Record<string, Json> = {};
  for (const route of REST_ROUTES) {
    if (route === "GET /") continue;
    const [method, path] = route.split(" ") as [string, string];
    paths[path] = { ...paths[path], [method.toLowerCase()]: describeRoute(route) };
  }
  return {
    openapi: "3.1.1",
    info: {
      title: "Cairn",
      version: "1",
      description:
        "Appends and reads records. Any member takes any request. With TLS, a client shows a certificate or a password.",
    },
    servers: [{ url: "/" }],
    paths,
    security: [{ password: [] }, {}],
    components: {
      schemas: SCHEMAS,
      // OpenAPI Generator does not know mutualTLS, and a client gets its certificate from its transport.
      securitySchemes: { password: { type: "http", scheme: "basic" } },
    },
  };
}
