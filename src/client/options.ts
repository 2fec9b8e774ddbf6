// Refuses options that a call does not have, such as `numPartitions` for `partitions`. A value that
// the client cannot use as it is causes a warning.

import { CairnError } from "./errors.ts";
import { emitProcessWarning } from "./process-warning.ts";

const warned = new Set<string>();
const WARNINGS_MAX = 100;

/** Throws "malformed" for an option that is not `known`. Every call has `signal`, so that need not be listed. */
export function refuseUnknown(call: string, options: object, known: readonly string[]): void {
  for (const name in options) {
    if (name === "signal" || known.includes(name)) continue;
    if (!Object.hasOwn(options, name) || options[name as never] === undefined) continue;
    const has = known.join(", ") || "only signal";
    throw new CairnError("malformed", `${call} has no option "${name}" (it has ${has})`);
  }
}

export function warnOfIgnored(why: string): void {
  warnOnce("CAIRN_UNKNOWN_OPTION", `${why}; it is ignored`);
}

/** The nearest value within the bounds. Warns if that is not the given one. */
export function limited(place: string, given: number, least: number, most: number): number {
  const used = Math.min(Math.max(given, least), most);
  if (used !== given) {
    const bound = used > given ? "minimum" : "maximum";
    warnOnce("CAIRN_OPTION_LIMITED", `${place} is ${given}; the client uses the ${bound}, ${used}`);
  }
  return used;
}

function warnOnce(code: string, what: string): void {
  if (warned.has(what) || warned.size >= WARNINGS_MAX) return;
  warned.add(what);
  emitProcessWarning(code, what);
}
