// The lists beside the cluster: the events, in sentences, and the requests of clients.

import {
  type Caption,
  type LinkCut,
  type NodeState,
  type RunTimeline,
  reachesMajority,
  type ShownAppend,
} from "../timeline.ts";
import { byId, html, lastBefore, set, write } from "./dom.ts";

const SHOWN = 40;
const REQUESTS_SHOWN = 5;

export class ExplanationsView {
  readonly #root: HTMLElement;
  readonly #goTo: (at: number) => void;
  readonly #faults = byId<HTMLSelectElement>("faults");
  readonly #whole = byId<HTMLInputElement>("whole-run");
  /** Without the usual traffic. */
  #explanations: readonly Caption[] = [];
  #at = 0;
  /** The last explanation in the list. */
  #last = -2;

  constructor(root: HTMLElement, goTo: (at: number) => void) {
    this.#root = root;
    this.#goTo = goTo;
    this.#faults.addEventListener("change", () => goTo(Number(this.#faults.value)));
    this.#whole.addEventListener("change", () => {
      this.#last = -2;
      this.draw(this.#at);
    });
  }

  show(timeline: RunTimeline): void {
    this.#explanations = timeline.explanations.filter(({ weight }) => weight > 0);
    this.#last = -2;
    const faults = this.#explanations.filter(({ weight }) => weight === 2);
    this.#faults.hidden = faults.length === 0;
    this.#faults.replaceChildren(
      html("option", { hidden: true, selected: true }, "Go to a fault"),
      ...faults.map(({ at, sentence }) =>
        html("option", { value: at }, `${describeTime(at)} ${sentence}`),
      ),
    );
  }

  /** The time of the next explanation in this direction; null if there is none. */
  next(at: number, direction: 1 | -1): number | null {
    const last = lastBefore(this.#explanations, at, ({ at: when }) => when);
    if (direction > 0) return this.#explanations[last + 1]?.at ?? null;
    return this.#explanations.findLast((explanation) => explanation.at < at)?.at ?? null;
  }

  draw(at: number): void {
    this.#at = at;
    // The same fault can then be chosen again.
    if (this.#faults.selectedIndex > 0 && Number(this.#faults.value) !== at)
      this.#faults.selectedIndex = 0;
    const isWhole = this.#whole.checked;
    const last = lastBefore(this.#explanations, isWhole ? Infinity : at, ({ at: when }) => when);
    if (last === this.#last) return;
    this.#last = last;
    const past = this.#explanations.slice(0, last + 1).toReversed();
    const shown = isWhole ? past.map((explanation) => ({ explanation, times: 1 })) : fold(past);
    const hadFocus = this.#root.contains(document.activeElement);
    this.#root.replaceChildren(
      ...shown.map(({ explanation, times }) => {
        const time = html("time", {}, describeTime(explanation.at));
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

function describeTime(at: number): string {
  return `${(at / 1e6).toFixed(2)} s`;
}

/** The first lines of a list that begins with the latest. Equal ones become one, unless a fault or a new leader lies between. */
function fold(all: readonly Caption[]): { explanation: Caption; times: number }[] {
  const lines: ReturnType<typeof fold> = [];
  let since = 0;
  for (const explanation of all) {
    const equal = lines
      .slice(since)
      .find((line) => line.explanation.sentence === explanation.sentence);
    if (equal !== undefined) equal.times++;
    else if (lines.length === SHOWN) break;
    else {
      lines.push({ explanation, times: 1 });
      if (explanation.weight > 1) since = lines.length;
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
  #linkCuts: readonly LinkCut[] = [];

  constructor(root: HTMLElement) {
    this.#rows = Array.from({ length: REQUESTS_SHOWN }, () => html("li"));
    root.replaceChildren(...this.#rows);
  }

  show(timeline: RunTimeline): void {
    this.#requests = timeline.requests.toSorted((a, b) => a.startedAt - b.startedAt);
    this.#linkCuts = timeline.linkCuts;
  }

  draw(at: number, states: readonly NodeState[]): void {
    // The processes of other protocols have no voters.
    const canCommit =
      !states.some(({ isVoter }) => isVoter) ||
      states.some(
        ({ condition }, place) =>
          condition === "leader" && reachesMajority(this.#linkCuts, states, place, at),
      );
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
      const why = isOver || canCommit ? "" : ", because no leader has a majority";
      set(row, "class", outcome);
      write(row, `${request.from}: ${OUTCOMES[outcome]}${why}${where}${tries}`);
    }
  }
}
