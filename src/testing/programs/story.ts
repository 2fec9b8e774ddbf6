// What has happened in a run, and when the program last showed a sign of work.

interface Line {
  readonly at: number;
  readonly text: string;
  readonly count: number;
}

const SHOWN = { first: 25, last: 15 };

export class Story {
  readonly begunAt = performance.now();
  activeAt = this.begunAt;
  readonly #lines: Line[] = [];
  /** The routine work since the last other line, by its action. */
  readonly #routine = new Map<string, Line>();

  get silenceMs(): number {
    return performance.now() - this.activeAt;
  }

  /** Ends the silence without a line. */
  touch(): void {
    this.activeAt = performance.now();
  }

  add(text: string): void {
    this.touch();
    this.#lines.push(...this.#routine.values(), { at: this.activeAt, text, count: 1 });
    this.#routine.clear();
  }

  /** Repetitions of an action share one line, which shows the last of them. */
  addRoutine(action: string, detail = ""): void {
    this.touch();
    this.addQuietly(action, detail);
  }

  /** Like `addRoutine`, but the silence goes on. */
  addQuietly(action: string, detail = ""): void {
    const count = (this.#routine.get(action)?.count ?? 0) + 1;
    this.#routine.delete(action);
    this.#routine.set(action, { at: performance.now(), text: `${action} ${detail}`.trim(), count });
  }

  lines(): string[] {
    const lines = [...this.#lines, ...this.#routine.values()].map(({ at, text, count }) => {
      const time = ((at - this.begunAt) / 1000).toFixed(3).padStart(8);
      return `${time} s  ${text}${count > 1 ? ` (last of ${count})` : ""}`;
    });
    const hidden = lines.length - SHOWN.first - SHOWN.last;
    if (hidden > 1) lines.splice(SHOWN.first, hidden, `            (${hidden} more lines)`);
    return lines;
  }
}
