// Draws the cluster: the nodes in a ring, the links between them, and the messages on their way.

import {
  listTroubles,
  type NodeState,
  REMOVED,
  type RunTimeline,
  type ShownCondition,
  type Transmission,
} from "../timeline.ts";
import { colourOf, lastBefore, set, svg, write } from "./dom.ts";

const HEIGHT = 350;
const [RING_Y, RADIUS] = [112, 36];
/** The width of the drawing, and of the ring of nodes, on wide and on narrow screens. */
const WIDE = { width: 760, ring: 270 };
const NARROW = { width: 400, ring: 145 };
const NARROW_PIXELS = 560;
/** No message of a playground takes longer. Older ones are lost, and fade. */
const FLIGHT_MICROS = 400_000;
/** A lost message is seen for the first part of its way. */
const LOST_MICROS = 12_000;

export const CONDITIONS: Readonly<Record<ShownCondition, string>> = {
  absent: "not started",
  starting: "starting",
  outside: "not joined",
  follower: "follower",
  learner: "learner",
  "pre-candidate": "pre-vote",
  candidate: "candidate",
  leader: "leader",
  up: "up",
  down: "down",
  paused: "frozen",
  lost: "bad disk",
};

const TIMED: readonly ShownCondition[] = ["follower", "pre-candidate", "candidate"];

interface NodeParts {
  readonly timer: SVGCircleElement;
  readonly group: SVGGElement;
  readonly ring: SVGCircleElement;
  readonly role: SVGTextElement;
  readonly term: SVGTextElement;
  readonly trouble: SVGTextElement;
}

export class ClusterView {
  readonly #links = svg("g", { "aria-hidden": "true" });
  readonly #messages = svg("g", { "aria-hidden": "true" });
  readonly #nodes = svg("g");
  readonly #picked: (place: number) => void;
  readonly #root: SVGSVGElement;
  #size = WIDE;
  #parts: NodeParts[] = [];
  #dots: SVGCircleElement[] = [];
  #timeline: RunTimeline | null = null;
  #cuts = "";

  constructor(root: SVGSVGElement, picked: (place: number) => void) {
    this.#picked = picked;
    this.#root = root;
    this.fit();
    root.append(this.#links, this.#messages, this.#nodes);
  }

  /** Fits the drawing to the width of the page. */
  fit(): void {
    this.#size = innerWidth < NARROW_PIXELS ? NARROW : WIDE;
    const lowest = Math.max(HEIGHT / 2, ...this.#parts.map((_, place) => this.#at(place)[1]));
    set(this.#root, "viewBox", `0 0 ${this.#size.width} ${Math.ceil(lowest) + 2 * RADIUS + 8}`);
    for (const [place, { group }] of this.#parts.entries()) this.#place(group, place);
    this.#cuts = "?";
  }

  show(timeline: RunTimeline): void {
    const isOther = this.#timeline?.names.join() !== timeline.names.join();
    this.#timeline = timeline;
    this.#cuts = "?";
    if (!isOther) return;
    this.#parts = timeline.names.map((name, place) => this.#makeNode(name, place));
    this.#nodes.replaceChildren(...this.#parts.map(({ group }) => group));
    this.fit();
  }

  draw(at: number, states: readonly NodeState[], selected: number | null): void {
    const timeline = this.#timeline;
    if (timeline === null) return;
    for (const [place, state] of states.entries())
      this.#drawNode(at, place, state, place === selected, hasSeveralClusters(states));
    this.#drawLinks(timeline, at, states);
    this.#drawMessages(timeline, at);
  }

  #makeNode(name: string, place: number): NodeParts {
    const ring = svg("circle", { r: RADIUS, class: "ring" });
    const timer = svg("circle", { r: RADIUS + 6, class: "timer", pathLength: 1 });
    const role = svg("text", { y: 15, class: "role" });
    const term = svg("text", { y: RADIUS + 22, class: "term" });
    const trouble = svg("text", { y: RADIUS + 37, class: "trouble" });
    const label = svg("text", { y: 1, class: "name" }, name);
    const attributes = {
      tabindex: 0,
      role: "button",
      class: "node",
    };
    const group = svg("g", attributes, ring, timer, label, role, term, trouble);
    group.addEventListener("click", () => this.#picked(place));
    group.addEventListener("keydown", (event) => {
      if (event.key !== "Enter" && event.key !== " ") return;
      event.preventDefault();
      event.stopPropagation();
      this.#picked(place);
    });
    this.#place(group, place);
    return { group, ring, timer, role, term, trouble };
  }

  #place(group: SVGGElement, place: number): void {
    set(group, "transform", `translate(${this.#at(place).join(" ")})`);
  }

  #drawNode(
    at: number,
    place: number,
    state: NodeState,
    isSelected: boolean,
    showsCluster: boolean,
  ): void {
    const parts = this.#parts[place];
    if (parts === undefined) return;
    const { group, ring, role, term } = parts;
    const troubles = listTroubles(this.#timeline?.troubles ?? [], place, at);
    const hasLeft = state.condition === "outside" && troubles.includes(REMOVED);
    const condition = hasLeft ? "no member" : CONDITIONS[state.condition];
    set(group, "data-condition", state.condition);
    set(group, "aria-pressed", String(isSelected));
    const log = `${state.last} entries, ${state.commit} committed`;
    const name = this.#timeline?.names[place] ?? "";
    const cluster = showsCluster && state.cluster !== undefined ? `cluster ${state.cluster}, ` : "";
    const more = state.label ?? `${cluster}term ${state.term}${state.isStarved ? ", starved" : ""}`;
    const said = [condition, state.label ?? `${more}, ${log}`, ...troubles];
    set(group, "aria-label", `${name}: ${said.join(", ")}`);
    set(group, "data-trouble", troubles.join(", "));
    write(parts.trouble, troubles.join(", "));
    set(ring, "stroke", colourOf(state.term));
    const [from, until] = state.timer ?? [0, 0];
    const left = TIMED.includes(state.condition) && at < until ? (until - at) / (until - from) : 0;
    set(parts.timer, "stroke-dasharray", `${left.toFixed(3)} 1`);
    write(role, condition);
    write(term, more);
  }

  #drawLinks(timeline: RunTimeline, at: number, states: readonly NodeState[]): void {
    const cut = new Set<string>();
    for (const { pairs, from, until } of timeline.linkCuts)
      if (from <= at && (until === null || at < until))
        for (const [start, end] of pairs) cut.add(`${start}-${end}`);
    const key = [...cut, ...states.map(({ cluster }) => cluster)].join();
    if (key === this.#cuts) return;
    this.#cuts = key;
    const lines = timeline.names.flatMap((_, start) =>
      timeline.names.slice(start + 1).flatMap((_name, after) => {
        const end = start + 1 + after;
        if (hasSeveralClusters([states[start], states[end]])) return [];
        const [there, back] = [cut.has(`${start}-${end}`), cut.has(`${end}-${start}`)];
        return this.#line(start, end, there && back ? "cut" : there || back ? "half" : "");
      }),
    );
    this.#links.replaceChildren(...lines);
  }

  #line(start: number, end: number, state: string): SVGGElement {
    const [x1, y1] = this.#at(start);
    const [x2, y2] = this.#at(end);
    const group = svg("g", { class: `link ${state}` }, svg("line", { x1, y1, x2, y2 }));
    if (state === "") return group;
    const middle = { x: (x1 + x2) / 2, y: (y1 + y2) / 2 + 6 };
    group.append(svg("text", middle, state === "cut" ? "✕" : "½"));
    return group;
  }

  #drawMessages(timeline: RunTimeline, at: number): void {
    let used = 0;
    const { transmissions } = timeline;
    for (let place = lastBefore(transmissions, at, ({ sentAt }) => sentAt); place >= 0; place--) {
      const transmission = transmissions[place] as Transmission;
      if (transmission.sentAt < at - FLIGHT_MICROS) break;
      const spent = at - transmission.sentAt;
      const whole =
        transmission.arrivedAt === null
          ? LOST_MICROS * 2
          : transmission.arrivedAt - transmission.sentAt;
      const isThere = transmission.arrivedAt === null ? spent > LOST_MICROS : spent > whole;
      if (!isThere) this.#drawDot(used++, transmission, whole === 0 ? 1 : spent / whole);
    }
    for (let place = used; place < this.#dots.length; place++)
      set(this.#dots[place] as SVGCircleElement, "display", "none");
  }

  #drawDot(place: number, transmission: Transmission, part: number): void {
    let dot = this.#dots[place];
    if (dot === undefined) {
      dot = svg("circle");
      this.#dots.push(dot);
      this.#messages.append(dot);
    }
    const [x1, y1] = this.#at(transmission.from);
    const [x2, y2] = this.#at(transmission.to);
    // Beside the line, so that a message and its reply pass each other.
    const length = Math.hypot(x2 - x1, y2 - y1) || 1;
    const [sideX, sideY] = [((y1 - y2) / length) * 5, ((x2 - x1) / length) * 5];
    dot.setAttribute("cx", String(x1 + (x2 - x1) * part + sideX));
    dot.setAttribute("cy", String(y1 + (y2 - y1) * part + sideY));
    set(dot, "r", transmission.kind === "append" ? 7 : transmission.kind === "vote" ? 6 : 4);
    set(
      dot,
      "class",
      `messages ${transmission.kind}${transmission.arrivedAt === null ? " lost" : ""}`,
    );
    set(dot, "display", null);
  }

  /** The middle of a node. The first one is at the top. */
  #at(place: number): readonly [x: number, y: number] {
    const count = this.#timeline?.names.length ?? 1;
    const angle = (place / count) * 2 * Math.PI - Math.PI / 2;
    const [x, y] = [Math.cos(angle) * this.#size.ring, Math.sin(angle) * RING_Y];
    return [this.#size.width / 2 + x, HEIGHT / 2 - 9 + y];
  }
}

function hasSeveralClusters(states: readonly (NodeState | undefined)[]): boolean {
  return new Set(states.flatMap((state) => state?.cluster ?? [])).size > 1;
}
