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
import { SequenceView } from "./sequence.ts";

/** A playground is run this far ahead of what is shown. */
const AHEAD_MS = 30_000;
/** A tenth of a second takes one at the usual speed. */
const LEAD_IN_MICROS = 100_000;
/** The overview of a playground is drawn anew this often. */
const OVERVIEW_MICROS = 50_000;

class App {
  readonly #cluster = new ClusterView(byId("cluster"), (place) => this.#select(place));
  readonly #logs = new LogsView(byId("logs"));
  readonly #explanations = new ExplanationsView(byId("explanations"), (at) => this.#goTo(at));
  readonly #sequence = new SequenceView(byId("sequence"));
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
  /** Nobody has chosen a moment of the next timeline. */
  #isNew = this.#at === 0;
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
    [this.#at, this.#seen] = [0, 0];
    this.#isNew = true;
    this.#isPlaying = true;
    this.#wait("The cluster runs…");
    this.#run();
  }

  #show(timeline: Timeline): void {
    this.#timeline = timeline;
    this.#isWaiting = false;
    for (const view of [
      this.#cluster,
      this.#logs,
      this.#explanations,
      this.#requests,
      this.#sequence,
    ])
      view.show(timeline);
    if ((this.#selected ?? 0) >= timeline.names.length) this.#selected = null;
    const { isGood } = timeline.ending;
    const showsFailure = this.#isNew && !isGood && this.#pageState.source.kind !== "playground";
    if (showsFailure) [this.#at, this.#isPlaying] = [timeline.endsAt, false];
    else if (this.#isNew) this.#at = this.#firstMoment(timeline);
    this.#isNew = false;
    byId("verdict").hidden = true;
    this.#drawnUntil = 0;
    byId("error").hidden = true;
    byId("wait").hidden = true;
    this.#draw();
    if (showsFailure) byId("verdict").scrollIntoView();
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
    const { bug } = this.#pageState;
    if (bug === null) return;
    this.#wait("Looking for a run that it breaks, and making it small…");
    this.#engine.search(bug, (text) =>
      this.#change({ source: { kind: "plan", text }, actions: [] }),
    );
  }

  #wait(why: string): void {
    this.#timeline = null;
    this.#isWaiting = true;
    write(byId("wait"), why);
    byId("wait").hidden = false;
  }

  /** A run is first shown where it gets interesting: at its first leader or fault. */
  #firstMoment({ explanations, states }: Timeline): number {
    const first = explanations.find(({ weight }) => weight > 1)?.at ?? 0;
    if (this.#pageState.source.kind !== "playground") return Math.max(0, first - LEAD_IN_MICROS);
    // A playground waits for all its voters, because it cannot lose its leader before.
    return Math.max(first, ...states.map((list) => list.find(({ isVoter }) => isVoter)?.at ?? 0));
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
      this.#isNew = this.#at === 0;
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
    this.#selected = place;
    this.#draw();
  }

  #writeAddress(): void {
    const pageState = { ...this.#pageState, atMs: Math.ceil(this.#at / 1000) };
    history.replaceState(null, "", `#${encodeAddress(pageState)}`);
  }

  // ---- drawing ----

  #draw(): void {
    const timeline = this.#timeline;
    if (timeline === null) return;
    const at = Math.min(this.#at, timeline.endsAt);
    this.#seen = Math.max(this.#seen, at);
    const states = timeline.states.map((list) => {
      return list[
        Math.max(
          0,
          lastBefore(list, at, (state) => state.at),
        )
      ] as NodeState;
    });
    // The first leader is picked, so that the buttons for faults are there from the start.
    const leader = states.findIndex(({ condition }) => condition === "leader");
    if (leader >= 0 && this.#isOpen) this.#selected ??= leader;
    this.#cluster.draw(at, states, this.#selected);
    for (const view of [this.#explanations, this.#requests]) view.draw(at);
    this.#logs.draw(states);
    const done = this.#pageState.actions.filter(({ atMs }) => atMs * 1000 <= at);
    write(byId("guide"), this.#isOpen ? guideOf(done, timeline.names, states) : "");
    this.#drawActions(timeline, states);
    this.#drawTime(timeline);
    this.#drawVerdict(timeline);
    byId("last-messages").hidden = this.#isPlaying;
    if (!this.#isPlaying) this.#sequence.draw(at);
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
