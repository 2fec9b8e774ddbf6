// Puts many edits into one source file, each behind a switch. One warm process can then run any
// subset of the mutants. The function around an edit gets one body for each position of its
// switches.

import { parseAst } from "rolldown/parseAst";

import type { Edit } from "./mutant.ts";

/** The global set with the names of the edits that are switched on (seed-runner.ts). */
const SWITCHES = "globalThis.mutantsOn";

interface Range {
  readonly start: number;
  /** Exclusive. */
  readonly end: number;
}

/** The block of a function, or the first value of a field. */
interface Body extends Range {
  readonly isBlock: boolean;
}

type Placed = Edit & Range;

/** Throws if an edit overlaps another, or is not inside a function. */
export function withSwitches(source: string, edits: readonly Edit[]): string {
  const bodies = outermostBodies(parseAst(source, { lang: "ts" }));
  const placed = edits.map((edit) => place(edit, source)).sort((a, b) => a.start - b.start);
  for (const [nth, edit] of placed.entries()) {
    if (!bodies.some((body) => contains(body, edit)))
      throw new Error(`mutant ${edit.name} needs a build of its own: it is not inside a function`);
    const before = placed[nth - 1];
    if (before !== undefined && before.end > edit.start)
      throw new Error(`mutants ${before.name} and ${edit.name} overlap`);
  }
  let text = source;
  // From the end, so that the earlier positions stay valid.
  for (const body of bodies.sort((a, b) => b.start - a.start)) {
    const inside = placed.filter((edit) => contains(body, edit));
    text = text.slice(0, body.start) + variants(source, body, inside, []) + text.slice(body.end);
  }
  return text;
}

/** The part of the source that really changes. A text to find often includes its surroundings. */
function place(edit: Edit, source: string): Placed {
  const { find, replace } = edit;
  const shorter = Math.min(find.length, replace.length);
  let head = 0;
  while (head < shorter && find[head] === replace[head]) head++;
  let tail = 0;
  while (head + tail < shorter && find.at(-1 - tail) === replace.at(-1 - tail)) tail++;
  const at = source.indexOf(find);
  const changed = replace.slice(head, replace.length - tail);
  return { ...edit, replace: changed, start: at + head, end: at + find.length - tail };
}

function contains(body: Body, edit: Range): boolean {
  const brace = body.isBlock ? 1 : 0;
  return body.start + brace <= edit.start && edit.end <= body.end - brace;
}

/** A body that chooses among all subsets of `open`, each together with `applied`. */
function variants(
  source: string,
  body: Body,
  open: readonly Placed[],
  applied: readonly Placed[],
): string {
  const [next, ...rest] = open;
  if (next !== undefined) {
    const on = variants(source, body, rest, [...applied, next]);
    const off = variants(source, body, rest, applied);
    const isOn = `${SWITCHES}.has(${JSON.stringify(next.name)})`;
    return body.isBlock ? `{ if (${isOn}) ${on} else ${off} }` : `(${isOn} ? (${on}) : (${off}))`;
  }
  let text = "";
  let at = body.start;
  for (const { start, end, replace } of applied) {
    text += source.slice(at, start) + replace;
    at = end;
  }
  return text + source.slice(at, body.end);
}

/** The parts of a syntax tree that are read here. */
interface Syntax extends Range {
  readonly type?: string;
  readonly body?: Syntax | null;
  readonly value?: Syntax | null;
}

/** All bodies that are not inside another one. */
function outermostBodies(node: unknown): Body[] {
  if (typeof node !== "object" || node === null) return [];
  const { type, body, value } = node as Syntax;
  if (type?.includes("Function") === true && body?.type === "BlockStatement")
    return [{ start: body.start, end: body.end, isBlock: true }];
  if (type === "PropertyDefinition" && value !== null && value !== undefined)
    return [{ start: value.start, end: value.end, isBlock: false }];
  return Object.values(node).flatMap(outermostBodies);
}
