// The client of `npm run bench -- profile`. It is a process of its own, because V8 names its
// functions for perf only if it was started with a flag.

import { randomBytes } from "node:crypto";
import { fileURLToPath } from "node:url";

import type { Client } from "@grpc/grpc-js";
import { encodeProduceRequest } from "../src/api/proto/log-v1.ts";
import type { CairnClient } from "../src/client/client.ts";
import { connect } from "../src/exports/cairn.ts";
import { appendLoop } from "./client-library.ts";
import { PRODUCE, readPems } from "./cluster-bed.ts";
import { APPEND, BATCH_RECORDS, batchRequest, checked, VALUE_BYTES } from "./cluster-run.ts";
import { ask, closedLoop, type Load, type Loop, openChannel, streamLoop } from "./load.ts";

/** The client runs this load for so long, and answers with the number of records. */
export interface LoadOrder {
  readonly load: string;
  readonly ms: number;
}

interface Clients {
  readonly channel: Client;
  readonly library: CairnClient;
}

type Run = (clients: Clients, loop: (inFlight: number) => Loop) => Promise<Load>;

const VALUE = randomBytes(VALUE_BYTES);
const SINGLE = encodeProduceRequest(VALUE);

function batches(bytes: number, inFlight: number): Run {
  return ({ channel }, loop) => {
    const request = batchRequest(bytes);
    const count = () => BATCH_RECORDS;
    return closedLoop(loop(inFlight), (done) => ask(channel, APPEND, request, done), count);
  };
}

function streams(count: number, inFlight: number): Run {
  return ({ channel }, loop) =>
    streamLoop(channel, `${PRODUCE}Stream`, SINGLE, count, loop(inFlight));
}

export const LOADS: Readonly<Record<string, Run>> = {
  "Produce, 64 in flight": ({ channel }, loop) =>
    closedLoop(loop(64), (done) => ask(channel, PRODUCE, SINGLE, done)),
  "ProduceStream, 64 x 1": streams(64, 1),
  "ProduceStream, 1 x 64": streams(1, 64),
  "client.append, 256 at once": ({ library }, loop) =>
    appendLoop(() => library.append([{ value: VALUE }]), loop(256)),
  "Append, 256 x 256 B": batches(VALUE_BYTES, 64),
  "Append, 256 x 1 KiB": batches(1024, 16),
};

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [address = "", certificates = ""] = process.argv.slice(2);
  const credentials = readPems(certificates);
  const library = connect({ addresses: [address], credentials });
  const clients = { channel: openChannel(address, credentials), library };
  process.on("disconnect", () => process.exit());
  process.on("message", async ({ load, ms }: LoadOrder) => {
    const loop = (inFlight: number) => ({ inFlight, warmUpMs: 0, measuredMs: ms });
    const { perSecond } = checked(load, await (LOADS[load] as Run)(clients, loop));
    process.send?.((perSecond * ms) / 1000);
  });
}
