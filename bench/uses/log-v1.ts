// The book's gRPC service through a generated client, beside a server that stores nothing.

import { once } from "node:events";
import path from "node:path";
import * as grpc from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import { REPOSITORY } from "../kafka/brokers.ts";
import type { Bed, Endpoints, Uses } from "./bed.ts";
import { type Cost, measure } from "./costs.ts";
import { besideEcho } from "./rest.ts";

type Unary = (request: object, done: (error: Error | null) => void) => void;

interface Log extends grpc.Client {
  readonly Produce: Unary;
  readonly Consume: Unary;
  ProduceStream(): grpc.ClientDuplexStream<object, object>;
  ConsumeStream(request: object): grpc.ClientReadableStream<object>;
}

function connectLog(bed: Bed, { address }: Endpoints): Log {
  const definition = loadSync(path.join(REPOSITORY, "proto/log/v1/log.proto"), { longs: Number });
  const Client = grpc.makeClientConstructor(
    definition["log.v1.Log"] as grpc.ServiceDefinition,
    "Log",
  );
  const log = new Client(address, grpc.credentials.createInsecure());
  bed.atEnd(() => log.close());
  return log as unknown as Log;
}

function call(log: Log, method: "Produce" | "Consume", request: object): Promise<void> {
  return new Promise((resolve, reject) => {
    log[method](request, (error) => (error ? reject(error) : resolve()));
  });
}

/** Appends a bulk load to the default topic, and returns its first offset. */
function fillDefault(bed: Bed): Promise<number> {
  return bed.once("default", async () => {
    const { client } = await bed.agent();
    const first = await client.checkTail();
    for (let at = 0; at < bed.count; at += bed.batch)
      await client.append(bed.messages(bed.batch, at));
    return first;
  });
}

function makeRequest(bed: Bed, nth: number): object {
  return { record: { value: Buffer.from(bed.text(nth)) } };
}

function producing(calls: number, atOnce: number) {
  return (bed: Bed, server: Endpoints): Promise<Cost> => {
    const log = connectLog(bed, server);
    const load = { calls: bed.scaled(calls), atOnce };
    return measure([server], load, (nth) => call(log, "Produce", makeRequest(bed, nth)));
  };
}

export const LOG_V1_USES: Uses = {
  ...besideEcho("v1-produce", "call", producing(3000, 1)),
  ...besideEcho("v1-produce-32", "call", producing(6000, 32)),
  ...besideEcho("v1-consume", "call", async (bed, server) => {
    const [log, first] = [connectLog(bed, server), await fillDefault(bed)];
    return measure([server], { calls: bed.scaled(3000) }, (nth) =>
      call(log, "Consume", { offset: first + bed.scatter(nth) }),
    );
  }),
  ...besideEcho("v1-produce-stream", "record", (bed, server) => {
    const [log, records] = [connectLog(bed, server), Math.ceil(bed.count / 30)];
    return measure([server], { calls: 3, records }, async () => {
      const stream = log.ProduceStream().resume();
      for (let nth = 0; nth < records; nth++)
        if (!stream.write(makeRequest(bed, nth))) await once(stream, "drain");
      await once(stream.end(), "end");
    });
  }),
  ...besideEcho("v1-consume-stream", "record", async (bed, server) => {
    const [log, offset] = [connectLog(bed, server), await fillDefault(bed)];
    const records = Math.ceil(bed.count / 3);
    return measure([server], { calls: 2, records }, () => {
      let left = records;
      const stream = log
        .ConsumeStream({ offset })
        .on("data", () => --left === 0 && stream.cancel());
      return new Promise((resolve, reject) => {
        stream.on("error", (error) => (left <= 0 ? resolve(null) : reject(error)));
      });
    });
  }),
};
