// As much of S3 as offloading and backups use, on a folder and in a thread of its own. It delays each request,
// and counts them.

import { once } from "node:events";
import {
  createReadStream,
  createWriteStream,
  existsSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
} from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { pipeline } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { parentPort, Worker, workerData } from "node:worker_threads";

export const STORE_DELAY_MS = 30;
const COUNTS = ["puts", "gets", "others", "kib"] as const;

/** The requests so far, and the size of all that was written. */
export type StoreCounts = Record<(typeof COUNTS)[number], number>;

export interface SlowStore {
  readonly endpoint: string;
  /** For an agent that offloads. */
  readonly flags: readonly string[];
  counts(): StoreCounts;
}

/** Meanwhile this process and its children have credentials for the store. */
export async function withSlowStore<Result>(
  work: (store: SlowStore) => Promise<Result>,
): Promise<Result> {
  const folder = mkdtempSync(path.join(tmpdir(), "cairn-bench-store-"));
  const shared = new Int32Array(new SharedArrayBuffer(4 * COUNTS.length));
  const worker = new Worker(new URL(import.meta.url), { workerData: { folder, shared } });
  Object.assign(process.env, {
    AWS_ACCESS_KEY_ID: "bench",
    AWS_SECRET_ACCESS_KEY: "bench",
    AWS_REGION: "us-east-1",
  });
  try {
    const [port] = await once(worker, "message");
    const endpoint = `http://127.0.0.1:${port}`;
    return await work({
      endpoint,
      flags: ["--offload-to", "s3://bench", "--s3-endpoint", endpoint],
      counts: () => Object.fromEntries(COUNTS.map((name, at) => [name, shared[at]])) as StoreCounts,
    });
  } finally {
    await worker.terminate();
    rmSync(folder, { recursive: true });
  }
}

async function answer(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
  const { folder, shared } = workerData as { folder: string; shared: Int32Array };
  const count = (name: keyof StoreCounts, more = 1) =>
    Atomics.add(shared, COUNTS.indexOf(name), more);
  const { pathname, searchParams } = new URL(request.url ?? "", "http://store");
  const file = path.join(folder, encodeURIComponent(pathname.slice("/bench/".length)));
  const method = searchParams.has("list-type") ? "LIST" : request.method;
  count(method === "PUT" ? "puts" : method === "GET" ? "gets" : "others");
  await sleep(STORE_DELAY_MS);
  if (method === "LIST") return response.end(listing(folder, searchParams.get("prefix") ?? ""));
  if (method === "DELETE") rmSync(file, { force: true });
  if (method === "PUT") {
    await pipeline(request, createWriteStream(file, { highWaterMark: 1 << 20 }));
    count("kib", statSync(file).size / 1024);
  }
  if (method !== "GET") return response.end();
  if (!existsSync(file))
    return response.writeHead(404).end("<Error><Code>NoSuchKey</Code></Error>");
  const { size } = statSync(file);
  const [start = 0, last = size] = request.headers.range?.match(/\d+/g)?.map(Number) ?? [];
  const end = Math.min(last, size - 1);
  response.writeHead(request.headers.range === undefined ? 200 : 206, {
    "content-range": `bytes ${start}-${end}/${size}`,
    "content-length": end + 1 - start,
  });
  return pipeline(createReadStream(file, { start, end, highWaterMark: 1 << 20 }), response);
}

function listing(folder: string, prefix: string): string {
  const rows = readdirSync(folder).flatMap((name) => {
    const [key, { size, mtime }] = [decodeURIComponent(name), statSync(path.join(folder, name))];
    const facts = `<Key>${key}</Key><Size>${size}</Size><LastModified>${mtime.toISOString()}</LastModified>`;
    return key.startsWith(prefix) ? `<Contents>${facts}</Contents>` : [];
  });
  return `<ListBucketResult><IsTruncated>false</IsTruncated>${rows.join("")}</ListBucketResult>`;
}

if (parentPort !== null) {
  const server = createServer((request, response) =>
    answer(request, response).catch(() => response.destroy()),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  parentPort.postMessage((server.address() as AddressInfo).port);
}
