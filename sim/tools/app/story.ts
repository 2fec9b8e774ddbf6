// What happened in a run with a user's program, in lines for people. Routine work between two events
// of note takes one line for each process and partition.

import type { Stage } from "../../observe/observer.ts";
import { START_MS } from "./app-plan.ts";

interface Line {
  readonly time: string;
  readonly text: string;
  readonly isHeadline: boolean;
  offsets: [first: number, last: number] | null;
  times: number;
}

export class Story {
  /** Every step, which must be the same in two runs of one plan. */
  readonly steps: string[] = [];
  readonly #stage: Pick<Stage, "now">;
  readonly #lines: Line[] = [];
  /** The lines that later work is added to, by their text. */
  readonly #open = new Map<string, Line>();

  constructor(stage: Pick<Stage, "now">) {
    this.#stage = stage;
  }

  get lines(): string[] {
    return this.#lines.map(format);
  }

  get headlines(): string[] {
    return this.#lines.filter(({ isHeadline }) => isHeadline).map(format);
  }

  /** A fault, or what the program has logged. */
  headline(text: string): void {
    this.event(text, true);
  }

  /** A restart or a rebalance. */
  event(text: string, isHeadline = false): void {
    this.step(text);
    this.#open.clear();
    this.#add(text, isHeadline);
  }

  /** Something that may happen many times in a row. */
  routine(text: string): void {
    const line = this.#open.get(text) ?? this.#add(text, false);
    line.times++;
    this.#open.set(text, line);
  }

  /** Work on a partition. It gets a new line if it goes back. */
  offsets(text: string, first: number, last: number): void {
    const known = this.#open.get(text)?.offsets;
    this.step(`${text} ${rangeOf([first, last])}`);
    if (known != null && (first > known[1] || (first === last && last === known[1]))) {
      known[1] = last;
      return;
    }
    const line = this.#add(text, false);
    line.offsets = [first, last];
    this.#open.set(text, line);
  }

  /** A group's next offset in a partition. Only the latest is shown. */
  position(text: string, next: number): void {
    this.offsets(text, next, next);
    const line = this.#open.get(text) as Line;
    line.offsets = [next, next];
  }

  /** A detail that only the comparison of two runs needs. */
  step(text: string): void {
    this.steps.push(`${this.#time}  ${text}`);
  }

  #add(text: string, isHeadline: boolean): Line {
    const line = { time: this.#time, text, isHeadline, offsets: null, times: 0 };
    this.#lines.push(line);
    return line;
  }

  get #time(): string {
    return `${((this.#stage.now / 1000 - START_MS) / 1000).toFixed(3).padStart(8)} s`;
  }
}

function format({ time, text, offsets, times }: Line): string {
  const range = offsets === null ? "" : ` ${rangeOf(offsets)}`;
  return `${time}  ${text}${range}${times > 1 ? ` (${times} times)` : ""}`;
}

function rangeOf([first, last]: readonly [number, number]): string {
  return first === last ? `offset ${first}` : `offsets ${first} to ${last}`;
}
