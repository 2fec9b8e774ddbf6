// Cairn, BullMQ and NATS JetStream as queues of jobs, each with one worker in this process.

import { execFileSync, spawn } from "node:child_process";
import { mkdirSync } from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";

import { findFreePorts } from "../../src/adapters/sockets/free-ports.ts";
import { certificateFolder, LOCAL_HOST } from "../../src/cli/dev/local-cluster.ts";
import type { Bed } from "../cluster-bed.ts";
import { findNats, JetStreamCluster } from "../jetstream.ts";
import { findProgram } from "../programs.ts";

export interface Queue {
  /** Resolves when the job is acknowledged. */
  add(job: string): Promise<unknown>;
  close(): Promise<void>;
}

type Handle = (job: string) => Promise<void>;
/** Resolves with the reason if the system is not available. */
export type OpenQueue = (bed: Bed, handle: Handle) => Promise<Queue | string>;

export const CONCURRENCY = 32;
/** Only this bench needs it, so it is installed into the bench's temporary folder. */
const BULLMQ = "bullmq@5";

export async function openCairn(bed: Bed, handle: Handle, commitIntervalMs = 0): Promise<Queue> {
  const { address } = await bed.cairn.leader();
  const client = bed.library.connect({ addresses: [address], credentials: bed.pems });
  await client.createTopic("jobs", { partitions: 1 });
  const stop = new AbortController();
  const options = {
    order: "key",
    concurrency: CONCURRENCY,
    commitIntervalMs,
    signal: stop.signal,
  } as const;
  const working = client.group("workers").work("jobs", (record) => handle(record.text()), options);
  return {
    add: (value) => client.topic("jobs").append([{ value }]),
    close() {
      stop.abort();
      return working.finally(() => client.close());
    },
  };
}

/** One Redis without TLS or replicas, which syncs before it acknowledges. */
export async function openBullMq(bed: Bed, handle: Handle): Promise<Queue | string> {
  const tool = findProgram("redis-server", "redis-server", /v=(\S+)/);
  if (tool.kind === "none") return tool.why;
  const folder = path.join(bed.folder, "bullmq");
  mkdirSync(folder);
  execFileSync("npm", ["install", "--prefix", folder, "--ignore-scripts", "--no-audit", BULLMQ]);
  const [port] = await findFreePorts(1);
  const settings = {
    bind: LOCAL_HOST,
    port,
    dir: folder,
    appendonly: "yes",
    appendfsync: "always",
    save: "",
  };
  const flags = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, `${value}`]);
  const redis = spawn(tool.program, flags, { stdio: ["ignore", "pipe", "inherit"] });
  process.once("exit", () => redis.kill("SIGKILL"));
  await new Promise((resolve, reject) => {
    redis.stdout.on("data", (text) => `${text}`.includes("Ready to accept") && resolve(null));
    redis.once("exit", (code) => reject(new Error(`redis-server has ended with code ${code}`)));
  });
  const bullmq = createRequire(`${folder}/`)("bullmq");
  const connection = { host: LOCAL_HOST, port };
  const queue = new bullmq.Queue("jobs", { connection });
  const worker = new bullmq.Worker("jobs", ({ data }: { data: string }) => handle(data), {
    connection,
    concurrency: CONCURRENCY,
  });
  return {
    add: (job) => queue.add("job", job, { removeOnComplete: true }),
    async close() {
      await Promise.all([worker.close(), queue.close()]);
      redis.kill("SIGKILL");
    },
  };
}

export async function openJetStream(bed: Bed, handle: Handle): Promise<Queue | string> {
  const tool = findNats();
  if (tool.kind === "none") return tool.why;
  const folders = {
    data: path.join(bed.folder, "jetstream"),
    certificates: certificateFolder(bed.folder),
  };
  const cluster = await JetStreamCluster.start(tool.program, folders, bed.pems);
  const jobs = await cluster.jobs();
  const messages = jobs[Symbol.asyncIterator]();
  const work = async () => {
    for (let next = await messages.next(); next.done !== true; next = await messages.next()) {
      await handle(next.value.string());
      next.value.ack();
    }
  };
  for (let slot = 0; slot < CONCURRENCY; slot++) void work();
  const publish = cluster.publisher();
  return {
    add: (job) => publish(Buffer.from(job)),
    async close() {
      await jobs.close();
      cluster.killAll();
    },
  };
}
