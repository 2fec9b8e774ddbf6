// Workers whose handlers fail, their stop, and the commands that show a stuck group and a key's value.

import assert from "node:assert/strict";
import { until } from "../machine/members.ts";
import { type Bed, perCall, perRecord, type Use, type Uses } from "./bed.ts";
import { kcat, QUICK_END } from "./commands.ts";
import { type Cost, measure } from "./costs.ts";
import { run } from "./programs.ts";
import { type Pass, passing } from "./reads.ts";
import { consumingWithKafkajs, few, waitBriefly } from "./workers.ts";

/** One in this many calls of a handler fails. */
const FAILS_EVERY = 10;
const OUTAGE = new Error("503");
const RETRIES = { isOutage: (error: unknown) => error === OUTAGE, onError: () => undefined };

/** Returns a handler that waits briefly, and throws at some of its calls. */
function failSometimes(makeError: () => Error): () => Promise<void> {
  let calls = 0;
  return async () => {
    await waitBriefly();
    if (++calls % FAILS_EVERY === 0) throw makeError();
  };
}

function retrying(isOutage: boolean): Pass {
  return async (bed, client, topic, count) => {
    const { RetryLater } = await bed.load("client");
    const handle = failSometimes(() => (isOutage ? OUTAGE : new RetryLater(1)));
    const stop = new AbortController();
    let left = count;
    const handler = async (): Promise<void> => {
      await handle();
      if (--left === 0) stop.abort();
    };
    const options = { ...RETRIES, backoffMs: 1, signal: stop.signal };
    await client.group(bed.newName()).work(topic, handler, options);
  };
}

const retryWithKafkajs: Pass = (...given) => {
  const handle = failSometimes(() => OUTAGE);
  return consumingWithKafkajs(() => handle().catch(() => waitBriefly().then(handle)))(...given);
};

/** Connects, joins a new group, handles one record, and closes. */
function startingAndClosing(pass: Pass): Use["measure"] {
  return async (bed) => {
    const [agent, topic] = [await bed.agent(), await bed.filled({ count: 1 })];
    return measure([agent], { calls: bed.scaled(60) }, () => pass(bed, agent.client, topic, 1));
  };
}

const workAndClose: Pass = async (bed, _, topic) => {
  const client = (await bed.agent()).connect();
  const { promise, resolve } = Promise.withResolvers<unknown>();
  const worker = client.group(bed.newName()).work(topic, resolve);
  await Promise.race([promise, worker]);
  await client.close();
};

function gettingKey(isFloor: boolean): Use["measure"] {
  return async (bed) => {
    const [agent, topic] = [await bed.agent(), await bed.filled()];
    const key = `user-${bed.scatter(1)}`;
    const script = `"$@" -C -t ${topic} ${QUICK_END.join(" ")} -K ' ' | grep '^${key} ' | tail -1`;
    const words = isFloor
      ? ["sh", "-c", script, "sh", ...kcat(agent)]
      : bed.cairn("topics", "get", topic, key, ...agent.flags);
    return measure([agent], { calls: 1, records: bed.count }, async () =>
      assert((await run(words)).includes(bed.text(bed.scatter(1)))),
    );
  };
}

async function listStuckGroups(bed: Bed): Promise<Cost> {
  const [agent, topic] = [await bed.agent(), await bed.filled({ count: 1 })];
  const [client, count] = [agent.connect(), bed.scaled(100)];
  const workers = Array.from({ length: count }, () =>
    client.group(bed.newName()).work(topic, () => Promise.reject(OUTAGE), RETRIES),
  );
  const list = async (): Promise<boolean> => {
    const text = await run(bed.cairn("groups", "list", ...agent.flags));
    return text.split("outage").length > count;
  };
  try {
    await until("stuck groups", list);
    return await measure([agent], { calls: 4 }, async () => assert(await list()));
  } finally {
    await Promise.allSettled([client.close(), ...workers]);
  }
}

export const FAILURE_USES: Uses = {
  "kafkajs-retry": perRecord(null, passing(retryWithKafkajs, few)),
  "work-outage": perRecord("kafkajs-retry", passing(retrying(true), few)),
  "work-retry-later": perRecord("kafkajs-retry", passing(retrying(false), few)),
  "kafkajs-close": perCall(null, startingAndClosing(consumingWithKafkajs())),
  "work-close": perCall("kafkajs-close", startingAndClosing(workAndClose)),
  "kcat-grep": perRecord(null, gettingKey(true)),
  "topics-get": perRecord("kcat-grep", gettingKey(false)),
  "groups-list-stuck": perCall("empty-node", listStuckGroups),
};
