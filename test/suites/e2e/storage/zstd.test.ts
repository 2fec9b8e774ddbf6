// Batches in zstd pass through a real agent, its thread for checks, and a dump.

import { randomBytes } from "node:crypto";
import kafkajs from "kafkajs";
import { expect, test } from "vitest";
import { zstd } from "../../../../sim/clients/sim-codecs.ts";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { Prng } from "../../../../src/core/base/prng.ts";
import { cairn, jsonLines, start, useFolder, useProgram } from "../program.ts";

useProgram();
const cwd = useFolder();
const { CompressionCodecs, CompressionTypes, Kafka, logLevel } = kafkajs;

CompressionCodecs[CompressionTypes.ZSTD] = () => ({
  compress: ({ buffer }: { buffer: Buffer }) => Buffer.from(zstd(buffer, new Prng("zstd"))),
});

test("an agent, its threads and a dump read batches in zstd", async () => {
  const [port, kafkaPort] = await findFreePorts(2);
  const broker = `127.0.0.1:${kafkaPort}`;
  const run = (line: string) => cairn(line.split(" "), { cwd });
  const settings = `--data-dir data --rpc-port ${port} --kafka-addr ${broker} --allow-everyone`;
  const agent = start(`agent --bootstrap --bootstrap-wait-ms 0 ${settings}`.split(" "), { cwd });
  await agent.says(/"serving"/);
  const target = `--addr 127.0.0.1:${port} --plaintext`;
  expect(await run(`topics create orders ${target}`)).toMatchObject({ code: 0 });

  // Another thread checks the long one.
  const values = ["short", randomBytes(50_000).toString("hex")];
  const producer = new Kafka({ brokers: [broker], logLevel: logLevel.NOTHING }).producer();
  await producer.connect();
  const compression = CompressionTypes.ZSTD;
  for (const value of values)
    await producer.send({ topic: "orders", compression, messages: [{ value }] });
  await producer.disconnect();

  const consumed = await run(`consume --topic orders --json ${target}`);
  expect(jsonLines(consumed.stdout).map(({ value }) => value)).toEqual(values);
  agent.child.kill();
  await agent.ended;
  const { stdout } = await run("log dump data --json --values");
  for (const value of values) expect(stdout).toContain(value);
});
