// The test moves only the time that the mirror reads. A jump of a whole process's clock would also
// time out its calls, which is trouble of another kind.

import { expect, test, vi } from "vitest";
import { CairnError } from "../../src/client/client.ts";
import { useClusters } from "./real-clusters.ts";

const { source, mirror, clock } = await useClusters();
const MINUTE = 60_000;

test("a mirror reports lasting trouble every hour", async () => {
  await source.createTopic("orders");
  let attempts = 0;
  clock.now = () => 0;
  const { notices } = mirror("orders", { follow: true }, (method) => {
    if (method !== "commitCursor") return;
    attempts++;
    throw new CairnError("permission-denied", "no right");
  });
  const countReportsAt = async (minutes: number) => {
    clock.now = () => minutes * MINUTE;
    const next = attempts + 3;
    await vi.waitUntil(() => attempts >= next, { timeout: 60_000 });
    return notices.filter((code) => code === "permission-denied").length;
  };
  expect(await countReportsAt(0)).toBe(1);
  expect(await countReportsAt(59)).toBe(1);
  expect(await countReportsAt(60)).toBe(2);
  expect(await countReportsAt(119)).toBe(2);
  expect(await countReportsAt(120)).toBe(3);
});
