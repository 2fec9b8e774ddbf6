// Plays a timeline: keeps the moment that is shown, moves it, and has all views draw it.

import type { PageState } from "../address.ts";
import type { NodeState, RunTimeline } from "../timeline.ts";
import type { ActionButtons } from "./action-buttons.ts";
import { ClusterView } from "./cluster.ts";
import { byId, html, lastBefore, set, write } from "./dom.ts";
import { guideOf } from "./guide.ts";
import { ExplanationsView, RequestsView } from "./lists.ts";
import { LogsView } from "./logs.ts";
import { drawOverview } from "./overview.ts";
import { SequenceView } from "./sequence.ts";

/** A tenth of a second takes one at the usual speed. */
const LEAD_IN_MICROS = 100_000;
/** The overview of a playground is drawn anew this often. */
const OVERVIEW_MICROS = 50_000;
/** With less of a playground ahead, the player asks for more. */
const RESERVE_MICROS = 4_000_000;

export interface PlayerEvents {
  needsMore(): void;
  /** The user has chosen a moment. */
  moved(): void;
}

export class Player {
  /** Time stands still while the engine works. */
  isHeld = false;
  readonly #cluster = new ClusterView(byId("cluster"), (place) => this.#select(place));
  readonly #logs = new LogsView(byId("logs"));
  readonly #explanations = new ExplanationsView(byId("explanations"), (at) => this.#stopAt(at));
  readonly #sequence = new SequenceView(byId("sequence"));
  readonly #requests = new RequestsView(byId("requests"));
  readonly #buttons: ActionButtons;
  readonly #events: PlayerEvents;
  readonly #time = byId<HTMLInputElement>("time");
  readonly #speed = byId<HTMLSelectElement>("speed");
  #shown: { readonly timeline: RunTimeline; readonly state: PageState } | null = null;
  #at = 0;
  /** The latest moment that was shown. A playground has no future yet. */
  #seen = 0;
  #isPlaying = false;
  /** Nobody has chosen a moment of the next timeline. */
  #isNew = true;
  /** The next timeline is shown at its end. */
  #wantsVerdict = false;
  #selected: number | null = null;
  #lastFrame = 0;
  #drawnUntil = 0;

  constructor(buttons: ActionButtons, events: PlayerEvents) {
    this.#buttons = buttons;
    this.#events = events;
    this.#listen();
    requestAnimationFrame((now) => this.#frame(now));
  }

  get at(): number {
    return this.#at;
  }

  /** Whether the run goes on for as long as somebody watches. */
  get isOpen(): boolean {
    return this.#shown?.timeline.ending === null;
  }

  /** The end of what the slider shows. */
  get reach(): number {
    const end = this.#shown?.timeline.endsAt ?? 0;
    return this.isOpen ? Math.min(end, this.#seen) : end;
  }

  /** Prepares for another run. At 0, it plays from where it gets interesting. A link's moment stays until the reader goes on. */
  rewind(at: number): void {
    this.#shown = null;
    this.#selected = null;
    [this.#at, this.#seen, this.#isNew] = [at, at, at === 0];
    this.#wantsVerdict = false;
    this.#isPlaying = at === 0 && !matchMedia("(prefers-reduced-motion: reduce)").matches;
  }

  /** Prepares for a run that is the same up to this time. A pause goes on. */
  branch(at: number, wantsVerdict: boolean): void {
    [this.#at, this.#seen, this.#wantsVerdict] = [at, at, wantsVerdict];
  }

  show(timeline: RunTimeline, state: PageState): void {
    this.#shown = { timeline, state };
    for (const view of [
      this.#cluster,
      this.#logs,
      this.#explanations,
      this.#requests,
      this.#sequence,
    ])
      view.show(timeline);
    if ((this.#selected ?? 0) >= timeline.names.length) this.#selected = null;
    const isPlayground = state.source.kind === "playground";
    const showsFailure = this.#isNew && timeline.ending?.isGood === false && !isPlayground;
    const showsVerdict = showsFailure || (this.#wantsVerdict && timeline.ending !== null);
    if (showsVerdict) [this.#at, this.#isPlaying] = [timeline.endsAt, false];
    else if (this.#isNew) this.#at = findFirstMoment(timeline, isPlayground);
    this.#at = Math.min(this.#at, timeline.endsAt);
    [this.#isNew, this.#wantsVerdict] = [false, false];
    byId("verdict").hidden = true;
    this.#drawnUntil = 0;
    this.#draw();
    // A notice at the top must be seen first.
    if (showsFailure && timeline.omitted === undefined) byId("verdict").scrollIntoView();
    else if (showsVerdict && !showsFailure) byId("verdict").scrollIntoView({ block: "nearest" });
  }

  // ---- time ----

  #frame(now: number): void {
    requestAnimationFrame((next) => this.#frame(next));
    const spentMs = Math.min(100, now - this.#lastFrame);
    this.#lastFrame = now;
    if (this.#shown === null || !this.#isPlaying || this.isHeld) return;
    const end = this.#shown.timeline.endsAt;
    this.#at = Math.min(end, this.#at + spentMs * 1000 * Number(this.#speed.value));
    if (!this.isOpen) this.#isPlaying = this.#at < end;
    else if (end - this.#at < RESERVE_MICROS) this.#events.needsMore();
    this.#draw();
  }

  #goTo(at: number): void {
    if (this.isHeld) return;
    this.#at = Math.max(0, Math.min(this.#shown?.timeline.endsAt ?? 0, at));
    if (this.isOpen && this.#at > this.#seen) this.#events.needsMore();
    this.#draw();
    this.#events.moved();
  }

  #step(direction: 1 | -1): void {
    const next = this.#explanations.next(this.#at, direction);
    // If nothing happens any more in a playground, a step goes as far as it has run.
    this.#stopAt(next ?? (direction > 0 ? Infinity : 0));
  }

  #stopAt(at: number): void {
    this.#isPlaying = false;
    this.#goTo(at);
  }

  #toggle(): void {
    const isOver = !this.#isPlaying && !this.isOpen && this.#at >= this.reach;
    this.#isPlaying = !this.#isPlaying;
    this.#goTo(isOver ? 0 : this.#at);
  }

  // ---- the person ----

  #listen(): void {
    byId("play").addEventListener("click", () => this.#toggle());
    byId("back").addEventListener("click", () => this.#step(-1));
    byId("forth").addEventListener("click", () => this.#step(1));
    this.#time.addEventListener("input", () => this.#goTo(Number(this.#time.value)));
    document.addEventListener("keydown", (event) => this.#press(event));
    addEventListener("resize", () => {
      this.#cluster.fit();
      this.#logs.fit();
      this.#drawnUntil = 0;
      this.#draw();
    });
  }

  /** A field uses all these keys itself, and a button uses the space bar. */
  #press(event: KeyboardEvent): void {
    const { target, key } = event;
    const isField = target instanceof HTMLInputElement || target instanceof HTMLSelectElement;
    if (isField || event.ctrlKey || event.metaKey || event.altKey) return;
    if (key === " " && !(target instanceof HTMLButtonElement)) this.#toggle();
    else if (key === "ArrowLeft") this.#step(-1);
    else if (key === "ArrowRight") this.#step(1);
    else return;
    event.preventDefault();
  }

  #select(place: number): void {
    this.#selected = place;
    this.#draw();
  }

  // ---- drawing ----

  #draw(): void {
    if (this.#shown === null || this.isHeld) return;
    const { timeline, state } = this.#shown;
    const at = this.#at;
    this.#seen = Math.max(this.#seen, at);
    const states = timeline.states.map(
      (list) =>
        list[
          Math.max(
            0,
            lastBefore(list, at, (each) => each.at),
          )
        ] as NodeState,
    );
    // The first leader is picked, so that the buttons for faults are there from the start.
    const leader = states.findIndex(({ condition }) => condition === "leader");
    if (leader >= 0 && state.source.kind === "playground") this.#selected ??= leader;
    this.#cluster.draw(at, states, this.#selected);
    this.#explanations.draw(at);
    this.#requests.draw(at, states);
    this.#logs.draw(states);
    const done = state.actions.filter(({ atMs }) => atMs * 1000 <= at);
    write(byId("guide"), this.isOpen ? guideOf(done, timeline.names, states) : "");
    this.#buttons.draw(timeline, at, states, this.#selected);
    this.#drawTime(timeline);
    drawVerdict(timeline, at);
    byId("last-messages").hidden = this.#isPlaying;
    if (!this.#isPlaying) this.#sequence.draw(at);
  }

  #drawTime(timeline: RunTimeline): void {
    const end = this.reach;
    set(this.#time, "max", Math.ceil(end));
    this.#time.value = String(this.#at);
    set(this.#time, "aria-valuetext", `${(this.#at / 1e6).toFixed(2)} seconds`);
    write(byId("clock"), `${(this.#at / 1e6).toFixed(2)} s`);
    write(byId("play"), this.#isPlaying ? "Pause" : "Play");
    if (this.#drawnUntil > 0 && Math.abs(end - this.#drawnUntil) < OVERVIEW_MICROS) return;
    this.#drawnUntil = end;
    drawOverview(byId<HTMLCanvasElement>("overview"), timeline, end);
  }
}

/** A run is first shown where it gets interesting: at its first leader or fault. */
function findFirstMoment({ explanations, states }: RunTimeline, isPlayground: boolean): number {
  const first = explanations.find(({ weight }) => weight > 1)?.at ?? 0;
  if (!isPlayground) return Math.max(0, first - LEAD_IN_MICROS);
  // A playground waits for its founders to vote, because it cannot lose its leader before.
  const joined = states.map((list) => list.find(({ isVoter }) => isVoter)?.at ?? 0);
  return Math.max(first, ...joined);
}

function drawVerdict({ ending, endsAt }: RunTimeline, at: number): void {
  const box = byId("verdict");
  const isOver = ending !== null && at >= endsAt;
  if (box.hidden === !isOver) return;
  box.hidden = !isOver;
  if (ending === null) return;
  set(box, "class", ending.isGood ? "kept" : "broken");
  box.replaceChildren(
    html("strong", {}, ending.headline),
    html("ul", {}, ...ending.facts.map((fact) => html("li", {}, fact))),
    html("small", {}, ending.note),
  );
}
