// What an operator sees when the tables have used up their memory.

import { expect, test } from "vitest";
import { cairn } from "../program.ts";
import { useThreeAgents } from "../three-agents.ts";

const { certs, addresses, withClient } = await useThreeAgents(["--limits=table-bytes=1MiB"]);
const run = async (line: string) => {
  const words = [...line.split(" "), "--certs-dir", certs, "--addr", addresses().join()];
  const { stdout, stderr } = await cairn(words);
  return stdout + stderr;
};

test("the refusal, the status and the doctor name table-bytes, and a deletion makes room", async () => {
  await withClient(async (client) => {
    for (const name of ["a", "b", "c"]) await client.createTopic(name, { partitions: 800 });
  });
  const create = "topics create d --partitions 800";
  expect(await run(create)).toMatch(/exceed table-bytes by \d+ KB.*memory-bytes/);
  expect(await run("status")).toMatch(/limit table-bytes: [\d.]+ KiB of 1.0 MiB/);
  await expect.poll(() => run("doctor"), { timeout: 60_000 }).toMatch(/table-bytes.*limit-near/);
  await withClient((client) => client.deleteTopic("a"));
  expect(await run(create)).not.toContain("table-bytes");
}, 120_000);
