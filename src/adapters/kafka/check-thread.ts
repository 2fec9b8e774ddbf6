// The program of a thread that checks batches. It answers its jobs in order.

import { parentPort } from "node:worker_threads";
import { type CheckJob, checkBatches } from "../../api/kafka/broker/records/batch-checks.ts";
import { useNativeCrc32c } from "../native-crc32c.ts";
import { REAL_PACKING } from "../packing.ts";

useNativeCrc32c();
parentPort?.on("message", (job: CheckJob) =>
  parentPort?.postMessage(checkBatches(job, REAL_PACKING)),
);
