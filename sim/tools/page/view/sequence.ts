// Draws the last messages between the nodes: a line for each node, and time runs downwards.

import { hasArrived, type SequenceRow, sequenceOf } from "../sequence.ts";
import type { RunTimeline } from "../timeline.ts";
import { html } from "./dom.ts";

export class SequenceView {
  readonly #root: HTMLElement;
  #timeline: RunTimeline | null = null;
  #key = "";

  constructor(root: HTMLElement) {
    this.#root = root;
  }

  show(timeline: RunTimeline): void {
    this.#timeline = timeline;
    this.#key = "";
  }

  /** At the end of a run that broke a promise, it shows only what concerns the nodes in its facts. */
  draw(at: number): void {
    const timeline = this.#timeline;
    if (timeline === null || this.#key === String(at)) return;
    this.#key = String(at);
    const { names, ending, endsAt } = timeline;
    const isBroken = ending?.isGood === false && at >= endsAt;
    const concerned = isBroken ? (ending.nodes ?? names) : names;
    const places = concerned.map((name) => names.indexOf(name));
    const xOf = (place: number) => (100 * (place + 0.5)) / names.length;
    const lines = names.map((name, place) => {
      const kind =
        isBroken && concerned.length < names.length && places.includes(place) ? "named" : "";
      return html(
        "div",
        { class: `lifeline ${kind}`, style: `left: ${xOf(place)}%` },
        html("b", {}, name),
      );
    });
    const rows = sequenceOf(timeline, at, places).map((row) => rowOf(row, at, names, xOf));
    const end = html(
      "li",
      { class: "end" },
      timeOf(endsAt),
      html("p", {}, html("span", {}, "The promise is broken.")),
    );
    this.#root.replaceChildren(
      html("div", { class: "lifelines", "aria-hidden": "true" }, ...lines),
      html("ol", {}, ...rows, ...(isBroken ? [end] : [])),
    );
  }
}

function rowOf(
  row: SequenceRow,
  at: number,
  names: readonly string[],
  xOf: (place: number) => number,
): HTMLElement {
  const times = row.times > 1 ? ` (${row.times} times)` : "";
  const label = (x: number, text: string) => html("span", { style: `--x: ${x}%` }, text + times);
  if ("event" in row) {
    const { node, sentence, weight, isCause } = row.event;
    return html(
      "li",
      { class: `event weight-${weight}${isCause ? " cause" : ""}` },
      timeOf(row.at),
      html("p", {}, label(xOf(node), sentence)),
    );
  }
  const { from, to, kind, what } = row.message;
  const [start, end, isThere] = [xOf(from), xOf(to), hasArrived(row.message, at)];
  const arrow = html("i", {
    class: `${start < end ? "right" : "left"} ${isThere ? "" : "lost"}`,
    style: `margin-left: ${Math.min(start, end)}%; width: ${Math.abs(end - start)}%`,
    role: "img",
    "aria-label": `from ${names[from]} to ${names[to]}${isThere ? "" : ", not arrived"}`,
  });
  return html(
    "li",
    { class: kind },
    timeOf(row.at),
    html("p", {}, label((start + end) / 2, what), arrow),
  );
}

function timeOf(at: number): HTMLElement {
  return html("time", {}, (at / 1e6).toFixed(4));
}
