// What happened in a run with a user's program, in lines for people. Routine work between two events
// of note takes one line for each process and partition.

import type { Stage } from "../../../observe/observer.ts";
import { START_MS } from "../app-plan.ts";

interface Line {
  readonly ms: number;
  /** When the last step that was added to it happened. */
  lastMs: number;
  /** Explains work that seems to contradict a fault. */
  note: string;
  /** How many offsets of the range are not part of the work. */
  skipped: number;
  readonly text: string;
  readonly isHeadline: boolean;
  offsets: [first: number, last: number] | null;
  times: number;
}

export class AppStory {
  /** Every step, which must be the same in two runs of one plan. */
  readonly steps: string[] = [];
  readonly #stage: Pick<Stage, "now">;
  readonly #lines = new Set<Line>();
  /** The lines that later work is added to, by their text. */
  readonly #open = new Map<string, Line>();

  constructor(stage: Pick<Stage, "now">) {
    this.#stage = stage;
  }

  /** The time since the start of the program. */
  get nowMs(): number {
    return this.#stage.now / 1000 - START_MS;
  }

  get lines(): string[] {
    return [...this.#lines].map(format);
  }

  get headlines(): string[] {
    return [...this.#lines].filter(({ isHeadline }) => isHeadline).map(format);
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

  /** Output of the program. It is no step, because it may hold a process id or a counter of runs. */
  printed(text: string): void {
    this.#add(text, false);
  }

  /** Something that may happen many times in a row. */
  routine(text: string): void {
    const line = this.#open.get(text) ?? this.#add(text, false);
    line.times++;
    line.lastMs = this.nowMs;
    this.#open.set(text, line);
  }

  /** Work on a partition. It gets a new line if it goes back. */
  offsets(text: string, first: number, last: number, note = ""): void {
    const known = this.#open.get(text);
    this.step(`${text} ${rangeOf([first, last])}`);
    if (known?.offsets != null && first > known.offsets[1]) {
      known.skipped += first - known.offsets[1] - 1;
      known.offsets[1] = last;
      known.lastMs = this.nowMs;
      return;
    }
    const line = this.#add(text, false);
    line.offsets = [first, last];
    line.note = note;
    this.#open.set(text, line);
  }

  /** Later work with this text gets a new line. */
  endLine(text: string): void {
    this.#open.delete(text);
  }

  /** A group's next offset in a partition. Only the latest is shown, at its own time. */
  position(text: string, next: number, note = ""): void {
    const known = this.#open.get(text);
    if (known?.offsets != null && next >= known.offsets[1]) this.#lines.delete(known);
    this.#open.delete(text);
    this.offsets(text, next, next, note);
  }

  /** A detail that only the comparison of two runs needs. */
  step(text: string): void {
    this.steps.push(`${timeOf(this.nowMs)}  ${text}`);
  }

  #add(text: string, isHeadline: boolean): Line {
    const ms = this.nowMs;
    const line = {
      ms,
      lastMs: ms,
      text,
      note: "",
      isHeadline,
      offsets: null,
      skipped: 0,
      times: 0,
    };
    this.#lines.add(line);
    return line;
  }
}

function timeOf(ms: number): string {
  return `${(ms / 1000).toFixed(3).padStart(8)} s`;
}

function format({ ms, lastMs, text, note, offsets, skipped, times }: Line): string {
  const range = offsets === null ? "" : ` ${rangeOf(offsets)}`;
  const notes = [
    note,
    offsets !== null && skipped > 0 && `${offsets[1] - offsets[0] + 1 - skipped} of them`,
    times > 1 && `${times} times`,
    timeOf(lastMs) !== timeOf(ms) && `until ${timeOf(lastMs).trim()}`,
  ].filter(Boolean);
  return `${timeOf(ms)}  ${text}${range}${notes.length > 0 ? ` (${notes.join(", ")})` : ""}`;
}

function rangeOf([first, last]: readonly [number, number]): string {
  return first === last ? `offset ${first}` : `offsets ${first} to ${last}`;
}
