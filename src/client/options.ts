// Finds options that a call does not have, such as `numPartitions` for `partitions`. Calls of earlier
// releases ignored them, so those calls only warn; newer ones refuse.

import { CairnError } from "./errors.ts";

const warned = new Set<string>();
const WARNINGS_MAX = 100;

/** Every call has `signal`, so `known` need not list it. Warns once for each call and name. */
export function warnOfUnknown(call: string, options: object, known: readonly string[]): void {
  for (const name in options) {
    if (!isUnknown(name, options, known)) continue;
    const message = `cairnlog: ${describe(call, name, known)}; it is ignored`;
    if (warned.has(message) || warned.size >= WARNINGS_MAX) continue;
    warned.add(message);
    process.emitWarning(message, { code: "CAIRN_UNKNOWN_OPTION" });
  }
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
