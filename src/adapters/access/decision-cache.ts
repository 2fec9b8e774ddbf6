// The decisions of a model that only Casbin can evaluate. A full cache drops random entries: clients
// ask for all topics in the same order again and again, so dropping the oldest would make every
// question miss as soon as there is one too many.

/** An entry's slots in the map and the list, and the header of its string. */
const ENTRY_BYTES = 96;
/** Longer questions have no valid name in them, and would displace many that do. */
const QUESTION_LENGTH_MAX = 1024;

export class DecisionCache {
  readonly #decisions = new Map<string, boolean>();
  readonly #questions: string[] = [];
  #freeBytes: number;

  constructor(bytesMax: number) {
    this.#freeBytes = bytesMax;
  }

  get(question: string, decide: () => boolean): boolean {
    if (question.length > QUESTION_LENGTH_MAX) return decide();
    const known = this.#decisions.get(question);
    if (known !== undefined) return known;
    const decision = decide();
    const questions = this.#questions;
    this.#decisions.set(question, decision);
    questions.push(question);
    this.#freeBytes -= bytesOf(question);
    while (this.#freeBytes < 0) {
      const nth = Math.floor(Math.random() * questions.length);
      const dropped = questions[nth] as string;
      questions[nth] = questions.at(-1) as string;
      questions.pop();
      this.#decisions.delete(dropped);
      this.#freeBytes += bytesOf(dropped);
    }
    return decision;
  }
}

function bytesOf(question: string): number {
  return ENTRY_BYTES + 2 * question.length;
}
