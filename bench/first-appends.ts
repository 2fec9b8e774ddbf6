// Measures how long the first appends take, one at a time: after a start of all three agents, and
// after a change of leader, with and without the setting warm-up. The client is warm.

import { randomBytes } from "node:crypto";

import type { Client } from "@grpc/grpc-js";
import { encodeProduceRequest } from "../src/proto/log-v1.ts";
import { PRODUCE } from "./cluster-bed.ts";
import { type Run, VALUE_BYTES } from "./cluster-run.ts";
import { quantile } from "./elections.ts";
import { call, openChannel } from "./load.ts";
import { type Row, row } from "./row.ts";

/** The last append of each row. */
const LAST = [1, 10, 100, 1000, 4000] as const;
const CONNECT_MS_MAX = 5_000;

const EVENTS = ["a start", "a change of leader"] as const;

export async function firstAppends({ bed, step }: Run): Promise<Row[]> {
  const { cairn, pems } = bed;
  const measured = async (): Promise<number[]> => {
    step("first appends");
    const client = openChannel((await cairn.leader()).address, pems);
    try {
      return await appendOneByOne(client, LAST.at(-1) ?? 0);
    } finally {
      client.close();
    }
  };
  /** In the order of EVENTS. */
  const afterEvents = async (warmsUp: boolean): Promise<number[][]> => {
    await cairn.restart(["--warm-up", String(warmsUp)]);
    const afterStart = await measured();
    await cairn.changeLeader();
    return [afterStart, await measured()];
  };
  const [cold, warm] = [await afterEvents(false), await afterEvents(true)];
  return EVENTS.flatMap((event, nth) => rowsOf(event, warm[nth] ?? [], cold[nth] ?? []));
}

/** The duration of each append in ms. */
async function appendOneByOne(client: Client, count: number): Promise<number[]> {
  await new Promise<void>((resolve, reject) => {
    const connected = (error?: Error) => (error === undefined ? resolve() : reject(error));
    client.waitForReady(Date.now() + CONNECT_MS_MAX, connected);
  });
  const request = encodeProduceRequest(randomBytes(VALUE_BYTES));
  const ms: number[] = [];
  while (ms.length < count) {
    const begun = performance.now();
    await call(client, PRODUCE, request);
    ms.push(performance.now() - begun);
  }
  return ms;
}

function rowsOf(event: string, warmMs: readonly number[], coldMs: readonly number[]): Row[] {
  return LAST.map((last, at) => {
    const first = at === 0 ? 1 : (LAST[at - 1] ?? 0) + 1;
    const median = (ms: readonly number[]) =>
      quantile(
        ms.slice(first - 1, last).sort((a, b) => a - b),
        0.5,
      );
    const which = first === last ? `append ${first}` : `appends ${first} to ${last}`;
    return row(
      "cluster",
      `after ${event}, ${which}`,
      median(warmMs),
      "ms",
      "without warm-up",
      median(coldMs),
    );
  });
}
