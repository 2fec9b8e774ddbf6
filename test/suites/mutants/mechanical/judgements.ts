// Reads harmless.yaml, which says why the mutants that nothing kills do no harm.

import { parse } from "yaml";
import { z } from "zod";
import type { NamedChange } from "./names.ts";

const judgement = z.strictObject({
  kind: z.enum(["equivalent", "defensive", "tolerable"]),
  why: z.string().min(1),
  mutants: z.array(z.string()).min(1),
});
const byFunction = z.record(
  z.string(),
  z.strictObject({ code: z.string(), judgements: z.array(judgement) }),
);

export type Judgement = z.infer<typeof judgement>;

export interface Judgements {
  /** By the key of the mutant. */
  readonly current: ReadonlyMap<string, Judgement>;
  /** One sentence for each judgement whose code has changed or is gone. */
  readonly stale: readonly string[];
}

export const JUDGEMENTS_FILE = "test/suites/mutants/harmless.yaml";

/** Reads the judgements of a folder below `src/core`. `mutants` are all of that folder. */
export function readJudgements(
  text: string,
  folder: string,
  mutants: readonly NamedChange[],
): Judgements {
  const byScope = Map.groupBy(mutants, ({ scope }) => scope);
  const current = new Map<string, Judgement>();
  const stale: string[] = [];
  for (const [scope, { code, judgements }] of Object.entries(byFunction.parse(parse(text)))) {
    if (!scope.startsWith(`${folder}/`)) continue;
    const own = byScope.get(scope) ?? [];
    if (own[0] === undefined) stale.push(`${scope} is gone: remove its judgements`);
    else if (own[0].code !== code)
      stale.push(`${scope} has changed: check its judgements, then set its code to ${own[0].code}`);
    else
      for (const each of judgements) {
        for (const label of each.mutants) {
          const mutant = own.find((one) => one.label === label);
          if (mutant === undefined) stale.push(`${scope} has no mutant ${label}`);
          else current.set(mutant.key, each);
        }
      }
  }
  return { current, stale };
}
