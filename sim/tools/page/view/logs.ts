// Draws the end of each node's log: a column for each index, coloured by the term of its entry.

import { findTerm, type NodeState, type RunTimeline } from "../timeline.ts";
import { colourOf, html, set, write } from "./dom.ts";

const COLUMNS_MAX = 24;
/** The widths of a column and of a node's name, as in page.css. */
const [COLUMN_PIXELS, NAME_PIXELS] = [19, 30];

export class LogsView {
  readonly #root: HTMLElement;
  readonly #rows: { readonly cells: HTMLElement[]; readonly sum: HTMLElement }[] = [];
  readonly #heads: HTMLElement[] = [];
  #timeline: RunTimeline | null = null;

  constructor(root: HTMLElement) {
    this.#root = root;
  }

  show(timeline: RunTimeline): void {
    const isOther = this.#timeline?.names.join() !== timeline.names.join();
    this.#timeline = timeline;
    // Other protocols have none.
    const section = this.#root.closest("section");
    if (section !== null) section.hidden = timeline.logs.size === 0;
    if (isOther) this.fit();
  }

  /** Makes as many columns as the page has room for. */
  fit(): void {
    const timeline = this.#timeline;
    if (timeline === null) return;
    const room = Math.floor((this.#root.clientWidth - NAME_PIXELS) / COLUMN_PIXELS);
    const length = Math.min(COLUMNS_MAX, room);
    this.#rows.length = 0;
    this.#heads.length = 0;
    const indexes = Array.from({ length }, () => html("span", { class: "index" }));
    this.#heads.push(...indexes);
    const head = html("div", { class: "log", "aria-hidden": "true" }, html("b"), ...indexes);
    const rows = timeline.names.map((name) => {
      const cells = Array.from({ length }, () => html("i"));
      const sum = html("span", { class: "sum" });
      this.#rows.push({ cells, sum });
      return html("div", { class: "log" }, html("b", {}, name), ...cells, sum);
    });
    this.#root.replaceChildren(head, ...rows);
  }

  draw(states: readonly NodeState[]): void {
    const timeline = this.#timeline;
    if (timeline === null) return;
    const end = Math.max(this.#heads.length, ...states.map(({ last }) => last));
    const first = end - this.#heads.length + 1;
    for (const [column, head] of this.#heads.entries()) {
      const index = first + column;
      write(head, index % 5 === 0 ? String(index) : "");
    }
    for (const [place, state] of states.entries()) this.#drawRow(timeline, place, state, first);
  }

  #drawRow(timeline: RunTimeline, place: number, state: NodeState, first: number): void {
    const row = this.#rows[place];
    if (row === undefined) return;
    const runs = timeline.logs.get(state.log) ?? [];
    for (const [column, cell] of row.cells.entries()) {
      const index = first + column;
      const progress =
        index > state.last
          ? "none"
          : index <= state.commit
            ? "committed"
            : index <= state.durable
              ? "durable"
              : "written";
      set(cell, "class", progress);
      const colour = progress === "none" ? "" : colourOf(findTerm(runs, index));
      if (cell.dataset["colour"] === colour) continue;
      cell.dataset["colour"] = colour;
      cell.style.setProperty("--colour", colour);
    }
    write(row.sum, `${state.last} written, ${state.durable} durable, ${state.commit} committed`);
  }
}
