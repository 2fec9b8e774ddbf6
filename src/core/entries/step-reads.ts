// Sizes the reads of work that decodes one step of each read, and reads the rest again. Short or
// compressed records fill a step with few bytes, so the next read follows what the last step took.

import type { Entry } from "./entry.ts";
import { firstStepOf } from "./entry-records.ts";

/** A read grows by this factor after one that a step has used up. */
const GROWTH_FACTOR = 1.25;

export class StepReads {
  /** What the next read should ask for. */
  bytes: number;
  readonly #bytesMax: number;

  constructor(bytesMax: number) {
    this.bytes = this.#bytesMax = bytesMax;
  }

  /** Returns the first step of a read's entries, as `firstStepOf` does. */
  stepOf(entries: readonly Entry[], isDecoded?: (entry: Entry) => boolean): readonly Entry[] {
    const step = firstStepOf(entries, isDecoded);
    const wanted =
      step.length < entries.length
        ? step.reduce((sum, { frame }) => sum + frame.length, 0)
        : Math.ceil(GROWTH_FACTOR * this.bytes);
    this.bytes = Math.min(wanted, this.#bytesMax);
    return step;
  }
}
