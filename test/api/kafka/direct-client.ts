// Calls the handlers without a socket, for a node in virtual time. Requests and responses pass
// through the codecs.

import { SIM_PACKING } from "../../../sim/clients/sim-packing.ts";
import { usualVersionOf } from "../../../sim/programs/kafka/usual-version.ts";
import { scramKeys } from "../../../src/adapters/kafka/users.ts";
import { Disconnect, type KafkaCall } from "../../../src/api/kafka/broker/handler.ts";
import { HANDLERS } from "../../../src/api/kafka/broker/handlers.ts";
import { BatchChecks } from "../../../src/api/kafka/broker/records/batch-checks.ts";
import {
  ConnectionReads,
  readRoom,
} from "../../../src/api/kafka/broker/records/connection-reads.ts";
import { TimeIndex } from "../../../src/api/kafka/broker/records/time-index.ts";
import { UnstoredBatches } from "../../../src/api/kafka/broker/records/unstored-batches.ts";
import { StatusHistory } from "../../../src/api/kafka/broker/status-history.ts";
import { decodeResponse, encodeRequest } from "../../../src/api/kafka/protocol/client-messages.ts";
import {
  readRequestHeader,
  readRequestInSteps,
  writeResponseInSteps,
} from "../../../src/api/kafka/protocol/messages.ts";
import type { Api, GivenOf } from "../../../src/api/kafka/protocol/schema.ts";
import { Reader, Writer } from "../../../src/api/kafka/protocol/wire.ts";
import { Responses } from "../../../src/api/service/memory/responses.ts";
import { andThen } from "../../../src/api/service/slices.ts";
import { type Instant, millis, type WallMs } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import type { loneService } from "../service/lone-service.ts";
import { overTls } from "../service/rules.ts";

type Lone = ReturnType<typeof loneService>;

export class Disconnected extends Error {}

const unframed = (parts: readonly Uint8Array[]) => Buffer.concat(parts).subarray(4);

/** Without `hasTimers`, a request that waits has no timeout. With them, it has one at once. */
export function directClient(service: Lone["service"], run: Lone["run"], hasTimers = true) {
  const prng = new Prng("members");
  let now = 0;
  const context = {
    service,
    packing: SIM_PACKING,
    times: new TimeIndex(),
    createsTopics: true,
    dataDir: "/data",
    users: () => new Map([["ann", { "SCRAM-SHA-512": { iterations: 8192 } }]]),
    scramKeys,
    sessionMs: 45_000,
    clock: { now: () => now as Instant, wall: () => Date.UTC(2030, 0) as WallMs },
    after(ms: number, task: () => void) {
      if (!hasTimers) return () => undefined;
      now += millis(ms);
      const timer = setImmediate(task);
      return () => clearImmediate(timer);
    },
    random: () => prng.uint32(),
  };
  return async <Of extends Api>(
    api: Of,
    request: GivenOf<Of["request"]>,
    {
      version = usualVersionOf(api),
      subject = "root",
      hasLeft = false,
      reads = new ConnectionReads(context, readRoom()),
      unstored = new UnstoredBatches(),
    } = {},
  ) => {
    const header = { version, correlationId: 1, clientId: "app" };
    const reader = new Reader(unframed(encodeRequest(api, header, request)));
    readRequestHeader(reader);
    const call: Partial<KafkaCall> = {
      ...header,
      ...context,
      caller: overTls(subject),
      clientHost: "127.0.0.1",
      checks: new BatchChecks(context, () => undefined),
      reads,
      software: "",
      history: new StatusHistory(context),
      responses: new Responses(service.node.memory, "kafka", () => undefined),
      unstored,
    };
    if (hasLeft) call.caller?.leave();
    const handler = HANDLERS.find((each) => each.api === api);
    const { slices } = service;
    const reading = slices.run(readRequestInSteps(reader, api, version));
    const reply = await run(andThen(reading, (read) => handler?.handle(read, call as KafkaCall)));
    call.responses?.release();
    if (reply instanceof Disconnect) throw new Disconnected(reply.why);
    const writer = new Writer();
    await slices.run(writeResponseInSteps(writer, api, header, reply));
    return decodeResponse(api, version, unframed(writer.finish())).response;
  };
}
