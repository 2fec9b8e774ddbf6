// The page: shows a timeline, and requests a new one after each action of the user.

import { DEFAULT_PROFILE } from "../../../plan/profiles.ts";
import type { NodeState, Timeline } from "../timeline.ts";
import type { UserAction } from "../user-actions.ts";
import { keyOfButtons, makeButtons, type NewAction } from "./action-buttons.ts";
import { decodeAddress, encodeAddress, type PageState } from "./address.ts";
import { ClusterView } from "./cluster.ts";
import { byId, html, lastBefore, set, write } from "./dom.ts";
import { EngineClient } from "./engine-client.ts";
import { guideOf } from "./guide.ts";
import { ExplanationsView, RequestsView } from "./lists.ts";
import { LogsView } from "./logs.ts";
import { describePage, fillBugs, fillSources } from "./menus.ts";
import { drawOverview } from "./overview.ts";

/** A playground is run this far ahead of what is shown. */
const AHEAD_MS = 30_000;
/** A run that broke a promise is shown from here before its end. */
const BEFORE_END_MICROS = 1_500_000;
/** The overview of a playground is drawn anew this often. */
const OVERVIEW_MICROS = 50_000;

class App {
  readonly #cluster = new ClusterView(byId("cluster"), (place) => this.#select(place));
  readonly #logs = new LogsView(byId("logs"));
  readonly #explanations = new ExplanationsView(byId("explanations"), (at) => this.#goTo(at));
  readonly #requests = new RequestsView(byId("requests"));
  readonly #engine = new EngineClient(
    (timeline) => this.#show(timeline),
    (why) => this.#fail(why),
  );
  readonly #time = byId<HTMLInputElement>("time");
  readonly #speed = byId<HTMLSelectElement>("speed");
  #pageState: PageState = decodeAddress(location.hash || (document.body.dataset["address"] ?? ""));
  #timeline: Timeline | null = null;
  /** The run that the page was saved with. */
  readonly #saved = readTimeline();
  #at = this.#pageState.atMs * 1000;
  /** The latest moment that was shown. A playground has no future yet. */
  #seen = this.#at;
  #ranUntilMs = 0;
  #isPlaying = !matchMedia("(prefers-reduced-motion: reduce)").matches;
  #isWaiting = true;
  /** The next timeline is shown from shortly before its end. */
  #goesToEnd = false;
  #selected: number | null = null;
  #buttonsKey = "";
  #lastFrame = 0;
  #drawnUntil = 0;

  begin(): void {
    if (this.#saved !== null) {
      this.#pageState = { ...this.#pageState, source: { kind: "recordings", files: [] } };
      write(byId("about"), "A recording of a run in Cairn's simulator.");
      byId("messages").hidden = true;
    }
    fillSources(
      (source) => this.#change({ source, actions: [] }),
      () =>
        this.#change({
          source: { kind: "seed", seed: "17", profile: DEFAULT_PROFILE },
          actions: [],
        }),
    );
    fillBugs(this.#engine.bugs, (bug) => this.#change({ bug }));
    this.#listen();
    this.#run();
    requestAnimationFrame((now) => this.#frame(now));
  }

  /** Whether the run goes on for as long as somebody watches. */
  get #isOpen(): boolean {
    const { source, actions } = this.#pageState;
    const isEnded =
      actions.some(({ kind }) => kind === "end") || this.#timeline?.ending.isGood === false;
    return source.kind === "playground" && !isEnded;
  }

  // ---- timelines ----

  #run(): void {
    const { source, actions, bug } = this.#pageState;
    this.#isWaiting = true;
    this.#ranUntilMs = Math.ceil(this.#at / 1000) + AHEAD_MS;
    if (source.kind === "recordings" && source.files.length === 0 && this.#saved !== null)
      this.#show(this.#saved);
    else this.#engine.order({ source, actions, openUntilMs: this.#ranUntilMs }, bug);
    describePage(this.#pageState, this.#engine.bugs);
    this.#writeAddress();
  }

  #change(change: Partial<PageState>): void {
    this.#pageState = { ...this.#pageState, ...change };
    this.#at = this.#pageState.source.kind === "playground" ? 300_000 : 0;
    this.#seen = this.#at;
    this.#timeline = null;
    this.#isPlaying = true;
    byId("wait").hidden = false;
    this.#run();
  }

  #show(timeline: Timeline): void {
    this.#timeline = timeline;
    this.#isWaiting = false;
    for (const view of [this.#cluster, this.#logs, this.#explanations, this.#requests])
      view.show(timeline);
    if ((this.#selected ?? 0) >= timeline.names.length) this.#selected = null;
    if (this.#goesToEnd) this.#at = Math.max(0, timeline.endsAt - BEFORE_END_MICROS);
    this.#goesToEnd = false;
    this.#drawnUntil = 0;
    byId("error").hidden = true;
    byId("wait").hidden = true;
    this.#draw();
  }

  #fail(why: string): void {
    this.#isWaiting = false;
    this.#isPlaying = false;
    byId("wait").hidden = true;
    write(byId("error"), why);
    byId("error").hidden = false;
  }

  /** A new action replaces all later ones. */
  #act(action: NewAction): void {
    const atMs = Math.ceil(this.#at / 1000) + 1;
    const earlier = this.#pageState.actions.filter((action) => action.atMs <= atMs);
    this.#pageState = {
      ...this.#pageState,
      actions: [...earlier, { ...action, atMs } as UserAction],
    };
    this.#seen = this.#at;
    this.#isPlaying = true;
    this.#run();
  }

  /** Shows a run in which the chosen bug breaks a promise. */
  #showBug(): void {
    const bug = this.#engine.bugs.find(({ name }) => name === this.#pageState.bug);
    if (bug === undefined) return;
    this.#goesToEnd = true;
    this.#change({ source: { kind: "seed", seed: bug.seed, profile: "swarm" }, actions: [] });
  }

  // ---- time ----

  #frame(now: number): void {
    const spentMs = Math.min(100, now - this.#lastFrame);
    this.#lastFrame = now;
    if (this.#timeline !== null && this.#isPlaying && !this.#isWaiting)
      this.#advance(spentMs * 1000);
    requestAnimationFrame((next) => this.#frame(next));
  }

  #advance(micros: number): void {
    const end = this.#timeline?.endsAt ?? 0;
    this.#at = Math.min(end, this.#at + micros * Number(this.#speed.value));
    if (this.#isOpen) {
      if (this.#ranUntilMs * 1000 - this.#at < (AHEAD_MS * 1000) / 4) this.#run();
    } else if (this.#at >= end) this.#isPlaying = false;
    this.#draw();
  }

  #goTo(at: number): void {
    this.#at = Math.max(0, Math.min(this.#end, at));
    this.#draw();
    this.#writeAddress();
  }

  #step(direction: 1 | -1): void {
    this.#isPlaying = false;
    const at = this.#explanations.next(this.#at, direction);
    if (at !== null) this.#goTo(at);
    this.#draw();
  }

  #toggle(): void {
    if (!this.#isPlaying && !this.#isOpen && this.#at >= this.#end) this.#at = 0;
    this.#isPlaying = !this.#isPlaying;
    this.#draw();
    this.#writeAddress();
  }

  /** The end of what the time line shows. */
  get #end(): number {
    const end = this.#timeline?.endsAt ?? 0;
    return this.#isOpen ? Math.min(end, this.#seen) : end;
  }

  // ---- the person ----

  #listen(): void {
    const onClick = (id: string, act: () => void) => byId(id).addEventListener("click", act);
    onClick("play", () => this.#toggle());
    onClick("back", () => this.#step(-1));
    onClick("forth", () => this.#step(1));
    onClick("append", () => this.#act({ kind: "append" }));
    onClick("heal", () => this.#act({ kind: "heal" }));
    onClick("finish", () => this.#act({ kind: "end" }));
    onClick("again", () => this.#change({ actions: [] }));
    onClick("show-bug", () => this.#showBug());
    this.#time.addEventListener("input", () => this.#goTo(Number(this.#time.value)));
    byId<HTMLInputElement>("seed").addEventListener("change", ({ target }) => {
      const seed = (target as HTMLInputElement).value.trim();
      if (seed !== "")
        this.#change({ source: { kind: "seed", seed, profile: DEFAULT_PROFILE }, actions: [] });
    });
    document.addEventListener("keydown", (event) => this.#press(event));
    addEventListener("resize", () => {
      this.#cluster.fit();
      this.#drawnUntil = 0;
      this.#draw();
    });
    addEventListener("hashchange", () => {
      const pageState = decodeAddress(location.hash);
      if (encodeAddress(pageState) === encodeAddress(this.#pageState)) return;
      this.#change(pageState);
      this.#at = pageState.atMs * 1000;
    });
  }

  #press(event: KeyboardEvent): void {
    const { target, key } = event;
    const isOwn = target instanceof HTMLElement && /INPUT|SELECT|BUTTON/.test(target.tagName);
    if (isOwn || event.ctrlKey || event.metaKey || event.altKey) return;
    if (key === " ") this.#toggle();
    else if (key === "ArrowLeft") this.#step(-1);
    else if (key === "ArrowRight") this.#step(1);
    else return;
    event.preventDefault();
  }

  #select(place: number): void {
    this.#selected = this.#selected === place ? null : place;
    this.#draw();
  }

  #writeAddress(): void {
    const pageState = { ...this.#pageState, atMs: Math.floor(this.#at / 1000) };
    history.replaceState(null, "", `#${encodeAddress(pageState)}`);
  }

  // ---- drawing ----

  #draw(): void {
    const timeline = this.#timeline;
    if (timeline === null) return;
    const at = this.#at;
    this.#seen = Math.max(this.#seen, at);
    const states = timeline.states.map((list) => {
      return list[
        Math.max(
          0,
          lastBefore(list, at, (state) => state.at),
        )
      ] as NodeState;
    });
    this.#cluster.draw(at, states, this.#selected);
    for (const view of [this.#explanations, this.#requests]) view.draw(at);
    this.#logs.draw(states);
    const done = this.#pageState.actions.filter(({ atMs }) => atMs * 1000 <= at);
    write(byId("guide"), this.#isOpen ? guideOf(done, timeline.names, states) : "");
    this.#drawActions(timeline, states);
    this.#drawTime(timeline);
    this.#drawVerdict(timeline);
  }

  #drawActions(timeline: Timeline, states: readonly NodeState[]): void {
    const selected = this.#selected;
    if (this.#pageState.source.kind === "recordings") return;
    const key = keyOfButtons(timeline, states, selected);
    if (key === this.#buttonsKey) return;
    this.#buttonsKey = key;
    const buttons =
      selected === null
        ? [html("p", {}, "No node is picked.")]
        : makeButtons(timeline, states, selected, (action) => this.#act(action));
    const focused = document.activeElement?.textContent;
    const hadFocus = byId("actions").contains(document.activeElement);
    byId("actions").replaceChildren(...buttons);
    // Somebody who uses the keyboard stays on the same button.
    if (hadFocus) buttons.find(({ textContent }) => textContent === focused)?.focus();
    write(byId("picked"), selected === null ? "Pick a node" : `Do to ${timeline.names[selected]}`);
  }

  #drawTime(timeline: Timeline): void {
    const end = this.#end;
    set(this.#time, "max", Math.ceil(end));
    this.#time.value = String(this.#at);
    set(this.#time, "aria-valuetext", `${(this.#at / 1e6).toFixed(2)} seconds`);
    write(byId("clock"), `${(this.#at / 1e6).toFixed(2)} s`);
    write(byId("play"), this.#isPlaying ? "Pause" : "Play");
    if (this.#drawnUntil > 0 && Math.abs(end - this.#drawnUntil) < OVERVIEW_MICROS) return;
    this.#drawnUntil = end;
    drawOverview(byId<HTMLCanvasElement>("overview"), timeline, end);
  }

  #drawVerdict(timeline: Timeline): void {
    const { isGood, headline, facts, note } = timeline.ending;
    const box = byId("verdict");
    const isOver = !this.#isOpen && this.#at >= timeline.endsAt;
    if (box.hidden === !isOver) return;
    box.hidden = !isOver;
    set(box, "class", isGood ? "kept" : "broken");
    box.replaceChildren(
      html("strong", {}, headline),
      html("ul", {}, ...facts.map((fact) => html("li", {}, fact))),
      html("small", {}, note),
    );
  }
}

function readTimeline(): Timeline | null {
  const text = byId("timeline").textContent ?? "";
  if (text === "") return null;
  const timeline = JSON.parse(text);
  return { ...timeline, logs: new Map(timeline.logs) };
}

new App().begin();
