// Shortens a plan: leaves out every field that has its default value.

import { BadPlan, encodeDraft, type Plan, type PlanDraft, planOf } from "./plan.ts";

type Fields = Readonly<Record<string, unknown>>;

/** A plan file that decodes to `plan`. `why` are lines for readers of the file. */
export function encodeBriefly(plan: Plan, why: readonly string[] = []): string {
  // Each field is tried in a plan without other rows. In the whole plan, the time would grow with
  // the square of their number.
  const bare = { ...plan, operations: [], mishaps: [] };
  const slimmedIn = (place: (part: Fields) => Fields, part: Fields) => {
    const full = JSON.stringify(place(part));
    return slimmed(part, (slim) => textOf(place(slim)) === full);
  };
  const slimmedAll = (name: "operations" | "mishaps") =>
    plan[name].map((row) => slimmedIn((part) => ({ ...bare, [name]: [part] }), row));
  const draft = {
    ...slimmedIn((part) => part, bare),
    operations: slimmedAll("operations"),
    mishaps: slimmedAll("mishaps"),
  } as PlanDraft;
  const { format, seed, ...rest } = draft;
  return encodeDraft(why.length === 0 ? draft : { format, seed, why: [...why], ...rest });
}

/** Removes every field without which `isSame` still holds. */
function slimmed(part: Fields, isSame: (part: Fields) => boolean): Fields {
  let slim = part;
  for (const [name, value] of Object.entries(part)) {
    const { [name]: _, ...without } = slim;
    if (isSame(without)) {
      slim = without;
      continue;
    }
    const rest = slim;
    const isSameWith = (smaller: unknown) => isSame({ ...rest, [name]: smaller });
    if (Array.isArray(value)) slim = { ...rest, [name]: slimmedRows(value, isSameWith) };
    else if (isFields(value)) slim = { ...rest, [name]: slimmed(value, isSameWith) };
  }
  return slim;
}

/** Keeps all rows, and shortens each. */
function slimmedRows(
  rows: readonly unknown[],
  isSame: (rows: readonly unknown[]) => boolean,
): unknown[] {
  const slim = [...rows];
  for (const [at, row] of rows.entries())
    if (isFields(row)) slim[at] = slimmed(row, (smaller) => isSame(slim.with(at, smaller)));
  return slim;
}

function isFields(value: unknown): value is Fields {
  return typeof value === "object" && value !== null;
}

function textOf(draft: Fields): string | null {
  try {
    return JSON.stringify(planOf(draft));
  } catch (error) {
    if (error instanceof BadPlan) return null;
    throw error;
  }
}
