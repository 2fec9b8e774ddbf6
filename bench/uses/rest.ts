// REST, beside an HTTP server that stores nothing.

import * as http from "node:http";
import * as https from "node:https";
import type { Bed, Endpoints, Use, Uses } from "./bed.ts";
import { type Cost, measure } from "./costs.ts";

const KEPT_ALIVE = new http.Agent({ keepAlive: true });
const READ_RECORDS = 1000;
const BATCH_RECORDS = 100;

/** Posts the body, or gets the URL if there is none. Rejects unless the status is 200. */
export function ask(url: string, body?: string, options: http.RequestOptions = {}): Promise<void> {
  const { request } = url.startsWith("https") ? https : http;
  const method = body === undefined ? "GET" : "POST";
  return new Promise((resolve, reject) => {
    request(url, { method, agent: KEPT_ALIVE, ...options }, (response) => {
      const { statusCode } = response;
      response
        .resume()
        .on("end", () =>
          statusCode === 200 ? resolve() : reject(new Error(`${url}: ${statusCode}`)),
        );
    })
      .on("error", reject)
      .end(body);
  });
}

/** The body for one record, or for a list. */
export function formatBody(bed: Bed, count?: number): string {
  const records = bed.messages(count ?? 1, 0).map(({ value }) => ({ value: btoa(value) }));
  return JSON.stringify(count === undefined ? { record: records[0] } : { records });
}

/** A use of an agent, and the same use of the echo server as its floor. */
export function besideEcho(
  name: string,
  per: Use["per"],
  use: (bed: Bed, server: Endpoints) => Promise<Cost>,
): Uses {
  return {
    [`echo-${name}`]: { per, floor: null, measure: async (bed) => use(bed, await bed.echo()) },
    [name]: {
      per,
      floor: `echo-${name}`,
      measure: async (bed) => use(bed, await bed.agent()),
    },
  };
}

function appending(calls: number, atOnce: number, records?: number, hasKeys = false) {
  return async (bed: Bed, server: Endpoints): Promise<Cost> => {
    const url = `http://${server.rest}/topics/${await bed.createTopic()}/records?format=base64`;
    const body = formatBody(bed, records);
    const load = { calls: bed.scaled(calls), atOnce, records: records ?? 1 };
    return measure([server], load, (nth) =>
      ask(url, body, hasKeys ? { headers: { "idempotency-key": `order-${nth}` } } : {}),
    );
  };
}

function reading(query = "") {
  return async (bed: Bed, server: Endpoints): Promise<Cost> => {
    const url = `http://${server.rest}/topics/${await bed.filled()}/records`;
    const pages = bed.count / READ_RECORDS;
    return measure([server], { calls: pages, records: READ_RECORDS }, (nth) =>
      ask(`${url}?from=${(nth % pages) * READ_RECORDS}&limit=${READ_RECORDS}${query}`),
    );
  };
}

export const REST_USES: Uses = {
  ...besideEcho("rest-append", "call", appending(3000, 1)),
  ...besideEcho("rest-append-32", "call", appending(9000, 32)),
  ...besideEcho("rest-append-once", "call", appending(3000, 1, 1, true)),
  ...besideEcho("rest-append-batch", "record", appending(300, 1, BATCH_RECORDS)),
  ...besideEcho("rest-read", "call", async (bed, server) => {
    const url = `http://${server.rest}/topics/${await bed.filled()}/records`;
    return measure([server], { calls: bed.scaled(3000) }, (nth) =>
      ask(`${url}/${bed.scatter(nth)}`),
    );
  }),
  ...besideEcho("rest-read-1000", "record", reading()),
  ...besideEcho("rest-read-json", "record", reading("&format=json")),
};
