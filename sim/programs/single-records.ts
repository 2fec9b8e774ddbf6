// Callers of the book's Produce. The service joins the records that arrive together into one entry,
// and some of their callers have gone by then. The history has each record as an append of its own.

import { Caller } from "../../src/api/service/caller.ts";
import { type Fault, isFault } from "../../src/core/base/faults.ts";
import { DEFAULT_TOPIC } from "../../src/core/entries/topics.ts";
import type { ProgramOf } from "../plan/programs.ts";
import type { NodeService } from "./node-service.ts";
import type { ProgramEnvironment } from "./program-host.ts";
import { repeat, servicesOf, within } from "./schedule.ts";
import { ProgramSend } from "./send.ts";
import type { ServedRecords } from "./served-records.ts";

const ONE_RECORD = { topic: DEFAULT_TOPIC, partition: null, count: 1, bytes: 16 };
const UNKNOWN_OUTCOMES: readonly Fault["code"][] = ["outcome-unknown", "cancelled"];

export async function produceSingleRecords(
  environment: ProgramEnvironment,
  planned: ProgramOf<"single-records">,
  client: number,
  served: ServedRecords,
): Promise<void> {
  const { prng } = environment;
  const produce = async (member: NodeService): Promise<void> => {
    const send = new ProgramSend(environment, served, client, ONE_RECORD);
    const [caller, value] = [new Caller("root"), send.records[0]?.value as Uint8Array];
    const answer = member.call((service) => service.logV1.produce(caller, value));
    const leave = (): void => member.run(() => caller.leave());
    const leaves = prng.pick(["at once", "soon", "never", "never", "never"]);
    if (leaves === "at once") leave();
    if (leaves === "soon") setTimeout(leave, 1);
    const result = await within(answer);
    if (result && !isFault(result)) send.acknowledged(result.offset);
    else send.failed(!result || UNKNOWN_OUTCOMES.includes(result.code) ? "unknown" : "fail");
  };
  const calls: Promise<void>[] = [];
  await repeat(environment, planned, () => {
    for (const member of servicesOf(environment))
      for (let left = prng.between(1, 4); left > 0; left--) calls.push(produce(member));
  });
  await Promise.all(calls);
}
