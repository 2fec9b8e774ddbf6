// The page: requests a timeline for what its address says, and a new one after each action of the user.

import { DEFAULT_PROFILE } from "../../../plan/profiles.ts";
import type { UserAction } from "../actions.ts";
import { decodeAddress, encodeAddress, FIRST_PAGE, type PageState, SEED_FORM } from "../address.ts";
import type { RunTimeline } from "../timeline.ts";
import { ActionButtons, type NewAction } from "./action-buttons.ts";
import { byId, write } from "./dom.ts";
import { BUGS, EngineClient } from "./engine-client.ts";
import { offerPlan, offerRun, tellKept } from "./keeping.ts";
import { describePage, fillBugs, fillSources } from "./menus.ts";
import { Player } from "./player.ts";

/** A playground is run this far ahead after a click, and further while it plays. */
const CLICK_AHEAD_MS = 2000;
const PLAY_AHEAD_MS = 10_000;

/** The run that the page was saved with. */
const SAVED = readTimeline();
const SAVED_PAGE: PageState = { ...FIRST_PAGE, source: { kind: "recordings", files: [] } };

class App {
  readonly #buttons = new ActionButtons((action) => this.#act(action));
  readonly #player = new Player(this.#buttons, {
    needsMore: () => this.#extend(),
    moved: () => this.#writeAddress(),
  });
  readonly #engine = new EngineClient((what) => write(byId("progress"), what));
  /** Has its own worker, so that the run goes on meanwhile. */
  readonly #saver = new EngineClient((what) => tellKept(`Checking the plan. ${what}`));
  #state = FIRST_PAGE;
  /** What the player has. It differs from `#state` while the engine works. */
  #shown: PageState | null = null;
  #isExtending = false;

  begin(): void {
    fillSources(
      (source) => this.#change({ source, actions: [] }),
      () => this.#findSeed(),
    );
    fillBugs((bug) => this.#change({ bug }));
    const onClick = (id: string, act: () => void) => byId(id).addEventListener("click", act);
    onClick("again", () => this.#change({ actions: [] }));
    onClick("show-bug", () => this.#showBug());
    onClick("next-seed", () => this.#findSeed());
    onClick("save", () => this.#save());
    onClick("link", () => {
      this.#writeAddress();
      void offerRun();
    });
    const seed = byId<HTMLInputElement>("seed");
    seed.addEventListener("change", () => this.#chooseSeed(seed.value.trim()));
    addEventListener("hashchange", () => this.#open());
    this.#open();
  }

  // ---- what is shown ----

  /** Shows what the address says. */
  #open(): void {
    const address = location.hash || (document.body.dataset["address"] ?? "");
    const { state, problem } = decodeAddress(
      address,
      BUGS.map(({ name }) => name),
    );
    this.#restart(address === "" && SAVED !== null ? SAVED_PAGE : state);
    complain(problem);
  }

  #change(change: Partial<PageState>): void {
    this.#remember();
    this.#restart({ ...this.#state, ...change, atMs: 0 });
  }

  #chooseSeed(seed: string): void {
    const { source } = this.#state;
    const profile = source.kind === "seed" ? source.profile : DEFAULT_PROFILE;
    if (SEED_FORM.test(seed))
      this.#change({ source: { kind: "seed", seed, profile }, actions: [] });
    else complain("A seed is a word of letters and digits.");
  }

  #findSeed(): void {
    const { source, bug } = this.#state;
    const found = this.#engine.call("findSeed", bug, { source, actions: [], openUntilMs: 0 });
    this.#ask(found, (seed) =>
      this.#change({ source: { kind: "seed", seed, profile: DEFAULT_PROFILE }, actions: [] }),
    );
  }

  /** The caption names its bug, so it stays true when the reader chooses another one. */
  #showBug(): void {
    const { bug } = this.#state;
    const why = [
      `A search among runs with partitions and crashes has found this small plan for the bug ${bug}.`,
      "It breaks a promise with that bug. With another one or with none, it may pass.",
    ];
    this.#ask(this.#engine.call("search", bug), (found) => {
      const text = JSON.stringify({ ...JSON.parse(found), why });
      this.#change({ source: { kind: "plan", text }, actions: [] });
    });
  }

  #restart(state: PageState): void {
    this.#state = state;
    this.#player.rewind(state.atMs * 1000);
    this.#buttons.disable("The cluster has not run yet.");
    tellKept();
    this.#run();
  }

  /** A new action replaces all later ones. */
  #act(action: NewAction): void {
    const atMs = Math.floor(this.#player.at / 1000) + 1;
    const { actions } = this.#state;
    const earlier = actions.filter((each) => each.atMs < atMs);
    this.#remember();
    this.#state = { ...this.#state, actions: [...earlier, { ...action, atMs } as UserAction] };
    // The next click gets a later time, even if it comes before the engine's answer.
    this.#player.branch(atMs * 1000, action.kind === "end");
    this.#writeAddress();
    if (action.kind === "end") this.#buttons.disable("The faults have ended.");
    const replaced =
      "This has replaced what you did later. The browser's Back button returns to that.";
    tellKept(earlier.length < actions.length ? replaced : "");
    this.#run();
  }

  // ---- the engine ----

  #run(): void {
    const state = this.#state;
    complain(null);
    const show = (timeline: RunTimeline) => {
      this.#shown = state;
      this.#player.show(timeline, state);
      describePage(state, timeline);
      this.#writeAddress();
    };
    if (state.source === SAVED_PAGE.source && SAVED !== null) {
      this.#engine.stop();
      this.#ask(Promise.resolve(SAVED), show);
    } else this.#ask(this.#order(CLICK_AHEAD_MS), show);
  }

  #order(aheadMs: number): Promise<RunTimeline> {
    const { source, actions, bug } = this.#state;
    const openUntilMs = Math.ceil(this.#player.at / 1000) + aheadMs;
    return this.#engine.call("run", bug, { source, actions, openUntilMs });
  }

  /** Runs a playground further, while the player goes on. */
  #extend(): void {
    if (this.#isExtending) return;
    this.#isExtending = true;
    this.#order(PLAY_AHEAD_MS).then(
      (timeline) => {
        this.#isExtending = false;
        this.#player.show(timeline, this.#state);
      },
      (error: Error) => complain(error.message),
    );
  }

  /** Holds the player and shows progress until the engine has answered. */
  #ask<Result>(answer: Promise<Result>, use: (result: Result) => void): void {
    const setWaiting = (isWaiting: boolean) => {
      this.#player.isHeld = isWaiting;
      byId("wait").hidden = !isWaiting;
    };
    this.#isExtending = false;
    write(byId("progress"), "The cluster runs…");
    setWaiting(true);
    answer.finally(() => setWaiting(false)).then(use, (error: Error) => this.#fail(error.message));
  }

  /** Goes back to the last run that worked. */
  #fail(why: string): void {
    const fallback = this.#shown ?? FIRST_PAGE;
    const instead = this.#shown === null ? "a new cluster" : "the last run";
    // If a search has failed, or even the first page, there is nothing to go back to.
    if (fallback === this.#state) complain(why);
    else {
      this.#restart(fallback);
      complain(`This run cannot be shown:\n${why}\nThe page shows ${instead} instead.`);
    }
  }

  // ---- keeping a run ----

  #save(): void {
    const { source, actions, bug } = this.#state;
    if (source.kind === "recordings") {
      if (SAVED?.saved !== undefined) offerPlan(SAVED.saved);
      return;
    }
    const { reach, isOpen } = this.#player;
    const openUntilMs = Math.max(Math.ceil(reach / 1000), actions.at(-1)?.atMs ?? 0) + 1;
    const note = isOpen ? `Its faults end at ${(openUntilMs / 1000).toFixed(2)} s. ` : "";
    tellKept("Checking the plan…");
    this.#saver.call("save", bug, { source, actions, openUntilMs }).then(
      (plan) => offerPlan({ ...plan, bug: bug ?? undefined }, note),
      (error: Error) => tellKept(`The plan cannot be saved: ${error.message}`),
    );
  }

  /** Leaves the present run in the browser's history, so that Back returns to it. */
  #remember(): void {
    this.#writeAddress();
    history.pushState(null, "", location.href);
  }

  /** Only a source that has run gets an address. */
  #writeAddress(): void {
    if (this.#shown?.source !== this.#state.source) return;
    const address = encodeAddress({ ...this.#state, atMs: Math.ceil(this.#player.at / 1000) });
    history.replaceState(null, "", `#${address}`);
  }
}

function complain(problem: string | null): void {
  write(byId("error"), problem ?? "");
  byId("error").hidden = problem === null;
}

function readTimeline(): RunTimeline | null {
  const text = byId("timeline").textContent ?? "";
  if (text === "") return null;
  const timeline = JSON.parse(text);
  return { ...timeline, logs: new Map(timeline.logs) };
}

new App().begin();
