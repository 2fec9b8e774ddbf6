// A Flink job with state copies a topic exactly once. It is killed, and restored from a checkpoint.

import { readdirSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { requireDriver } from "../cluster.ts";
import { crash, eventually, read, run, usePrograms, whileFeeding, write } from "./programs.ts";

const cluster = await usePrograms("flink");
const checkpoints = path.join(cluster.folder, "checkpoints");

/** A checkpoint is complete once it has the file `_metadata`. */
function latestCheckpoint(): string {
  const folders = readdirSync(checkpoints, { recursive: true, encoding: "utf8" })
    .filter((file) => path.basename(file) === "_metadata")
    .map((file) => path.join(checkpoints, path.dirname(file)));
  return folders.sort((a, b) => a.localeCompare(b, "en", { numeric: true })).at(-1) ?? "";
}

const copied = (...flags: string[]) => read(cluster.bootstrap, "copies", "%s", ...flags);
const total = async () => (await copied()).length;
const progress = async () => await eventually(total).toBeGreaterThan(await total());

test("Flink copies exactly once while the leader and the job are killed", async ({ skip }) => {
  for (const topic of ["numbers", "copies"]) await cluster.createTopic(topic, 1);
  const words = [cluster.bootstrap, "numbers", "copies", checkpoints];
  const first = run(requireDriver("flink", skip), words);
  const send = (numbers: number[]) => write(cluster.bootstrap, "numbers", numbers.map(String));
  const sent = await whileFeeding(send, async () => {
    await progress();
    await cluster.killLeader();
    await progress();
    await crash(first);
    run(requireDriver("flink", skip), [...words, latestCheckpoint()]);
    await progress();
  });
  await eventually(total).toBeGreaterThanOrEqual(sent.length);
  expect(await copied()).toEqual(sent.map((number) => `0 ${number} ${number}`));
});
