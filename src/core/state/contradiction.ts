// An entry that does not fit the state before it. For a node's own entries that is a bug. An entry
// from a leader shows that their histories have forked, because disks have lost terms or entries.

import { InvariantViolation } from "../base/assert.ts";

export class Contradiction extends InvariantViolation {}

/** Like `assert`, for what an appended entry requires of the state. */
export function assertFits(
  condition: boolean,
  message: string,
  ...facts: readonly (string | number | null)[]
): asserts condition {
  if (!condition) throw new Contradiction([message, ...facts].join(", "));
}
