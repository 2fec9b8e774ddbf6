// When an agent counts as restarting, and as low on memory.

import { expect, test } from "vitest";
import { memoryShareOf, ProcessWatch } from "../../src/agent/checkup/process-watch.ts";
import { temporaryFolder } from "../cli/temporary.ts";

const folder = temporaryFolder();

test("three crashes count for an hour, and clean stops do not", async () => {
  const seen: number[] = [];
  for (const minute of [0, 1, 2, 3, 10, 20, 30, 40, 95]) {
    const watch = new ProcessWatch(folder, { memoryShare: () => 0, wallMs: () => minute * 60_000 });
    await watch.started();
    watch.poll({ notice: () => seen.push(minute) });
    if (minute < 10) await watch.stopped();
  }
  expect(seen).toEqual([40]);
});

test("memory is low from 90 % on, until it falls below 80 %", () => {
  let share = 0;
  const watch = new ProcessWatch(folder, { memoryShare: () => share, wallMs: () => 0 });
  const seen: string[] = [];
  for (share of [0.85, 0.9, 0.85, 0.95, 0.7])
    watch.poll({ notice: ({ what }) => seen.push(`${share} ${what} ${watch.conditions}`) });
  expect(seen).toEqual(["0.9 condition-began memory-low", "0.7 condition-ended "]);
  expect([memoryShareOf(1e6) > 1, memoryShareOf(1e12) < 0.9]).toEqual([true, true]);
});
