// The lists beside the cluster: the events, in sentences, and the requests of clients.

import type { Caption, RunTimeline, ShownAppend } from "../timeline.ts";
import { html, lastBefore, set, write } from "./dom.ts";

const SHOWN = 40;
const REQUESTS_SHOWN = 5;

export class ExplanationsView {
  readonly #root: HTMLElement;
  readonly #goTo: (at: number) => void;
  /** Without the usual traffic. */
  #explanations: readonly Caption[] = [];
  #last = -2;

  constructor(root: HTMLElement, goTo: (at: number) => void) {
    this.#root = root;
    this.#goTo = goTo;
  }

  show(timeline: RunTimeline): void {
    this.#explanations = timeline.explanations.filter(({ weight }) => weight > 0);
    this.#last = -2;
  }

  /** The time of the next explanation in this direction; null if there is none. */
  next(at: number, direction: 1 | -1): number | null {
    const last = lastBefore(this.#explanations, at, ({ at: when }) => when);
    if (direction > 0) return this.#explanations[last + 1]?.at ?? null;
    return this.#explanations.findLast((explanation) => explanation.at < at)?.at ?? null;
  }

  draw(at: number): void {
    const last = lastBefore(this.#explanations, at, ({ at: when }) => when);
    if (last === this.#last) return;
    this.#last = last;
    const shown = fold(this.#explanations.slice(0, last + 1));
    const hadFocus = this.#root.contains(document.activeElement);
    this.#root.replaceChildren(
      ...shown.map(({ explanation, times }) => {
        const time = html("time", {}, `${(explanation.at / 1e6).toFixed(2)} s`);
        const button = html("button", { type: "button", title: "Go to this moment" }, time);
        button.append(` ${explanation.sentence}`);
        if (times > 1) button.append(" ", html("small", {}, `${times} times`));
        button.addEventListener("click", () => this.#goTo(explanation.at));
        return html("li", { class: `weight-${explanation.weight}` }, button);
      }),
    );
    if (hadFocus) this.#root.querySelector("button")?.focus({ preventScroll: true });
  }
}

/** The last lines, latest first. Equal ones become one, unless a fault or a new leader lies between. */
function fold(all: readonly Caption[]): { explanation: Caption; times: number }[] {
  const lines: ReturnType<typeof fold> = [];
  let since = 0;
  for (const explanation of all.toReversed()) {
    const equal = lines
      .slice(since)
      .find((line) => line.explanation.sentence === explanation.sentence);
    if (equal !== undefined) equal.times++;
    else if (lines.length === SHOWN) break;
    else {
      if (explanation.weight > 1) since = lines.length;
      lines.push({ explanation, times: 1 });
    }
  }
  return lines;
}

const OUTCOMES: Readonly<Record<ShownAppend["outcome"], string>> = {
  pending: "waits",
  ok: "acknowledged",
  fail: "refused",
  unknown: "no answer: perhaps in the log",
};

export class RequestsView {
  readonly #rows: HTMLElement[];
  #requests: readonly ShownAppend[] = [];

  constructor(root: HTMLElement) {
    this.#rows = Array.from({ length: REQUESTS_SHOWN }, () => html("li"));
    root.replaceChildren(...this.#rows);
  }

  show(timeline: RunTimeline): void {
    this.#requests = timeline.requests.toSorted((a, b) => a.startedAt - b.startedAt);
  }

  draw(at: number): void {
    const last = lastBefore(this.#requests, at, ({ startedAt }) => startedAt);
    for (const [nth, row] of this.#rows.entries()) {
      const request = this.#requests[last - nth];
      set(row, "hidden", request === undefined);
      if (request === undefined) continue;
      const isOver = request.endedAt !== null && request.endedAt <= at;
      const outcome = isOver ? request.outcome : "pending";
      const where = request.offset !== null && outcome === "ok" ? `, offset ${request.offset}` : "";
      const tries =
        isOver && (request.attempts ?? 1) > 1 ? `, after ${request.attempts} attempts` : "";
      set(row, "class", outcome);
      write(row, `${request.from}: ${OUTCOMES[outcome]}${where}${tries}`);
    }
  }
}
