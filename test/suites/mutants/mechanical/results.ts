// What `npm run mutants:all` has found so far: a file to which each result is appended at once.

import { appendFileSync, readFileSync } from "node:fs";
import type { Kill } from "./search.ts";
import type { Stage } from "./stages.ts";

export interface Result {
  /** Of the mutant. It changes with the mutant's function. */
  readonly key: string;
  readonly stage: string;
  /** Null for a survivor. */
  readonly kill: Kill | null;
  /** What the stage consisted of. A survivor runs again when that changes. */
  readonly version: string;
}

export class Results {
  readonly #file: string;
  readonly #results = new Map<string, Result>();

  constructor(file: string) {
    this.#file = file;
    // A run that was killed can have left half a line.
    appendFileSync(file, "\n");
    for (const line of readFileSync(file, "utf8").split("\n")) {
      try {
        this.#remember(JSON.parse(line));
      } catch {}
    }
  }

  find(key: string, stage: string): Result | undefined {
    return this.#results.get(`${key} ${stage}`);
  }

  /** Whether the stage has yet to run the mutant. A kill stands until the mutant changes. */
  isDue(key: string, { name, after, version }: Stage): boolean {
    if (after !== null && this.find(key, after)?.kill != null) return false;
    const known = this.find(key, name);
    return known?.kill == null && known?.version !== version;
  }

  add(result: Result): void {
    this.#remember(result);
    appendFileSync(this.#file, `${JSON.stringify(result)}\n`);
  }

  #remember(result: Result): void {
    this.#results.set(`${result.key} ${result.stage}`, result);
  }
}
