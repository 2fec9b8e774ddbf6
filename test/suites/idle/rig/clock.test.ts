// The shifted clock itself: if it did not move a process, every test of rest would pass.

import { expect, onTestFinished, test } from "vitest";
import { Running, useProgram } from "../../e2e/program.ts";
import { DAY, HOUR, ShiftedClock } from "./clock.ts";

useProgram();

async function shifted(source: string) {
  const clock = await ShiftedClock.create();
  onTestFinished(() => clock.close());
  const ready = `${source}; setTimeout(() => console.log("ready"), 50)`;
  const program = new Running(process.execPath, ["-e", ready], { env: clock.env });
  await program.says(/ready/);
  return { clock, program };
}

test("timers follow the monotonic clock, and dates the wall clock", async () => {
  const { clock, program } = await shifted(`
    const begunMs = Date.now();
    const days = () => Math.round((Date.now() - begunMs) / ${DAY});
    setTimeout(() => console.log("rang after", days(), "days"), ${DAY})`);
  await clock.jump(5 * DAY, 0);
  await clock.jump(-2 * DAY, 0);
  await clock.pass(DAY);
  expect(await program.ended).toMatchObject({ code: 0, stdout: "ready\nrang after 4 days\n" });
  expect(Math.round((clock.nowMs() - Date.now()) / DAY)).toBe(4);
});

test("a jump waits for the thread pool, and for what the test names", async () => {
  const { clock, program } = await shifted(`
    setInterval(() => {
      const begunMs = Date.now();
      require("node:fs").promises.readdir("/usr/bin", { withFileTypes: true })
        .then(() => console.log("took", Math.round((Date.now() - begunMs) / ${HOUR}), "hours"));
    }, ${HOUR})`);
  let asked = 0;
  clock.waitsFor(() => ++asked < 10);
  await clock.pass(20 * HOUR);
  expect(asked).toBeGreaterThan(10);
  await program.says(/(took .*\n){20}/);
  expect(program.output).toBe(`ready\n${"took 0 hours\n".repeat(20)}`);
});
