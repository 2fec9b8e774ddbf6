// Turns the calls of an observer's hooks into the events of a story, by the table in event-words.ts.

import type { Observer, Stage } from "../observe/observer.ts";
import { Starvation } from "../observe/starvation.ts";
import { EVENT_WORDS, STARVED_WORDS } from "./event-words.ts";
import type { StoryEvent } from "./story-event.ts";

type AnyHook = (...facts: unknown[]) => void;
type AnyRow = (stage: Stage, ...facts: unknown[]) => StoryEvent | readonly StoryEvent[];

/**
 * Gives the observer each hook that has words. Its own hook of that name runs first. Call this in its
 * constructor, so that it stays one observer.
 */
export function narrate(observer: object, tell: (event: StoryEvent) => void): void {
  const hooks = observer as Partial<Record<string, AnyHook>>;
  const pauses = new PauseFolder();
  let stage: Stage;
  for (const [name, row] of Object.entries(EVENT_WORDS) as [keyof Observer, AnyRow | string][]) {
    if (typeof row === "string") continue;
    const own = hooks[name];
    hooks[name] = (...facts) => {
      if (name === "attach") stage = facts[0] as Stage;
      own?.apply(observer, facts);
      for (const event of [row(stage, ...facts)].flat()) {
        pauses.fold(event, stage.now);
        tell(event);
      }
    };
  }
}

/** Makes one event of the pauses of a busy process. There are hundreds, which would hide all others. */
class PauseFolder {
  readonly #starvation = new Starvation();
  /** By node: the first pause since it last ran freely, and its last resumption. */
  readonly #pauses = new Map<string, StoryEvent>();
  readonly #resumptions = new Map<string, StoryEvent>();

  fold(event: StoryEvent, now: number): void {
    const name = event.node?.name ?? "";
    if (event.kind === "resume") {
      this.#starvation.resumed(name, now);
      this.#resumptions.set(name, event);
    }
    if (event.kind !== "pause") return;
    const [first, resumption] = [this.#pauses.get(name), this.#resumptions.get(name)];
    if (first === undefined || resumption === undefined || !this.#starvation.continues(name, now))
      this.#pauses.set(name, event);
    else [first.words, resumption.isVoid, event.isVoid] = [STARVED_WORDS, true, true];
  }
}
