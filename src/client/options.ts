// Finds options that a call does not have, such as `numPartitions` for `partitions`. Calls of earlier
// releases ignored them, so those calls only warn; newer ones refuse. A value that the client
// cannot use as it is causes a warning, too.

import { CairnError } from "./errors.ts";
import { emitProcessWarning } from "./process-warning.ts";

const warned = new Set<string>();
const WARNINGS_MAX = 100;

/** Every call has `signal`, so `known` need not list it. Warns once for each call and name. */
export function warnOfUnknown(call: string, options: object, known: readonly string[]): void {
  for (const name in options) {
    if (isUnknown(name, options, known)) warnOfIgnored(describe(call, name, known));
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

/** Returns the options, or throws "malformed". */
export function strictOptions<Options extends object>(
  call: string,
  options: Options,
  known: readonly (keyof Options & string)[],
): Options {
  for (const name in options) {
    if (isUnknown(name, options, known))
      throw new CairnError("malformed", describe(call, name, known));
  }
  return options;
}

function isUnknown(name: string, options: object, known: readonly string[]): boolean {
  if (name === "signal" || known.includes(name)) return false;
  return Object.hasOwn(options, name) && options[name as never] !== undefined;
}

function describe(call: string, name: string, known: readonly string[]): string {
  return `${call} has no option "${name}" (it has ${known.join(", ") || "only signal"})`;
}
