// Programs that copy a topic in transactions, and abort some of them on purpose. Java speaks version 2
// of the transaction protocol, and librdkafka the old one.

import { expect, test } from "vitest";
import { driverFolder } from "../../../../../bench/kafka/brokers.ts";
import { until } from "../../../../until.ts";
import type { Running } from "../../../e2e/program.ts";
import { crash, eventually, java, read, run, usePrograms, write } from "./programs.ts";

const { bootstrap, createTopic, killLeader } = await usePrograms("java", "python");

const RECORDS = 15_000;
const COPIERS = {
  TransactionalMessageCopier(input: string, output: string) {
    const flags = `--broker-list ${bootstrap} --input-topic ${input} --input-partition -1 --output-topic ${output}
      --transactional-id ${input} --consumer-group ${input} --transaction-size 50
      --group-mode --use-group-metadata --enable-random-aborts`;
    return java("tools.TransactionalMessageCopier", ...flags.split(/\s+/));
  },
  librdkafka: (input: string, output: string) =>
    run(`${driverFolder("python")}/run`, ["copy", bootstrap, input, output, "NULL"]),
};

test.each(Object.entries(COPIERS))(
  "%s copies each record once while it and the leader are killed",
  async (input, start) => {
    const output = `${input}-copy`;
    for (const topic of [input, output]) await createTopic(topic, 3);
    await write(
      bootstrap,
      input,
      Array.from({ length: RECORDS }, (_, nth) => `${nth}:value ${nth}`),
    );
    /** Resolves after some more transactions, long before the last. */
    const progress = (copier: Running) => {
      const reports = () => copier.output.split(/ProcessLoop|^committed$/m).length;
      const before = reports();
      return until(() => reports() > before + 10, 180_000);
    };
    const count = async (...flags: string[]) =>
      (await read(bootstrap, output, "", ...flags)).length;

    const first = start(input, output);
    await progress(first);
    await killLeader(() => progress(first));
    await crash(first);
    expect(await count()).toBeLessThan(RECORDS);
    await progress(start(input, output));
    await killLeader();

    await eventually(count).toBeGreaterThanOrEqual(RECORDS);
    expect(await read(bootstrap, output, "%k %s")).toEqual(await read(bootstrap, input, "%k %s"));
    expect(await count("-Xisolation.level=read_uncommitted")).toBeGreaterThan(RECORDS);
  },
);
