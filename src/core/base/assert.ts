// Assertions, which are on in production, too. A failed one stops the node: a missing node is
// better than a wrong record. Corrupt disks and wrong input from peers or clients are expected, and
// must never fail an assertion: see faults.ts.

/** Thrown by `assert`. Only the program around the node catches it. */
export class InvariantViolation extends Error {
  override readonly name = "InvariantViolation";
}

/**
 * Throws InvariantViolation unless `condition` holds. PERF: pass a literal as message and the
 * details as `facts`, so that no text is built if it does.
 */
export function assert(
  condition: boolean,
  message: string,
  ...facts: readonly (string | number | boolean | null)[]
): asserts condition {
  if (!condition) {
    throw new InvariantViolation(facts.length === 0 ? message : `${message} (${facts.join(", ")})`);
  }
}

/**
 * The two assertions of the methods `checkBounds`, which only the simulator calls: a table that grows
 * is a bug, but no reason to stop a real node. `what` names the items, in the plural.
 */
export function assertAtMost(
  what: string,
  items: { readonly size: number } | { readonly length: number },
  max: number,
): void {
  const count = "size" in items ? items.size : items.length;
  if (count > max) throw new InvariantViolation(`${what} are bounded (${count} of ${max})`);
}

export function assertOnlyLive<Key>(
  what: string,
  keys: Iterable<Key>,
  isLive: (key: Key) => boolean,
): void {
  for (const key of keys)
    if (!isLive(key)) throw new InvariantViolation(`only live ${what} are kept (${String(key)})`);
}

/** The default case of an exhaustive switch. If a variant is missing, it does not compile. */
export function unreachable(value: never): never {
  throw new InvariantViolation(`unreachable variant: ${JSON.stringify(value)}`);
}
