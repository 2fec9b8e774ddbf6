// The program of a thread that checks batches. It answers its jobs in order.

import { parentPort } from "node:worker_threads";
import { type CheckJob, checkBatches } from "../../kafka/broker/records/batch-checks.ts";
import { GZIP_PACKING } from "../gzip-packing.ts";

parentPort?.on("message", (job: CheckJob) =>
  parentPort?.postMessage(checkBatches(job, GZIP_PACKING)),
);
