// Holds the OpenAPI document and the server together: requests are built from the document, and the
// answers must fit it.

import { once } from "node:events";
import { request } from "node:http";
import { expect, test } from "vitest";
import { z } from "zod";
import { ACCESS } from "../../../src/api/service/access.ts";
import { RestCluster } from "./rest-cluster.ts";

type Schema = { properties?: object; enum?: string[]; type?: string; $ref?: string };
type Content = Record<string, { schema?: object }>;

interface Operation {
  parameters: { name: string; in: string; required?: boolean; schema: Schema }[];
  requestBody?: { content: Content };
  responses: Record<string, { content: Content }>;
}

interface Document {
  paths: Record<string, Record<string, Operation>>;
  components: { schemas: Record<string, Schema> };
}

const header = { name: "h", value: "", isNull: true };
const record = { value: "AA==", key: "/w==", headers: [header], isNull: false, createdMs: 1 };
const BODIES = [
  { record },
  { records: [record, { ...record, format: "text", offset: 1, timestampMs: 1 }] },
];

async function start() {
  const cluster = new RestCluster();
  await cluster.create("t");
  for (const path of ["/", "/topics/t/records?format=base64"]) await cluster.post(path, { record });
  const document: Document = (await cluster.get("/openapi.json")).json;
  const operations = Object.entries(document.paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => ({ path, method, ...operation })),
  );
  const check = (schema: object | undefined, value: unknown): void => {
    // Responses may get more fields later, but the document must have all that they have now.
    const whole = JSON.stringify({ ...schema, $defs: document.components.schemas }, (_, part) =>
      part?.properties ? { ...part, additionalProperties: false } : part,
    );
    z.fromJSONSchema(JSON.parse(whole.replaceAll("#/components/schemas/", "#/$defs/"))).parse(
      value,
    );
  };
  let calls = 0;
  /** Sends a request, and checks its answer against the document. */
  async function call(operation: (typeof operations)[number], query = "", body = "", headers = {}) {
    const path = operation.path.replace("{topic}", "t").replace("{offset}", "0");
    const isFormatDue = operation.parameters.some(
      (each) => each.name === "format" && each.required,
    );
    const format = isFormatDue && !query.startsWith("format=") ? "&format=base64" : "";
    const sent = request(await cluster.url(`${path}?${query}${format}`), {
      method: operation.method,
      headers: { ...headers, "x-own": `own${++calls}`, "content-length": Buffer.byteLength(body) },
    });
    const [status, type, text] = await cluster.settle(
      once(sent.end(body), "response").then(async ([got]) => [
        got.statusCode,
        got.headers["content-type"],
        `${Buffer.concat(await got.toArray())}`,
      ]),
    );
    const content = (operation.responses[status] ?? operation.responses["default"])?.content;
    expect(Object.keys(content ?? {})).toContain(type);
    for (const line of text.split("\n").filter(Boolean))
      check(content?.[type]?.schema, JSON.parse(line));
    return { status, text };
  }
  return { cluster, document, operations, check, call };
}

test("the document has each route of the access table but the GET with a body, and no other", async () => {
  const { operations } = await start();
  const routes = operations.map(({ method, path }) => `${method.toUpperCase()} ${path}`);
  expect(routes.sort()).toEqual(
    Object.keys(ACCESS)
      .filter((name) => name.includes(" ") && name !== "GET /")
      .sort(),
  );
});

test("the server takes each body and each value of each parameter, and answers as described", async () => {
  const { document, operations, check, call } = await start();
  let count = 0;
  for (const operation of operations) {
    const { path, parameters, requestBody } = operation;
    const bodies = requestBody === undefined ? [] : BODIES;
    for (const body of bodies) {
      const [type, { schema } = {}] = Object.entries(requestBody?.content ?? {})[0] ?? [];
      check(schema, type === "application/json" ? body : JSON.stringify(body));
      expect((await call(operation, "", JSON.stringify(body))).status, path).toBe(200);
    }
    const body = JSON.stringify(bodies.at(-1)) ?? "";
    expect((await call(operation, "", body)).status, path).toBe(200);
    for (const { name, in: place, schema } of parameters.filter((each) => each.in !== "path")) {
      const text = name === "idempotencyHeader" ? "x-own" : `k${++count}`;
      const { enum: values } = schema.$ref ? (document.components.schemas["Format"] ?? {}) : schema;
      for (const value of values ?? [schema.type === "string" ? text : "0"]) {
        const [query, headers] = place === "query" ? [`${name}=${value}`] : ["", { [name]: value }];
        expect((await call(operation, query, body, headers)).status, `${path} ${name}`).toBe(200);
      }
    }
  }
});

test("the server knows no parameter and no field that the document lacks", async () => {
  const { cluster, document, operations, call } = await start();
  for (const operation of operations) {
    const names = operation.parameters.flatMap((each) => (each.in === "query" ? each.name : []));
    const { status, text } = await call(operation, "other=1");
    expect([status, /this path has ([^"]*)/.exec(text)?.[1]]).toEqual([
      400,
      names.join(", ") || "none",
    ]);
  }
  for (const [name, record] of Object.entries({
    RecordToAppend: { x: 1 },
    HeaderToAppend: { headers: [{ x: 1 }] },
  })) {
    const { message } = (await cluster.post("/", { record })).json.error;
    const fields = Object.keys(document.components.schemas[name]?.properties ?? {});
    expect(message.split("the fields here are ")[1]).toBe(fields.join(", "));
  }
});
