// A NestJS microservice answers requests and handles events, on topics that it creates by use.

import { expect, test, vi } from "vitest";
import { requireDriver, useCluster } from "../cluster.ts";
import { eventually, run } from "./programs.ts";

vi.setConfig({ testTimeout: 600_000 });
const cluster = await useCluster(2000, "--kafka-auto-create-topics");

test("NestJS gets each reply and each event, also one that fails at first", async ({ skip }) => {
  const numbers = Array.from({ length: 20 }, (_, nth) => nth + 1);
  const openInput = `${numbers.join("\n")}\n`;
  const nest = run(requireDriver("nestjs", skip), [cluster.bootstrap], { openInput });
  const printed = (kind: string) =>
    (nest.output.match(new RegExp(`(?<=^${kind} )\\d+$`, "gm")) ?? []).map(Number);
  await nest.says(/^event 20$/m);
  await eventually(() => printed("reply")).toEqual(numbers.map((number) => 2 * number));
  expect(printed("event")).toEqual(numbers);
});
