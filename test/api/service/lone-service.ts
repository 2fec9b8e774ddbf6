// The service in front of a real node in virtual time, with access rules.

import { SIM_PACKING } from "../../../sim/clients/sim-packing.ts";
import { SERVICE_OPTIONS } from "../../../sim/programs/node-service.ts";
import { LogService } from "../../../src/api/service/log-service.ts";
import type { WallMs } from "../../../src/core/base/ids.ts";
import { after, millis } from "../../../src/core/base/ids.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import { runAlone } from "../../core/node/lone-node.ts";

/**
 * "root" may do anything. Any other subject may consume `allowed`, produce `produced`, and has the
 * `rights` that are written as "object action".
 */
export function loneService(
  allowed: readonly string[] = [],
  produced: readonly string[] = [],
  rights: ReadonlySet<string> = new Set(),
  sliceItemsMax?: number,
) {
  const { host, answers, timeline } = runAlone({
    options: { kafkaAddress: "a:9092" },
  });
  const allows = (subject: string, object: string, action: string) =>
    subject === "root" ||
    rights.has(`${object} ${action}`) ||
    (action === "consume" && allowed.includes(object)) ||
    (action === "produce" && produced.includes(object));
  const notices: Notice[] = [];
  const clock = { now: () => timeline.now, wall: () => Date.UTC(2030, 0) as WallMs };
  const service = new LogService(
    { ...SERVICE_OPTIONS, recordBytesMax: 1000, batchBytesMax: 10_000, sliceItemsMax },
    {
      authorizer: { allows, isPolicy: true },
      clock,
      packing: SIM_PACKING,
      telemetry: { notice: (each) => notices.push(each) },
      nextTurn: setImmediate,
    },
  );
  service.attach(host);
  /** Lets time pass until `work` is done. */
  const run = async <Result>(work: Result | Promise<Result>): Promise<Result> => {
    let isDone = false;
    const result = Promise.resolve(work).finally(() => {
      isDone = true;
    });
    while (!isDone) {
      timeline.advanceTo(after(timeline.now, millis(10)));
      for (const answer of answers.splice(0)) service.answer(answer);
      service.expire();
      await new Promise(setImmediate);
    }
    return result;
  };
  return { service, host, run, notices };
}
