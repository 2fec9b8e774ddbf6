// Long snapshots that differ are shown where they first do.

import { expect, test } from "vitest";
import { simulateApp } from "../../../sim/sim.ts";
import { CALM, failureOf, ONCE } from "./helpers.ts";

const failWith = (draw: () => unknown) => {
  const machine = () => {
    let mark = "";
    return {
      apply: () => {
        mark = `${draw()}`;
      },
      snapshot: () => Buffer.from(`${"a".repeat(5000)}mark=${mark}${"z".repeat(5000)}`),
      restore: (snapshot: Uint8Array) => {
        mark = `${Buffer.from(snapshot)}`.slice(5005, -5000);
      },
    };
  };
  const run = simulateApp(
    CALM,
    async ({ connect }) => void (await connect().append([{ value: "a" }])),
    { machine, ...ONCE },
  );
  return failureOf(run);
};

test("those of two nodes", async () => {
  let count = 0;
  const { message } = await failWith(() => ++count);
  expect(message).toMatch(/: …a+mark=1z+… \(10006 bytes\)\n.*: …a+mark=2z+….*differ at byte 5005/);
});

test("those of two clocks", async () => {
  const { message } = await failWith(() => new Date().getUTCFullYear());
  expect(message).toMatch(/now: …a+mark=2030z+….*\n.*earlier: …a+mark=2028z+….*at byte 5007/);
});
