// The number of random cases that tests try. `CAIRN_EFFORT=10` multiplies it by ten, as
// `npm run test:deep` does.

import * as fc from "fast-check";

const effort = Number(process.env["CAIRN_EFFORT"] ?? 1);

/** Whether tests take the time to try everything. */
export const IS_DEEP: boolean = effort > 1;

/** So many random cases, of a test that takes `count` each time. */
export function cases(count: number): number {
  return Math.ceil(count * effort);
}

// The defaults of properties; vitest.config.ts loads this file before each test file. The seed is
// fixed, so that a commit always passes or always fails. With more effort each run tries new cases.
const seeding = effort > 1 ? {} : { seed: 1 };
fc.configureGlobal({ numRuns: cases(100), ...seeding });

/** Gives the same seed to a program that runs in another process, if it imports fast-check. */
export function withSeed(source: string): string {
  const line = 'import * as fc from "fast-check";';
  return source.replace(line, `${line} fc.configureGlobal(${JSON.stringify(seeding)});`);
}

/** The first `count` of these cases, or all with more effort. */
export function someOf<Case>(all: readonly Case[], count: number): readonly Case[] {
  return effort > 1 ? all : all.slice(0, count);
}
