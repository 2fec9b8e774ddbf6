// `npm run sim -- --seeds N --rows`: how often plans really have each row, and which rows never meet.
// A weight only says how often a row is tried. It is left out if it conflicts with an earlier one.

import { fuzzersOf, type Plan } from "../plan/plan.ts";
import type { FaultProfile } from "../plan/profiles.ts";
import { type RowName, WEIGHTS, weightOf } from "../plan/table.ts";

/** Independent rows that should meet this often miss each other once in a thousand batches. */
const EXPECTED_MIN = 7;

export function rowsOf(plan: Plan): string[] {
  return [
    ...Object.values(plan.rows ?? {}).flat(),
    ...fuzzersOf(plan).map((name) => `fuzz-${name}`),
  ];
}

/** `plans` has the rows of each plan. */
export function describeRows(
  plans: readonly (readonly string[])[],
  profile: FaultProfile,
): string[] {
  const rows = (Object.keys(WEIGHTS) as RowName[])
    .filter((name) => weightOf(name, profile) > 0)
    .map((name) => {
      const own = plans.filter((plan) => plan.includes(name));
      return { name, count: own.length, met: new Set(own.flat()) };
    });
  let rare = 0;
  const lines = rows.map(({ name, count, met }) => {
    const unmet = rows.filter((other) => other.name !== name && !met.has(other.name));
    const apart = unmet.filter((other) => count * other.count >= EXPECTED_MIN * plans.length);
    rare += unmet.length - apart.length;
    const share = `${((100 * count) / plans.length).toFixed(1)} %`;
    return lineOf(
      name,
      `${weightOf(name, profile)}`,
      share,
      apart.map((each) => each.name).join(", "),
    );
  });
  return [
    lineOf("row", "weight", "share", "never met"),
    ...lines,
    `${rare / 2} more pairs never met, but are too rare to be expected in ${plans.length} plans`,
  ];
}

function lineOf(name: string, weight: string, share: string, unmet: string): string {
  return `${name.padEnd(28)}${weight.padStart(6)}${share.padStart(9)}  ${unmet}`.trimEnd();
}
